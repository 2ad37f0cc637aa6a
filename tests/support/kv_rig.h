/* kv_rig.h: a kv over a store in its own directory, for tests. Fails the test on any error. */
#ifndef TESTS_SUPPORT_KV_RIG_H
#define TESTS_SUPPORT_KV_RIG_H

#include "storage/kv/internal.h"
#include "tests/support/store_rig.h"

enum { KV_RIG_ARENA_BYTES = 1 << 20, KV_RIG_VIEWS = 4 };

struct kv_rig {
    struct store_rig store;
    struct kv *kv;
    struct arena arena;
    int64_t frozen_to[KV_FROZEN_MAX]; /* the newest revision in each frozen memtable */
};

void kv_rig_init(struct kv_rig *r);
void kv_rig_done(struct kv_rig *r);
void kv_rig_insert(struct kv_rig *r, struct kv_record *record);

/* Freezes the memtable. `revision` is the newest one inserted. Returns false if KV_FROZEN_MAX
 * memtables are already frozen. */
bool kv_rig_freeze(struct kv_rig *r, int64_t revision);

/* Writes and publishes the oldest frozen memtable but keeps it, as in the interval before the event
 * loop sees the flush complete. */
void kv_rig_publish(struct kv_rig *r, int64_t revision, int64_t compact_revision);

/* Drops the oldest frozen memtable, as the event loop does when a flush completes. */
void kv_rig_drop_flushed(struct kv_rig *r);

#endif
