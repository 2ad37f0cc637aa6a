#include "base/sort.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/prng.h"

struct item {
    uint32_t key;
    uint32_t position;
};

static int item_order(const void *a, const void *b, void *owner)
{
    uint32_t x = ((const struct item *)a)->key, y = ((const struct item *)b)->key;
    ++*(size_t *)owner;
    return (x > y) - (x < y);
}

/* Each item is followed by padding, up to `stride` times its size. */
static void sort_check(size_t count, size_t stride, uint32_t distinct)
{
    struct prng p = prng_seeded(count);
    struct item *items = calloc(count * stride + 1, sizeof *items);
    uint32_t *keys = calloc(count + 1, sizeof *keys);
    for (uint32_t i = 0; i < count; i++) {
        keys[i] = (uint32_t)prng_below(&p, distinct);
        items[i * stride] = (struct item){ keys[i], i };
    }
    size_t comparisons = 0, faults = 0;
    sort_stable(items, count, stride * sizeof *items, item_order, &comparisons);
    for (size_t i = 0; i < count; i++) {
        const struct item *x = &items[i * stride], *before = i > 0 ? x - stride : NULL;
        faults += x->key != keys[x->position];
        faults += before && (before->key > x->key ||
                             (before->key == x->key && before->position >= x->position));
    }
    cr_assert_eq(faults, 0, "%zu items of %zu words, %u keys", count, stride, distinct);
    cr_assert_leq(comparisons, 2 * count * (size_t)(64 - __builtin_clzll(count + 1)));
    free(keys);
    free(items);
}

Test(sort, equal_items_keep_their_order)
{
    static const uint32_t distinct[] = { 1, 2, 7, UINT32_MAX };
    sort_stable(NULL, 0, 1, item_order, NULL);
    for (size_t i = 0; i < sizeof distinct / sizeof distinct[0]; i++) {
        for (size_t count = 0; count < 40; count++) {
            sort_check(count, 1, distinct[i]);
            sort_check(count, 2100, distinct[i]); /* one item exceeds the buffer */
        }
        sort_check(50001, 1, distinct[i]);
        sort_check(3000, 33, distinct[i]);
    }
}
