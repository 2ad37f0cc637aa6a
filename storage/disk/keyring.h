/* keyring.h: the data keys of an encrypted data directory, in its file "keys".
 *
 * The operator's key encrypts only these keys. So it can be replaced without writing all data anew:
 * only this file is written anew, and gets a new data key for what is written from then on.
 *
 * Layout, little-endian: 0 checksum of the rest (8) | 8 magic "HFKEYS" and two zeros (8) | 16
 * format, 1 (4) | 20 number of keys (4) | 24 the keys, one after the other, as one encrypted piece
 * (cipher.h)
 *
 * Thread: blocking, before the loop runs. */
#ifndef STORAGE_DISK_KEYRING_H
#define STORAGE_DISK_KEYRING_H

#include "storage/disk/cipher.h"

#define KEYRING_ERRORS(X)                                                                      \
    X(KEYRING_OK, "ok")                                                                        \
    X(KEYRING_E_ABSENT, "it is not encrypted")                                                 \
    X(KEYRING_E_WRONG_KEY, "it is encrypted with another key")                                 \
    X(KEYRING_E_IO, "its file \"keys\" cannot be read or written")                             \
    X(KEYRING_E_NOSPACE, "no room on the disk for its file \"keys\"")                          \
    X(KEYRING_E_NOMEM, "out of memory")                                                        \
    X(KEYRING_E_CORRUPT, "its file \"keys\" is damaged: without a copy of that file its data " \
                         "cannot be read")                                                     \
    X(KEYRING_E_FOREIGN, "it is encrypted, and its file \"keys\" is missing or belongs to "    \
                         "another one: put the right one back, or its data cannot be read")    \
    X(KEYRING_E_VERSION, "its file \"keys\" was written by a newer version of this program")

#define KEYRING_ENUM_ENTRY(name, text) name,
enum keyring_err { KEYRING_ERRORS(KEYRING_ENUM_ENTRY) };
#undef KEYRING_ENUM_ENTRY

const char *keyring_strerror(enum keyring_err err);

/* The operator's keys: the first is the current one, the others may still have encrypted the
 * file. */
struct keyring_owner {
    uint32_t count; /* 0: nothing is to be encrypted */
    uint8_t keys[CIPHER_KEYS_MAX][CIPHER_KEY_BYTES];
};

/* KEYRING_E_ABSENT: there is no such file, and *ret_keys has none. *ret_is_outdated: an older one
 * of the owner's keys has encrypted it. */
enum keyring_err keyring_load(struct io *io, int dir_fd, const struct keyring_owner *owner,
                              struct cipher_keys *ret_keys, bool *ret_is_outdated) MUST_USE;

/* Tells data keys apart, also after keyring_renew. 0: there are none. */
uint32_t keyring_id(const struct cipher_keys *keys);

/* Call it with the result of keyring_load and with what keyring_id was when the directory was made.
 * A lost or exchanged file would look like damage to all data, and a repair would replace that.
 * KEYRING_E_FOREIGN, or `loaded`. */
enum keyring_err keyring_check(enum keyring_err loaded, const struct cipher_keys *keys, uint32_t id)
    MUST_USE;

/* Adds a data key, and encrypts the file with the owner's current key. */
enum keyring_err keyring_renew(struct io *io, int dir_fd, const struct keyring_owner *owner,
                               struct cipher_keys *keys) MUST_USE;

/* Makes the file with one data key. It is durable when this returns KEYRING_OK. */
enum keyring_err keyring_make(struct io *io, int dir_fd, const struct keyring_owner *owner,
                              struct cipher_keys *ret_keys) MUST_USE;

#endif
