/* Flushes from memory to the store: when one is due, what it writes, and what it frees. */
#include "server/node/replica/flush.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/log.h"
#include "server/node/flow/flush_capacity.h"
#include "server/node/flow/retention.h"
#include "server/node/replica/apply.h"
#include "server/node/replica/core.h"
#include "server/node/replica/persist.h"
#include "server/node/replica/repair.h"
#include "server/node/replica/state.h"

enum {
    MEMBERSHIP_ENCODED_BYTES_MAX = 1 << 20,
    REST_MS = 15000,
    HOLD_MS = 5000,  /* a flush waits for the archive; usually a second or two */
    HOLD_FILL = 500, /* permille of the memory at which the next flush is due */
    /* A long key goes to the log store, the key tree and the rev tree, and needs a tombstone. */
    COPIES_ON_DISK = 4,
    REST_SHARE = 4, /* of a memtable */
    /* For an archive or a member that works, even on a full disk. Three times this must fit between
     * "no room" and the alarm (server/daemon/disk_space.c): the limit, its rounding, and the next
     * flush. */
    LOG_KEPT_BYTES_MIN = 8 << 20,
};

/* The flush under way, while GATE_FLUSH is busy. There is one at a time. */
struct node_flush {
    struct retention retention;      /* for members that are away */
    struct retention recent;         /* for members that will fall behind; limits only bytes */
    struct retention slot_retention; /* for consumers of the log */
    struct retention send_retention; /* for receivers of snapshots; only the disk limits it */
    struct list waits;               /* struct node_wait: requests that wait for a compaction */
    struct list give_backs;          /* struct node_wait: requests to give back free pages */
    bool knows_disk_space;
    uint64_t disk_space_bytes;
    bool had_memtable;
    struct store_flush flush;
    struct raft_entry *entries; /* each with a block reference */
    struct arena membership;    /* encoded */
    uint32_t fill;              /* memory_fill of what it writes, when it began */
    uint64_t began_us;
    bool is_held;        /* it is prepared, and waits for the archive */
    uint64_t news_index; /* the archive needs the log up to here for that */
    uint32_t progress;   /* as last seen, and when that was */
    uint64_t progress_us;
};

static bool journal_is_short(const struct node *node)
{
    struct journal_usage usage = journal_usage(node->journal);
    return usage.segments_in_use * 2 > node->options.journal_segment_count_max ||
           usage.room_bytes < node->options.journal_segment_bytes * 2;
}

/* Above 1000 if the part is larger than the whole. */
static uint32_t permille(uint64_t part, uint64_t whole)
{
    uint64_t share = part * 1000 / whole;
    return share < UINT32_MAX ? (uint32_t)share : UINT32_MAX;
}

static uint32_t max_of(uint32_t a, uint32_t b)
{
    return a > b ? a : b;
}

/* Flushes shrink with the free space. Unflushed changes count against it several times over
 * (node_flush_owed_bytes), and would otherwise raise the alarm on a small disk. They also bound
 * what the requests that NOSPACE allows add to the journal and the log store. */
static uint64_t unflushed_bytes_max(const struct node *node)
{
    enum { LOW_DISK_SHARE = 16, FREE_SHARE = 4 * COPIES_ON_DISK };
    uint64_t most = node->options.unflushed_bytes_max;
    uint64_t least = most / LOW_DISK_SHARE;
    uint64_t fitting = node_flush_disk_space(node) / FREE_SHARE;
    return fitting > most ? most : fitting < least ? least : fitting;
}

/* How full memory is with what came after `from_index`: at 1000 a flush is due, at
 * FLUSH_CAPACITY_WHOLE memory is used up. */
static uint32_t memory_fill(const struct node *node, uint64_t from_index)
{
    uint64_t entries = machine_flush_pos(node->machine).index - from_index;
    uint32_t fill = permille(kv_next_bytes(node->kv), node->options.memtable_bytes_max);
    fill = max_of(fill, permille(entries, node->options.window_entries_max / 4));
    return max_of(fill, permille(node_apply_unflushed_bytes(node), unflushed_bytes_max(node)));
}

