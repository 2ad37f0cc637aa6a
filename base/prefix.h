/* prefix.h: the hierarchy in which reports group keys, like the directories of a file system.
 *
 * Thread: any; no state. */
#ifndef BASE_PREFIX_H
#define BASE_PREFIX_H

#include "base/slice.h"

static inline bool prefix_is_separator(uint8_t byte)
{
    return byte == '/' || byte == ':';
}

/* Returns the key up to the first '/' or ':' after its parent, which is its first parent_bytes, or
 * the whole key if there is none. A separator directly after the parent does not count, so that
 * "/a/" is a child of "". In key order, the keys of one child are adjacent. */
static inline struct slice prefix_child(struct slice key, size_t parent_bytes)
{
    for (size_t i = parent_bytes + 1; i < key.size; i++)
        if (prefix_is_separator(key.data[i]))
            return slice_of(key.data, i + 1);
    return key;
}

struct weighted_key {
    struct slice key;
    uint64_t weight; /* the sum must be below 2^62 */
};

/* Returns the longest prefix that has more than two thirds of the weight, or an empty slice. It
 * ends in '/' or ':', since a generated name may share any number of digits with its neighbours.
 * With `may_be_key`, it may also be a key that has that much weight alone. The result points
 * into one of the keys. Takes two passes over them for each of its components. */
struct slice prefix_dominant(const struct weighted_key *keys, size_t count, bool may_be_key);

#endif
