/* kv.h: the key space as apply and readers see it: memtables in front of the store.
 *
 * Writes go to the active memtable. A freeze sets it aside for a flush and starts a new one; at
 * most KV_FROZEN_MAX wait. A change that takes long may go on in a lower memtable, while newer ones
 * go to the active one (kv_split). Reads go through a view. It pins the memtables first and one
 * LMDB read transaction second, so that a flush in between shows a record twice rather than never.
 *
 * Owner:  the caller.
 * Thread: the loop's. A view is opened and closed on the loop, and read by one thread at a time.
 * Bounds: views_max open views (KV_E_BUSY). The caller watches the memtables' size. */
#ifndef STORAGE_KV_KV_H
#define STORAGE_KV_KV_H

#include <stdatomic.h>

#include "base/arena.h"
#include "base/assert.h"
#include "storage/store/store.h"

enum {
    KV_FROZEN_MAX = 2,
    KV_MEMTABLES_MAX = 2 + KV_FROZEN_MAX, /* active, lower and frozen ones */
    KV_SPARE_BYTES_MAX = 32 << 20 /* memory of dropped memtables that is kept for the next ones */
};

#define KV_ERRORS(X)                            \
    X(KV_OK, "ok")                              \
    X(KV_E_NOMEM, "out of memory")              \
    X(KV_E_BUSY, "too many readers; try again") \
    X(KV_E_IO, "the store cannot be read")      \
    X(KV_E_CORRUPT, "a row of the store fails its checksum")

#define KV_ENUM_ENTRY(name, text) name,
enum kv_err { KV_ERRORS(KV_ENUM_ENTRY) };
#undef KV_ENUM_ENTRY

const char *kv_strerror(enum kv_err err);

struct kv;

/* Blocking. Takes one of the store's reader slots for each view; KV_E_BUSY when there are too
 * few. */
enum kv_err kv_open(struct kv **ret_kv, struct store *store, uint32_t views_max) MUST_USE;
void kv_close(struct kv *kv); /* NULL is fine; no view may be open */

/* A new secret seed from the store's io, for a table that caches what is in this kv. */
struct hash_seed kv_hash_seed_new(const struct kv *kv);

/* Inserts into the active memtable; revisions ascend. Fills in record->sum. KV_E_NOMEM: stop the
 * node. */
enum kv_err kv_insert(struct kv *kv, struct kv_record *record) MUST_USE;

/* Prefetches what putting these keys will read. At most KV_PREFETCH_MAX keys; long
 * ones are skipped. */
enum { KV_PREFETCH_MAX = 16 };
void kv_prefetch(const struct kv *kv, const struct slice *keys, size_t count);

size_t kv_active_bytes(const struct kv *kv);
size_t kv_next_bytes(const struct kv *kv);      /* of the one that kv_freeze sets aside */
size_t kv_memtable_bytes(const struct kv *kv);  /* all memtables */
size_t kv_unflushed_bytes(const struct kv *kv); /* the part of it that records take */

/* Sets the active memtable aside, or the lower one if there is one. False when KV_FROZEN_MAX wait
 * already, or when memory is exhausted. */
bool kv_freeze(struct kv *kv) MUST_USE;

/* Makes the active memtable the lower one, for a revision that has begun there and takes long. From
 * now on, the active one takes newer revisions, whose keys and rows must be others. kv_freeze sets
 * aside what the lower one has so far, until kv_end_lower says that nothing more comes: then it
 * sets aside the rest, and the lower one is gone. There must be no lower one yet. An open view does
 * not show what comes to the new active one. False: memory is exhausted, and nothing has changed.
 */
bool kv_split(struct kv *kv) MUST_USE;
enum kv_err kv_insert_lower(struct kv *kv, struct kv_record *record) MUST_USE;
enum kv_err kv_insert_row_lower(struct kv *kv, struct kv_record *row) MUST_USE;
void kv_end_lower(struct kv *kv);
bool kv_has_lower(const struct kv *kv);

/* The oldest frozen memtable, which is flushed next; NULL when none waits. */
const struct memtable *kv_frozen(const struct kv *kv);

/* Drops the oldest frozen memtable, which is in the store now. */
void kv_flushed(struct kv *kv);

