/* keys.h: the keys of a backup, and the files that hold them.
 *
 * Each line of such a file is a key, and its first letters say what it does:
 *   age1…                   encrypts
 *   AGE-SECRET-KEY-1…       decrypts
 *   holdfast1…              checks signatures
 *   HOLDFAST-SECRET-KEY-1…  signs, and checks its own signatures
 * Lines that begin with # are comments, but "# holdfast1…" counts: so one file serves both this
 * program and `age -i`, which knows its own keys alone.
 *
 * Owner:    the caller, in place. Thread: any.
 * Bounds:   SEALED_RECIPIENTS_MAX keys of each kind; one that signs.
 * Errors:   false, and one line in `error`. */
#ifndef SERVER_BACKUP_FORMAT_KEYS_H
#define SERVER_BACKUP_FORMAT_KEYS_H

#include "base/error.h"
#include "server/backup/format/sealed.h"

enum { KEYS_TEXT_BYTES = 96 };

struct backup_keys {
    struct age_recipient recipients[SEALED_RECIPIENTS_MAX];
    size_t recipient_count;
    struct age_identity identities[SEALED_RECIPIENTS_MAX];
    size_t identity_count;
    struct signer signers[SEALED_RECIPIENTS_MAX];
    size_t signer_count;
    struct signing_key signing_key;
    bool can_sign;
};

/* Whether the keys, which may be NULL, name a signer. Only then is what they read authentic. */
static inline bool keys_can_verify(const struct backup_keys *keys)
{
    return keys != NULL && keys->signer_count > 0;
}

/* Adds the keys of a file. It must not be open to everybody if it has secret ones. */
bool keys_read(struct backup_keys *keys, const char *path, struct error *error) MUST_USE;

/* Adds the key in a line, if there is one. False: it is damaged, or there are too many. */
bool keys_add(struct backup_keys *keys, const char *line) MUST_USE;

/* The same keys, and one with which members read again what they wrote. It follows from the key
 * that signs, so all members have it, and nobody else. Without such a key nothing is added. */
struct backup_keys keys_with_own(const struct backup_keys *keys);

void signer_format(const struct signer *signer, char ret_text[KEYS_TEXT_BYTES]);
void signing_key_format(const struct signing_key *key, char ret_text[KEYS_TEXT_BYTES]);

#endif
