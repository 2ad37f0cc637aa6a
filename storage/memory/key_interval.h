/* key_interval.h: the key range [start, end), as borrowed slices. Thread: any. */
#ifndef STORAGE_MEMORY_KEY_INTERVAL_H
#define STORAGE_MEMORY_KEY_INTERVAL_H

#include "base/slice.h"

struct key_interval {
    struct slice start;
    struct slice end;
    bool end_is_open; /* no upper bound; `end` is ignored */
};

/* Returns whether `key` is before the end. */
static inline bool key_interval_ends_after(const struct key_interval *k, struct slice key)
{
    return k->end_is_open || slice_compare(key, k->end) < 0;
}

static inline bool key_interval_has(const struct key_interval *k, struct slice key)
{
    return slice_compare(key, k->start) >= 0 && key_interval_ends_after(k, key);
}

static inline bool key_interval_is_empty(const struct key_interval *k)
{
    return !key_interval_ends_after(k, k->start);
}

#endif
