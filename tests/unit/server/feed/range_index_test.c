#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/prng.h"
#include "server/feed/range_index.h"

enum { NODES = 400, BUCKETS = 100, KEY_BYTES_MAX = 4, KINDS = 2 };

/* ---- beside a list of all ranges ---- */

struct item {
    struct range_node node;
    uint8_t start[KEY_BYTES_MAX];
    uint8_t end[KEY_BYTES_MAX];
    bool is_in;
    int matches;
};

static struct slice any_key(struct prng *p, uint8_t to[KEY_BYTES_MAX])
{
    size_t size = prng_below(p, KEY_BYTES_MAX + 1);
    for (size_t i = 0; i < size; i++)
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
static bool on_match(void *owner, struct range_node *node)
{
    ((struct item *)node)->matches++;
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

Test(range_index, matches_what_a_list_would)
{
    struct prng p = prng_seeded(1);
    struct item *items = calloc(NODES, sizeof *items);
    struct range_node *buckets[BUCKETS] = { 0 };
    struct range_index index;
    range_index_init(&index, buckets, BUCKETS, hash_seed_fixed(42));
    for (int i = 0; i < 20000; i++) {
        uint8_t key[KEY_BYTES_MAX];
        step(&index, &items[prng_below(&p, NODES)], &p);
        check_key(&index, items, &p, any_key(&p, key));
    }
    free(items);
}

/* ---- the cost ---- */

enum { MANY = 50000 };

static int height(const struct range_node *node)
{
    if (!node)
        return 0;
    int left = height(node->left);
    int right = height(node->right);
    return 1 + (left > right ? left : right);
}

/* In ascending order, where a plain tree would become a list. */
Test(range_index, stays_flat)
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

/* However many keys there are, a bucket has only a few. */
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
