/* memtable.h: the changes since the last flush, ordered by key, then newest revision first.
 *
 * A memtable is insert-only and is freed all at once. It also tracks insertion order, which is
 * revision order.
 *
 * Owner:  reference-counted; memtable_new returns the first reference. References are taken and
 *         dropped on the event loop.
 * Thread: one writer, the loop. Readers on other threads need no lock while a reference is held
 *         for them. They see everything inserted before they started, and possibly more. Live keys
 *         may be counted only on the loop until the memtable is frozen.
 * Order:  the writer initializes a node or nested memtable completely, and then publishes it with a
 *         release store. Each way to reach it has a matching acquire load:
 *           a skip list link, at any level     seek, next, and older versions in get
 *           first_inserted, next_inserted      next_inserted
 *           rows                               rows
 *           the hash index                     get; see memtable_index.h
 *         The height is relaxed, since any value leads to a correct search. Published nodes change
 *         only in their links and sums. Freezing and freeing are ordered by the jobs that read
 *         (struct io_job). tests/tsan/weaken checks that each release and acquire is needed.
 * Bounds: the caller monitors memtable_bytes and freezes the memtable in time. An insert fails
 *         only when out of memory, which stops the node. */
#ifndef STORAGE_MEMORY_MEMTABLE_H
#define STORAGE_MEMORY_MEMTABLE_H

#include "base/assert.h"
#include "base/hash.h"
#include "storage/memory/key_interval.h"
#include "storage/memory/record.h"

struct chunk_pool;
struct memtable;
struct memtable_node; /* one record; lives as long as its memtable */

/* The seed determines hash index slots and skip list heights. It affects speed and memtable_bytes,
 * but never the contents or their order. */
struct memtable *memtable_new(struct hash_seed seed);
/* Allocates from the pool, which must outlive the memtable. Returns NULL if out of memory. */
struct memtable *memtable_new_pooled(struct hash_seed seed, struct chunk_pool *pool);
struct memtable *memtable_ref(struct memtable *m);
void memtable_unref(struct memtable *m); /* accepts NULL */

/* Copies the record. Revisions must ascend, and a revision may change a key only once. Returns
 * false if out of memory. */
bool memtable_insert(struct memtable *m, const struct kv_record *record) MUST_USE;

/* Inserts a change to a table row (storage/tree/table.h). Rows go into a nested memtable that is
 * created on demand and freed with this one. mod.main is the log index of the change; the only
 * other fields used are key, value, tombstone and checksum. If a row changes twice at an index, the
 * later change wins. Returns false if out of memory. */
bool memtable_insert_row(struct memtable *m, struct kv_record *row) MUST_USE;
const struct memtable *memtable_rows(const struct memtable *m); /* NULL: none changed */

/* Both count the plain size of a compressed value, so that they are alike on all members. */
size_t memtable_bytes(const struct memtable *m);        /* memory held, including table rows */
size_t memtable_filled_bytes(const struct memtable *m); /* the part occupied by records */
size_t memtable_count(const struct memtable *m);

/* Returns the newest version of `key` with mod.main <= revision, or NULL. Uses the hash index,
 * which is much cheaper than a search, especially for a miss. */
const struct memtable_node *memtable_get(const struct memtable *m, struct slice key,
                                         int64_t revision);

/* Prefetches the memory that inserts or lookups of these keys will read. Up to
 * MEMTABLE_PREFETCH_MAX searches are interleaved, so that their cache misses overlap. Writer's
 * thread only. */
enum { MEMTABLE_PREFETCH_MAX = 16 };
void memtable_prefetch(const struct memtable *m, const struct slice *keys, size_t count);
/* Like memtable_prefetch, for lookups only. */
void memtable_prefetch_get(const struct memtable *m, const struct slice *keys, size_t count);

/* Returns the first node at or after (key, revision): the newest node of `key` with mod.main <=
 * revision, or else the newest node of the next key. Returns NULL at the end. */
const struct memtable_node *memtable_seek(const struct memtable *m, struct slice key,
                                          int64_t revision);
const struct memtable_node *memtable_next(const struct memtable_node *node);

/* Return single fields of the record without touching the others. */
struct slice memtable_key(const struct memtable_node *node);
struct slice memtable_compressed(const struct memtable_node *node);
int64_t memtable_revision(const struct memtable_node *node);
int memtable_delta(const struct memtable_node *node); /* live key delta: 1, 0 or -1 */

/* Returns the whole record, which points into the memtable. It has the compressed value only if the
 * plain one was not inserted. */
struct kv_record memtable_record(const struct memtable_node *node);

/* Returns the next node in insertion order, or NULL at the end. Pass NULL to get the first. */
const struct memtable_node *memtable_next_inserted(const struct memtable *m,
                                                   const struct memtable_node *node);

/* ---- event loop only, unless the memtable is frozen ---- */

/* Returns the net change in the number of live keys in `keys`, which must not be empty. Costs two
 * searches. */
int64_t memtable_live_delta(const struct memtable *m, const struct key_interval *keys);

/* Returns the number of records that create or delete a key. */
size_t memtable_delta_count(const struct memtable *m);

int64_t memtable_newest(const struct memtable *m); /* the newest revision; 0: empty */

/* Returns the first node in insertion order with a newer revision, or NULL. */
const struct memtable_node *memtable_seek_inserted(const struct memtable *m, int64_t revision);

#endif
