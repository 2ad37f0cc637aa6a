/* snapshot_rig.h: copies a snapshot, step by step, from one store_rig into the data directory of
 * another. Jobs run synchronously on inline_io. */
#ifndef TESTS_SUPPORT_SNAPSHOT_RIG_H
#define TESTS_SUPPORT_SNAPSHOT_RIG_H

#include "storage/snapshot/sink.h"
#include "storage/snapshot/source.h"
#include "tests/support/store_rig.h"

enum { SNAPSHOT_RIG_ID = 0x1d, SNAPSHOT_RIG_HOLD_MS = 1000 };

/* Returns the directory that contains the rig's store; valid until the next call. */
const char *snapshot_rig_dir(const struct store_rig *rig);
bool snapshot_rig_has(const struct store_rig *rig, const char *name);

/* Removes all LMDB environments from the directory, including those that were set aside. */
void snapshot_rig_clear(const struct store_rig *rig);

/* The source stays open until SNAPSHOT_RIG_HOLD_MS. */
struct snapshot_source *snapshot_rig_source(struct store_rig *rig, uint32_t row_bytes_max);
struct snapshot_sink *snapshot_rig_sink(struct store_rig *rig, uint64_t batch_bytes);

/* On SNAPSHOT_OK, the caller must unref read.block. */
struct snapshot_read snapshot_rig_read(struct snapshot_source *source, uint64_t seq);
/* The last chunk includes the whole merge. */
struct snapshot_add snapshot_rig_add(struct snapshot_sink *sink, struct slice chunk);
void snapshot_rig_end(struct snapshot_sink *sink, bool keep);

/* Copies the whole snapshot, acknowledging each chunk immediately. Then closes the source and the
 * sink, leaving store.new in place. */
void snapshot_rig_copy(struct snapshot_source *source, struct snapshot_sink *sink);

#endif