bool node_flush_admits(const struct node *node, uint64_t unapplied_bytes)
{
    uint64_t bytes_max = unflushed_bytes_max(node);
    return bytes_max == node->options.unflushed_bytes_max ||
           node_apply_unflushed_bytes(node) + unapplied_bytes < bytes_max;
}

static bool memory_is_full(const struct node *node)
{
    return memory_fill(node, store_published(node->store)->applied.index) >= 1000;
}

static bool memory_is_due(const struct node *node, uint64_t unflushed)
{
    return unflushed > 0 &&
           (memory_is_full(node) || journal_is_short(node) || node_apply_is_slow_to_replay(node));
}

bool node_flush_rests(const struct node *node)
{
    uint64_t now_us = node->io->ops->now_us(node->io);
    return now_us - node->flush->began_us > (uint64_t)REST_MS * 1000;
}

/* After a burst, its changes do not stay in memory until the next one. */
static bool memory_is_old(const struct node *node)
{
    return kv_active_bytes(node->kv) > node->options.memtable_bytes_max / REST_SHARE &&
           node_flush_rests(node);
}

/* An entry that changes more than memory holds: its changes so far, or its end. */
static bool pending_is_due(const struct node *node)
{
    uint32_t fill = memory_fill(node, store_published(node->store)->applied.index);
    return machine_wants_flush(node->machine) ||
           (machine_may_spill(node->machine) && fill >= 1000 * node_apply_spill_memtables(node));
}

static bool writes_await_flush(const struct node *node)
{
    return machine_has_partial_entry(node->machine) || machine_wants_flush(node->machine) ||
           journal_is_short(node);
}

/* The threads of IO_LANE_BACKGROUND have a low priority: on a busy machine they hardly get on. A
 * flush must not wait for long reads either (IO_LANE_READ): meanwhile memory fills, and writes
 * stop. */
static enum io_lane flush_lane(const struct node *node)
{
    return writes_await_flush(node) || node_flush_has_reclaim_requests(node) ? IO_LANE_COLD
                                                                             : IO_LANE_BACKGROUND;
}

static void flush_free(struct node_flush *f)
{
    for (size_t i = 0; i < f->flush.entry_count; i++)
        block_unref(f->entries[i].block);
    free(f->entries);
    arena_done(&f->membership);
    f->flush = (struct store_flush){ 0 };
    f->entries = NULL;
    f->had_memtable = false;
    f->progress = 0;
    f->progress_us = 0;
}

/* ---- waiting for the archive ----
 *
 * When another cluster takes over, it begins at the end of the archive. Then this member can follow
 * it, if its store has nothing that the archive had not: what is only in the journal is replaced
 * (server/node/follow.h). With more than that, it would need a copy of everything. So a flush waits
 * a moment until the archive has what it will publish, as long as memory has room. */

static bool has_slot(const struct node *node)
{
    return !node_is_read_only(node) && node->options.log_slot_count > 0 &&
           machine_log_slots(node->machine)->count > 0;
}

static bool is_archived(const struct node *node, uint64_t index)
{
    const struct node_options *o = &node->options;
    return !has_slot(node) || machine_log_slots_next(machine_log_slots(node->machine), o->log_slots,
                                                     o->log_slot_count) > index;
}

/* A member that stops flushes only this: another cluster may take over while it is down. */
static bool is_level(const struct node *node)
{
    bool is_moved = machine_alarm_is_on(machine_alarms(node->machine), 0, MACHINE_ALARM_MOVED);
    return !has_slot(node) || (!is_moved && is_archived(node, node_log_news(node).index));
}

static void hold_end(struct node *node)
{
    struct node_flush *f = node->flush;
    f->is_held = false;
    if (node->has_failed || (node->is_closing && !is_level(node))) {
        flush_free(f);
        gate_leave(&node->gate, GATE_FLUSH);
        return;
    }
    f->began_us = node->io->ops->now_us(node->io);
    f->flush.lane = flush_lane(node); /* somebody may wait for it only since it was prepared */
    store_flush_begin(node->store, &f->flush);
}

