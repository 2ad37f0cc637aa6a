#include "server/auth/login_limit.h"

#include <stddef.h>

#include "base/rate_limit.h"

/* With one unit per period, a bucket is the time at which it will have drained. */
static const struct rate_limit rates[LOGIN_SCOPE_COUNT] = {
    [LOGIN_SCOPE_PAIR] = { LOGIN_PAIR_BURST, 1, LOGIN_PAIR_INTERVAL_MS },
    [LOGIN_SCOPE_SOURCE] = { LOGIN_SOURCE_BURST, 1, LOGIN_SOURCE_INTERVAL_MS },
    [LOGIN_SCOPE_USER] = { LOGIN_USER_BURST, 1, LOGIN_USER_INTERVAL_MS },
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

uint32_t login_limit_remaining(const struct login_limit *limit, struct login_key key,
                               uint64_t now_ms)
{
    return (uint32_t)rate_limit_available(&rates[key.scope], bucket_of(limit, key).drained_ms,
                                          now_ms);
}

void login_limit_charge(struct login_limit *limit, struct login_key key, uint64_t now_ms)
{
    struct login_bucket *set = limit->sets[key.hash % LOGIN_LIMIT_SETS];
    struct login_bucket *bucket = &set[way_of(set, key)];
    rate_limit_charge(&rates[key.scope], &bucket->drained_ms, now_ms, 1);
    bucket->hash = key.hash;
}

bool login_limit_charged_recently(const struct login_limit *limit, struct login_key key,
                                  uint64_t now_ms)
{
    struct login_bucket bucket = bucket_of(limit, key);
    return bucket.hash == key.hash && now_ms < bucket.drained_ms + LOGIN_RECENT_MS;
}
