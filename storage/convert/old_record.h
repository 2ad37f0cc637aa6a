/* old_record.h: decodes the bytes of a record of format 9.
 *
 * Thread: that of the transaction. Internal to storage/convert. Errors: store_err. */
#ifndef STORAGE_CONVERT_OLD_RECORD_H
#define STORAGE_CONVERT_OLD_RECORD_H

#include <lmdb.h>

#include "base/arena.h"
#include "storage/memory/record.h"
#include "storage/tree/err.h"

/* Verifies the record. A compressed value is returned only in that form. */
enum store_err old_record_decode(MDB_txn *txn, struct kv_revision mod, struct slice blob,
                                 struct arena *arena, struct kv_record *ret_record) MUST_USE;

#endif
