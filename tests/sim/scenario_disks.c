/* Disks that lose or corrupt data, which members must detect (I7, I7a). */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "server/node/inspect.h"
#include "storage/disk/repair_marker.h"
#include "storage/journal/format.h"
#include "tests/sim/scenario.h"

enum { SEGMENTS_MAX = 16, PUTS = 30 };

/* Starts the cluster and makes a few writes that are only in the journal. Returns the leader. */
static uint32_t start_and_write(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    for (int i = 0; i < PUTS; i++)
        scenario_put(s, leader, "key", "value");
    scenario_advance(s, 3 * SCENARIO_HEARTBEAT_MS);
    return leader;
}

static void expect_others_unaffected(struct scenario_run *s, uint32_t leader, uint64_t term)
{
    scenario_put(s, leader, "key", "goes on");
    scenario_expect(s, scenario_term(s) == term && scenario_leader(s) == leader,
                    "unexpected election");
}

/* ---- blank disk ---- */

/* A member that returns without its log could vote against entries that it had acknowledged. It
 * must rejoin under a new ID (I7a), and the others must be unaffected. */
static void test_wiped(struct scenario_run *s)
{
    uint32_t leader = start_and_write(s);
    uint32_t lost = scenario_other(s, leader, leader);
    uint64_t term = scenario_term(s);
    if (scenario_has_failed(s))
        return;
    sim_host_kill(scenario_host(s, lost));
    sim_host_wipe(scenario_host(s, lost));
    uint64_t old_id = scenario_host(s, lost)->member_id;
    scenario_start_node(s, lost);
    scenario_wait_serving(s, lost);
    scenario_expect(s, scenario_host(s, lost)->member_id != old_id, "it serves under its old ID");
    expect_others_unaffected(s, leader, term);
}

/* ---- bit rot ---- */

struct batch_location {
    char path[64];
    uint64_t offset;
    uint64_t number;
    uint64_t prev_index; /* of the entry before the batch's first */
};

/* Finds up to `max` batches in a member's journal, and returns their count. */
static size_t batches_find(struct scenario_run *s, uint32_t node, struct batch_location *places,
                           size_t max)
{
    struct fake_disk *disk = scenario_host(s, node)->disk;
    size_t count = 0;
    for (unsigned id = 0; id < SEGMENTS_MAX; id++) {
        char path[64];
        snprintf(path, sizeof path, "data/journal/%08u.seg", id);
        int64_t size = fake_disk_path_size(disk, path);
        for (int64_t at = JOURNAL_ALIGN_BYTES; at < size; at += JOURNAL_ALIGN_BYTES) {
            uint8_t header[JOURNAL_BATCH_HEADER_BYTES];
            fake_disk_peek(disk, path, (uint64_t)at, header, sizeof header);
            if (memcmp(header + 16, "HFJBATCH", 8) != 0 || count == max)
                continue;
            struct batch_location *p = &places[count++];
            snprintf(p->path, sizeof p->path, "%s", path);
            p->offset = (uint64_t)at;
            p->number = get_le64(header + 32);
            p->prev_index = get_le64(header + 80);
        }
    }
    return count;
}

static const struct batch_location *newest_before(const struct batch_location *places, size_t count,
                                                  uint64_t before_number)
{
    const struct batch_location *found = NULL;
    for (size_t i = 0; i < count; i++) {
        if (places[i].number < before_number && (!found || places[i].number > found->number))
            found = &places[i];
    }
    return found;
}

/* Kills the node when a few entries are only in its journal, and returns the last flushed index.
 * Returns UINT64_MAX if this seed's limits flush every entry immediately, so the scenario does not
 * apply. */
static uint64_t kill_with_tail(struct scenario_run *s, uint32_t node, uint32_t leader)
{
    for (int i = 0; i < 200 && !scenario_has_failed(s); i++) {
        const struct node_debug_state *n = sim_host_inspect(scenario_host(s, node));
        uint64_t flushed = store_published(n->store)->applied.index;
        bool is_quiet = !n->is_flushing && !n->is_writing;
        if (is_quiet && raft_last_pos(n->raft).index >= flushed + 3) {
            sim_host_kill(scenario_host(s, node));
            return flushed;
        }
        scenario_put(s, leader, "key", "value");
    }
    return UINT64_MAX;
}

/* Flips a bit in an acknowledged entry. Later writes record the entry as durable, so it is not a
 * torn tail. Returns false if this seed has no such entry, so the scenario does not apply. */
