/* login_limit.h: rate limits on wrong passwords.
 *
 * Each key has a leaky bucket (base/rate_limit.h). Keys must be unpredictable to clients
 * (fingerprint.h). A zeroed struct is ready for use.
 *
 * Thread:   one at a time.
 * Bounds:   the table has a fixed size, but eviction never forgives a charge: a key without an
 *           entry is treated like the emptiest bucket of its set, which is the one that is evicted
 *           (as in Space-Saving; Metwally et al., 2005). An overfull table throttles too much,
 *           never too little. */
#ifndef SERVER_AUTH_LOGIN_LIMIT_H
#define SERVER_AUTH_LOGIN_LIMIT_H

#include <stdbool.h>
#include <stdint.h>

enum login_scope {
    LOGIN_SCOPE_PAIR,   /* one user, from one source */
    LOGIN_SCOPE_SOURCE, /* all users, from one source */
    LOGIN_SCOPE_USER,   /* one user, from all sources */
    LOGIN_SCOPE_COUNT
};

/* A bucket allows a burst, and then one wrong password per interval. The wider scopes allow ten
 * times as much as a pair, so that a single pair cannot exhaust them. */
enum {
    LOGIN_PAIR_BURST = 10,
    LOGIN_PAIR_INTERVAL_MS = 6000,
    LOGIN_SOURCE_BURST = 100,
    LOGIN_SOURCE_INTERVAL_MS = 600,
    LOGIN_USER_BURST = 100,
    LOGIN_USER_INTERVAL_MS = 600,
    LOGIN_RECENT_MS = 10 * 60 * 1000,
    LOGIN_LIMIT_SETS = 2048,
    LOGIN_LIMIT_WAYS = 8,
};

struct login_key {
    enum login_scope scope;
    uint64_t hash;
};

struct login_bucket {
    uint64_t hash;
    uint64_t drained_ms;
};

struct login_limit {
    struct login_bucket sets[LOGIN_LIMIT_SETS][LOGIN_LIMIT_WAYS];
};

/* Returns how many more wrong passwords the key's bucket currently allows. */
uint32_t login_limit_remaining(const struct login_limit *limit, struct login_key key,
                               uint64_t now_ms);

void login_limit_charge(struct login_limit *limit, struct login_key key, uint64_t now_ms);

/* Returns whether the key's bucket held a charge within the last LOGIN_RECENT_MS. Eviction can
 * cause a false negative. */
bool login_limit_charged_recently(const struct login_limit *limit, struct login_key key,
                                  uint64_t now_ms);

#endif
