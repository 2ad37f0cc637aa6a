#include "server/auth/fingerprint.h"

#include <criterion/criterion.h>

static struct fingerprint_cache cache;

static struct fingerprint of(struct fingerprint key, const char *text)
{
    struct fingerprint fingerprint;
    cr_assert(fingerprint_make(key, slice_of_text(text), &fingerprint));
    return fingerprint;
}

Test(fingerprint, depends_on_the_key_and_on_the_boundaries_of_a_tuple)
{
    const struct fingerprint key = { { 1, 2 } };
    cr_assert(fingerprint_cache_add(&cache, of(of(key, "ab"), "c")));
    cr_assert_not(fingerprint_cache_add(&cache, of(of(key, "ab"), "c")));
    cr_assert_not(fingerprint_cache_has(&cache, of(of(key, "a"), "bc")));
    cr_assert_not(fingerprint_cache_has(&cache, of(of(key, "ab"), "")));
    cr_assert_not(
        fingerprint_cache_has(&cache, of(of((struct fingerprint){ { 1, 3 } }, "ab"), "c")));
}

Test(fingerprint, a_set_evicts_its_least_recently_used_entry)
{
    for (uint64_t i = 1; i <= FINGERPRINT_CACHE_WAYS; i++)
        fingerprint_cache_add(&cache, (struct fingerprint){ { 5, i } });
    cr_assert(fingerprint_cache_has(&cache, (struct fingerprint){ { 5, 1 } }));
    fingerprint_cache_add(&cache, (struct fingerprint){ { 5, 100 } });
    for (uint64_t i = 1; i <= FINGERPRINT_CACHE_WAYS; i++)
        cr_assert_eq(fingerprint_cache_has(&cache, (struct fingerprint){ { 5, i } }), i != 2);
}