/* A flush that waits delays compaction while memory fills, and both count against the quota. */
static bool quota_is_near(const struct node *node)
{
    enum { MARGIN_MEMTABLES = 4 };
    const struct node_options *o = &node->options;
    return o->quota_bytes > 0 &&
           node_used_bytes(node) + MARGIN_MEMTABLES * o->memtable_bytes_max > o->quota_bytes;
}

/* Unflushed changes count against the free space, and the next memtable fills meanwhile. */
static bool disk_alarm_is_near(const struct node *node)
{
    return node_flush_disk_space(node) <
           node_flush_owed_bytes(node) +
               COPIES_ON_DISK * (uint64_t)node->options.memtable_bytes_max;
}

/* Returns whether the flush still waits. */
static bool hold_review(struct node *node, bool is_awaited, uint32_t fill)
{
    const struct node_flush *f = node->flush;
    uint64_t held_us = node->io->ops->now_us(node->io) - f->began_us;
    if (!f->is_held)
        return false;
    bool is_moved = machine_alarm_is_on(machine_alarms(node->machine), 0, MACHINE_ALARM_MOVED);
    bool waits = is_moved
                     ? has_slot(node) /* what comes now is this cluster's alone */
                     : held_us < (uint64_t)HOLD_MS * 1000 && !is_archived(node, f->news_index) &&
                           !quota_is_near(node) && !disk_alarm_is_near(node);
    /* Without room, not even the entry that says how far the archive is can be proposed. */
    bool lacks_room = fill >= HOLD_FILL || f->fill + fill >= FLUSH_CAPACITY_WHOLE ||
                      (node->status.role == RAFT_LEADER && node_flush_capacity(node) == 0);
    if (is_awaited || lacks_room || !waits) {
        hold_end(node);
        return false;
    }
    node_want_turn_in(node, HOLD_MS);
    return true;
}

void node_flush_pace(struct node *node)
{
    if (!gate_is_busy(&node->gate, GATE_FLUSH))
        return;
    bool is_awaited = node->is_closing || node->has_failed || writes_await_flush(node) ||
                      gate_is_busy(&node->gate, GATE_INSTALL_WAITS) ||
                      node_flush_has_reclaim_requests(node) || node_modules_await_flush(node);
    uint32_t fill = memory_fill(node, node->flush->flush.state.applied.index);
    if (!hold_review(node, is_awaited, fill))
        store_flush_demand(node->store, is_awaited ? 1000 : fill);
}

/* In permille. The store reports no progress while a transaction commits, nor after the last row:
 * for that time, assume the same speed as before. */
static uint32_t flush_progress(struct node *node)
{
    enum { AHEAD_MAX = 200 };
    struct node_flush *f = node->flush;
    uint64_t now_us = node->io->ops->now_us(node->io);
    uint32_t progress = store_flush_progress(node->store);
    if (progress != f->progress) {
        f->progress = progress;
        f->progress_us = now_us;
    }
    if (f->progress_us <= f->began_us)
        return progress;
    uint64_t ahead = (now_us - f->progress_us) * progress / (f->progress_us - f->began_us);
    return progress + (ahead < AHEAD_MAX ? (uint32_t)ahead : AHEAD_MAX);
}

uint64_t node_flush_capacity(struct node *node)
{
    struct node_flush *f = node->flush;
    /* What a long delete fills does not hold up writes that pass it. These have a memtable to
     * themselves, and wait when it is full. */
    if (!gate_is_busy(&node->gate, GATE_FLUSH) || kv_has_lower(node->kv))
        return UINT64_MAX;
    uint64_t flushing = f->flush.state.applied.index;
    return flush_capacity_entries(flush_capacity_most(f->fill, flush_progress(node)),
                                  memory_fill(node, flushing),
                                  machine_flush_pos(node->machine).index - flushing,
                                  raft_last_pos(node->raft).index - flushing);
}

