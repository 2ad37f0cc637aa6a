/* array.h: growth for arrays on the heap.
 *
 * Owner:    the caller, who keeps the pointer and the capacity, zeroes both at first, and frees it.
 * Bounds:   the caller's. The capacity starts at 16 items and doubles. */
#ifndef BASE_ARRAY_H
#define BASE_ARRAY_H

#include <stdbool.h>
#include <stddef.h>

/* Ensures that `items` has space for `count` items in total, which may move it. Returns false and
 * changes nothing if memory is exhausted. `items` and `capacity` are lvalues. */
#define ARRAY_RESERVE(items, capacity, count) \
    ((count) <= (capacity) ||                 \
     array_enlarge(&(items), &(capacity), count, sizeof(__typeof__(*(items)))))

bool array_enlarge(void *items_pointer, size_t *capacity, size_t count, size_t item_bytes);

#endif
