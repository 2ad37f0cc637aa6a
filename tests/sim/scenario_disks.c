/* Disks that lose or change data, and members that must report it (I7, I7a). */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "server/node/inspect.h"
#include "storage/disk/repair_mark.h"
#include "storage/journal/format.h"
#include "tests/sim/scenario.h"

enum { SEGMENTS_MAX = 16, PUTS = 30 };

/* Makes a few writes that are only in the journal. */
static uint32_t start_and_write(struct scenario_run *s)
{
    scenario_run_start(s);
    uint32_t leader = scenario_run_leader(s);
    for (int i = 0; i < PUTS; i++)
        scenario_run_put(s, leader, "key", "value");
    scenario_run_run(s, 3 * SCENE_HEARTBEAT_MS);
    return leader;
}

static void expect_others_go_on(struct scenario_run *s, uint32_t leader, uint64_t term)
{
    scenario_run_put(s, leader, "key", "goes on");
    scenario_run_expect(s, scenario_run_term(s) == term && scenario_run_leader(s) == leader,
                        "there was an election");
}

/* ---- a blank disk ---- */

/* A member that comes back without its log could vote against entries that it had acknowledged. So
 * it does not take part under its old name (I7a), and the others go on. */
static void play_wiped(struct scenario_run *s)
{
    uint32_t leader = start_and_write(s);
    uint32_t lost = scenario_run_other(s, leader, leader);
    uint64_t term = scenario_run_term(s);
    if (scenario_run_has_failed(s))
        return;
    sim_host_kill(scenario_run_host(s, lost));
    sim_host_wipe(scenario_run_host(s, lost));
    scenario_run_host(s, lost)->excused_code = EXIT_CODE_BLANK_DISK;
    scenario_run_start_node(s, lost);
    scenario_run_run(s, 2);
    scenario_run_wait_exit(s, lost, EXIT_CODE_BLANK_DISK);
    expect_others_go_on(s, leader, term);
}

/* ---- bit rot ---- */

struct place {
    char path[64];
    uint64_t offset;
    uint64_t number;
    uint64_t prev_index; /* of the entry before the batch's first */
};

/* Finds the batches of a member's journal by number; returns how many, up to max. */
static size_t batches_find(struct scenario_run *s, uint32_t node, struct place *places, size_t max)
{
    struct fake_disk *disk = scenario_run_host(s, node)->disk;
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
            struct place *p = &places[count++];
            snprintf(p->path, sizeof p->path, "%s", path);
            p->offset = (uint64_t)at;
            p->number = get_le64(header + 32);
            p->prev_index = get_le64(header + 80);
        }
    }
    return count;
}

static const struct place *newest_but(const struct place *places, size_t count, uint64_t but)
{
    const struct place *found = NULL;
    for (size_t i = 0; i < count; i++) {
        if (places[i].number < but && (!found || places[i].number > found->number))
            found = &places[i];
    }
    return found;
}

/* Kills the node when a few entries are only in its journal. Returns the index up to which the
 * store has the log. UINT64_MAX: with this seed's limits each entry is flushed at once, so the
 * scenario does not apply. */
static uint64_t kill_with_tail(struct scenario_run *s, uint32_t node, uint32_t leader)
{
    for (int i = 0; i < 200 && !scenario_run_has_failed(s); i++) {
        const struct node_window *n = sim_host_window(scenario_run_host(s, node));
        uint64_t flushed = store_published(n->store)->applied.index;
        bool is_quiet = !n->is_flushing && !n->is_writing;
        if (is_quiet && raft_last_pos(n->raft).index >= flushed + 3) {
            sim_host_kill(scenario_run_host(s, node));
            return flushed;
        }
        scenario_run_put(s, leader, "key", "value");
    }
    return UINT64_MAX;
}

/* Flips a bit of an acknowledged entry. Later writes knew the entry to be durable, so it is not a
 * torn tail. False: with this seed there is no such entry, and the scenario does not apply. */
static bool rot(struct scenario_run *s, uint32_t node, uint64_t flushed)
{
    enum { PLACES_MAX = 512 };
    struct place places[PLACES_MAX];
    size_t count = batches_find(s, node, places, PLACES_MAX);
    const struct place *last = newest_but(places, count, UINT64_MAX);
    const struct place *one = last ? newest_but(places, count, last->number) : NULL;
    if (!scenario_run_expect(s, one && one->prev_index >= flushed,
                             "no two batches after the store's"))
        return false;
    if (one->prev_index == last->prev_index)
        return false; /* it has no entry, so nothing would be lost */
    scenario_run_host(s, node)->hurt = HURT_JOURNAL;
    fake_disk_flip(scenario_run_host(s, node)->disk, one->path,
                   one->offset + prng_below(&s->chance, JOURNAL_ALIGN_BYTES),
                   (uint8_t)(1u << prng_below(&s->chance, 8)));
    return true;
}

static bool awaits_repair(struct scenario_run *s, uint32_t node)
{
    const struct node_window *n = sim_host_window(scenario_run_host(s, node));
    return n && raft_awaits_repair(n->raft);
}

