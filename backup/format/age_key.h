/* age_key.h: age keys (https://age-encryption.org/v1). A recipient (public key) encrypts, and the
 * matching identity (private key) decrypts.
 *
 * Both are 32-byte X25519 keys in Bech32, whose checksum catches typos: "age1…" is a recipient, and
 * "AGE-SECRET-KEY-1…" an identity.
 *
 * Thread: any. Errors: false. */
#ifndef BACKUP_FORMAT_AGE_KEY_H
#define BACKUP_FORMAT_AGE_KEY_H

#include "base/assert.h"
#include "base/slice.h"

enum {
    AGE_KEY_BYTES = 32,
    AGE_RECIPIENT_TEXT_BYTES = 63, /* with the NUL */
    AGE_IDENTITY_TEXT_BYTES = 75,
};

struct age_recipient {
    uint8_t key[AGE_KEY_BYTES];
};

struct age_identity {
    uint8_t key[AGE_KEY_BYTES];
    struct age_recipient recipient; /* cached, since deriving it costs as much as a key exchange */
};

/* Generates an identity. Returns false if the random number generator fails. */
bool age_identity_make(struct age_identity *ret_identity) MUST_USE;

/* Derives the recipient whose files the identity decrypts. */
bool age_identity_recipient(const struct age_identity *identity,
                            struct age_recipient *ret_recipient) MUST_USE;

bool age_recipient_parse(const char *text, struct age_recipient *ret_recipient) MUST_USE;
bool age_identity_parse(const char *text, struct age_identity *ret_identity) MUST_USE;

void age_recipient_format(const struct age_recipient *recipient,
                          char ret_text[AGE_RECIPIENT_TEXT_BYTES]);
void age_identity_format(const struct age_identity *identity,
                         char ret_text[AGE_IDENTITY_TEXT_BYTES]);

#endif