static bool rot(struct scenario_run *s, uint32_t node, uint64_t flushed)
{
    enum { PLACES_MAX = 512 };
    struct batch_location places[PLACES_MAX];
    size_t count = batches_find(s, node, places, PLACES_MAX);
    const struct batch_location *last = newest_before(places, count, UINT64_MAX);
    const struct batch_location *one = last ? newest_before(places, count, last->number) : NULL;
    if (!scenario_expect(s, one && one->prev_index >= flushed,
                         "fewer than two batches follow the flushed index"))
        return false;
    if (one->prev_index == last->prev_index)
        return false; /* the batch has no entry, so nothing would be lost */
    scenario_host(s, node)->damage = DAMAGE_JOURNAL;
    fake_disk_flip(scenario_host(s, node)->disk, one->path,
                   one->offset + prng_below(&s->rng, JOURNAL_ALIGN_BYTES),
                   (uint8_t)(1u << prng_below(&s->rng, 8)));
    return true;
}

static bool awaits_repair(struct scenario_run *s, uint32_t node)
{
    const struct node_debug_state *n = sim_host_inspect(scenario_host(s, node));
    return n && node_log_awaits_repair(n->node);
}

/* Checks that an isolated member remembers that it is damaged across repeated restarts. */
static bool stays_damaged(struct scenario_run *s, uint32_t node)
{
    scenario_isolate(s, node);
    for (int start = 1; start <= 3; start++) {
        scenario_start_node(s, node);
        scenario_advance(s, 10 + prng_below(&s->rng, 3 * SCENARIO_HEARTBEAT_MS));
        if (!scenario_expect(s, awaits_repair(s, node),
                             "the member considers itself intact at start %d", start))
            return false;
        if (prng_below(&s->rng, 2) == 0)
            sim_host_kill(scenario_host(s, node));
        else
            sim_host_cut_power(scenario_host(s, node));
    }
    scenario_unblock_all(s);
    return true;
}

/* The member detects the damage at startup. Once the leader has resent everything that it ever
 * acknowledged, it rejoins automatically (I7), without an election. */
static void test_bit_rot(struct scenario_run *s)
{
    uint32_t leader = start_and_write(s);
    uint32_t damaged = scenario_other(s, leader, leader);
    uint64_t term = scenario_term(s);
    if (scenario_has_failed(s))
        return;
    uint64_t flushed = kill_with_tail(s, damaged, leader);
    if (flushed == UINT64_MAX || !rot(s, damaged, flushed) || !stays_damaged(s, damaged))
        return;
    scenario_start_node(s, damaged);
    scenario_heal(s);
    expect_others_unaffected(s, leader, term);
    scenario_advance(s, 3 * SCENARIO_HEARTBEAT_MS);
    if (scenario_has_failed(s))
        return;
    scenario_expect(s,
                    node_counters(sim_host_node(scenario_host(s, damaged))).repairs_finished == 1,
                    "%s rejoined without a repair", scenario_host(s, damaged)->name);
    sim_host_kill(scenario_host(s, leader)); /* now the repaired member's vote counts again */
    scenario_put(s, scenario_leader_except(s, leader), "key", "with the repaired one");
}

/* The newest write is intact, so the member knows where its log ended. */
static void test_bit_rot_one_down(struct scenario_run *s)
{
    uint32_t leader = start_and_write(s);
    uint32_t damaged = scenario_other(s, leader, leader);
    uint64_t flushed = kill_with_tail(s, damaged, leader);
    if (flushed == UINT64_MAX || !rot(s, damaged, flushed))
        return;
    scenario_put(s, leader, "key", "without the damaged one");
    sim_host_kill(scenario_host(s, leader));
    scenario_start_node(s, damaged);
    scenario_put(s, scenario_leader_except(s, leader), "key", "with its vote");
}

/* Simulates a row that fails verification on a running member. */
static void store_seems_damaged(struct scenario_run *s, uint32_t node)
{
    struct sim_host *h = scenario_host(s, node);
    h->damage = DAMAGE_STORE;
    h->was_repairing = false;
    struct sim_proc *before = sim_proc_enter(h->proc);
    node_fail_store(sim_host_node(h), sim_host_inspect(h)->kv, KV_E_CORRUPT);
    sim_proc_enter(before);
    sim_proc_wake(h->proc, s->sim->now_us);
}

/* Another damaged row is found while the repair marker is being removed. The member must be marked
 * and repaired again. */