/* Without the others, the member knows that it lacks something, over any number of starts. */
static bool stays_silent(struct scenario_run *s, uint32_t node)
{
    scenario_run_isolate(s, node);
    for (int start = 1; start <= 3; start++) {
        scenario_run_start_node(s, node);
        scenario_run_run(s, 10 + prng_below(&s->chance, 3 * SCENE_HEARTBEAT_MS));
        if (!scenario_run_expect(s, awaits_repair(s, node), "it passes for whole at start %d",
                                 start))
            return false;
        if (prng_below(&s->chance, 2) == 0)
            sim_host_kill(scenario_run_host(s, node));
        else
            sim_host_cut_power(scenario_run_host(s, node));
    }
    scenario_run_join(s);
    return true;
}

/* The member notices the damage at its start. It may not vote until it has everything that it ever
 * acknowledged from the leader. Then it goes on by itself (I7), without an election. */
static void play_rot_below(struct scenario_run *s)
{
    uint32_t leader = start_and_write(s);
    uint32_t hurt = scenario_run_other(s, leader, leader);
    uint64_t term = scenario_run_term(s);
    if (scenario_run_has_failed(s))
        return;
    uint64_t flushed = kill_with_tail(s, hurt, leader);
    if (flushed == UINT64_MAX || !rot(s, hurt, flushed) || !stays_silent(s, hurt))
        return;
    scenario_run_start_node(s, hurt);
    scenario_run_heal(s);
    expect_others_go_on(s, leader, term);
    scenario_run_run(s, 3 * SCENE_HEARTBEAT_MS);
    if (scenario_run_has_failed(s))
        return;
    scenario_run_expect(
        s, node_counters(sim_host_node(scenario_run_host(s, hurt))).repairs_finished == 1,
        "%s goes on unrepaired", scenario_run_host(s, hurt)->name);
    sim_host_kill(scenario_run_host(s, leader)); /* now the repaired member's vote counts again */
    scenario_run_put(s, scenario_run_leader_but(s, leader), "key", "with the repaired one");
}

/* Makes a running member meet a row that fails verification. */
static void store_seems_damaged(struct scenario_run *s, uint32_t node)
{
    struct sim_host *h = scenario_run_host(s, node);
    h->hurt = HURT_STORE;
    h->was_repairing = false;
    struct sim_proc *before = sim_proc_enter(h->proc);
    node_fail_store(sim_host_node(h), sim_host_window(h)->kv, KV_E_CORRUPT);
    sim_proc_enter(before);
    sim_proc_wake(h->proc, s->sim->now_us);
}

/* While the mark of a repair is being removed, another row of the store turns out to be damaged.
 * That is marked, too, and repaired. */
static void play_damage_again(struct scenario_run *s)
{
    uint32_t leader = start_and_write(s);
    uint32_t hurt = scenario_run_other(s, leader, leader);
    if (scenario_run_has_failed(s))
        return;
    uint64_t flushed = kill_with_tail(s, hurt, leader);
    if (flushed == UINT64_MAX || !rot(s, hurt, flushed))
        return;
    scenario_run_start_node(s, hurt);
    struct sim_host *h = scenario_run_host(s, hurt);
    const struct node_window *n = NULL;
    for (int i = 0; i < 200000 && !scenario_run_has_failed(s); i++) {
        n = sim_host_window(h);
        if (n && n->mark_is_changing)
            break;
        scenario_run_run_us(s, 10);
    }
    if (!scenario_run_expect(s, n && n->mark_is_changing, "its mark is never removed"))
        return;
    uint32_t lives = h->lives;
    store_seems_damaged(s, hurt);
    scenario_run_run(s, 10 * SCENE_HEARTBEAT_MS);
    scenario_run_heal(s);
    scenario_run_wait_caught_up(s, hurt);
    if (!scenario_run_has_failed(s) &&
        scenario_run_expect(s, h->lives > lives, "%s has not begun anew", h->name))
        scenario_run_expect(s, node_counters(sim_host_node(h)).repairs_finished == 1,
                            "%s goes on unrepaired", h->name);
}

/* Removes the mark as an operator would (docs/node.md): there was no damage, and no member is left
 * to repair it from. */
static void mark_remove(struct scenario_run *s, uint32_t node)
{
    struct sim_host *h = scenario_run_host(s, node);
    sim_host_kill(h);
    int dir_fd = fake_disk_open_dir(h->disk, AT_FDCWD, "data", false);
    scenario_run_expect(s, fake_disk_remove(h->disk, dir_fd, REPAIR_MARK_NAME) == 0,
                        "%s has no mark", h->name);
    fake_disk_close(h->disk, dir_fd);
    h->hurt = HURT_NOT;
}

/* All members take their stores for damaged at once. Each sets its data aside, and no member is
 * left to restore it from. Nothing is lost: without their marks they go on with all that was
 * acknowledged. */