static bool compaction_is_due(const struct node *node)
{
    return store_may_compact(node->store, machine_state(node->machine)->compact_revision);
}

/* Answers the requests of the list that wait for this revision or an earlier one. */
static void tell_waits(struct list *waits, int64_t compacted_revision)
{
    struct list ready;
    list_init(&ready);
    for (struct list *at = waits->next; at != waits;) {
        struct list *next = at->next;
        if (LIST_ENTRY(at, struct node_wait, link)->revision <= compacted_revision) {
            list_remove(at);
            list_push_back(&ready, at);
        }
        at = next;
    }
    struct list *node_link;
    while ((node_link = list_pop_front(&ready)) != NULL) {
        struct node_wait *wait = LIST_ENTRY(node_link, struct node_wait, link);
        wait->done(wait);
    }
}

void node_wait_compacted(struct node *node, struct node_wait *wait)
{
    list_push_back(&node->flush->waits, &wait->link);
    if (store_published(node->store)->compacted_revision >= wait->revision)
        tell_waits(&node->flush->waits, store_published(node->store)->compacted_revision);
}

void node_reclaim(struct node *node, struct node_wait *wait)
{
    wait->revision = machine_state(node->machine)->compact_revision;
    list_push_back(&node->flush->give_backs, &wait->link);
    node_want_turn(node);
}

/* What compactions leave is given back with them, not before. */
static bool reclaim_is_due(const struct node *node)
{
    return !list_is_empty(&node->flush->give_backs) && !compaction_is_due(node);
}

static void on_given_back(struct node *node, int error)
{
    struct store_usage usage = store_usage(node->store);
    if (error != 0)
        LOG_WARNF("the filesystem does not take free pages back: they stay in the store's file",
                  log_text("error", strerror(error)));
    else
        LOG_INFOF("free pages went back to the filesystem",
                  log_number("disk_bytes", usage.file_bytes),
                  log_number("in_use_bytes", usage.in_use_bytes));
}

/* Some requests need another flush: compaction goes first, and a flush gives back a limited number
 * of pages. */
static void answer_give_backs(struct node *node, const struct store_flush *flush)
{
    if (flush->reclaim && !flush->reclaim_pending) {
        on_given_back(node, flush->reclaim_errno);
        tell_waits(&node->flush->give_backs, flush->state.compact_revision);
    }
    if (!list_is_empty(&node->flush->give_backs) && !node->is_closing)
        node_want_turn(node);
}

static void on_flushed(struct store_flush *flush)
{
    struct node *node = flush->owner;
    const struct store_flush flushed = *flush; /* only its numbers are used */
    enum store_err err = flush->err;
    bool had_memtable = node->flush->had_memtable;
    uint64_t began_us = node->flush->began_us;
    flush_free(node->flush);
    gate_leave(&node->gate, GATE_FLUSH);
    if (err != STORE_OK) {
        if (err == STORE_E_CORRUPT)
            node_fail_damaged(node, "the store cannot be written", store_strerror(err));
        else
            node_fail(node, err == STORE_E_NOSPACE ? EXIT_CODE_NO_SPACE : EXIT_CODE_IO,
                      "the store cannot be written", store_strerror(err));
        return;
    }
    node->counters.flushes++;
    histogram_add(&node->counters.flush_times, node->io->ops->now_us(node->io) - began_us);
    if (had_memtable)
        kv_flushed(node->kv);
    if (!node->is_closing)
        node_apply_on_flushed(node);
    const struct store_state *published = store_published(node->store);
    struct raft_event event = { .type = RAFT_EV_FLUSHED,
                                .flushed_index = published->applied.index };
    if (!node->is_closing)
        node_step(node, &event);
    journal_release(node->journal, published->applied.index);
    tell_waits(&node->flush->waits, published->compacted_revision);
    answer_give_backs(node, &flushed);
    if (!node->is_closing && !node->has_failed)
        node_modules_on_flushed(node);
}

