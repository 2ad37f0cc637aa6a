/* sessions.h: who has shown which token lately.
 *
 * A token is verified when it comes for the first time. Then it is only looked up. As in etcd, a
 * simple token ends when a member has not seen it for the time of --auth-token-ttl, and each member
 * counts for itself.
 *
 * A simple token that a member sees for the first time must have been issued within that time. The
 * token records how old its key was at the login, and the member knows how old the key is now. A
 * key signs for one TTL and is accepted for two at most. Its age on arrival is the difference
 * between this member's wall clock and its maker's, less an allowance for skew of
 * SESSIONS_SKEW_MS_MAX or half a TTL. From then on the monotonic clock counts.
 *
 * Owner:    struct services.
 * Thread:   the loop's.
 * Bounds:   SESSIONS_MAX; beyond it a new session replaces the least recently used one of the same
 *           user, unless another user has more sessions. An evicted token is verified again, which
 *           a simple token passes only within a TTL of its login. Up to SESSIONS_REJECTED_MAX
 * invalid JWTs are remembered, too; they cannot displace a session. */
#ifndef SERVER_AUTH_SESSIONS_H
#define SERVER_AUTH_SESSIONS_H

#include "base/io.h"
#include "base/map.h"
#include "server/auth/jwt.h"
#include "server/auth/token.h"

enum { SESSIONS_MAX = 100000, SESSIONS_REJECTED_MAX = 1024, SESSIONS_SKEW_MS_MAX = 30000 };

/* Users are grouped by the number of bits in their count of sessions. */
enum { SESSIONS_SIZE_CLASSES = 18 };

struct session {
    struct slice user;
    /* When the password was set with which the user logged in; for a JWT: at the latest. */
    uint64_t password_revision;
    uint64_t auth_revision; /* that the token names; UINT64_MAX: none */
    /* Internal. */
    struct list link;
    struct session_owner *owner;
    struct list owner_link;
    uint64_t used_ms;
    uint64_t expires_s;
    struct slice token;
};

struct sessions {
    struct io *io;
    const struct jwt *jwt; /* NULL: tokens are simple */
    uint64_t ttl_ms;
    struct map by_token; /* by map_key_of the token */
    struct list used;    /* the one used longest ago first */
    struct map owners;   /* by map_key_of the user name */
    struct list owners_by_size[SESSIONS_SIZE_CLASSES];
    struct {
        uint64_t id;
        uint64_t seen_ms;
        uint64_t arrival_age_ms;
    } keys[AUTH_TOKEN_KEYS]; /* the newest first */
    bool has_seen_keys;
    struct rejected_token {
        uint64_t key;     /* map_key_of the token, which also selects the slot */
        uint64_t until_s; /* jwt_claims.valid_from_s */
    } rejected[SESSIONS_REJECTED_MAX];
    uint64_t jwt_verifications;
};

void sessions_init(struct sessions *s, struct io *io, const struct jwt *jwt, uint64_t ttl_ms);
void sessions_done(struct sessions *s);

/* Notes which keys are new. Call it at the end of each turn. */
void sessions_see_keys(struct sessions *s, const struct auth_status *auth);

/* NULL: the token is not valid (any more). The session is valid until the next call. */
const struct session *sessions_find(struct sessions *s, const struct auth_status *auth,
                                    struct slice token);

/* Whether the token is a JWT that will never be accepted, such as a forged one. Verifies it unless
 * the result is remembered. Needs no auth state, and invalidates the last result of sessions_find.
 */
bool sessions_is_permanently_invalid(struct sessions *s, struct slice token);

/* For a token that is signed with this key now. */
uint32_t sessions_key_age_s(const struct sessions *s, const struct auth_token_key *key);

/* Whether a new key is needed before a simple token can be signed. */
bool sessions_need_key(const struct sessions *s, const struct auth_status *auth);

#endif