/* Memory of dropped memtables. What exceeds KV_SPARE_BYTES_MAX, or the keep_bytes of the last
 * kv_trim, is freed one chunk at a time, because freeing all at once would hold up the loop (I10):
 * while memtables grow, and with each call of kv_trim. kv_trim returns whether there is more; call
 * it now and then when there is time. */
size_t kv_spare_bytes(const struct kv *kv);
bool kv_trim(struct kv *kv, size_t keep_bytes);

/* ---- views ---- */

struct kv_view;

enum kv_err kv_view_open(struct kv *kv, struct kv_view **ret_view) MUST_USE;
void kv_view_close(struct kv_view *view); /* NULL is fine */
struct kv *kv_view_kv(const struct kv_view *view);

/* The number of open views, plus the readers that read the store directly because they take longer
 * than a view should live. Such a reader calls kv_keep first and kv_let_go last: this keeps the
 * store open as a view does, but pins none of its pages. */
uint32_t kv_views_open(const struct kv *kv);
void kv_keep(struct kv *kv);
void kv_let_go(struct kv *kv);

/* Finds the newest change of key with mod.main <= revision; revision >= 0. *ret_found is false when
 * there is none, and when it is a tombstone. *ret_record describes the tombstone all the same; for
 * a key that never existed its mod.main is 0. With want_value the value is loaded. Key and value
 * are views that live as long as the view, or copies in the arena when the value has several
 * chunks. Without want_value the key may be the caller's own slice. */
enum kv_err kv_view_get(struct kv_view *view, struct slice key, int64_t revision, bool want_value,
                        struct arena *arena, struct kv_record *ret_record, bool *ret_found)
    MUST_USE;

/* The live keys of [start, end) at a revision, ascending. end_is_open: there is no upper end. */
struct kv_range {
    struct slice start;
    struct slice end;
    bool end_is_open;
    int64_t revision;
    /* Among many deleted keys, the cursor returns one of KV_DELETED_APART, with its tombstone, so
     * that the caller can count its steps. Keys created after the revision count as deleted.
     * Every deleted key of at least KV_LONG_KEY_BYTES is returned. */
    bool shows_deleted;
};

enum { KV_DELETED_APART = 16, KV_LONG_KEY_BYTES = 2048 };

struct kv_cursor;

/* At most one cursor per view. It lives in the arena; end it with kv_cursor_close. */
enum kv_err kv_cursor_open(struct kv_view *view, const struct kv_range *range, struct arena *arena,
                           struct kv_cursor **ret_cursor) MUST_USE;

/* The next live record, without its value; *ret_found is false at the end. The key stays valid
 * until the next call. */
enum kv_err kv_cursor_next(struct kv_cursor *cursor, struct kv_record *ret_record, bool *ret_found)
    MUST_USE;

/* Returns the work that long keys have caused since the last call, or since the cursor was opened.
 * A step takes as long as visiting one short key; it comes on top of the step that the caller
 * counts for each record. One call on the cursor does the work of a few keys at most, and none for
 * keys beyond the range. The number differs between members, so it may only decide where work
 * pauses (I5). */
uint64_t kv_cursor_take_steps(struct kv_cursor *cursor);

/* The same for looking up or writing one key of this size. */
uint64_t kv_key_steps(size_t key_bytes);

/* Loads the value of the record that kv_cursor_next returned last, as kv_view_get does. */
enum kv_err kv_cursor_value(struct kv_cursor *cursor, struct arena *arena, struct kv_record *record)
    MUST_USE;

/* Loading the values of several records together is faster: most of the time is spent waiting for
 * memory, and this way they wait at the same time. */
enum { KV_BATCH_MAX = 64 };
struct kv_batch {
    size_t count; /* 0: an empty batch */
    struct kv_record records[KV_BATCH_MAX];
    bool has_value[KV_BATCH_MAX];
};

/* Adds the record that kv_cursor_next returned last to a batch, which must not be full. Its value
 * is loaded later; its key is kept in the arena until then. */
enum kv_err kv_cursor_value_later(struct kv_cursor *cursor, struct arena *arena,
                                  struct kv_batch *batch) MUST_USE;

/* Loads the values of all records in the batch, as kv_view_get does. */
enum kv_err kv_batch_load(struct kv_view *view, struct arena *arena, struct kv_batch *batch)
    MUST_USE;

void kv_cursor_close(struct kv_cursor *cursor); /* NULL is fine */

