/* etcd_table.h: converts rows beside the keys (storage/tree/table.h) that etcd keeps in a bucket of
 * their own. */
#ifndef STORAGE_SNAPSHOT_ETCD_TABLE_H
#define STORAGE_SNAPSHOT_ETCD_TABLE_H

#include "base/arena.h"
#include "base/slice.h"

/* An element of a list that ends with { NULL }. */
struct etcd_table {
    const char *bucket;
    uint8_t number; /* first byte of its rows' keys; the `key` below omits it */
    /* Converts a row to etcd's form; the order of the rows stays the same. The slices are views of
     * the row or the arena. False: the row is invalid, or memory is exhausted. */
    bool (*to_etcd)(struct slice key, struct slice row, struct arena *arena, struct slice *ret_key,
                    struct slice *ret_value);
};

#endif
