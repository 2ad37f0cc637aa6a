#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "proto/config.h"
#include "proto/entry.h"
#include "raft/raft_internal.h"
#include "state/members/epoch.h"
#include "tests/sim/check_internal.h"
#include "tests/sim/exempt.h"
#include "tests/sim/lease_clients.h"
#include "tests/support/counts_check.h"

enum {
    TERMS_MAX = 1 << 20,
    COMPLETENESS_ENTRIES = 256,
    MEMTABLES = 3,                  /* one active, two frozen */
    MEMTABLE_SLACK_BYTES = 8 << 20, /* one turn's writes and chunk rounding may exceed the cap */
    TURNS_BETWEEN_SCANS = 1024,     /* raft_check_invariants scans the whole window */
};

struct sim_check *sim_check_new(struct sim *sim)
{
    struct sim_check *check = calloc(1, sizeof *check);
    ASSERT(check);
    check->sim = sim;
    check->timeline_count = 1;
    check->kept_index = UINT64_MAX;
    map_init(&check->leaders, hash_seed_fixed(1), TERMS_MAX);
    return check;
}

void sim_check_free(struct sim_check *check)
{
    check_quorum_done(check);
    check_changes_done(check);
    map_done(&check->leaders);
    check_timelines_done(check);
    free(check);
}

void sim_check_on_start(struct sim_host *h)
{
    h->sim->check->nodes[h->index] = (struct node_view){ 0 };
    if (exempt_if(h->is_reverted, EXEMPT_PROMISES_LOST))
        h->sim->check->promises[h->index] = (struct sim_promise){ 0 };
    if (sim_host_inspect(h) && !h->has_other_history)
        sim_promise_on_start(&h->sim->check->promises[h->index], h, sim_host_inspect(h));
}

void sim_check_on_end(struct sim_host *h)
{
    h->sim->check->nodes[h->index] = (struct node_view){ 0 };
}

uint64_t sim_check_applied(const struct sim *sim)
{
    return check_timeline_newest(sim->check)->log_count;
}

/* ---- election safety and leader completeness ---- */

/* Checks that a new leader has the committed entries. A cluster created by a failover is checked
 * only once it has committed something (check_timeline_fork). */
static void check_completeness(struct sim_host *h, const struct node_debug_state *node)
{
    const struct check_timeline *timeline = check_timeline_of(h->sim->check, node->status.term);
    uint64_t index = epoch_of(node->status.term) > timeline->epoch ? 0 : timeline->log_count;
    /* Votes may arrive so late that the leader of a later term has already committed entries. The
     * stale leader need not have those, and cannot commit anything itself. */
    while (index > 0 && timeline->log[index - 1].by >= node->status.term)
        index--;
    uint64_t stop = index > COMPLETENESS_ENTRIES ? index - COMPLETENESS_ENTRIES : 0;
    uint64_t last = raft_last_pos(node->raft).index;
    if (last < index) {
        sim_fail(h->sim,
                 "leader completeness: %s leads term %" PRIu64 " with a log up to %" PRIu64
                 ", but %" PRIu64 " was applied",
                 h->name, node->status.term, last, index);
        return;
    }
    for (; index > stop; index--) {
        uint64_t term = raft_term_at(node->raft, index);
        if (term != 0 && term != timeline->log[index - 1].term)
            sim_fail(h->sim,
                     "leader completeness: %s leads term %" PRIu64 " with term %" PRIu64
                     " at index %" PRIu64 ", but the applied entry has term %" PRIu64,
                     h->name, node->status.term, term, index, timeline->log[index - 1].term);
    }
}

/* R2. No member has applied, in this term, what its leader does not count as acknowledged. */
static void check_acknowledged(struct sim_host *h, const struct node_debug_state *node)
{
    const struct check_timeline *timeline = check_timeline_of(h->sim->check, node->status.term);
    uint64_t index = timeline->log_count;
    if (index > raft_acknowledged_index(node->raft) &&
        timeline->log[index - 1].by == node->status.term)
        sim_fail(h->sim, "entry %" PRIu64 " was applied, but a read at %s would not wait for it",
                 index, h->name);
}

/* Raft §5.4.2. Committing an older term's entry by counting replicas loses data only after two more
 * elections (figure 8), so it is caught as it happens. */
