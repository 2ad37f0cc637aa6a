#include "server/auth/login_limit.h"

#include <stddef.h>

static const struct {
    uint64_t burst;
    uint64_t interval_ms;
} rates[LOGIN_SCOPE_COUNT] = {
    [LOGIN_SCOPE_PAIR] = { LOGIN_PAIR_BURST, LOGIN_PAIR_INTERVAL_MS },
    [LOGIN_SCOPE_SOURCE] = { LOGIN_SOURCE_BURST, LOGIN_SOURCE_INTERVAL_MS },
    [LOGIN_SCOPE_USER] = { LOGIN_USER_BURST, LOGIN_USER_INTERVAL_MS },
};

/* Finds the key's own bucket, or else the emptiest one in the set. */
static size_t way_of(const struct login_bucket *set, struct login_key key)
{
    size_t emptiest = 0;
    for (size_t way = 0; way < LOGIN_LIMIT_WAYS; way++) {
        if (set[way].hash == key.hash)
            return way;
        if (set[way].drained_ms < set[emptiest].drained_ms)
            emptiest = way;
    }
    return emptiest;
}

static struct login_bucket bucket_of(const struct login_limit *limit, struct login_key key)
{
    const struct login_bucket *set = limit->sets[key.hash % LOGIN_LIMIT_SETS];
    return set[way_of(set, key)];
}

static uint64_t level_ms(struct login_bucket bucket, uint64_t now_ms)
{
    return bucket.drained_ms > now_ms ? bucket.drained_ms - now_ms : 0;
}

uint32_t login_limit_remaining(const struct login_limit *limit, struct login_key key,
                               uint64_t now_ms)
{
    uint64_t interval_ms = rates[key.scope].interval_ms;
    uint64_t capacity_ms = rates[key.scope].burst * interval_ms;
    uint64_t used_ms = level_ms(bucket_of(limit, key), now_ms);
    return used_ms < capacity_ms ? (uint32_t)((capacity_ms - used_ms) / interval_ms) : 0;
}

void login_limit_charge(struct login_limit *limit, struct login_key key, uint64_t now_ms)
{
    struct login_bucket *set = limit->sets[key.hash % LOGIN_LIMIT_SETS];
    struct login_bucket *bucket = &set[way_of(set, key)];
    bucket->drained_ms = now_ms + level_ms(*bucket, now_ms) + rates[key.scope].interval_ms;
    bucket->hash = key.hash;
}

bool login_limit_charged_recently(const struct login_limit *limit, struct login_key key,
                                  uint64_t now_ms)
{
    struct login_bucket bucket = bucket_of(limit, key);
    return bucket.hash == key.hash && now_ms < bucket.drained_ms + LOGIN_RECENT_MS;
}
