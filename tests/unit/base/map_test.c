#include <criterion/criterion.h>
#include <signal.h>

#include "base/map.h"
#include "base/prng.h"

enum { KEYS = 512, STEPS = 20000 };

Test(map, agrees_with_an_array_over_random_steps)
{
    struct map m;
    map_init(&m, hash_seed_fixed(1), KEYS);
    void *model[KEYS] = { 0 };
    struct prng p = prng_seeded(1);
    size_t count = 0;
    for (int step = 0; step < STEPS; step++) {
        uint64_t key = prng_below(&p, KEYS);
        if (prng_below(&p, 2) == 0) {
            count += model[key] == NULL;
            model[key] = &model[prng_below(&p, KEYS)];
            cr_assert(map_put(&m, key, model[key]));
        } else {
            count -= model[key] != NULL;
            cr_assert_eq(map_remove(&m, key), model[key]);
            model[key] = NULL;
        }
        uint64_t probe = prng_below(&p, KEYS);
        cr_assert_eq(map_get(&m, probe), model[probe]);
        cr_assert_eq(m.count, count);
    }
    size_t walked = 0;
    for (size_t position = 0; map_next(&m, &position);)
        walked++;
    cr_assert_eq(walked, count);
    map_done(&m);
}

Test(map, enforces_its_cap)
{
    struct map m;
    map_init(&m, hash_seed_fixed(1), 2);
    int value;
    cr_assert(map_put(&m, 1, &value));
    cr_assert(map_put(&m, 2, &value));
    cr_assert_not(map_put(&m, 3, &value), "a third key past count_max");
    cr_assert(map_put(&m, 2, &value), "replacing needs no capacity");
    map_done(&m);
}

/* Returns the longest run of occupied slots, which bounds the cost of every operation. */
static size_t longest_run(struct hash_seed seed, const uint64_t *keys, size_t count)
{
    struct map m;
    size_t longest = 0;
    map_init(&m, seed, count);
    for (size_t i = 0; i < count; i++)
        cr_assert(map_put(&m, keys[i], &m));
    for (size_t i = 0, run = 0; i < m.slot_count; i++) {
        run = m.slots[i].value ? run + 1 : 0;
        longest = run > longest ? run : longest;
    }
    map_done(&m);
    return longest;
}

Test(map, keys_that_collide_under_one_seed_spread_under_another)
{
    enum { CHOSEN = 500, SLOTS = 1024 };
    uint64_t keys[CHOSEN];
    for (uint64_t key = 0, count = 0; count < CHOSEN; key++) {
        if (hash_u64(hash_seed_fixed(1), key) % SLOTS == 0)
            keys[count++] = key;
    }
    cr_expect_eq(longest_run(hash_seed_fixed(1), keys, CHOSEN), CHOSEN);
    cr_expect_lt(longest_run(hash_seed_fixed(2), keys, CHOSEN), CHOSEN / 10);
}

Test(map, needs_a_seed, .signal = SIGABRT)
{
    struct map m;
    map_init(&m, (struct hash_seed){ 0 }, 1);
}

Test(map, shrinks_as_it_empties)
{
    enum { COUNT = 5000 };
    struct map m;
    map_init(&m, hash_seed_fixed(1), COUNT);
    for (uint64_t key = 0; key < COUNT; key++)
        cr_assert(map_put(&m, key, &m));
    for (uint64_t key = 0; key < COUNT; key++) {
        cr_assert_eq(map_remove(&m, key), &m);
        size_t bytes = m.slot_count * sizeof *m.slots;
        cr_assert(bytes <= 256 || bytes <= 128 * m.count, "%zu bytes for %zu", bytes, m.count);
    }
    map_done(&m);
}
