#include "state/keyspace/usage.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/support/machine_rig.h"

static struct machine_rig rig;
static struct usage_scan scan;

static void setup(void)
{
    machine_rig_init(&rig);
}

static void done(void)
{
    usage_scan_done(&scan);
    machine_rig_done(&rig);
}

TestSuite(usage, .init = setup, .fini = done);

static void put(const char *key, const char *value)
{
    cr_assert_eq(machine_rig_put(&rig, make_put(&rig.arena, key, value)), ETCD_OK);
}

static bool key_delete(const char *key)
{
    int64_t deleted;
    cr_assert_eq(machine_rig_delete(&rig, make_delete(&rig.arena, key, nullptr), &deleted),
                 ETCD_OK);
    return deleted > 0;
}

static void compact(void)
{
    cr_assert_eq(machine_rig_compact(&rig, keyspace_state(rig.keyspace)->revision), ETCD_OK);
}

static void measure(const char *prefix, uint64_t steps)
{
    usage_scan_done(&scan);
    memset(&scan, 0, sizeof scan);
    cr_assert(usage_scan_init(&scan, slice_of_text(prefix)));
    while (!scan.is_complete) {
        struct keyspace_read read;
        cr_assert_eq(keyspace_read_begin(rig.keyspace, nullptr, &read), KEYSPACE_READ_OK);
        const struct usage_slice slice = { read.view, read.revision, read.compact_revision, steps };
        cr_assert_eq(usage_scan_advance(&scan, &slice), KV_OK);
        kv_view_close(read.view);
    }
}

/* Each entry is "name keys live history;". */
static void expect(const struct usage_ranking *ranking, const char *expected)
{
    char storage[1024];
    struct buffer text = buffer_text(storage, sizeof storage);
    for (size_t i = 0; i < ranking->count; i++) {
        const struct usage_entry *e = ranking->order[i];
        buffer_add_format(&text, "%.*s %d %d %d;", (int)e->name_bytes, e->name, (int)e->usage.keys,
                          (int)e->usage.live_bytes, (int)e->usage.history_bytes);
    }
    cr_assert_str_eq(storage, expected);
}

Test(usage, groups_keys_by_their_separators)
{
    put("/a/x/1", "1234");
    put("/a/x/1", "12");
    put("/a/x/2", "");
    machine_rig_flush(&rig);
    put("/a/", "");
    put("b", "1");
    put("b:c", "12345");
    cr_assert(key_delete("b:c"));
    measure("", 1000);
    expect(&scan.children, "/a/ 3 17 10;b: 0 0 11;b 1 2 0;");
    expect(&scan.descendants, "/a/x/ 2 14 10;/a/x/1 1 8 10;b:c 0 0 11;/a/x/2 1 6 0;");
    expect(&scan.histories, "b:c 0 0 11;/a/x/1 1 8 10;");
    measure("/a", 1000);
    expect(&scan.children, "/x/ 2 14 10;/ 1 3 0;");
    measure("b", 1000);
    expect(&scan.children, ":c 0 0 11; 1 2 0;");
    measure("c", 1000);
    cr_assert_eq(scan.child_count, 0);
}

Test(usage, history_ends_at_the_compaction)
{
    put("a", "1");
    put("a", "22");
    put("b", "1");
    cr_assert(key_delete("b"));
    compact();
    put("a", "333");
    measure("", 1000);
    expect(&scan.children, "a 1 4 3;");
    cr_assert_eq(scan.child_count, 1);
}

Test(usage, keeps_the_largest_of_many_children)
{
    constexpr size_t count = 3 * USAGE_RANKS_MAX;
    char key[16], value[count + 1];
    for (size_t i = 0; i < count; i++) {
        snprintf(key, sizeof key, "%03zu", i);
        snprintf(value, sizeof value, "%*s", (int)(i * 7 % count), "");
        put(key, value);
    }
    measure("", 16);
    cr_assert_eq(scan.child_count, count);
    cr_assert_eq(scan.children.count, USAGE_RANKS_MAX);
    for (size_t i = 0; i < USAGE_RANKS_MAX; i++)
        cr_assert_eq(scan.children.order[i]->usage.live_bytes, 3 + count - 1 - i);
}

Test(usage, long_and_deep_keys_are_counted)
{
    char key[3001] = {};
    memset(key, '/', sizeof key - 1);
    put(key, "");
    key[sizeof key - 2] = 'x';
    put(key, "");
    memset(key, 'k', 1000);
    put(key, "");
    measure("", 1);
    cr_assert_eq(scan.total.live_bytes, 9000);
    cr_assert_eq(scan.child_count, 2);
    cr_assert_eq(scan.children.order[1]->name_bytes, USAGE_NAME_BYTES_MAX);
    cr_assert_eq(scan.descendants.count, USAGE_DEPTH_MAX - 1);
}

Test(usage, matches_a_model_in_slices_of_any_size)
{
    constexpr size_t children = 4;
    constexpr size_t keys = 8; /* of each */
    struct prng rng = prng_seeded(1);
    uint64_t live[children][keys] = {}, history[children] = {};
    for (int round = 1; round <= 400; round++) {
        size_t c = prng_below(&rng, children), k = prng_below(&rng, keys);
        char key[16], value[32];
        size_t key_bytes = (size_t)snprintf(key, sizeof key, "%zu/%zu/%zu", c, k % 2, k);
        snprintf(value, sizeof value, "%*s", (int)prng_below(&rng, 30), "");
        history[c] += live[c][k];
        if (prng_below(&rng, 4) == 0) {
            history[c] += key_delete(key) ? key_bytes : 0;
            live[c][k] = 0;
        } else {
            put(key, value);
            live[c][k] = key_bytes + strlen(value);
        }
        if (round % 70 == 0)
            machine_rig_flush(&rig);
        if (round % 150 == 0) {
            compact();
            memset(history, 0, sizeof history);
        }
        if (round % 40 != 0)
            continue;
        measure("", 1 + prng_below(&rng, 20));
        cr_assert_eq(scan.children.count, children);
        for (size_t i = 0; i < children; i++) {
            const struct usage_entry *e = scan.children.order[i];
            uint64_t live_bytes = 0;
            for (size_t j = 0; j < keys; j++)
                live_bytes += live[e->name[0] - '0'][j];
            cr_assert_eq(e->usage.live_bytes, live_bytes, "round %d", round);
            cr_assert_eq(e->usage.history_bytes, history[e->name[0] - '0'], "round %d", round);
        }
    }
}
