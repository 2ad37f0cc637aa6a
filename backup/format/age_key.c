#include "backup/format/age_key.h"

#include <openssl/evp.h>
#include <openssl/rand.h>

#include "backup/format/bech32.h"

#define RECIPIENT_PREFIX "age"
#define IDENTITY_PREFIX  "AGE-SECRET-KEY-"

_Static_assert((int)AGE_KEY_BYTES == (int)BECH32_KEY_BYTES, "");
_Static_assert(sizeof RECIPIENT_PREFIX + BECH32_CHARS == AGE_RECIPIENT_TEXT_BYTES, "");
_Static_assert(sizeof IDENTITY_PREFIX + BECH32_CHARS == AGE_IDENTITY_TEXT_BYTES, "");

bool age_recipient_parse(const char *text, struct age_recipient *ret_recipient)
{
    return bech32_parse(RECIPIENT_PREFIX, text, ret_recipient->key);
}

bool age_identity_parse(const char *text, struct age_identity *ret_identity)
{
    return bech32_parse(IDENTITY_PREFIX, text, ret_identity->key) &&
           age_identity_recipient(ret_identity, &ret_identity->recipient);
}

void age_recipient_format(const struct age_recipient *recipient,
                          char ret_text[AGE_RECIPIENT_TEXT_BYTES])
{
    bech32_format(RECIPIENT_PREFIX, recipient->key, ret_text);
}

void age_identity_format(const struct age_identity *identity,
                         char ret_text[AGE_IDENTITY_TEXT_BYTES])
{
    bech32_format(IDENTITY_PREFIX, identity->key, ret_text);
}

/* ---- X25519 ---- */

bool age_identity_make(struct age_identity *ret_identity)
{
    return RAND_priv_bytes(ret_identity->key, sizeof ret_identity->key) == 1 &&
           age_identity_recipient(ret_identity, &ret_identity->recipient);
}

bool age_identity_recipient(const struct age_identity *identity,
                            struct age_recipient *ret_recipient)
{
    size_t size = sizeof ret_recipient->key;
    EVP_PKEY *key =
        EVP_PKEY_new_raw_private_key(EVP_PKEY_X25519, NULL, identity->key, sizeof identity->key);
    bool ok = key != NULL && EVP_PKEY_get_raw_public_key(key, ret_recipient->key, &size) == 1;
    EVP_PKEY_free(key);
    return ok;
}