bool node_flush_has_reclaim_requests(const struct node *node)
{
    return !list_is_empty(&node->flush->waits) || !list_is_empty(&node->flush->give_backs);
}

uint64_t node_flush_owed_bytes(const struct node *node)
{
    return store_published(node->store)->tombstone_bytes +
           COPIES_ON_DISK * (uint64_t)kv_unflushed_bytes(node->kv);
}

uint64_t node_flush_disk_space(const struct node *node)
{
    return node->flush->knows_disk_space ? node->flush->disk_space_bytes : UINT64_MAX;
}

static uint64_t log_bytes_max(uint64_t most, uint64_t room_bytes)
{
    uint64_t least = most < LOG_KEPT_BYTES_MIN ? most : LOG_KEPT_BYTES_MIN;
    return room_bytes > most ? most : room_bytes < least ? least : room_bytes;
}

/* The log does not count against the quota, and grows under NOSPACE, too. */
void node_flush_on_disk_space(struct node *node, uint64_t room_bytes)
{
    struct node_flush *f = node->flush;
    uint64_t reserved = store_published(node->store)->tombstone_bytes;
    room_bytes -= reserved < room_bytes ? reserved : room_bytes;
    f->knows_disk_space = true;
    f->disk_space_bytes = room_bytes;
    f->slot_retention.bytes_max = log_bytes_max(node->options.log_slot_bytes_max, room_bytes);
    f->retention.bytes_max = log_bytes_max(node->options.log_retain_bytes_max, room_bytes);
    f->recent.bytes_max = f->retention.bytes_max;
    f->send_retention.bytes_max = log_bytes_max(UINT64_MAX, room_bytes);
}

/* Whether the disk has room for the unflushed entries from `first` on. The retention limit does not
 * ensure that: it is rounded up to whole flushes, and a flush cannot reuse the pages that it frees.
 */
static bool log_fits_disk(const struct node *node, uint64_t first, uint64_t applied_index)
{
    uint64_t room = node_flush_disk_space(node);
    uint64_t flushed = store_published(node->store)->applied.index;
    uint64_t bytes = 0;
    if (node_apply_unflushed_bytes(node) <= room)
        return true;
    for (uint64_t index = applied_index; index >= first && index > flushed; index--)
        bytes += raft_entry_at(node->raft, index)->bytes.size;
    return bytes <= room || bytes <= LOG_KEPT_BYTES_MIN;
}

/* The first index that a consumer of the log has not taken, unless that is too far back. */
static uint64_t slot_keep_index(const struct node *node, uint64_t applied_index)
{
    const struct node_options *o = &node->options;
    if (o->log_slot_count == 0)
        return UINT64_MAX;
    uint64_t keep =
        machine_log_slots_next(machine_log_slots(node->machine), o->log_slots, o->log_slot_count);
    if (!log_fits_disk(node, keep, applied_index))
        return UINT64_MAX;
    uint64_t floor = retention_floor(&node->flush->slot_retention, applied_index);
    return keep < floor ? floor : keep;
}

/* The log is kept for members that are behind, within limits, and for members that a snapshot is
 * being sent to, as far as the disk allows. A little more is kept for members that will fall
 * behind. */
static uint64_t log_keep_index(const struct node *node, uint64_t applied_index)
{
    uint64_t keep = raft_keep_index(node->raft);
    uint64_t floor = retention_floor(&node->flush->retention, applied_index);
    if (keep < floor)
        keep = floor;
    uint64_t sent = node_modules_keep_index(node);
    uint64_t sent_floor = retention_floor(&node->flush->send_retention, applied_index);
    if (sent < sent_floor)
        sent = sent_floor;
    if (keep > sent)
        keep = sent;
    uint64_t taken = slot_keep_index(node, applied_index);
    if (keep > taken)
        keep = taken;
    uint64_t behind = node->options.log_keep_entries;
    uint64_t recent = applied_index > behind ? applied_index - behind : 1;
    uint64_t recent_floor = retention_floor(&node->flush->recent, applied_index);
    if (recent < recent_floor)
        recent = recent_floor;
    return keep < recent ? keep : recent;
}

