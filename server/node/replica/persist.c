/* Writes what Raft asks to persist to the journal, one write at a time.
 *
 * While a write is under way, later entries gather. They stay in Raft's window until they are
 * flushed, so only their range of indexes has to be remembered. */
#include "server/node/replica/persist.h"

#include <stdlib.h>

#include "base/assert.h"
#include "server/node/replica/core.h"
#include "server/node/replica/state.h"

/* Half of Raft's window, and the first entries of later leaders. */
enum { REWRITE_ENTRIES_MAX = (1 << 17) + 4096 };
enum { SLOWEST_KEPT_US = 5 * 1000 * 1000 };

/* The slowest write of the last seconds. */
struct slowest_write {
    uint64_t ended_us;
    uint64_t took_us;
};

struct node_persist {
    bool is_pending;
    struct raft_range range; /* pending entries; empty: only the hard state is pending */
    struct raft_hard_state hard;
    uint64_t seq;         /* the newest pending persist_seq */
    uint64_t writing_seq; /* persist_seq that the write under way makes durable; 0: none */
    uint64_t began_us;    /* when the write under way began */
    struct slowest_write slowest;
    struct slice *slices; /* of the write under way, REWRITE_ENTRIES_MAX */
    struct raft_pos *positions;
    bool wants_rewrite; /* write the live tail again, so that old segments can be freed */
    bool is_rewriting;  /* the write under way is such a rewrite */
    bool has_said_full;
};

void node_persist_begin(struct node *node, struct raft_hard_state recovered)
{
    node->persist->hard = recovered;
}

static bool range_is_empty(struct raft_range range)
{
    return range.first > range.last;
}

void node_persist_add(struct node *node, const struct raft_ready *ready)
{
    struct node_persist *p = node->persist;
    if (ready->persist_seq == 0)
        return;
    ASSERT(ready->persist_seq > p->seq);
    p->seq = ready->persist_seq;
    p->hard = ready->hard;
    if (!p->is_pending)
        p->range = (struct raft_range){ .first = 1, .last = 0 };
    p->is_pending = true;
    if (range_is_empty(ready->persist))
        return;
    /* New entries replace pending ones from their first index on. */
    if (range_is_empty(p->range) || ready->persist.first <= p->range.first)
        p->range = ready->persist;
    else
        p->range.last = ready->persist.last;
    ASSERT(p->range.first <= ready->persist.first);
}

static void note_time(struct node *node)
{
    struct node_persist *p = node->persist;
    uint64_t now_us = node->io->ops->now_us(node->io);
    struct slowest_write write = { .ended_us = now_us, .took_us = now_us - p->began_us };
    histogram_add(&node->counters.journal_times, write.took_us);
    if (write.took_us >= p->slowest.took_us || now_us - p->slowest.ended_us > SLOWEST_KEPT_US)
        p->slowest = write;
}

uint64_t node_slowest_write_us(const struct node *node, uint64_t since_us)
{
    const struct node_persist *p = node->persist;
    uint64_t slowest_us = p->slowest.ended_us >= since_us ? p->slowest.took_us : 0;
    bool is_writing = gate_is_busy(&node->gate, GATE_JOURNAL);
    uint64_t under_way_us = is_writing ? node->io->ops->now_us(node->io) - p->began_us : 0;
    return slowest_us > under_way_us ? slowest_us : under_way_us;
}

static void on_written(void *owner, enum journal_err err)
{
    struct node *node = owner;
    struct node_persist *p = node->persist;
    if (err != JOURNAL_OK) {
        enum exit_code code = err == JOURNAL_E_NOSPACE ? EXIT_CODE_NO_SPACE : EXIT_CODE_IO;
        node_fail(node, code, "a journal write failed", journal_strerror(err));
        return;
    }
    note_time(node);
    gate_leave(&node->gate, GATE_JOURNAL);
    p->has_said_full = false;
    if (p->is_rewriting) {
        p->is_rewriting = false;
        journal_release(node->journal, store_published(node->store)->applied.index);
    }
    if (p->writing_seq == 0 || node->is_closing)
        return;
    struct raft_event durable = { .type = RAFT_EV_DURABLE, .persist_seq = p->writing_seq };
    node_step(node, &durable);
}

/* A batch with as many entries of the range as fit. */
static struct journal_batch batch_of(struct node *node, struct raft_range range,
                                     uint32_t entries_max)
{
    struct node_persist *p = node->persist;
    struct journal_batch batch = { .hard = p->hard,
                                   .entries = p->slices,
                                   .positions = p->positions };
    uint64_t bytes_max = journal_batch_bytes_max(node->journal);
    uint64_t bytes = 0;
    for (uint64_t index = range.first; index <= range.last; index++) {
        const struct raft_entry *entry = raft_entry_at(node->raft, index);
        ASSERT(entry);
        bytes += entry->bytes.size;
        if (batch.entry_count == entries_max || (bytes > bytes_max && batch.entry_count > 0))
            break;
        p->slices[batch.entry_count] = entry->bytes;
        p->positions[batch.entry_count] = entry->pos;
        batch.entry_count++;
    }
    if (batch.entry_count > 0) {
        uint64_t before = range.first - 1;
        batch.prev = (struct raft_pos){ raft_term_at(node->raft, before), before };
    }
    return batch;
}

