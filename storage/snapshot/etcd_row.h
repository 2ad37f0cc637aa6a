/* etcd_row.h: etcd's encoding of a key change, as one row of the bucket `key`.
 *
 *   key    revision (8, BE) | '_' | sub (8, BE) | 't' if the key was deleted
 *   value  mvccpb.KeyValue; for a delete, it contains only the key
 * `etcdutl snapshot restore --bump-revision` leaves a row without a value, which marks a revision
 * but changes nothing.
 *
 * Thread: any; stateless. */
#ifndef STORAGE_SNAPSHOT_ETCD_ROW_H
#define STORAGE_SNAPSHOT_ETCD_ROW_H

#include "base/assert.h"
#include "storage/memory/record.h"

enum { ETCD_ROW_KEY_BYTES_MAX = 18 };

/* Returns the size of the key. */
size_t etcd_row_key(const struct kv_record *record, uint8_t to[ETCD_ROW_KEY_BYTES_MAX]);

/* `to` must hold etcd_row_value_size bytes. */
size_t etcd_row_value_size(const struct kv_record *record);
void etcd_row_value_pack(const struct kv_record *record, uint8_t *to);

enum etcd_row_kind {
    ETCD_ROW_CHANGE,
    ETCD_ROW_BUMP, /* only `mod` is filled in */
    ETCD_ROW_BAD,  /* not a row of this bucket, or larger than a record may be */
};

/* Parses a row. The record's key and value point into `value`. All other fields, including the
 * checksum, are derived from the row. */
enum etcd_row_kind etcd_row_parse(struct slice key, struct slice value,
                                  struct kv_record *ret_record) MUST_USE;

#endif
