#include "server/auth/fingerprint.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>

bool fingerprint_make(struct fingerprint key, struct slice bytes, struct fingerprint *ret)
{
    uint8_t mac[EVP_MAX_MD_SIZE];
    if (!HMAC(EVP_sha256(), key.words, sizeof key.words, bytes.data, bytes.size, mac, NULL))
        return false;
    memcpy(ret->words, mac, sizeof ret->words);
    return true;
}

/* Returns the fingerprint's set, ordered from most to least recently used. */
static struct fingerprint *set_of(struct fingerprint_cache *cache, struct fingerprint fingerprint)
{
    return cache->sets[fingerprint.words[0] % FINGERPRINT_CACHE_SETS];
}

/* Overwrites the entry at `way`, and moves it to the front. */
static void set_promote(struct fingerprint *set, size_t way, struct fingerprint fingerprint)
{
    memmove(set + 1, set, way * sizeof *set);
    set[0] = fingerprint;
}

bool fingerprint_cache_has(struct fingerprint_cache *cache, struct fingerprint fingerprint)
{
    struct fingerprint *set = set_of(cache, fingerprint);
    for (size_t way = 0; way < FINGERPRINT_CACHE_WAYS; way++) {
        if (memcmp(&set[way], &fingerprint, sizeof fingerprint) == 0) {
            set_promote(set, way, fingerprint);
            return true;
        }
    }
    return false;
}

bool fingerprint_cache_add(struct fingerprint_cache *cache, struct fingerprint fingerprint)
{
    if (fingerprint_cache_has(cache, fingerprint))
        return false;
    set_promote(set_of(cache, fingerprint), FINGERPRINT_CACHE_WAYS - 1, fingerprint);
    return true;
}