static void check_commit_rule(struct sim_host *h, const struct node_debug_state *node)
{
    const struct node_view *before = &h->sim->check->nodes[h->index];
    uint64_t commit = raft_commit_index(node->raft);
    if (before->is_known && before->term == node->status.term && commit > before->commit &&
        raft_term_at(node->raft, commit) != node->status.term)
        sim_fail(h->sim,
                 "%s leads term %" PRIu64 ", but committed up to entry %" PRIu64
                 " of term %" PRIu64,
                 h->name, node->status.term, commit, raft_term_at(node->raft, commit));
}

/* I11. Responses to earlier heartbeats say nothing about who leads now. Relying on them gives a
 * stale read only if a successor commits within one heartbeat interval, so this too is checked
 * directly. */
static void check_read_rounds(struct sim_host *h, const struct raft *r)
{
    struct node_view *before = &h->sim->check->nodes[h->index];
    bool was_leader = before->is_known && before->role == RAFT_LEADER && before->term == r->term;
    for (uint32_t i = 0; was_leader && i < r->read_count; i++) {
        const struct raft_read *read = &r->reads[i];
        if (read->member == r->options.id && read->seq > before->read_seq &&
            read->round <= before->round)
            sim_fail(h->sim, "a read at %s relies on heartbeats from before its arrival", h->name);
    }
    before->read_seq = r->read_seq_last;
    before->round = r->round;
}

static void check_leader(struct sim_host *h, const struct node_debug_state *node)
{
    struct sim_check *check = h->sim->check;
    uint64_t term = node->status.term;
    uintptr_t known = (uintptr_t)map_get(&check->leaders, term);
    check_acknowledged(h, node);
    check_commit_rule(h, node);
    check_read_rounds(h, node->raft);
    if (known == 0) {
        ASSERT(map_put(&check->leaders, term, (void *)((uintptr_t)h->index + 1)));
        check_completeness(h, node);
        check_election(h, node);
    } else if (known != h->index + 1) {
        sim_fail(h->sim, "election safety: %s and %s both lead term %" PRIu64, h->name,
                 h->sim->hosts[known - 1].name, term);
    }
}

/* ---- state machine safety ---- */

static void check_state(struct sim_host *h, struct raft_pos at, uint64_t hash)
{
    struct check_timeline *timeline = check_timeline_of(h->sim->check, at.term);
    if (at.index == 0 || at.index > timeline->log_count ||
        exempt_if(h->has_diverged, EXEMPT_STATE_DIVERGED))
        return;
    struct applied_entry *known = check_timeline_at(timeline, at.index);
    if (known->hash == 0)
        known->hash = hash;
    else if (known->hash != hash)
        sim_fail(h->sim, "state machines diverged: %s at index %" PRIu64, h->name, at.index);
}

/* Records an entry that is applied for the first time, as the reference for all other members. */
static void entry_take(struct sim_host *h, const struct node_debug_state *node,
                       struct check_timeline *timeline, const struct raft_entry *entry)
{
    struct raft_config config;
    timeline->log_count++;
    *check_timeline_at(timeline, entry->pos.index) =
        (struct applied_entry){ .term = entry->pos.term,
                                .checksum = checksum(entry->bytes, 0),
                                .by = node->status.term,
                                .at_us = h->sim->now_us };
    check_commit(h, timeline, entry->pos);
    if (entry->type == RAFT_ENTRY_COMMAND && h->sim->lease_clients)
        lease_clients_on_command(h->sim->lease_clients, node, entry->bytes);
    if (entry->type == RAFT_ENTRY_CONFIG && config_of_entry(entry->bytes, &config))
        check_config_learn(h->sim->check, timeline, &config);
    if (entry->type == RAFT_ENTRY_CONFIG)
        check_removals_in_entry(h, entry);
}

/* Whether the node's own journal must have the entry before it is applied. */
static bool needs_journal(const struct node_debug_state *node, const struct raft_entry *entry)
{
    return start_is_read_only(&node->options->start) || entry->type == RAFT_ENTRY_CONFIG ||
           machine_changes_auth(entry_payload(entry->bytes));
}

