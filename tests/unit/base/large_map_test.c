#include <criterion/criterion.h>

#include "base/large_map.h"

Test(large_map, holds_many_entries_in_small_tables)
{
    enum { KEYS = 4 * LARGE_MAP_FIRST_MAX };
    static char values[KEYS];
    struct large_map m;
    large_map_init(&m, hash_seed_fixed(1));
    bool is_correct = true;
    for (uint64_t key = 0; key < KEYS; key++)
        is_correct &= large_map_put(&m, key, &values[key]);
    cr_assert_eq(m.count, KEYS);
    cr_assert_eq(m.first.count, LARGE_MAP_FIRST_MAX);
    for (size_t i = 0; i < LARGE_MAP_SHARDS; i++)
        cr_assert_lt(m.shards[i].count, 2 * KEYS / LARGE_MAP_SHARDS);
    for (uint64_t key = 0; key < KEYS; key++) {
        is_correct &= large_map_get(&m, key) == &values[key];
        is_correct &= large_map_remove(&m, key) == &values[key];
        is_correct &= !large_map_remove(&m, key) && !large_map_get(&m, key);
    }
    cr_assert(is_correct);
    cr_assert_eq(m.count, 0);
    cr_assert_null(m.shards);
    large_map_done(&m);
}
