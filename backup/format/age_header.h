/* age_header.h: the header of an age file, which holds the file key encrypted to each recipient.
 *
 * A header may also carry a custom stanza of plaintext, which other programs skip. Only a reader
 * that can decrypt the file can detect a modified header, so that stanza must carry its own
 * authentication.
 *
 * Thread: any; no state. */
#ifndef BACKUP_FORMAT_AGE_HEADER_H
#define BACKUP_FORMAT_AGE_HEADER_H

#include "backup/format/age_key.h"
#include "base/assert.h"
#include "base/buffer.h"

enum age_err {
    AGE_OK,
    AGE_E_SYNTAX,  /* not an age file, or its header is damaged */
    AGE_E_VERSION, /* an unknown version of the format */
    AGE_E_NO_KEY,  /* none of the given keys decrypts the file */
    AGE_E_MAC,     /* the header was modified */
    AGE_E_DAMAGED, /* the ciphertext is damaged */
    AGE_E_FAILED,  /* libcrypto failed, or out of memory */
};

enum { AGE_NONCE_BYTES = 16 }; /* between the header and the first chunk */

#define AGE_MAGIC "age-encryption.org/"

/* Encrypts the chunks of one file (age_stream.h). */
struct age_payload_key {
    uint8_t key[32];
    uint8_t mac_key[32]; /* of the header, for age_header_append */
};

struct age_stanza {
    const char *type; /* NULL: no custom stanza */
    struct slice bytes;
};

/* Generates a file key, and the bytes that precede the first chunk. Requires at least one recipient
 * (ASSERT). The caller frees *ret_header. */
enum age_err age_header_make(const struct age_recipient *recipients, size_t recipient_count,
                             const struct age_stanza *custom, uint8_t **ret_header,
                             size_t *ret_size, struct age_payload_key *ret_key) MUST_USE;

/* Parses the header at the start of `bytes`, which may include payload. *ret_size is the offset of
 * the first chunk. Also returns AGE_E_SYNTAX if the header does not end within `bytes`. */
enum age_err age_header_open(struct slice bytes, const struct age_identity *identities,
                             size_t identity_count, size_t *ret_size,
                             struct age_payload_key *ret_key) MUST_USE;

/* Reads the stanza of this type, which needs no key. The caller frees *ret_body. Also returns
 * AGE_E_SYNTAX if there is no such stanza. */
enum age_err age_header_find(struct slice bytes, const char *type, uint8_t **ret_body,
                             size_t *ret_size) MUST_USE;

/* Adds a stanza at the end of the header in `file`, and updates the header's MAC. */
enum age_err age_header_append(struct buffer *file, const struct age_stanza *custom,
                               const struct age_payload_key *key) MUST_USE;

/* Finds the parts of a file that age_header_append leaves unchanged: the header without its MAC,
 * and without its last stanza if that has this type, and everything after the header. */
enum age_err age_header_split(struct slice file, const char *type, struct slice *ret_stanzas,
                              struct slice *ret_payload) MUST_USE;

#endif