static void check_entry(struct sim_host *h, const struct node_debug_state *node, uint64_t index)
{
    struct sim_check *check = h->sim->check;
    const struct raft_entry *entry = raft_entry_at(node->raft, index);
    if (!entry && index <= check_timeline_of(check, node->state->applied.term)->log_count)
        return; /* a snapshot covers this index */
    if (!entry) {
        sim_fail(h->sim, "%s applied entry %" PRIu64 ", but has already dropped it from memory",
                 h->name, index);
        return;
    }
    if (index > raft_durable_index(node->raft) && needs_journal(node, entry))
        sim_fail(h->sim, "%s applied entry %" PRIu64 " before it was durable", h->name, index);
    struct check_timeline *timeline = check_timeline_of(check, entry->pos.term);
    if (epoch_of(entry->pos.term) > timeline->epoch)
        timeline = check_timeline_fork(h, entry->pos);
    if (index <= timeline->log_count) {
        const struct applied_entry *known = check_timeline_at(timeline, index);
        if (known->term != entry->pos.term || known->checksum != checksum(entry->bytes, 0))
            sim_fail(h->sim,
                     "%s applied a different entry at index %" PRIu64 ": term %" PRIu64
                     ", expected term %" PRIu64,
                     h->name, index, entry->pos.term, known->term);
    } else if (index == timeline->log_count + 1) {
        entry_take(h, node, timeline, entry);
    } else {
        sim_fail(h->sim, "%s applied entry %" PRIu64 " before any member applied entry %" PRIu64,
                 h->name, index, timeline->log_count + 1);
        return;
    }
    struct raft_state_hash seen = node->hashes[index % node->hash_count];
    if (seen.index == index)
        check_state(h, entry->pos, seen.hash);
}

/* The flush that completes a large entry may commit just before its process dies, so that the
 * entry is first seen as applied after the restart. */
static void partial_note(struct sim_host *h, const struct node_debug_state *node)
{
    const struct raft_entry *entry = raft_entry_at(node->raft, node->state->applied.index + 1);
    if (!entry || entry->pos.index > raft_commit_index(node->raft) ||
        entry->pos.index != check_timeline_of(h->sim->check, entry->pos.term)->log_count + 1)
        return;
    h->sim->check->partial.index = entry->pos.index;
    h->sim->check->partial.entry = (struct applied_entry){ .term = entry->pos.term,
                                                           .checksum = checksum(entry->bytes, 0),
                                                           .by = node->status.term,
                                                           .at_us = h->sim->now_us };
}

static void partial_take(struct sim_host *h, struct raft_pos applied)
{
    struct sim_check *check = h->sim->check;
    struct check_timeline *timeline = check_timeline_of(check, applied.term);
    if (applied.index != timeline->log_count + 1 || applied.index != check->partial.index ||
        applied.term != check->partial.entry.term)
        return;
    timeline->log_count++;
    *check_timeline_at(timeline, applied.index) = check->partial.entry;
    check_commit(h, timeline, applied);
}

static void check_progress(struct sim_host *h, const struct node_debug_state *node,
                           struct node_view *v)
{
    const struct machine_state *state = node->state;
    uint64_t commit = raft_commit_index(node->raft);
    if (!v->is_known) {
        struct machine_state published = machine_state_of(store_published(node->store));
        v->applied = published.applied.index;
        partial_take(h, published.applied);
        if (v->applied > check_timeline_of(h->sim->check, published.applied.term)->log_count)
            sim_fail(h->sim, "%s started at index %" PRIu64 ", which no member has applied",
                     h->name, v->applied);
        check_state(h, published.applied, machine_state_hash(&published));
    } else if (commit < v->commit || state->applied.index < v->applied ||
               state->revision < v->revision || node->status.term < v->term) {
        sim_fail(h->sim,
                 "%s moved backwards: term %" PRIu64 " commit %" PRIu64 " applied %" PRIu64
                 " revision %" PRId64,
                 h->name, node->status.term, commit, state->applied.index, state->revision);
    }
    for (uint64_t i = v->applied + 1; i <= state->applied.index && !h->sim->has_failed; i++)
        check_entry(h, node, i);
    /* A node that has hit damaged data may have stopped in the middle of an entry. */
    if (!node->has_failed)
        check_state(h, state->applied, machine_state_hash(state));
    if (state->applied.index > commit)
        sim_fail(h->sim, "%s applied index %" PRIu64 ", but its commit index is %" PRIu64, h->name,
                 state->applied.index, commit);
    if (store_published(node->store)->applied.index > raft_durable_index(node->raft) &&
        !node->has_failed)
        sim_fail(h->sim, "%s has flushed entries that its journal lacks", h->name);
    partial_note(h, node);
    v->commit = commit;
    v->applied = state->applied.index;
    v->revision = state->revision;
}

