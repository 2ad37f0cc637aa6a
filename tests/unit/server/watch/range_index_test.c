#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/prng.h"
#include "server/watch/range_index.h"

enum { NODES = 400, BUCKETS = 100, TAIL_BYTES_MAX = 4, KINDS = 2 };
enum { KEY_BYTES_MAX = RANGE_INDEX_PREFIX_BYTES + TAIL_BYTES_MAX };

static size_t shared_bytes; /* length of the prefix common to all keys */

/* ---- comparison with a plain list of ranges ---- */

struct item {
    struct range_node node;
    uint8_t start[KEY_BYTES_MAX];
    uint8_t end[KEY_BYTES_MAX];
    bool is_in;
    int matches;
};

static struct slice any_key(struct prng *p, uint8_t to[KEY_BYTES_MAX])
{
    size_t size = shared_bytes + prng_below(p, TAIL_BYTES_MAX + 1);
    memset(to, 'a', shared_bytes);
    for (size_t i = shared_bytes; i < size; i++)
        to[i] = (uint8_t)('a' + prng_below(p, 4));
    return slice_of(to, size);
}

static void item_draw(struct item *item, struct prng *p)
{
    do {
        struct slice start = any_key(p, item->start);
        item->node.range = (struct key_range){ .start = start, .end = any_key(p, item->end) };
        item->node.range.is_open = prng_below(p, 10) == 0;
        if (prng_below(p, 3) == 0)
            item->node.range = key_range_point(start);
    } while (key_range_is_empty(&item->node.range));
    item->node.kind = (uint32_t)prng_below(p, KINDS);
}

/* Stops the search at about every third range. */
static bool on_match(void *owner, struct range_node *node, bool has_key)
{
    ((struct item *)node)->matches += has_key;
    return prng_below(owner, 3) != 0;
}

static void check_key(const struct range_index *index, struct item *items, struct prng *p,
                      struct slice key)
{
    const struct range_node *after = NULL;
    do
        after = range_index_match(index, key, after, on_match, p);
    while (after);
    for (int i = 0; i < NODES; i++) {
        bool has = items[i].is_in && key_range_has(&items[i].node.range, key);
        cr_assert_eq(items[i].matches, has);
        items[i].matches = 0;
    }
}

static void step(struct range_index *index, struct item *item, struct prng *p)
{
    if (item->is_in) {
        range_index_remove(index, &item->node);
        cr_assert_null(range_index_find(index, &item->node.range, item->node.kind));
        item->is_in = false;
        return;
    }
    item_draw(item, p);
    if (range_index_find(index, &item->node.range, item->node.kind))
        return;
    range_index_add(index, &item->node);
    cr_assert_eq(range_index_find(index, &item->node.range, item->node.kind), &item->node);
    item->is_in = true;
}

static void compare_with_a_list(size_t shared, int steps)
{
    shared_bytes = shared;
    struct prng p = prng_seeded(1);
    struct item *items = calloc(NODES, sizeof *items);
    struct range_node *buckets[BUCKETS] = { 0 };
    struct range_index index;
    range_index_init(&index, buckets, BUCKETS, hash_seed_fixed(42));
    for (int i = 0; i < steps; i++) {
        uint8_t key[KEY_BYTES_MAX];
        step(&index, &items[prng_below(&p, NODES)], &p);
        check_key(&index, items, &p, any_key(&p, key));
    }
    free(items);
}

Test(range_index, matches_the_same_ranges_as_a_list)
{
    compare_with_a_list(0, 20000);
}

Test(range_index, matches_keys_that_differ_around_the_end_of_the_prefix)
{
    for (size_t short_by = 0; short_by <= TAIL_BYTES_MAX; short_by++)
        compare_with_a_list(RANGE_INDEX_PREFIX_BYTES - short_by, 1000);
}

/* ---- performance ---- */

enum { MANY = 50000 };

static int height(const struct range_node *node)
{
    if (!node)
        return 0;
    int left = height(node->left);
    int right = height(node->right);
    return 1 + (left > right ? left : right);
}

/* Inserts in ascending order, which would degenerate an unbalanced tree into a list. */
Test(range_index, stays_balanced)
{
    static struct range_node nodes[MANY];
    static char keys[MANY + 1][8];
    struct range_node *buckets[BUCKETS] = { 0 };
    struct range_index index;
    range_index_init(&index, buckets, BUCKETS, hash_seed_fixed(42));
    for (int i = 0; i <= MANY; i++)
        snprintf(keys[i], sizeof keys[i], "%06d", i);
    for (int i = 0; i < MANY; i++) {
        nodes[i].range = (struct key_range){ .start = slice_of_text(keys[i]),
                                             .end = slice_of_text(keys[i + 1]) };
        range_index_add(&index, &nodes[i]);
    }
    cr_assert_lt(height(index.root), 60);
}

/* All range ends share their first page. The rest is made unreadable while the index changes. */
Test(range_index, never_reads_the_rest_of_other_ranges)
{
    enum { LONG = 1000 };
    static struct range_node nodes[LONG];
    size_t page = (size_t)sysconf(_SC_PAGESIZE);
    uint8_t *end = mmap(NULL, 2 * page, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    cr_assert_neq(end, MAP_FAILED);
    memset(end, 'x', 2 * page);
    struct range_node *buckets[BUCKETS] = { 0 };
    struct range_index index;
    range_index_init(&index, buckets, BUCKETS, hash_seed_fixed(42));
    for (size_t i = 0; i < LONG; i++) {
        nodes[i].range =
            (struct key_range){ .start = slice_of_text("a"), .end = slice_of(end, 2 * page - i) };
        range_index_add(&index, &nodes[i]);
    }
    cr_assert_lt(height(index.root), 60);
    cr_assert_eq(mprotect(end + page, page, PROT_NONE), 0);
    struct range_node other = { .range = { .start = slice_of_text("a"),
                                           .end = slice_of_text("z") } };
    range_index_add(&index, &other);
    range_index_remove(&index, &other);
    for (size_t i = 0; i < LONG; i++)
        range_index_remove(&index, &nodes[i]);
    cr_assert_null(index.root);
    munmap(end, 2 * page);
}

/* Buckets stay short regardless of the number of keys. */
Test(range_index, buckets_grow_with_the_keys)
{
    static struct range_node nodes[MANY];
    static char keys[MANY][8];
    static struct range_node *buckets[MANY];
    struct range_index index;
    range_index_init(&index, buckets, MANY, hash_seed_fixed(42));
    for (int i = 0; i < MANY; i++) {
        snprintf(keys[i], sizeof keys[i], "%06d", i);
        nodes[i].range = key_range_point(slice_of_text(keys[i]));
        range_index_add(&index, &nodes[i]);
    }
    for (int i = 0; i < MANY; i++) {
        int length = 0;
        for (const struct range_node *node = buckets[i]; node; node = node->left)
            length++;
        cr_assert_lt(length, 20);
        cr_assert_eq(range_index_find(&index, &nodes[i].range, 0), &nodes[i]);
    }
    for (int i = 0; i < MANY; i++)
        range_index_remove(&index, &nodes[i]);
    for (int i = 0; i < MANY; i++)
        cr_assert_null(buckets[i]);
}
