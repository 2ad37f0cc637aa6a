/* Flush: writes a frozen memtable and its log entries, then publishes them (makes them visible). */
#include <stdlib.h>

#include "base/assert.h"
#include "base/number.h"
#include "storage/store/diagnose.h"
#include "storage/store/fault_handler.h"
#include "storage/store/reclaim.h"
#include "storage/store/write.h"

/* A busy store cycles through this much without any compaction, as flushes replace its pages. */
enum { SPARSE_BYTES_MIN = 32 << 20 };
enum { URGENT_BYTES_MIN = 4 << 20 }; /* the least that is worth a pass on a full disk */

/* Writes the records in insertion order, which is revision order, so that rows are appended. */
static enum store_err revs_write(struct store_writer *w, const struct memtable *memtable)
{
    const struct memtable_node *node = NULL;
    while ((node = memtable_next_inserted(memtable, node)) != NULL) {
        struct kv_record record = memtable_record(node);
        record.compressed = memtable_compressed(node);
        w->added_weight += store_record_weight(&record);
        enum store_err err = store_rev_write(w, &record);
        if (err != STORE_OK)
            return err;
        store_pace_work(&w->store->pace, w->store->io, STORE_PACE_REV);
    }
    return store_revs_end(w);
}

/* `next` is about to be published. */
static enum store_err memtable_write(struct store_writer *w, const struct memtable *memtable,
                                     struct store_visible next, struct store_count_deltas *deltas)
{
    enum store_err err = store_keys_flush(w, memtable, next.revision, deltas);
    if (err == STORE_OK)
        err = revs_write(w, memtable);
    return err == STORE_OK ? store_tables_write(w, memtable, next.index) : err;
}

/* Writes all rows, and only then sets w->publish to the resulting state (I3). */
static enum store_err rows_write(struct store_writer *w, const struct store_flush *flush,
                                 struct store_count_deltas *deltas)
{
    const struct store_visible visible = { flush->state.revision,
                                           (int64_t)flush->state.applied.index };
    enum store_err err = STORE_OK;
    uint64_t last_index = max_u64(flush->state.applied.index, flush->state.unpublished_index);
    w->publish.unpublished_index = max_u64(w->publish.unpublished_index, last_index);
    if (flush->memtable != NULL)
        err = memtable_write(w, flush->memtable, visible, deltas);
    struct store_state next = w->publish; /* applied, log_start and terms follow the log */
    store_log_begin(flush->log_begin, &next);
    for (size_t i = 0; i < flush->entry_count && err == STORE_OK; i++)
        err = store_log_append(w, &flush->entries[i], &next);
    /* From here on nothing may be committed until w->publish matches the counts. */
    bool ends_spill = flush->ends_spill && flush->state.revision > w->publish.revision;
    if (err == STORE_OK)
        err = ends_spill ? store_counts_flush_deletes(w, flush->state.revision)
                         : store_counts_flush(w, deltas);
    if (err != STORE_OK)
        return err;
    ASSERT(next.applied.index == flush->state.applied.index);
    ASSERT(next.applied.term == flush->state.applied.term);
    next.tombstone_bytes = w->publish.tombstone_bytes; /* updated with the counts */
    if (next.unpublished_index <= next.applied.index)
        next.unpublished_index = 0;
    next.revision = flush->state.revision;
    next.compact_revision = flush->state.compact_revision;
    next.state_hash = flush->state.state_hash;
    next.cluster_hash = flush->state.cluster_hash;
    next.feature_level = flush->state.feature_level;
    next.membership = flush->state.membership;
    w->publish = next;
    return STORE_OK;
}

static enum store_err write_all(struct store_writer *w, const struct store_flush *flush)
{
    struct store_count_deltas deltas = { 0 };
    enum store_err err = STORE_OK;
    if (flush->memtable != NULL)
        err = store_count_deltas_begin(&deltas, flush->memtable, w->publish.revision,
                                       flush->state.revision);
    if (err == STORE_OK)
        err = rows_write(w, flush, &deltas);
    store_count_deltas_done(&deltas);
    return err;
}

static uint64_t row_count(const struct memtable *memtable)
{
    const struct memtable *rows = memtable != NULL ? memtable_rows(memtable) : NULL;
    return rows != NULL ? memtable_count(rows) : 0;
}

/* Allows more than this flush adds, so that cleanup held back by a snapshot catches up. */
static uint64_t tables_clean_max(const struct store_flush *flush)
{
    uint64_t more = flush->compact_rows_max;
    return row_count(flush->memtable) + (more < INT64_MAX ? more : INT64_MAX);
}