static void test_damage_during_repair(struct scenario_run *s)
{
    uint32_t leader = start_and_write(s);
    uint32_t damaged = scenario_other(s, leader, leader);
    if (scenario_has_failed(s))
        return;
    uint64_t flushed = kill_with_tail(s, damaged, leader);
    if (flushed == UINT64_MAX || !rot(s, damaged, flushed))
        return;
    scenario_start_node(s, damaged);
    struct sim_host *h = scenario_host(s, damaged);
    const struct node_debug_state *n = NULL;
    for (int i = 0; i < 200000 && !scenario_has_failed(s); i++) {
        n = sim_host_inspect(h);
        if (n && n->is_saving_marker)
            break;
        scenario_advance_us(s, 10);
    }
    if (!scenario_expect(s, n && n->is_saving_marker, "the repair marker was never removed"))
        return;
    uint32_t start_count = h->start_count;
    store_seems_damaged(s, damaged);
    scenario_advance(s, 10 * SCENARIO_HEARTBEAT_MS);
    scenario_heal(s);
    scenario_wait_caught_up(s, damaged);
    if (!scenario_has_failed(s) &&
        scenario_expect(s, h->start_count > start_count, "%s did not restart", h->name))
        scenario_expect(s, node_counters(sim_host_node(h)).repairs_finished == 1,
                        "%s rejoined without a repair", h->name);
}

/* Removes the repair marker as an operator would (docs/internals/node.md) if there was no real
 * damage and no member is left to repair from. */
static void mark_remove(struct scenario_run *s, uint32_t node)
{
    struct sim_host *h = scenario_host(s, node);
    sim_host_kill(h);
    int dir_fd = fake_disk_open_dir(h->disk, AT_FDCWD, "data", false);
    scenario_expect(s, fake_disk_remove(h->disk, dir_fd, REPAIR_MARKER_NAME) == 0,
                    "%s has no repair marker", h->name);
    fake_disk_close(h->disk, dir_fd);
    h->damage = DAMAGE_NONE;
}

/* All members believe their stores to be damaged at the same time. Each halts, leaving no member
 * to repair from. Once their marks are removed, they must recover every acknowledged write. */
static void test_quarantined_majority(struct scenario_run *s)
{
    scenario_start(s);
    scenario_load(s);
    scenario_advance(s, 1000);
    uint32_t count = s->sim->options.node_count;
    for (uint32_t i = 0; i < count && !scenario_has_failed(s); i++)
        store_seems_damaged(s, i);
    scenario_advance(s, 20 * SCENARIO_HEARTBEAT_MS);
    for (uint32_t i = 0; i < count && !scenario_has_failed(s); i++)
        if (scenario_expect(s, awaits_repair(s, i), "%s considers itself intact",
                            scenario_host(s, i)->name))
            mark_remove(s, i);
    scenario_heal(s);
    scenario_load_end(s);
}

/* With no other member to repair from, the member reports the damage and exits. */
static void test_bit_rot_single_member(struct scenario_run *s)
{
    start_and_write(s);
    if (scenario_has_failed(s))
        return;
    uint64_t flushed = kill_with_tail(s, 0, 0);
    if (flushed == UINT64_MAX || !rot(s, 0, flushed))
        return;
    scenario_host(s, 0)->expected_exit_code = EXIT_CODE_CORRUPT;
    scenario_start_node(s, 0);
    scenario_advance(s, 2);
    scenario_wait_exit(s, 0, EXIT_CODE_CORRUPT);
}

/* The power fails during a write. The part that reached the disk is a torn tail that was never
 * acknowledged, so the member discards it and continues. */
static void test_torn(struct scenario_run *s)
{
    scenario_start(s);
    scenario_load(s);
    for (int round = 0; round < 5; round++) {
        uint32_t node = (uint32_t)prng_below(&s->rng, s->sim->options.node_count);
        scenario_advance_us(s, 100000 + prng_below(&s->rng, 300000));
        for (int i = 0; i < 100000 && !scenario_has_failed(s); i++) {
            const struct node_debug_state *n = sim_host_inspect(scenario_host(s, node));
            if (n && n->is_writing)
                break;
            scenario_advance_us(s, 10);
        }
        if (scenario_has_failed(s))
            return;
        sim_host_cut_power(scenario_host(s, node));
        scenario_heal(s);
    }
    scenario_load_end(s);
}

/* Both copies of the term and vote are damaged. Every batch repeats them, so the member still
 * recovers its vote. */
static void test_lost_vote(struct scenario_run *s)
{
    uint32_t leader = start_and_write(s);
    uint32_t damaged = scenario_other(s, leader, leader);
    uint64_t term = scenario_term(s);
    if (scenario_has_failed(s))
        return;
    sim_host_kill(scenario_host(s, damaged));
    for (uint64_t slot = 0; slot < 2; slot++)
        fake_disk_flip(scenario_host(s, damaged)->disk, "data/journal/hard",
                       slot * JOURNAL_ALIGN_BYTES + prng_below(&s->rng, JOURNAL_ALIGN_BYTES),
                       (uint8_t)(1u << prng_below(&s->rng, 8)));
    scenario_start_node(s, damaged);
    scenario_wait_serving(s, damaged);
    scenario_heal(s);
    expect_others_unaffected(s, leader, term);
}

