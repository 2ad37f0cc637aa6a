/* jwt.h: signed tokens (--auth-token jwt), which any program with the public key can verify.
 *
 * Sources:  RFC 7515 (JWS), RFC 7518 (algorithms), RFC 8037 (EdDSA); the claims are etcd's.
 * Lifetime: from jwt_open to jwt_close.
 * Thread:   jwt_open reads files. Signing can take milliseconds and must run in a job; verifying
 *           takes about 0.1 ms. Both are thread-safe.
 * Bounds:   JWT_BYTES_MAX per token.
 * Errors:   a one-line message for the operator in `error`. */
#ifndef SERVER_AUTH_JWT_H
#define SERVER_AUTH_JWT_H

#include "base/error.h"
#include "state/keyspace/auth.h"

enum { JWT_BYTES_MAX = 8192 };

struct jwt;

struct jwt_options {
    const char *sign_method; /* RS256, PS256, ES256, EdDSA, HS256, ... */
    const char *public_key_file;
    const char *private_key_file; /* "": tokens can be verified, but not signed */
    uint64_t ttl_ms;
};

struct jwt_claims {
    char user[AUTH_NAME_BYTES_MAX + 1];
    uint64_t auth_revision;
    uint64_t expires_s; /* Unix time; UINT64_MAX: never */
    /* The only field that a failed jwt_verify sets: when the token may become valid. UINT64_MAX:
     * never. */
    uint64_t valid_from_s;
};

bool jwt_open(struct jwt **ret_jwt, const struct jwt_options *options, struct error *error)
    MUST_USE;
void jwt_close(struct jwt *jwt); /* accepts NULL */

bool jwt_can_sign(const struct jwt *jwt);

/* Signs a token that is valid from wall_ms. Returns its size, or 0 on failure. */
size_t jwt_sign(const struct jwt *jwt, const char *user, uint64_t auth_revision, uint64_t wall_ms,
                char token[JWT_BYTES_MAX]);

/* Returns false if the token is not signed with our key or is not valid at wall_ms. */
bool jwt_verify(const struct jwt *jwt, struct slice token, uint64_t wall_ms,
                struct jwt_claims *ret_claims);

#endif