/* Waits for compaction, which would make the same blocks and leaves sparse again. */
static enum store_err cleanup(struct store_writer *w, struct store_flush *flush)
{
    struct store *s = w->store;
    bool purges = !flush->is_automatic || flush->lacks_disk_space;
    if (flush->reclaim && (!s->is_reclaiming || (purges && !s->is_purging))) {
        s->is_purging = purges;
        s->reclaim_page = 0;
        store_collect_begin(s, purges ? STORE_COLLECT_PURGE : STORE_COLLECT_THOROUGH);
        store_repack_all(s);
    }
    s->is_reclaiming = flush->reclaim_pending = flush->reclaim;
    if (flush->compaction_pending)
        return STORE_OK;
    w->cleanup_end_us = s->io->ops->now_us(s->io) + STORE_CLEANUP_US;
    enum store_err err = store_collect(w, flush->compact_rows_max);
    if (err == STORE_OK && !s->collect.is_pending)
        err = store_repack(w, flush->compact_rows_max);
    if (err != STORE_OK || !flush->reclaim || s->collect.is_pending || s->repack.rows_owed > 0)
        return err;
    flush->reclaim_pending = false;
    err = store_reclaim(w, flush);
    s->is_reclaiming = flush->reclaim_pending;
    return err;
}

static enum store_err superseded_remove(struct store_writer *w, struct store_flush *flush)
{
    enum store_err err = store_tables_clean(w, tables_clean_max(flush));
    w->cleanup_end_us = w->store->io->ops->now_us(w->store->io) + STORE_CLEANUP_US;
    return err == STORE_OK ? store_compact(w, flush) : err;
}

static enum store_err flush_write(struct store_writer *w, struct store_flush *flush)
{
    enum store_err err = store_writer_begin(w, flush->store);
    if (err == STORE_OK)
        err = write_all(w, flush);
    if (err == STORE_OK)
        err = store_log_trim(w, flush->log_keep_index);
    if (err == STORE_OK && !flush->store->is_append_only)
        err = superseded_remove(w, flush);
    if (err == STORE_OK)
        err = store_writer_commit(w);
    if (err == STORE_OK && !flush->store->is_append_only)
        err = cleanup(w, flush);
    store_writer_abort(w);
    return err;
}

/* Distinguishes memory exhaustion from damage. LMDB's page lists take megabytes, but a damaged page
 * header can make it request many gigabytes. If a whole gigabyte can be allocated, memory was not
 * the problem. The probe is never touched. */
static enum store_err nomem_classify(void)
{
    enum { PROBE_BYTES = 1 << 30 };
    uint8_t *volatile probe = malloc(PROBE_BYTES);
    if (probe == NULL)
        return STORE_E_NOMEM;
    free(probe);
    return STORE_E_CORRUPT;
}

static void pace_begin(struct store *s, const struct memtable *memtable)
{
    uint64_t changes = memtable != NULL ? memtable_count(memtable) : 0;
    uint64_t deltas = memtable != NULL ? memtable_delta_count(memtable) : 0;
    store_pace_begin(&s->pace, changes * (STORE_PACE_KEY + STORE_PACE_REV) +
                                   deltas * STORE_PACE_COUNT +
                                   row_count(memtable) * STORE_PACE_KEY);
}

static void flush_run(struct io_job *job)
{
    struct store_flush *flush = LIST_ENTRY(job, struct store_flush, job);
    struct store *s = flush->store;
    if (s->failed == STORE_OK) {
        struct store_writer w;
        pace_begin(s, flush->memtable);
        store_fault_handler_enter();
        s->failed = flush_write(&w, flush);
        store_fault_handler_leave();
        store_pace_end(&s->pace);
        if (s->failed == STORE_E_NOMEM)
            s->failed = nomem_classify();
        if (s->failed == STORE_E_INTERNAL)
            s->failed = store_diagnose(s);
        if (s->failed == STORE_OK) {
            s->next = w.publish;
            s->next_usage = store_usage_measure(s);
        }
    }
    flush->err = s->failed;
}

/* Copies the flush's membership, which is valid only until its owner is notified. */
static bool membership_copy(struct store *s)
{
    if (slice_equal(s->next.membership, s->published.membership)) {
        s->next.membership = s->published.membership;
        return true;
    }
    uint8_t *copy = malloc(s->next.membership.size + 1); /* the size may be 0 */
    if (copy == NULL)
        return false;
    slice_copy(copy, s->next.membership);
    s->next.membership.data = copy;
    free(s->membership);
    s->membership = copy;
    return true;
}

