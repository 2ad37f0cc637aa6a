/* kv.h: the keyspace as seen by apply and by readers: memtables in front of the store.
 *
 * Writes go to the active memtable. Freezing it queues it for a flush and starts a new one; at most
 * KV_FROZEN_MAX can be queued. A long-running change can continue in an older memtable while newer
 * changes go to the active one. Reads go through a view, which pins the memtables before
 * opening its LMDB read transaction, so that a concurrent flush can duplicate a record but never
 * hide one.
 *
 * Owner:  the caller.
 * Thread: the event loop. A view is opened and closed there, and read by one thread at a time.
 * Bounds: views_max open views (KV_E_BUSY). The caller limits the size of the memtables. */
#ifndef STORAGE_KV_KV_H
#define STORAGE_KV_KV_H

#include <stdatomic.h>

#include "base/arena.h"
#include "base/assert.h"
#include "base/error.h"
#include "storage/store/store.h"

enum {
    KV_FROZEN_MAX = 2,
    KV_MEMTABLES_MAX = 2 + KV_FROZEN_MAX, /* active, older and frozen */
    KV_POOL_BYTES_MAX = 32 << 20          /* memory of dropped memtables kept for reuse */
};

#define KV_ERRORS(X)                            \
    X(KV_OK, "ok")                              \
    X(KV_E_NOMEM, "out of memory")              \
    X(KV_E_BUSY, "too many readers; try again") \
    X(KV_E_IO, "the store cannot be read")      \
    X(KV_E_CORRUPT, "a row in the store has a bad checksum")

enum kv_err { KV_ERRORS(ERROR_CONSTANT) };

const char *kv_strerror(enum kv_err err);

struct kv;

/* Takes one of the store's reader slots per view, or returns KV_E_BUSY if there are too few.
 * Blocking. */
enum kv_err kv_open(struct kv **ret_kv, struct store *store, uint32_t views_max) MUST_USE;
void kv_close(struct kv *kv); /* accepts NULL; no view may be open */

/* Returns a new secret seed from the store's io, for a hash table that caches this kv's
 * contents. */
struct hash_seed kv_hash_seed_new(const struct kv *kv);

/* Inserts into the active memtable and sets record->checksum. Revisions must ascend. KV_E_NOMEM is
 * fatal to the node. */
enum kv_err kv_insert(struct kv *kv, struct kv_record *record) MUST_USE;

/* Prefetches the memory that puts of these keys will read. Takes at most KV_PREFETCH_MAX keys, and
 * skips long ones. */
enum { KV_PREFETCH_MAX = 16 };
void kv_prefetch(const struct kv *kv, const struct slice *keys, size_t count);

size_t kv_active_bytes(const struct kv *kv);
size_t kv_next_freeze_bytes(const struct kv *kv); /* of the memtable to be frozen next */
size_t kv_memtable_bytes(const struct kv *kv);    /* all memtables */
size_t kv_unflushed_bytes(const struct kv *kv);   /* the part occupied by records */

/* Freezes the older memtable if there is one, or else the active one. Returns false if
 * KV_FROZEN_MAX are already queued, or if out of memory. */
bool kv_freeze(struct kv *kv) MUST_USE;

/* Turns the active memtable into the older one, where a long-running revision that started in it
 * can continue. Newer revisions go to a new active memtable and must not touch the same keys or
 * rows. kv_freeze freezes what the older memtable holds so far; after kv_end_older_memtable, it
 * freezes the remainder and the older memtable disappears. There must not be an older memtable yet.
 * Views that are already open do not see the new active memtable. Returns false, changing nothing,
 * if out of memory.
 *
 * What a flush writes of an incomplete revision is invisible until it is published. `rows` are row
 * changes that the revision has made and that must stay visible meanwhile. They are repeated in the
 * new active memtable. */
bool kv_begin_older_memtable(struct kv *kv, struct kv_record *rows, size_t row_count) MUST_USE;
enum kv_err kv_insert_older(struct kv *kv, struct kv_record *record) MUST_USE;
enum kv_err kv_insert_row_older(struct kv *kv, struct kv_record *row) MUST_USE;
void kv_end_older_memtable(struct kv *kv);
bool kv_has_older_memtable(const struct kv *kv);

/* Returns the oldest frozen memtable, which is flushed next, or NULL if there is none. */
const struct memtable *kv_frozen(const struct kv *kv);

/* Drops the oldest frozen memtable once it is in the store. */
void kv_flushed(struct kv *kv);

/* The pooled memory of dropped memtables. The excess over KV_POOL_BYTES_MAX, or over the
 * keep_bytes of the last kv_trim, is freed one chunk at a time so as not to stall the loop (I10).
 * That happens as memtables grow and on each call of kv_trim, which returns whether more remains.
 * Call it periodically when idle. */
