/* keys.h: backup keys and key files.
 *
 * Each line of a key file is one key, whose prefix identifies its purpose:
 *   age1…                   encrypts
 *   AGE-SECRET-KEY-1…       decrypts
 *   holdfast1…              verifies signatures
 *   HOLDFAST-SECRET-KEY-1…  signs, and verifies its own signatures
 * Lines that start with # are comments, except for "# holdfast1…". This lets the same file work
 * with `age -i`, which accepts only its own keys.
 *
 * Owner:    the caller (embedded).
 * Thread:   any.
 * Bounds:   CONTAINER_RECIPIENTS_MAX keys of each kind, and one signing key.
 * Errors:   false, with a message in `error`. */
#ifndef BACKUP_FORMAT_KEYS_H
#define BACKUP_FORMAT_KEYS_H

#include "backup/format/container.h"
#include "base/error.h"

enum { KEYS_TEXT_BYTES = 96 };

struct backup_keys {
    struct age_recipient recipients[CONTAINER_RECIPIENTS_MAX];
    size_t recipient_count;
    struct age_identity identities[CONTAINER_RECIPIENTS_MAX];
    size_t identity_count;
    struct signer signers[CONTAINER_RECIPIENTS_MAX];
    size_t signer_count;
    struct signing_key signing_key;
    bool can_sign;
};

/* Whether the keys, which may be NULL, include a signer. Without one, nothing is authenticated. */
static inline bool keys_can_verify(const struct backup_keys *keys)
{
    return keys != NULL && keys->signer_count > 0;
}

/* Adds the keys in a file, or for "-" in standard input. A file with secret keys must not be
 * world-readable. */
bool keys_read(struct backup_keys *keys, const char *path, struct error *error) MUST_USE;

/* Adds the key on a line, if any. Returns false if it is invalid or there are too many keys. */
bool keys_add(struct backup_keys *keys, const char *line) MUST_USE;

/* Whether a node that encrypts to these concatenated public keys writes what the holder of `keys`
 * expects, and can decrypt if it has any decryption key. */
bool keys_are_used(const struct backup_keys *keys, struct slice recipients);

void signer_format(const struct signer *signer, char ret_text[KEYS_TEXT_BYTES]);
void signing_key_format(const struct signing_key *key, char ret_text[KEYS_TEXT_BYTES]);

#endif