/* Takes references to the entries that the log store does not have yet and is to keep. Entries that
 * it would drop at once are not written to it. */
static bool take_entries(struct node *node, struct node_flush *f)
{
    struct raft_pos begin = store_published(node->store)->applied;
    if (f->flush.log_keep_index > begin.index + 1) {
        const struct raft_entry *last_gone = raft_entry_at(node->raft, f->flush.log_keep_index - 1);
        ASSERT(last_gone); /* not flushed, so still in the window */
        begin = last_gone->pos;
    }
    size_t count = (size_t)(machine_flush_pos(node->machine).index - begin.index);
    f->entries = calloc(count ? count : 1, sizeof *f->entries);
    if (!f->entries)
        return false;
    for (size_t i = 0; i < count; i++) {
        const struct raft_entry *entry = raft_entry_at(node->raft, begin.index + 1 + i);
        ASSERT(entry); /* not flushed either */
        f->entries[i] = *entry;
        block_ref(entry->block);
    }
    f->flush.log_begin = begin;
    f->flush.entry_count = count;
    f->flush.entries = f->entries;
    return true;
}

static bool flush_prepare(struct node *node, struct node_flush *f)
{
    uint64_t index = machine_flush_pos(node->machine).index;
    const struct store_state *published = store_published(node->store);
    uint64_t flushed_bytes = node_apply_unflushed_bytes(node);
    retention_on_flush(&f->retention, index, flushed_bytes);
    retention_on_flush(&f->recent, index, flushed_bytes);
    retention_on_flush(&f->slot_retention, index, flushed_bytes);
    retention_on_flush(&f->send_retention, index, flushed_bytes);
    /* Consumers of the log may have overtaken a long delete, whose flush does not publish that.
     * After a crash they go on from where the published state has them. */
    f->flush.log_keep_index =
        kv_has_lower(node->kv) ? published->log_start.index + 1 : log_keep_index(node, index);
    if (!take_entries(node, f))
        return false;
    struct slice membership;
    arena_init(&f->membership, MEMBERSHIP_ENCODED_BYTES_MAX);
    if (!machine_flush_membership(node->machine, &f->membership, &membership))
        return false;
    f->flush.state = *published;
    machine_flush_prepare(node->machine, &f->flush);
    f->flush.state.membership = membership;
    f->flush.compact_rows_max = node->options.compact_rows_max;
    f->flush.reclaim = reclaim_is_due(node);
    f->flush.done = on_flushed;
    f->flush.owner = node;
    if (kv_next_bytes(node->kv) > 0) {
        f->had_memtable = kv_freeze(node->kv);
        ASSERT(f->had_memtable); /* one flush at a time, so none was frozen */
        f->flush.memtable = kv_frozen(node->kv);
    }
    return true;
}

static void flush_begin(struct node *node)
{
    struct node_flush *f = node->flush;
    f->fill = memory_fill(node, store_published(node->store)->applied.index);
    if (!flush_prepare(node, f)) {
        flush_free(f);
        node_fail(node, EXIT_CODE_FAILURE, "a flush cannot begin", "out of memory");
        return;
    }
    node_apply_on_flush_begun(node);
    gate_enter(&node->gate, GATE_FLUSH);
    f->began_us = node->io->ops->now_us(node->io);
    f->news_index = node_log_news(node).index;
    f->is_held = true;
    node_flush_pace(node);
}

/* The journal is short of room although everything that can be flushed has been: entries without a
 * quorum, or the hard states of many elections, hold old segments. The tail is written again behind
 * them, so that they can be freed. */
static void relieve_journal(struct node *node)
{
    struct journal_usage usage = journal_usage(node->journal);
    if (usage.room_bytes >= node->options.journal_segment_bytes * 2 || usage.segments_in_use < 3)
        return;
    journal_release(node->journal, store_published(node->store)->applied.index);
    node_persist_rewrite(node);
}