size_t kv_pool_bytes(const struct kv *kv);
bool kv_trim(struct kv *kv, size_t keep_bytes);

/* ---- views ---- */

struct kv_view;

enum kv_err kv_view_open(struct kv *kv, struct kv_view **ret_view) MUST_USE;
void kv_view_close(struct kv_view *view); /* accepts NULL */
struct kv *kv_view_kv(const struct kv_view *view);

/* Returns the number of open views plus direct readers. A reader that runs longer than a view
 * should live accesses the store directly, between kv_retain and kv_release. That keeps the store
 * open without pinning any pages. */
uint32_t kv_reader_count(const struct kv *kv);
void kv_retain(struct kv *kv);
void kv_release(struct kv *kv);

/* Finds the newest change of key with mod.main <= revision, which must be >= 0. *ret_found is false
 * if there is none or it is a tombstone. *ret_record still describes the tombstone, or has mod.main
 * 0 if the key never existed. The value is loaded if want_value is set. Key and value point into
 * the view, or into the arena if the value has several chunks. Without want_value, the key may be
 * the caller's own slice. */
enum kv_err kv_view_get(struct kv_view *view, struct slice key, int64_t revision, bool want_value,
                        struct arena *arena, struct kv_record *ret_record, bool *ret_found)
    MUST_USE;

/* The live keys of [start, end) at a revision, in ascending order. With end_is_open there is no
 * upper bound. */
struct kv_range {
    struct slice start;
    struct slice end;
    bool end_is_open;
    int64_t revision;
    /* In a run of deleted keys, return one tombstone in every KV_DELETED_STRIDE, so that the caller
     * can count steps. Keys created after the revision count as deleted. Every deleted key of at
     * least KV_LONG_KEY_BYTES is returned. */
    bool shows_deleted;
    /* Return all records up to the revision instead, tombstones included, and those of each key
     * newest first. Some may be compacted but not yet removed. For cursors only. */
    bool every_version;
};

/* Returns the range of the keys with this prefix. `end` must hold prefix.size bytes. */
struct kv_range kv_range_of_prefix(struct slice prefix, uint8_t *end, int64_t revision);

enum { KV_DELETED_STRIDE = 16, KV_LONG_KEY_BYTES = 2048 };

struct kv_cursor;

/* Opens a cursor in the arena, at most one per view. Close it with kv_cursor_close. */
enum kv_err kv_cursor_open(struct kv_view *view, const struct kv_range *range, struct arena *arena,
                           struct kv_cursor **ret_cursor) MUST_USE;

/* Returns the next live record without its value. *ret_found is false at the end. The key is valid
 * until the next call. */
enum kv_err kv_cursor_next(struct kv_cursor *cursor, struct kv_record *ret_record, bool *ret_found)
    MUST_USE;

/* Returns the extra work caused by long keys since the last call, or since the cursor was opened.
 * One step costs as much as visiting a short key; the caller also counts a step per record. A
 * single cursor call does at most a few keys' worth of work, and none for keys beyond the range.
 * The result differs between members, so it may only determine where work pauses (I5). */
uint64_t kv_cursor_take_steps(struct kv_cursor *cursor);

/* Returns the extra steps for looking up or writing one key of this size. */
uint64_t kv_key_steps(size_t key_bytes);

/* Loads the value of the last record returned by kv_cursor_next, as kv_view_get does. */
enum kv_err kv_cursor_value(struct kv_cursor *cursor, struct arena *arena, struct kv_record *record)
    MUST_USE;

/* Loading values in batches is faster, because their cache misses overlap. */
enum { KV_BATCH_MAX = 64 };
struct kv_batch {
    size_t count; /* 0: empty */
    struct kv_record records[KV_BATCH_MAX];
    bool has_value[KV_BATCH_MAX];
};

/* Adds the last record returned by kv_cursor_next to a batch, which must not be full. The key is
 * kept in the arena until kv_batch_load loads the value. */
enum kv_err kv_cursor_value_defer(struct kv_cursor *cursor, struct arena *arena,
                                  struct kv_batch *batch) MUST_USE;

/* Loads the values of all records in the batch, as kv_view_get does. */
enum kv_err kv_batch_load(struct kv_view *view, struct arena *arena, struct kv_batch *batch)
    MUST_USE;

void kv_cursor_close(struct kv_cursor *cursor); /* accepts NULL */

/* ---- system table rows ---- */

enum { KV_ROW_KEY_BYTES_MAX = 480, KV_ROW_BYTES_MAX = 1 << 20, KV_ROW_PREFIX_BYTES_MAX = 16 };

