/* sort.h: a stable sort, for arrays in which the order of equal items matters.
 *
 * qsort keeps equal items in order in most versions of glibc, but not in musl. Use it only if no
 * two items compare equal, or if their order has no effect.
 *
 * Thread: any. Bounds: O(n log n) comparisons and O(n log² n) moves; allocates nothing. */
#ifndef BASE_SORT_H
#define BASE_SORT_H

#include <stddef.h>

typedef int sort_compare_fn(const void *a, const void *b, void *owner);

/* Takes the arguments of qsort_r. `items` may be NULL if count is 0. */
void sort_stable(void *items, size_t count, size_t item_bytes, sort_compare_fn *compare,
                 void *owner);

#endif