/* Free pages are worth keeping if the writes between two compactions will reuse them, and a few
 * dead rows are not worth a rewrite. That changes when the disk needs the space. What a reclaim
 * could not return does not count then, or it would run after every flush. */
static void cleanup_schedule(struct store *s, const struct store_flush *flush)
{
    uint64_t in_use_bytes = s->usage.in_use_bytes;
    uint64_t spare_bytes = s->usage.spare_bytes;
    s->has_cleanup = s->collect.is_pending || s->repack.rows_owed > 0 || s->is_reclaiming;
    s->spare_bytes_left = flush->reclaim ? spare_bytes : min_u64(s->spare_bytes_left, spare_bytes);
    if (flush->lacks_disk_space &&
        spare_bytes - s->spare_bytes_left > in_use_bytes / 64 + URGENT_BYTES_MIN)
        s->reclaim_us = s->began_us;
    else if (flush->reclaim || spare_bytes <= in_use_bytes / 8 + SPARSE_BYTES_MIN)
        s->reclaim_us = 0;
    else if (s->reclaim_us == 0)
        s->reclaim_us = s->began_us + STORE_SPARSE_US;
}

static bool reclaim_is_due(const struct store *s)
{
    return s->reclaim_us != 0 && s->io->ops->now_us(s->io) >= s->reclaim_us;
}

bool store_wants_cleanup(const struct store *s)
{
    return !s->is_append_only && (s->has_cleanup || reclaim_is_due(s));
}

uint64_t store_compaction_debt(const struct store *s)
{
    return s->debt;
}

void store_set_append_only(struct store *s)
{
    s->is_append_only = true;
}

bool store_is_append_only(const struct store *s)
{
    return s->is_append_only;
}

static void flush_done(struct io_job *job)
{
    struct store_flush *flush = LIST_ENTRY(job, struct store_flush, job);
    struct store *s = flush->store;
    if (flush->err == STORE_OK && !membership_copy(s))
        flush->err = s->failed = STORE_E_NOMEM;
    if (flush->err == STORE_OK) {
        s->published = s->next;
        s->usage = s->next_usage;
        s->debt = s->next_debt;
        s->commit_times = s->next_commit_times;
        cleanup_schedule(s, flush);
    }
    s->busy = false;
    flush->took_us = s->io->ops->now_us(s->io) - s->began_us;
    flush->done(flush);
}

static void flush_check(const struct store *s, const struct store_flush *flush)
{
    const struct store_state *from = &s->published;
    const struct store_state *to = &flush->state;
    ASSERT(!s->busy);
    ASSERT(flush->log_begin.index >= from->applied.index);
    ASSERT(to->applied.index >= flush->log_begin.index);
    ASSERT(to->applied.index - flush->log_begin.index == flush->entry_count);
    ASSERT(to->revision >= from->revision);
    ASSERT(to->compact_revision >= from->compact_revision);
    ASSERT(to->compact_revision <= to->revision);
    ASSERT(to->membership.size <= STORE_MEMBERSHIP_BYTES_MAX);
}

void store_flush_pressure(struct store *s, uint32_t permille)
{
    atomic_store_explicit(&s->pace.pressure, permille, memory_order_relaxed);
}

uint32_t store_flush_progress(const struct store *s)
{
    return atomic_load_explicit(&s->pace.done, memory_order_relaxed);
}

uint32_t store_flush_activity(const struct store *s)
{
    return store_flush_progress(s) + atomic_load_explicit(&s->pace.activity, memory_order_relaxed);
}

void store_flush_begin(struct store *s, struct store_flush *flush)
{
    flush_check(s, flush);
    s->busy = true;
    atomic_store_explicit(&s->pace.done, 0, memory_order_relaxed);
    s->began_us = s->io->ops->now_us(s->io);
    s->compact_limit = store_pins_limit(s);
    s->table_limit = store_tables_limit(s);
    flush->store = s;
    flush->err = STORE_OK;
    flush->compaction_pending = false;
    flush->is_automatic = !flush->reclaim;
    flush->reclaim |= !s->is_append_only && (s->is_reclaiming || reclaim_is_due(s));
    flush->reclaim_pending = false;
    flush->reclaim_errno = 0;
    flush->job.run = flush_run;
    flush->job.done = flush_done;
    flush->job.pool = flush->pool;
    flush->job.is_urgent = flush->pool != IO_POOL_BACKGROUND;
    io_offload(s->io, &flush->job);
}