static void play_set_aside(struct scenario_run *s)
{
    scenario_run_start(s);
    scenario_run_load(s);
    scenario_run_run(s, 1000);
    uint32_t count = s->sim->options.node_count;
    for (uint32_t i = 0; i < count && !scenario_run_has_failed(s); i++)
        store_seems_damaged(s, i);
    scenario_run_run(s, 20 * SCENE_HEARTBEAT_MS);
    for (uint32_t i = 0; i < count && !scenario_run_has_failed(s); i++)
        if (scenario_run_expect(s, awaits_repair(s, i), "%s passes for whole",
                                scenario_run_host(s, i)->name))
            mark_remove(s, i);
    scenario_run_heal(s);
    scenario_run_load_end(s);
}

/* There is no other member to repair it from, so the member reports the damage and stops. */
static void play_rot_alone(struct scenario_run *s)
{
    start_and_write(s);
    if (scenario_run_has_failed(s))
        return;
    uint64_t flushed = kill_with_tail(s, 0, 0);
    if (flushed == UINT64_MAX || !rot(s, 0, flushed))
        return;
    scenario_run_host(s, 0)->excused_code = EXIT_CODE_CORRUPT;
    scenario_run_start_node(s, 0);
    scenario_run_run(s, 2);
    scenario_run_wait_exit(s, 0, EXIT_CODE_CORRUPT);
}

/* The power fails during a write. The part that reached the disk is a torn tail that was never
 * acknowledged. It is dropped, and the member goes on. */
static void play_torn(struct scenario_run *s)
{
    scenario_run_start(s);
    scenario_run_load(s);
    for (int round = 0; round < 5; round++) {
        uint32_t node = (uint32_t)prng_below(&s->chance, s->sim->options.node_count);
        scenario_run_run_us(s, 100000 + prng_below(&s->chance, 300000));
        for (int i = 0; i < 100000 && !scenario_run_has_failed(s); i++) {
            const struct node_window *n = sim_host_window(scenario_run_host(s, node));
            if (n && n->is_writing)
                break;
            scenario_run_run_us(s, 10);
        }
        if (scenario_run_has_failed(s))
            return;
        sim_host_cut_power(scenario_run_host(s, node));
        scenario_run_heal(s);
    }
    scenario_run_load_end(s);
}

/* Both records of term and vote are damaged. Each batch repeats them, so nothing is lost: the
 * member knows for whom it voted and goes on. */
static void play_lost_vote(struct scenario_run *s)
{
    uint32_t leader = start_and_write(s);
    uint32_t hurt = scenario_run_other(s, leader, leader);
    uint64_t term = scenario_run_term(s);
    if (scenario_run_has_failed(s))
        return;
    sim_host_kill(scenario_run_host(s, hurt));
    for (uint64_t slot = 0; slot < 2; slot++)
        fake_disk_flip(scenario_run_host(s, hurt)->disk, "data/journal/hard",
                       slot * JOURNAL_ALIGN_BYTES + prng_below(&s->chance, JOURNAL_ALIGN_BYTES),
                       (uint8_t)(1u << prng_below(&s->chance, 8)));
    scenario_run_start_node(s, hurt);
    scenario_run_wait_serving(s, hurt);
    scenario_run_heal(s);
    expect_others_go_on(s, leader, term);
}

/* A leader without a quorum gets more large puts than a segment holds. Then each small put takes a
 * page of the journal. Only writing the tail again frees segments, and the member needs one to
 * follow the next leader. */
static void play_long_tail(struct scenario_run *s)
{
    static char large[50000];
    memset(large, 'v', sizeof large - 1);
    uint32_t leader = start_and_write(s);
    scenario_run_isolate(s, leader);
    for (int i = 0; i < 800; i++) {
        scenario_run_begin_put(s, leader, "key", i < 6 ? large : "small");
        scenario_run_run(s, 1);
    }
    if (scenario_run_has_failed(s))
        return;
    const struct node_window *n = sim_host_window(scenario_run_host(s, leader));
    uint64_t bytes = 0;
    for (uint64_t i = raft_last_pos(n->raft).index; i > n->state->applied.index; i--)
        bytes += raft_entry_at(n->raft, i)->bytes.size;
    bool fits = bytes <= journal_batch_bytes_max(n->journal);
    scenario_run_put(s, scenario_run_leader_but(s, leader), "key", "of the next leader");
    scenario_run_heal(s);
    scenario_run_expect(s, fits, "no batch holds a tail of %llu bytes", (unsigned long long)bytes);
}

const struct scenario scenarios_of_disks[] = {
    { "wiped-disk", "a blank disk under an old name does not vote", play_wiped, 0 },
    { "rot-below", "bit rot in what was durable is repaired from the leader", play_rot_below, 0 },
    { "damage-again", "so is what shows while the mark before is removed", play_damage_again, 0 },
    { "set-aside", "and a majority that was set aside comes back", play_set_aside, 0 },
    { "rot-alone", "or told, where there is none", play_rot_alone, 1 },
    { "torn-tail", "a write that the power cut took in the midst is dropped", play_torn, 0 },
    { "lost-vote", "term and vote survive the loss of both their slots", play_lost_vote, 0 },
    { "long-tail", "entries without a quorum never fill the journal", play_long_tail, 0 },
    { 0 },
};
