/* A merge sort with a small buffer, like libstdc++'s std::stable_sort. Runs that do not fit in the
 * buffer are split, and their middle parts exchanged (Dudziński and Dydek 1981). */
#include "base/sort.h"

#include <stdalign.h>
#include <stdint.h>
#include <string.h>

enum { BUFFER_BYTES = 16 << 10 };

struct sorter {
    size_t item_bytes;
    sort_compare_fn *compare;
    void *owner;
    alignas(max_align_t) uint8_t buffer[BUFFER_BYTES];
};

static void bytes_swap(struct sorter *s, uint8_t *a, uint8_t *b, size_t size)
{
    for (size_t at = 0; at < size; at += BUFFER_BYTES) {
        size_t part = size - at < BUFFER_BYTES ? size - at : BUFFER_BYTES;
        memcpy(s->buffer, a + at, part);
        memcpy(a + at, b + at, part);
        memcpy(b + at, s->buffer, part);
    }
}

/* Exchanges two adjacent blocks, of `left` and `right` bytes (Gries and Mills 1981). */
static void rotate(struct sorter *s, uint8_t *first, size_t left, size_t right)
{
    while (left > 0 && right > 0) {
        if (left <= right) {
            bytes_swap(s, first, first + left, left);
            first += left;
            right -= left;
        } else {
            bytes_swap(s, first + left - right, first + left, right);
            left -= right;
        }
    }
}

static void merge_in_buffer(struct sorter *s, uint8_t *to, size_t left, size_t right)
{
    const size_t size = s->item_bytes;
    const uint8_t *a = memcpy(s->buffer, to, left * size);
    const uint8_t *b = to + left * size;
    for (; left > 0 && right > 0; to += size) {
        if (s->compare(a, b, s->owner) <= 0) {
            memcpy(to, a, size);
            a += size, left--;
        } else {
            memcpy(to, b, size);
            b += size, right--;
        }
    }
    memcpy(to, a, left * size);
}

/* Counts the items of a sorted run whose comparison with the pivot is below `limit`. */
static size_t count_below(const struct sorter *s, const uint8_t *run, size_t count,
                          const void *pivot, int limit)
{
    size_t low = 0;
    while (low < count) {
        size_t middle = low + (count - low) / 2;
        if (s->compare(run + middle * s->item_bytes, pivot, s->owner) < limit)
            low = middle + 1;
        else
            count = middle;
    }
    return low;
}

/* Merges two adjacent sorted runs, of `left` and `right` items. */
static void merge(struct sorter *s, uint8_t *first, size_t left, size_t right)
{
    const size_t size = s->item_bytes;
    uint8_t *second = first + left * size;
    if (left == 0 || right == 0 || s->compare(second - size, second, s->owner) <= 0)
        return;
    if (left * size <= BUFFER_BYTES) {
        merge_in_buffer(s, first, left, right);
        return;
    }
    if (left + right == 2) {
        bytes_swap(s, first, second, size);
        return;
    }
    size_t left_cut = left / 2;
    size_t right_cut = right / 2;
    if (left >= right)
        right_cut = count_below(s, second, right, first + left_cut * size, 0);
    else
        left_cut = count_below(s, first, left, second + right_cut * size, 1);
    rotate(s, first + left_cut * size, (left - left_cut) * size, right_cut * size);
    merge(s, first, left_cut, right_cut);
    merge(s, first + (left_cut + right_cut) * size, left - left_cut, right - right_cut);
}

static void run_sort(struct sorter *s, uint8_t *first, size_t count)
{
    if (count < 2)
        return;
    size_t left = count / 2;
    run_sort(s, first, left);
    run_sort(s, first + left * s->item_bytes, count - left);
    merge(s, first, left, count - left);
}

void sort_stable(void *items, size_t count, size_t item_bytes, sort_compare_fn *compare,
                 void *owner)
{
    struct sorter s; /* no initializer, which would clear the buffer */
    s.item_bytes = item_bytes;
    s.compare = compare;
    s.owner = owner;
    run_sort(&s, items, count);
}