/* ---- rows beside the keys ---- */

enum { KV_ROW_KEY_BYTES_MAX = 480, KV_ROW_BYTES_MAX = 1 << 20, KV_ROW_PREFIX_BYTES_MAX = 16 };

/* Changes a row of the replicated state beside the keys. The first byte of a row's key, from 1,
 * says to which part of that state it belongs (storage/tree/table.h). A change needs a key, a value
 * or tombstone, and mod.main: the log index of the change. Like changes of keys, it goes into the
 * active memtable and is flushed to the store with it. KV_E_NOMEM: stop the node. */
enum kv_err kv_insert_row(struct kv *kv, struct kv_record *row) MUST_USE;

/* Reads a row as the view shows it. On the loop's own view this includes rows that were inserted
 * after the view was opened. The slice is valid until the next call with this view. */
enum kv_err kv_view_row(struct kv_view *view, struct slice key, struct slice *ret_row,
                        bool *ret_found) MUST_USE;

/* Walks over rows in the order of their keys. A row that changes during the walk, and was not
 * reached yet, is returned either in its old or in its new state. A view may have any number of
 * walks; each must end before the view is closed.
 *
 * Clients choose the size of rows and the number of removed ones, so a caller cannot bound its time
 * by counting what it gets. The walk meters itself instead (I10): each row that it passes, removed
 * or not, takes one step plus kv_key_steps of its size, and it pauses when no steps are left. */
struct kv_rows {
    struct kv_view *view;
    const struct memtable_node *nodes[KV_MEMTABLES_MAX];
    struct MDB_cursor *cursor;
    struct kv_record row; /* the next row of the tree; not loaded yet */
    bool row_found;
    struct arena decrypted; /* for the row that was loaded last */
    uint8_t prefix[KV_ROW_PREFIX_BYTES_MAX];
    size_t prefix_bytes;
    uint64_t *steps_left;
    bool is_paused;
};

/* `start` must not be empty. Several walks may share *steps_left; a walk that begins with one step
 * passes at least one row. NULL means no limit, which is for jobs and for the start of the process.
 * After an error nothing is open. */
enum kv_err kv_rows_open(struct kv_rows *walk, struct kv_view *view, struct slice start,
                         uint64_t *steps_left) MUST_USE;
/* Ends the walk behind the keys with this prefix, which `start` has, too. Otherwise the end is
 * found only at the next row that exists, behind any number of removed ones. */
void kv_rows_within(struct kv_rows *walk, struct slice prefix);
/* The key lives as long as the view, the row until the next call with this walk. If *ret_found is
 * false and walk->is_paused, the steps are used up, and *ret_key is the start for the next walk. */
enum kv_err kv_rows_next(struct kv_rows *walk, struct slice *ret_key, struct slice *ret_row,
                         bool *ret_found) MUST_USE;
void kv_rows_close(struct kv_rows *walk); /* a second call has no effect */

/* ---- counting ---- */

/* How the live keys of a range are counted. */
struct kv_counting {
    /* True on the loop's thread: each memtable is then counted with two searches. On another thread
     * the memtables are walked: at most all records in the range that are not flushed yet. */
    bool on_loop;
    uint64_t steps_max; /* steps left: about one per row of the store; long keys take more */
};

/* The exact number of live keys of [start, end) at a revision that is not compacted. Published keys
 * are counted by blocks (count.h in storage/tree) and the memtables add to that. For an older
 * revision the changes since then are taken back, or the keys are walked where that is cheaper.
 * *ret_known is false when steps_max ran out first. No cursor of the view may be open. */
enum kv_err kv_view_count(struct kv_view *view, const struct kv_range *range,
                          struct kv_counting *counting, uint64_t *ret_count, bool *ret_known)
    MUST_USE;

/* HashKV. Covers every record with compact_revision < mod.main <= revision, and of each key the
 * newest record at or below compact_revision unless that is a tombstone; in key order, newest
 * first. Equal on all replicas, whatever each has flushed or compacted. Takes long: call it inside
 * a job. When *is_given_up (or NULL) becomes true, it returns soon, and the hash means nothing. */
enum kv_err kv_view_hash(struct kv_view *view, int64_t compact_revision, int64_t revision,
                         const atomic_bool *is_given_up, uint64_t *ret_hash) MUST_USE;

#endif
