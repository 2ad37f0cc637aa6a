/* signature.h: Ed25519 signatures, which prove that a member of the cluster wrote an object.
 *
 * Thread: any. Errors: false. */
#ifndef BACKUP_FORMAT_SIGNATURE_H
#define BACKUP_FORMAT_SIGNATURE_H

#include "base/assert.h"
#include "base/slice.h"

enum { SIGNATURE_KEY_BYTES = 32, SIGNATURE_BYTES = 64, SIGNATURE_HASH_BYTES = 32 };

struct signing_key {
    uint8_t secret[SIGNATURE_KEY_BYTES];
};

/* The public key, which verifies signatures. */
struct signer {
    uint8_t key[SIGNATURE_KEY_BYTES];
};

bool signing_key_make(struct signing_key *ret_key) MUST_USE;

bool signing_key_signer(const struct signing_key *key, struct signer *ret_signer) MUST_USE;

/* Domain separation: a signature for one purpose is invalid for any other. These numbers are part
 * of the signed message. */
enum signature_use {
    SIGNATURE_OF_HEADER = 1,
    SIGNATURE_OF_CONTENT = 2,
    SIGNATURE_OF_REPOSITORY = 3,
    SIGNATURE_OF_CIPHERTEXT = 4,
};

/* Signs a SHA-256 hash. */
bool signature_make(const struct signing_key *key, enum signature_use use,
                    const uint8_t hash[SIGNATURE_HASH_BYTES],
                    uint8_t ret_signature[SIGNATURE_BYTES]) MUST_USE;

bool signature_check(const struct signer *signer, enum signature_use use,
                     const uint8_t hash[SIGNATURE_HASH_BYTES],
                     const uint8_t signature[SIGNATURE_BYTES]) MUST_USE;

#endif