/* An entry of which a part was flushed takes effect only after one more flush. So the others wait
 * for the end of an entry that is half applied. */
static bool flush_is_held(const struct node *node)
{
    return node->is_closing || !gate_admits(&node->gate, GATE_FLUSH) ||
           (machine_has_partial_entry(node->machine) && !pending_is_due(node));
}

void node_flush_if_due(struct node *node)
{
    node_flush_pace(node);
    if (flush_is_held(node))
        return;
    uint64_t applied = machine_state(node->machine)->applied.index;
    uint64_t unflushed = applied - store_published(node->store)->applied.index;
    if (unflushed == 0)
        relieve_journal(node);
    if (!memory_is_due(node, unflushed) && !memory_is_old(node) && !pending_is_due(node) &&
        !compaction_is_due(node) && list_is_empty(&node->flush->give_backs) &&
        !node_modules_want_flush(node))
        return;
    flush_begin(node);
}

/* The segments in use hold entries that have no quorum yet: this node goes on once there is a
 * quorum, or room on the disk. */
static void say_full(struct node *node, uint32_t segments_in_use)
{
    if (node_persist_full_is_news(node))
        LOG_WARNF("no room for the next journal segment: writes wait; free some of the disk",
                  log_number("segments_in_use", segments_in_use));
}

void node_flush_for_room(struct node *node)
{
    if (flush_is_held(node))
        return;
    uint64_t flushed = store_published(node->store)->applied.index;
    if (pending_is_due(node) || machine_state(node->machine)->applied.index > flushed) {
        flush_begin(node);
        return;
    }
    /* Everything is flushed, so old segments can be freed now. The node stops only if the tail
     * alone was in use and still no segment could be made. The usage is read before the release:
     * one that frees ten of twelve segments leaves two as well, and is no reason to stop. */
    uint32_t in_use = journal_usage(node->journal).segments_in_use;
    journal_release(node->journal, flushed);
    if (in_use <= 2)
        node_fail(node, EXIT_CODE_NO_SPACE, "the journal cannot grow",
                  "no room on the disk; free some and start this node again");
    else if (journal_usage(node->journal).segments_in_use < in_use)
        node_want_turn(node); /* the write is tried again */
    else
        say_full(node, in_use);
}

void node_flush_last(struct node *node)
{
    uint64_t applied = machine_state(node->machine)->applied.index;
    bool was_dropped = kv_frozen(node->kv) != NULL; /* a flush that was held: see hold_end */
    if (gate_admits(&node->gate, GATE_FLUSH) && is_level(node) && !was_dropped &&
        applied > store_published(node->store)->applied.index)
        flush_begin(node);
}

/* ---- the part ---- */

static void flush_on_replaced(struct node *node, struct raft_pos pos)
{
    (void)pos;
    retention_reset(&node->flush->retention);
    retention_reset(&node->flush->recent);
    retention_reset(&node->flush->slot_retention);
    retention_reset(&node->flush->send_retention);
    tell_waits(&node->flush->waits, store_published(node->store)->compacted_revision);
}

static bool flush_open(struct node *node)
{
    node->flush = calloc(1, sizeof *node->flush);
    if (!node->flush)
        return false;
    retention_init(&node->flush->retention, node->options.log_retain_entries_max,
                   node->options.log_retain_bytes_max);
    retention_init(&node->flush->recent, UINT64_MAX, node->options.log_retain_bytes_max);
    retention_init(&node->flush->send_retention, UINT64_MAX, UINT64_MAX);
    if (node->options.log_slot_count > 0)
        retention_init(&node->flush->slot_retention, UINT64_MAX, node->options.log_slot_bytes_max);
    list_init(&node->flush->waits);
    list_init(&node->flush->give_backs);
    return true;
}

static void flush_done(struct node *node)
{
    free(node->flush);
}

const struct node_module node_flush_module = {
    .open = flush_open,
    .on_replaced = flush_on_replaced,
    .done = flush_done,
};
