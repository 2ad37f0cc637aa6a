/* record.h: one change to one key, passed by value between memtables, trees and views. */
#ifndef STORAGE_MEMORY_RECORD_H
#define STORAGE_MEMORY_RECORD_H

#include "base/slice.h"

/* `main` is the revision, as in etcd. `sub` counts the keys that the same transaction changed
 * before this one. */
struct kv_revision {
    int64_t main;
    uint32_t sub;
};

/* A compressed value is its size (4, LE), its checksum (8, LE) and a zstd frame
 * (storage/tree/compress.h). A record can thus be applied and flushed without decompressing it. */
enum { COMPRESSED_AT_CHECKSUM = 4, COMPRESSED_AT_FRAME = 12 };

struct kv_record {
    struct slice key;
    struct slice value;
    struct slice compressed; /* the value in that form, instead of `value` or beside it; or empty */
    struct kv_revision mod;  /* revision of this change */
    int64_t create_revision; /* revision of the put that created the key; 0 in a tombstone */
    int64_t version;         /* number of puts since then; 0 in a tombstone */
    int64_t lease;           /* 0: no lease */
    bool tombstone;
    uint32_t value_bytes; /* set even when the value itself is not loaded */
    uint64_t checksum;    /* kv_record_checksum; stored with the record and checked on reads */
};

/* Returns a checksum of the key, value and all numeric fields. It is the same on every replica. */
uint64_t kv_record_checksum(const struct kv_record *record);

/* Sets value_bytes and checksum. They do not depend on whether the value is compressed. */
void kv_record_finalize(struct kv_record *record);

static inline bool kv_record_has_value(const struct kv_record *record)
{
    return record->value.size == record->value_bytes;
}

#endif
