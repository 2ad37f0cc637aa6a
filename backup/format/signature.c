#include "backup/format/signature.h"

#include <openssl/evp.h>
#include <openssl/rand.h>

#include "base/bytes.h"

enum { USE_BYTES = 16, MESSAGE_BYTES = USE_BYTES + SIGNATURE_HASH_BYTES };

/* The signed message is "holdfast", the purpose (8 bytes) and the hash. */
static void message_make(enum signature_use use, const uint8_t hash[SIGNATURE_HASH_BYTES],
                         uint8_t ret_message[MESSAGE_BYTES])
{
    memcpy(ret_message, "holdfast", 8);
    put_le64(ret_message + 8, use);
    memcpy(ret_message + USE_BYTES, hash, SIGNATURE_HASH_BYTES);
}

bool signing_key_make(struct signing_key *ret_key)
{
    return RAND_priv_bytes(ret_key->secret, sizeof ret_key->secret) == 1;
}

static EVP_PKEY *private_key(const struct signing_key *key)
{
    return EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, key->secret, sizeof key->secret);
}

bool signing_key_signer(const struct signing_key *key, struct signer *ret_signer)
{
    size_t size = sizeof ret_signer->key;
    EVP_PKEY *secret = private_key(key);
    bool ok = secret != NULL && EVP_PKEY_get_raw_public_key(secret, ret_signer->key, &size) == 1;
    EVP_PKEY_free(secret);
    return ok;
}

bool signature_make(const struct signing_key *key, enum signature_use use,
                    const uint8_t hash[SIGNATURE_HASH_BYTES],
                    uint8_t ret_signature[SIGNATURE_BYTES])
{
    uint8_t message[MESSAGE_BYTES];
    size_t size = SIGNATURE_BYTES;
    message_make(use, hash, message);
    EVP_PKEY *secret = private_key(key);
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    bool ok = secret != NULL && context != NULL &&
              EVP_DigestSignInit(context, NULL, NULL, NULL, secret) == 1 &&
              EVP_DigestSign(context, ret_signature, &size, message, sizeof message) == 1;
    EVP_MD_CTX_free(context);
    EVP_PKEY_free(secret);
    return ok;
}

bool signature_check(const struct signer *signer, enum signature_use use,
                     const uint8_t hash[SIGNATURE_HASH_BYTES],
                     const uint8_t signature[SIGNATURE_BYTES])
{
    uint8_t message[MESSAGE_BYTES];
    message_make(use, hash, message);
    EVP_PKEY *key =
        EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, signer->key, sizeof signer->key);
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    bool ok = key != NULL && context != NULL &&
              EVP_DigestVerifyInit(context, NULL, NULL, NULL, key) == 1 &&
              EVP_DigestVerify(context, signature, SIGNATURE_BYTES, message, sizeof message) == 1;
    EVP_MD_CTX_free(context);
    EVP_PKEY_free(key);
    return ok;
}
