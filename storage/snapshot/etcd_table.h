/* etcd_table.h: maps a system table (storage/tree/table.h) to the corresponding etcd bucket. */
#ifndef STORAGE_SNAPSHOT_ETCD_TABLE_H
#define STORAGE_SNAPSHOT_ETCD_TABLE_H

#include "base/arena.h"
#include "base/slice.h"

/* An element of an array terminated by { NULL }. */
struct etcd_table {
    const char *bucket;
    uint8_t number; /* first byte of its row keys; `key` below omits it */
    /* Converts a row to etcd's format, preserving the row order. The slices point into the row or
     * the arena. An empty key omits the row. Returns false if the row is invalid, or if out of
     * memory. */
    bool (*to_etcd)(struct slice key, struct slice row, struct arena *arena, struct slice *ret_key,
                    struct slice *ret_value);
};

#endif
