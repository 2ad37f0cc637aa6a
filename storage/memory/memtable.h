/* memtable.h: the changes since the last flush, ordered by key, then newest revision first.
 *
 * Insert-only: nothing in it is changed or removed, and it is freed as a whole. It also keeps the
 * order of insertion, which is the order of revisions.
 * Owner:  reference-counted; memtable_new gives the first reference. References are taken and
 *         dropped on the loop's thread.
 * Thread: one writer (the loop). Readers on other threads need no lock while a reference is held
 *         for them. They see everything that was inserted before they began, and perhaps later
 *         inserts. Live keys are counted on the loop's thread only, or on any thread once the table
 *         is frozen.
 * Bounds: the caller watches memtable_bytes and freezes the table in time. Inserting fails only
 *         when memory is exhausted, and then the node stops. */
#ifndef STORAGE_MEMORY_MEMTABLE_H
#define STORAGE_MEMORY_MEMTABLE_H

#include "base/assert.h"
#include "base/hash.h"
#include "storage/memory/key_interval.h"
#include "storage/memory/record.h"

struct chunk_pool;
struct memtable;
struct memtable_node; /* one record; lives as long as its memtable */

/* The seed decides the places in the hash index and the heights in the skip list. It affects speed
 * and memtable_bytes, never the contents or their order. */
struct memtable *memtable_new(struct hash_seed seed);
/* Takes its memory from the pool and returns it there; the pool must outlive the memtable. NULL
 * when memory is exhausted. */
struct memtable *memtable_new_pooled(struct hash_seed seed, struct chunk_pool *pool);
struct memtable *memtable_ref(struct memtable *m);
void memtable_unref(struct memtable *m); /* NULL is fine */

/* Copies the record. Revisions ascend from call to call, and one revision changes a key once. Of a
 * value without data only the size is kept, and it comes back so. False when memory is exhausted.
 */
bool memtable_insert(struct memtable *m, const struct kv_record *record) MUST_USE;

/* Inserts a row of the state beside the keys (storage/tree/table.h) that changed in the same
 * period. These rows are in a separate table, which the first of them creates and which is freed
 * together with this one. mod.main is the log index of the change; apart from it, only key, value,
 * tombstone and sum are used. A row may change twice at one index: the later change then counts as
 * the newer one. False when memory is exhausted. */
bool memtable_insert_row(struct memtable *m, struct kv_record *row) MUST_USE;
const struct memtable *memtable_rows(const struct memtable *m); /* NULL: none changed */

size_t memtable_bytes(const struct memtable *m); /* memory held, including that of the rows */
size_t memtable_filled_bytes(const struct memtable *m); /* the part of it that records take */
size_t memtable_count(const struct memtable *m);

/* The newest version of exactly `key` with mod.main <= revision, or NULL. Uses the key's hash: much
 * cheaper than a search, especially when there is none. */
const struct memtable_node *memtable_get(const struct memtable *m, struct slice key,
                                         int64_t revision);

/* Prefetches what inserting or looking up these keys will read. Up to MEMTABLE_PREFETCH_MAX
 * searches run side by side and wait for memory together; one at a time they would wait at every
 * step. Writer's thread only. */
enum { MEMTABLE_PREFETCH_MAX = 16 };
void memtable_prefetch(const struct memtable *m, const struct slice *keys, size_t count);
/* The same when the keys will only be looked up. */
void memtable_prefetch_get(const struct memtable *m, const struct slice *keys, size_t count);

/* The first node at or after (key, revision): the newest one of `key` with mod.main <= revision,
 * otherwise the newest one of the next key. NULL at the end. */
const struct memtable_node *memtable_seek(const struct memtable *m, struct slice key,
                                          int64_t revision);
const struct memtable_node *memtable_next(const struct memtable_node *node);

/* Single fields of the record, without touching the others. */
struct slice memtable_key(const struct memtable_node *node);
int64_t memtable_revision(const struct memtable_node *node);
int memtable_change(const struct memtable_node *node); /* change to the number of live keys: 1, 0 or
                                                        * -1 */

/* The whole record; key and value are views into the memtable. */
struct kv_record memtable_record(const struct memtable_node *node);

/* The next node in the order of insertion. NULL starts at the first; returns NULL at the end. */
const struct memtable_node *memtable_next_inserted(const struct memtable *m,
                                                   const struct memtable_node *node);

/* ---- the loop's thread alone, unless the table is frozen ---- */

/* How much all its changes add to the number of live keys in `keys`, which must not be empty. Costs
 * two searches. */
int64_t memtable_live_change(const struct memtable *m, const struct key_interval *keys);

/* Number of records that create or end a key. */
size_t memtable_change_count(const struct memtable *m);

int64_t memtable_newest(const struct memtable *m); /* the newest revision; 0: empty */

/* The first node, in the order of insertion, with a newer revision; NULL: none. */
const struct memtable_node *memtable_seek_inserted(const struct memtable *m, int64_t revision);

#endif