/* Takes the live tail as a whole or not at all. Split into two batches it could get lost (I1):
 *   1. entries 1 to 5,000 are durable and acknowledged;
 *   2. entries 1 to 4,096 are written again;
 *   3. the node crashes;
 *   4. recovery takes that batch for the continuation of the log, and ends at 4,096.
 * node_uncommitted_bytes_max keeps the tail that small. */
static bool batch_of_tail(struct node *node, struct journal_batch *ret_batch)
{
    uint64_t first = store_published(node->store)->applied.index + 1;
    uint64_t last = raft_last_pos(node->raft).index;
    if (first > last || last - first >= REWRITE_ENTRIES_MAX)
        return false;
    struct raft_range tail = { .first = first, .last = last };
    *ret_batch = batch_of(node, tail, REWRITE_ENTRIES_MAX);
    return ret_batch->entry_count == last + 1 - first;
}

/* Pending entries that do not fit stay pending. */
static struct journal_batch batch_of_pending(struct node *node)
{
    struct node_persist *p = node->persist;
    /* Entries that a conflict has cut off, and that nothing has replaced yet, are no longer in the
     * log. */
    uint64_t last = raft_last_pos(node->raft).index;
    if (p->range.last > last)
        p->range.last = last;
    return batch_of(node, p->range, NODE_BATCH_ENTRIES_MAX);
}

/* False: there was nothing to write again, or no room. */
static bool tail_write(struct node *node)
{
    struct node_persist *p = node->persist;
    struct journal_batch batch;
    if (!p->wants_rewrite || !batch_of_tail(node, &batch))
        return false;
    if (journal_write(node->journal, &batch, on_written, node) != JOURNAL_OK)
        return false; /* the write of pending entries fails in the same way, and reports it */
    gate_enter(&node->gate, GATE_JOURNAL);
    p->began_us = node->io->ops->now_us(node->io);
    p->is_rewriting = true;
    p->is_pending = false; /* what was pending is part of the tail */
    p->writing_seq = p->seq;
    return true;
}

bool node_persist_write(struct node *node)
{
    struct node_persist *p = node->persist;
    if (!gate_admits(&node->gate, GATE_JOURNAL))
        return !gate_is_busy(&node->gate, GATE_JOURNAL) || !journal_usage(node->journal).is_stuck;
    bool is_written = tail_write(node);
    p->wants_rewrite = false; /* requested again as long as room is short */
    if (is_written || !p->is_pending)
        return true;
    struct journal_batch batch = batch_of_pending(node);
    enum journal_err err = journal_write(node->journal, &batch, on_written, node);
    if (err == JOURNAL_E_FULL)
        return false; /* the end of the flush begins a turn, which tries this write again */
    if (err != JOURNAL_OK) {
        node_fail(node, EXIT_CODE_IO, "the journal cannot be written", journal_strerror(err));
        return true;
    }
    gate_enter(&node->gate, GATE_JOURNAL);
    p->began_us = node->io->ops->now_us(node->io);
    p->range.first += batch.entry_count;
    p->is_pending = !range_is_empty(p->range);
    /* Report a part of the pending entries, too. A follower that catches up gets more entries while
     * it writes. If it reported nothing before all of them are written, it would never apply, flush
     * and free its journal. */
    p->writing_seq = p->is_pending ? raft_persist_seq_at(node->raft, p->range.first) - 1 : p->seq;
    return true;
}

void node_persist_rewrite(struct node *node)
{
    if (!node->persist->is_rewriting)
        node->persist->wants_rewrite = true;
}

enum journal_err node_persist_reset(struct node *node, struct raft_pos pos, journal_done_fn *done,
                                    uint64_t *ret_seq)
{
    struct node_persist *p = node->persist;
    struct journal_batch batch = {
        .hard = p->hard,
        .prev = pos,
        .reset = JOURNAL_RESET_DROP,
        .reset_pos = pos,
    };
    ASSERT(p->hard.term >= pos.term);
    enum journal_err err = journal_write(node->journal, &batch, done, node);
    if (err != JOURNAL_OK)
        return err;
    p->is_pending = false;
    p->wants_rewrite = false;
    *ret_seq = p->seq;
    return JOURNAL_OK;
}

bool node_persist_full_is_news(struct node *node)
{
    bool is_news = !node->persist->has_said_full;
    node->persist->has_said_full = true;
    return is_news;
}

static bool persist_open(struct node *node)
{
    struct node_persist *p = calloc(1, sizeof *p);
    node->persist = p;
    if (!p)
        return false;
    p->slices = calloc(REWRITE_ENTRIES_MAX, sizeof *p->slices);
    p->positions = calloc(REWRITE_ENTRIES_MAX, sizeof *p->positions);
    return p->slices && p->positions;
}

static void persist_done(struct node *node)
{
    if (!node->persist)
        return;
    free(node->persist->slices);
    free(node->persist->positions);
    free(node->persist);
}

const struct node_module node_persist_module = {
    .open = persist_open,
    .done = persist_done,
};
