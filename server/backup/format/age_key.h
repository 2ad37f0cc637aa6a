/* age_key.h: the keys of age (https://age-encryption.org/v1): whoever has a recipient can encrypt,
 * and only its identity can decrypt.
 *
 * Both are 32 bytes of X25519, written in Bech32: "age1…" is a recipient, "AGE-SECRET-KEY-1…" an
 * identity. The checksum in them finds typing errors.
 * Thread: any. Errors: false. */
#ifndef SERVER_BACKUP_FORMAT_AGE_KEY_H
#define SERVER_BACKUP_FORMAT_AGE_KEY_H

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
};

/* Makes a new one. False: the system has no random numbers. */
bool age_identity_make(struct age_identity *ret_identity) MUST_USE;

/* Returns the recipient whose files the identity decrypts. */
bool age_identity_recipient(const struct age_identity *identity,
                            struct age_recipient *ret_recipient) MUST_USE;

bool age_recipient_parse(const char *text, struct age_recipient *ret_recipient) MUST_USE;
bool age_identity_parse(const char *text, struct age_identity *ret_identity) MUST_USE;

void age_recipient_format(const struct age_recipient *recipient,
                          char ret_text[AGE_RECIPIENT_TEXT_BYTES]);
void age_identity_format(const struct age_identity *identity,
                         char ret_text[AGE_IDENTITY_TEXT_BYTES]);

#endif
