/* sessions.h: a cache of recently used tokens and their users.
 *
 * A token is verified on first use and only looked up after that. As in etcd, a simple token
 * expires on a member that has not seen it for --auth-token-ttl; each member tracks this
 * separately.
 *
 * A simple token that a member sees for the first time must have been issued within the TTL. The
 * token records how old its key was at login, and the member knows how old the key is now. A key
 * signs for one TTL and is accepted for at most two. When a member first sees a key, it computes
 * the key's age from its creation time, allowing for clock skew of up to SESSIONS_SKEW_MS_MAX or
 * half a TTL, whichever is less. From then on, it tracks the age with the monotonic clock. Wall
 * clock times come from cluster_clock.h, so one wrong clock does not matter.
 *
 * Owner:    struct services.
 * Thread:   the event loop.
 * Bounds:   SESSIONS_MAX. Beyond that, a new session evicts the same user's least recently used
 *           one, unless another user has more sessions. An evicted token must be verified again,
 *           which for a simple token succeeds only within a TTL of its login. Up to
 *           SESSIONS_REJECTED_MAX invalid JWTs are cached separately and cannot evict a session. */
#ifndef SERVER_AUTH_SESSIONS_H
#define SERVER_AUTH_SESSIONS_H

#include "base/io.h"
#include "base/map.h"
#include "server/auth/cluster_clock.h"
#include "server/auth/jwt.h"
#include "server/auth/token.h"

enum { SESSIONS_MAX = 100000, SESSIONS_REJECTED_MAX = 1024, SESSIONS_SKEW_MS_MAX = 30000 };

/* Users are grouped by the bit length of their session count. */
enum { SESSIONS_SIZE_CLASSES = 18 };

struct session {
    struct slice user;
    /* The auth revision at which the login's password was set; for a JWT, an upper bound. */
    uint64_t password_revision;
    uint64_t auth_revision; /* from the token; UINT64_MAX: none */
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
    struct cluster_clock clock; /* polled by the owner */
    struct map by_token;        /* by map_key_of the token */
    struct list used;           /* least recently used first */
    struct map owners;          /* by map_key_of the user name */
    struct list owners_by_size[SESSIONS_SIZE_CLASSES];
    struct {
        uint64_t id;
        uint64_t seen_ms;
        uint64_t arrival_age_ms;
        uint64_t late_after_ms; /* Unix time: its creation, plus the allowance for skew */
    } keys[AUTH_TOKEN_KEYS];    /* newest first */
    bool has_seen_keys;
    struct rejected_token {
        uint64_t key;     /* map_key_of the token, which also selects the slot */
        uint64_t until_s; /* jwt_claims.valid_from_s */
    } rejected[SESSIONS_REJECTED_MAX];
    uint64_t jwt_verifications;
};

void sessions_init(struct sessions *s, struct io *io, const struct jwt *jwt, uint64_t ttl_ms);
void sessions_done(struct sessions *s);

/* Records newly applied token keys. Call it at the end of each turn, so that a key ages even if no
 * token uses it. */
void sessions_track_keys(struct sessions *s, const struct auth_status *auth);

/* Returns NULL if the token is invalid or expired. The session is valid until the next call. */
const struct session *sessions_find(struct sessions *s, const struct auth_status *auth,
                                    struct slice token);

/* Returns whether the token is a JWT that can never be accepted, such as a forged one. Verifies it
 * unless the result is cached. Needs no auth state. Invalidates the last result of
 * sessions_find. */
bool sessions_is_permanently_invalid(struct sessions *s, struct slice token);

/* Returns the key age to record in a token that is signed now with the newest key. */
uint32_t sessions_key_age_s(struct sessions *s, const struct auth_status *auth);

/* Returns whether a new key is needed before a simple token can be signed. */
bool sessions_need_key(struct sessions *s, const struct auth_status *auth);

#endif