/* Changes a system table row. The first byte of its key is the table number, starting at 1
 * (storage/tree/table.h). The change needs a key, a value or tombstone, and its log index in
 * mod.main. Like a key change, it goes into the active memtable and is flushed with it. KV_E_NOMEM
 * is fatal to the node. */
enum kv_err kv_insert_row(struct kv *kv, struct kv_record *row) MUST_USE;

/* Reads a row through the view. On the loop's own view, this includes rows inserted after the view
 * was opened. The slice is valid until the next call on this view. */
enum kv_err kv_view_row(struct kv_view *view, struct slice key, struct slice *ret_row,
                        bool *ret_found) MUST_USE;

/* Scans table rows in key order. A row that changes before the scan reaches it is returned in
 * either its old or its new state. A view may have any number of scans, which must be closed before
 * it is.
 *
 * Clients control the size of rows and the number of deleted ones, so the caller cannot bound its
 * time by counting results. The scan meters itself instead (I10): each row visited, deleted or not,
 * costs one step plus kv_key_steps of its size, and the scan pauses when no steps are left. */
struct kv_rows {
    struct kv_view *view;
    const struct memtable_node *nodes[KV_MEMTABLES_MAX];
    struct MDB_cursor *cursor;
    struct kv_record row; /* the next row of the tree; not loaded yet */
    bool row_found;
    struct arena decrypted; /* holds the last row loaded */
    uint8_t prefix[KV_ROW_PREFIX_BYTES_MAX];
    size_t prefix_bytes;
    uint64_t *steps_left;
    bool is_paused;
};

/* `start` must not be empty. Several scans may share *steps_left, and one step is enough to visit
 * at least one row. NULL means no limit, for jobs and for startup. After an error, nothing is left
 * open. */
enum kv_err kv_rows_open(struct kv_rows *walk, struct kv_view *view, struct slice start,
                         uint64_t *steps_left) MUST_USE;
/* Limits the scan to keys with this prefix, which `start` must also have. Without it, the caller
 * would only see the end at the next live row, after any number of deleted ones. */
void kv_rows_set_prefix(struct kv_rows *walk, struct slice prefix);
/* The key is valid as long as the view, and the row until the next call on this scan. If *ret_found
 * is false and walk->is_paused is set, the steps ran out and *ret_key is where to resume. */
enum kv_err kv_rows_next(struct kv_rows *walk, struct slice *ret_key, struct slice *ret_row,
                         bool *ret_found) MUST_USE;
void kv_rows_close(struct kv_rows *walk); /* idempotent */

/* ---- counting ---- */

/* Parameters for counting the live keys in a range. */
struct kv_counting {
    /* On the event loop, each memtable is counted with two searches. Other threads scan the
     * memtables, visiting at most all unflushed records in the range. */
    bool on_loop;
    const int64_t *unflushed; /* from kv_view_count_unflushed, which saves that scan; may be NULL */
    uint64_t steps_left;      /* steps left: about one per row of the store, more for long keys */
};

/* Counts the live keys of [start, end) exactly, at a revision that is not compacted. Published keys
 * are counted by block (storage/tree/count.h), and the memtables' changes are added. For an older
 * revision, later changes are subtracted, or the keys are scanned if that is cheaper. *ret_known is
 * false if steps_left ran out. The view must have no open cursor. */
enum kv_err kv_view_count(struct kv_view *view, const struct kv_range *range,
                          struct kv_counting *counting, uint64_t *ret_count, bool *ret_known)
    MUST_USE;

/* Computes the memtables' part of kv_view_count, without reading the store. Returns false if that
 * takes more than steps_max. Event loop only. */
bool kv_view_count_unflushed(struct kv_view *view, const struct kv_range *range, uint64_t steps_max,
                             int64_t *ret_delta) MUST_USE;

/* If a flush of this key would split a block of the counts, verifies the keys that it would have to
 * count. Event loop only. */
enum kv_err kv_view_verify_split(struct kv_view *view, struct slice key) MUST_USE;

/* Computes HashKV over every record with compact_revision < mod.main <= revision, plus each key's
 * newest record at or below compact_revision unless it is a tombstone, in key order and newest
 * first. The result is the same on all replicas, whatever they have flushed or compacted. This is
 * slow, so call it from a job. If *is_cancelled (which may be NULL) becomes true, it returns early
 * and the hash is meaningless. */
enum kv_err kv_view_hash(struct kv_view *view, int64_t compact_revision, int64_t revision,
                         const atomic_bool *is_cancelled, uint64_t *ret_hash) MUST_USE;

#endif
