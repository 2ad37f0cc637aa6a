/* prefix.h: the hierarchy in which reports group keys, like the directories of a file system.
 *
 * Thread: any; no state. */
#ifndef BASE_PREFIX_H
#define BASE_PREFIX_H

#include "base/slice.h"

/* Returns the key up to the first '/' or ':' after its parent, which is its first parent_bytes, or
 * the whole key if there is none. A separator directly after the parent does not count, so that
 * "/a/" is a child of "". In key order, the keys of one child are adjacent. */
static inline struct slice prefix_child(struct slice key, size_t parent_bytes)
{
    for (size_t i = parent_bytes + 1; i < key.size; i++)
        if (key.data[i] == '/' || key.data[i] == ':')
            return slice_of(key.data, i + 1);
    return key;
}

#endif
