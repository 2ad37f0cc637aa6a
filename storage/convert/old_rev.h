/* old_rev.h: reads the `rev` tree of format 9 in order.
 *
 *   LMDB key:  revision (8, BE) | sub (4, BE) | chunk (4, BE)
 * The rows of a record, from chunk 0 on, hold its bytes, which are the same as today's. A repeated
 * flush may have replaced a record with a shorter encoding, and left the last chunks of the old
 * one.
 *
 * Thread: that of the scan. Internal to storage/convert. Errors: store_err. */
#ifndef STORAGE_CONVERT_OLD_REV_H
#define STORAGE_CONVERT_OLD_REV_H

#include "base/buffer.h"
#include "storage/convert/old_store.h"

/* Reads and verifies the record at the scan's row, and moves past it. A compressed value is
 * returned only in that form. The record points into `joined`, a growable buffer, and the arena. */
enum store_err old_rev_read(struct old_scan *scan, struct buffer *joined, struct arena *arena,
                            struct kv_record *ret_record) MUST_USE;

#endif