/* A leader without a quorum receives more large puts than a segment holds, followed by small puts
 * that each take a journal page. Only rewriting the tail frees segments, and the member needs a
 * free segment to follow the next leader. */
static void test_long_tail(struct scenario_run *s)
{
    static char large[50000];
    memset(large, 'v', sizeof large - 1);
    uint32_t leader = start_and_write(s);
    scenario_isolate(s, leader);
    for (int i = 0; i < 800; i++) {
        scenario_begin_put(s, leader, "key", i < 6 ? large : "small");
        scenario_advance(s, 1);
    }
    if (scenario_has_failed(s))
        return;
    const struct node_debug_state *n = sim_host_inspect(scenario_host(s, leader));
    uint64_t bytes = 0;
    for (uint64_t i = raft_last_pos(n->raft).index; i > n->state->applied.index; i--)
        bytes += raft_entry_at(n->raft, i)->bytes.size;
    bool fits = bytes <= journal_batch_bytes_max(n->journal);
    scenario_put(s, scenario_leader_except(s, leader), "key", "of the next leader");
    scenario_heal(s);
    scenario_expect(s, fits, "a tail of %llu bytes does not fit in one batch",
                    (unsigned long long)bytes);
}

/* A follower that has more entries than fit in one journal write loses power between two writes.
 * The checker compares what it had acknowledged with the log that it restarts with (I1). */
static void test_partial_write(struct scenario_run *s)
{
    enum { ROUNDS = 6, VALUES = 30, VALUE_BYTES = 12 << 10, STALL_MS = 400, WRITE_MS = 20 };
    static char value[VALUE_BYTES + 1];
    memset(value, 'v', VALUE_BYTES);
    uint32_t leader = start_and_write(s);
    uint32_t follower = scenario_other(s, leader, leader);
    struct sim_host *h = scenario_host(s, follower);
    for (uint32_t round = 0; round < ROUNDS && !scenario_has_failed(s); round++) {
        scenario_stall_disk(s, follower, STALL_MS);
        h->disk_faults.slow_us = WRITE_MS * 1000;
        for (int i = 0; i < VALUES; i++)
            scenario_put(s, leader, "key", value);
        while (!scenario_has_failed(s) && s->sim->now_us < h->disk_faults.stalled_until_us)
            scenario_advance(s, 1);
        scenario_advance(s, (round + 1) * WRITE_MS);
        if (!scenario_has_failed(s))
            sim_host_cut_power(h);
        h->disk_faults.slow_us = 0;
        scenario_advance(s, 100);
        scenario_heal(s);
    }
}

static void test_quiet_flush(struct scenario_run *s)
{
    scenario_start(s);
    scenario_put(s, 0, "key", "value");
    scenario_advance(s, 65000);
    const struct node_debug_state *node = sim_host_inspect(scenario_host(s, 0));
    scenario_expect(s, node && store_published(node->store)->revision == node->state->revision,
                    "the store lacks a write that is over a minute old");
}

const struct scenario scenarios_of_disks[] = {
    { "wiped-disk", "a member with a blank disk does not vote under its old name", test_wiped,
      .nodes = 3 },
    { "bit-rot", "bit rot in durable entries is repaired from the leader", test_bit_rot,
      .nodes = 3 },
    { "damage-during-repair",
      "damage found while the repair marker is being removed is repaired too",
      test_damage_during_repair, .nodes = 3 },
    { "quarantined-majority", "a majority that has set its data aside can be brought back",
      test_quarantined_majority, .nodes = 3 },
    { "bit-rot-one-down", "a member keeps its vote if only older journal writes are damaged",
      test_bit_rot_one_down, .nodes = 3 },
    { "bit-rot-single-member", "a single member reports bit rot and exits",
      test_bit_rot_single_member, .nodes = 1 },
    { "quiet-flush", "a write reaches the store within a minute", test_quiet_flush, .nodes = 1 },
    { "torn-tail", "a write torn by a power loss is discarded", test_torn, .nodes = 3 },
    { "partial-write", "a follower acknowledges only the entries that it has written",
      test_partial_write, .nodes = 3 },
    { "lost-vote", "term and vote survive the loss of both their slots", test_lost_vote,
      .nodes = 3 },
    { "long-tail", "entries without a quorum never fill the journal", test_long_tail, .nodes = 3 },
    { 0 },
};
