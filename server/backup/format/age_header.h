/* age_header.h: the text at the beginning of an age file. It holds the key of the file, encrypted
 * to each recipient.
 *
 * A file may also carry a note: bytes in clear that other programs skip, in a stanza of a type that
 * they do not know. Whoever can decrypt the file sees when its header was changed. Nobody else
 * does, so a note has to prove itself.
 *
 * Thread: any. Nothing is kept. */
#ifndef SERVER_BACKUP_FORMAT_AGE_HEADER_H
#define SERVER_BACKUP_FORMAT_AGE_HEADER_H

#include "base/assert.h"
#include "server/backup/format/age_key.h"

enum age_err {
    AGE_OK,
    AGE_E_SYNTAX,  /* not an age file, or its header is damaged */
    AGE_E_VERSION, /* an unknown version of the format */
    AGE_E_NO_KEY,  /* none of the given keys opens the file */
    AGE_E_MAC,     /* the header was modified */
    AGE_E_DAMAGED, /* the encrypted bytes are damaged */
    AGE_E_FAILED,  /* libcrypto failed, or memory is exhausted */
};

enum { AGE_NONCE_BYTES = 16 }; /* between the header's text and the first chunk */

#define AGE_MAGIC "age-encryption.org/"

/* Encrypts the chunks of one file (age_stream.h). */
struct age_payload_key {
    uint8_t key[32];
};

struct age_note {
    const char *type; /* a word; NULL: no note */
    struct slice bytes;
};

/* Makes the key of a new file, and the bytes that come before its first chunk. The caller frees
 * *ret_header. At least one recipient (ASSERT). */
enum age_err age_header_make(const struct age_recipient *recipients, size_t recipient_count,
                             const struct age_note *note, uint8_t **ret_header, size_t *ret_size,
                             struct age_payload_key *ret_key) MUST_USE;

/* Reads the header at the beginning of `bytes`, which may continue with the payload. *ret_size is
 * where the first chunk begins. AGE_E_SYNTAX also when the header does not end within `bytes`. */
enum age_err age_header_open(struct slice bytes, const struct age_identity *identities,
                             size_t identity_count, size_t *ret_size,
                             struct age_payload_key *ret_key) MUST_USE;

/* Reads the note of this type, without any key. The caller frees *ret_note. AGE_E_SYNTAX also when
 * there is none. */
enum age_err age_header_note(struct slice bytes, const char *type, uint8_t **ret_note,
                             size_t *ret_size) MUST_USE;

#endif