/* Checks that every bounded resource stays within its cap, no matter what is blocked (I8). */
static void check_bounds(struct sim_host *h, const struct node_debug_state *node)
{
    const struct node_options *o = node->options;
    struct journal_usage journal = journal_usage(node->journal);
    struct node_pending waiting = node_pending(sim_host_node(h));
    size_t memtable_bytes = kv_memtable_bytes(node->kv);
    if (memtable_bytes >
        MEMTABLES * (o->memtable_bytes_max + o->memtable_growth_bytes) + MEMTABLE_SLACK_BYTES)
        sim_fail(h->sim, "%s holds %zu bytes in memtables", h->name, memtable_bytes);
    if (journal.segments_in_use > o->journal_segment_count_max)
        sim_fail(h->sim, "%s uses %u journal segments", h->name, journal.segments_in_use);
    if (waiting.writes > o->requests_max || waiting.reads > o->requests_max)
        sim_fail(h->sim, "%s has exceeded its request limit", h->name);
}

/* Marks a host as intact once a restart or a repair has dealt with its damage. The only legitimate
 * repair without damage is that of a standby that was ahead of the cluster it joins
 * (server/cluster/force.c). */
static void damage_clear_if_repaired(struct sim_host *h, const struct node_debug_state *node)
{
    bool heals =
        h->damage == DAMAGE_JOURNAL || h->damage == DAMAGE_STORE || h->damage == DAMAGE_VOTE;
    if (raft_awaits_repair(node->raft)) {
        bool has_discarded =
            !raft_repair_abstains(node->raft) && h->disk_faults.has_refused_snapshot;
        if (!heals && !h->changes_role && !has_discarded)
            sim_fail(h->sim, "%s is repairing data that was not damaged", h->name);
        h->was_repairing = heals;
        h->has_diverged = false;
    } else if (heals && (h->was_repairing || h->damage != DAMAGE_STORE) && !node->needs_repair) {
        sim_trace_line(h->sim, "%s is intact again%s", h->name,
                       h->was_repairing ? ", repaired" : "");
        h->damage = DAMAGE_NONE;
        h->was_repairing = false;
    }
}

void sim_check_turn(struct sim_host *h)
{
    const struct node_debug_state *node = h->is_node ? sim_host_inspect(h) : NULL;
    if (!node || exempt_if(h->has_other_history, EXEMPT_OTHER_HISTORY))
        return;
    struct node_view *v = &h->sim->check->nodes[h->index];
    struct check_timeline *timeline = check_timeline_newest(h->sim->check);
    if (timeline->config.member_count == 0 && node->membership->config_index == 0 &&
        node->membership->member_count > 0) {
        struct raft_config initial = membership_to_raft_config(node->membership);
        check_config_learn(h->sim->check, timeline, &initial);
        check_removals(h, node->membership, timeline->epoch);
    }
    h->could_vote |= node->may_vote;
    h->last_config = raft_config_in_force(node->raft);
    if (h->damage == DAMAGE_BLANK && node->may_vote)
        h->damage = DAMAGE_NONE;
    check_promises(h, node, !v->is_known);
    check_auth_state(h, node, !v->is_known);
    check_fence(h, node);
    damage_clear_if_repaired(h, node);
    check_halted(h, node);
    check_offers(h, node);
    if (raft_status(node->raft).role == RAFT_LEADER)
        check_leader(h, node);
    bool has_changed = !v->is_known || v->role != node->status.role || v->term != node->status.term;
    check_progress(h, node, v);
    check_changes(h, node);
    sim_promise_turn(&h->sim->check->promises[h->index], h, node);
    v->role = node->status.role;
    v->term = node->status.term;
    v->is_known = true;
    if (has_changed)
        sim_trace_line(h->sim, "%s: term %" PRIu64 " leader %" PRIx64, h->name, v->term,
                       node->status.leader);
    if (node->has_differed && !h->sim->expects_hash_mismatch)
        sim_fail(h->sim, "%s reports a state hash mismatch", h->name);
    if (++v->turns % TURNS_BETWEEN_SCANS != 0)
        return;
    raft_check_invariants(node->raft);
    check_bounds(h, node);
}

uint64_t sim_check_lag_us(const struct sim *sim, const struct node_debug_state *node)
{
    const struct check_timeline *timeline = check_timeline_newest(sim->check);
    struct raft_pos applied = node->state->applied;
    if (applied.index > timeline->log_count ||
        (applied.index > 0 && timeline->log[applied.index - 1].term != applied.term))
        return UINT64_MAX;
    return applied.index == timeline->log_count ? 0
                                                : sim->now_us - timeline->log[applied.index].at_us;
}

bool sim_check_has_converged(const struct sim *sim)
{
    uint64_t leader = 0;
    for (uint32_t i = 0; i < sim->options.node_count; i++) {
        const struct node_debug_state *node = sim_host_inspect(&sim->hosts[i]);
        if (!sim_host_must_serve(&sim->hosts[i]))
            continue;
        if (!node || !node->is_serving)
            return false;
        bool follows = node->status.leader != 0 && (leader == 0 || node->status.leader == leader);
        if (!follows || node->state->applied.index != sim_check_applied(sim))
            return false;
        leader = node->status.leader;
    }
    return leader != 0;
}

/* ---- final store contents ---- */

static bool hash_of(const struct node_debug_state *node, uint64_t *ret_hash)
{
    const struct machine_state *state = node->state;
    struct kv_view *view;
    if (kv_view_open(node->kv, &view) != KV_OK)
        return false;
    enum kv_err err = kv_view_hash(view, state->compact_revision, state->revision, NULL, ret_hash);
    kv_view_close(view);
    return err == KV_OK;
}

static enum kv_err walk_count(struct kv_view *view, const struct kv_range *range,
                              uint64_t *ret_count)
{
    struct arena arena;
    struct kv_cursor *cursor = NULL;
    struct kv_record record;
    bool found = true;
    arena_init(&arena, 1 << 20);
    *ret_count = 0;
    enum kv_err err = kv_cursor_open(view, range, &arena, &cursor);
    while (err == KV_OK && found) {
        err = kv_cursor_next(cursor, &record, &found);
        *ret_count += found;
    }
    kv_cursor_close(cursor);
    arena_done(&arena);
    return err;
}

/* Compares the key counts reported to clients, both on the event loop and by a job, with a full
 * scan, at the current revision and at the compaction revision. */
static bool counts_agree(const struct node_debug_state *node)
{
    const struct machine_state *state = node->state;
    struct kv_view *view;
    bool agree = kv_view_open(node->kv, &view) == KV_OK;
    if (!agree)
        return false;
    for (int i = 0; i < 4 && agree; i++) {
        struct kv_range range = {
            .end_is_open = true,
            .revision = i < 2 ? state->revision : state->compact_revision,
        };
        struct kv_counting counting = { .on_loop = i % 2 == 0, .steps_left = UINT64_MAX };
        uint64_t walked;
        uint64_t count;
        bool known;
        agree = walk_count(view, &range, &walked) == KV_OK &&
                kv_view_count(view, &range, &counting, &count, &known) == KV_OK && known &&
                count == walked;
    }
    kv_view_close(view);
    return agree;
}

/* A store is damaged only while it has no process, so any pass that has completed began later. It
 * finds nothing if the row has since been overwritten or compacted. */
bool sim_check_is_repaired(const struct sim *sim)
{
    for (uint32_t i = 0; i < sim->options.node_count; i++) {
        const struct sim_host *h = &sim->hosts[i];
        const struct node_debug_state *node = sim_host_inspect(h);
        if (!sim_host_must_serve(h))
            continue;
        if (!node || h->damage == DAMAGE_JOURNAL || h->was_repairing || node_is_damaged(node->node))
            return false;
        if (h->damage == DAMAGE_STORE && node_counters(node->node).scrub_completed_s == 0)
            return false;
    }
    return sim_check_has_converged(sim);
}

void sim_check_stores(struct sim *sim)
{
    uint64_t first = 0;
    int64_t revision = 0; /* standbys lag slightly, so only equal revisions are compared */
    const struct sim_host *first_host = NULL;
    for (uint32_t i = 0; i < sim->host_count; i++) {
        struct sim_host *h = &sim->hosts[i];
        const struct node_debug_state *node = h->is_node ? sim_host_inspect(h) : NULL;
        uint64_t hash;
        if (!node || !(start_is_read_only(&node->options->start) || sim_host_must_serve(h)))
            continue;
        struct error error;
        if (!count_tree_is_valid(node->store, &error))
            sim_fail(sim, "%s has stored wrong key counts: %s", h->name, error.message);
        if (!counts_agree(node))
            sim_fail(sim, "%s reports a wrong key count", h->name);
        if (!hash_of(node, &hash))
            sim_fail(sim, "%s cannot read its store", h->name);
        else if (first_host && hash != first &&
                 !exempt_if(sim->options.standby_count > 0 && node->state->revision != revision,
                            EXEMPT_STORES_UNCOMPARED))
            sim_fail(sim, "%s and %s hold different keys", first_host->name, h->name);
        first = hash;
        first_host = h;
        revision = node->state->revision;
    }
}
