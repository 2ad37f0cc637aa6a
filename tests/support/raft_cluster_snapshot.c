/* Snapshot transfers and disk corruption. A simulated snapshot is only a position; its contents are
 * the entries known to be committed. */
#include <stdlib.h>

#include "base/assert.h"
#include "tests/support/raft_cluster.h"
#include "tests/support/raft_cluster_net.h"

#define LU(x) ((unsigned long)(x))

uint64_t cluster_hash_at(const struct cluster *c, uint64_t index)
{
    uint64_t hash = 0;
    ASSERT(index <= c->committed_count);
    for (uint64_t i = 1; i <= index; i++)
        hash = cluster_extend_hash(hash, &c->committed_log[i]);
    return hash;
}

/* ---- the sender ---- */

void cluster_snapshot_begin(struct cluster *c, struct cluster_node *n, uint64_t to)
{
    struct cluster_snapshot snapshot = {
        .from = n->id,
        .from_boot_count = n->boot_count,
        .to = to,
        .term = raft_status(n->raft).term,
        .pos = c->committed_log[n->applied].pos,
    };
    if (n->hold_index == 0 || n->hold_index > n->applied)
        n->hold_index = n->applied;
    cluster_trace(c, n->id, "snapshot %lu.%lu to=n%lu", LU(snapshot.pos.term),
                  LU(snapshot.pos.index), LU(to));
    cluster_schedule(c, (struct cluster_event){
                            .due_ms = c->now_ms + c->options.link_max_ms + prng_below(&c->prng, 20),
                            .kind = CLUSTER_SNAPSHOT,
                            .node = (uint32_t)to - 1,
                            .snapshot = snapshot,
                        });
}

void cluster_on_snapshot_sent(struct cluster *c, struct cluster_node *n,
                              const struct cluster_snapshot *snapshot)
{
    n->hold_index = 0;
    cluster_trace(c, n->id, "snapshot %lu.%lu %s to=n%lu", LU(snapshot->pos.term),
                  LU(snapshot->pos.index), snapshot->ok ? "sent" : "failed", LU(snapshot->to));
    IGNORE(cluster_feed(c, n->id,
                        (struct raft_event){ .type = RAFT_EV_SNAPSHOT_SENT,
                                             .snapshot_sent = { .member = snapshot->to,
                                                                .pos = snapshot->pos,
                                                                .ok = snapshot->ok } }),
           "cannot fail");
}

/* ---- the receiver ---- */

/* Resets the disk to the snapshot and to the entries after it that the core keeps. */
static void disk_reset(struct cluster *c, struct cluster_node *n, uint64_t index)
{
    struct cluster_disk *disk = &n->disk;
    bool is_kept = raft_term_at(n->raft, index) == c->committed_log[index].pos.term;
    uint64_t last = is_kept ? raft_last_pos(n->raft).index : index;
    cluster_disk_forget_overwritten(disk);
    cluster_disk_truncate(disk, 0);
    disk->flushed = 0;
    for (uint64_t i = 1; i <= last; i++)
        cluster_disk_append(disk, i <= index ? &c->committed_log[i] : raft_entry_at(n->raft, i));
    disk->flushed = index;
    disk->log_start = index;
}

static void install(struct cluster *c, struct cluster_node *n, struct raft_pos pos)
{
    uint64_t seq = cluster_writes_finish(n);
    disk_reset(c, n, pos.index);
    n->applied = pos.index;
    n->state_hash = cluster_hash_at(c, pos.index);
    n->snapshot_count++;
    cluster_trace(c, n->id, "install %lu.%lu", LU(pos.term), LU(pos.index));
    enum raft_err err = cluster_feed(
        c, n->id,
        (struct raft_event){
            .type = RAFT_EV_SNAPSHOT_INSTALLED,
            .snapshot_installed = { .pos = pos,
                                    .config = cluster_config_at(c, c->committed_log, pos.index),
                                    .hash = n->state_hash } });
    ASSERT(err == RAFT_OK);
    if (seq != 0)
        IGNORE(cluster_feed(c, n->id,
                            (struct raft_event){ .type = RAFT_EV_DURABLE, .persist_seq = seq }),
               "cannot fail");
}

/* A careful receiver accepts a snapshot only from the leader that it follows. The core does not
 * need to rely on that. */
static bool is_accepted(struct cluster *c, const struct cluster_snapshot *snapshot)
{
    struct cluster_node *n = cluster_node(c, snapshot->to);
    if (!n->is_up || c->cut[snapshot->from - 1][snapshot->to - 1] ||
        cluster_chance(c, c->options.snapshot_fail_permille))
        return false;
    return raft_status(n->raft).term >= snapshot->term;
}

void cluster_on_snapshot(struct cluster *c, const struct cluster_snapshot *snapshot)
{
    struct cluster_node *n = cluster_node(c, snapshot->to);
    struct cluster_snapshot sent = *snapshot;
    sent.ok = is_accepted(c, snapshot);
    if (sent.ok && snapshot->pos.index > n->applied)
        install(c, n, snapshot->pos);
    cluster_schedule(c, (struct cluster_event){ .due_ms = c->now_ms + c->options.link_max_ms,
                                                .kind = CLUSTER_SNAPSHOT_SENT,
                                                .node = (uint32_t)snapshot->from - 1,
                                                .boot_count = snapshot->from_boot_count,
                                                .snapshot = sent });
}

/* ---- corruption ---- */

static void remember_lost(struct cluster_disk *disk)
{
    disk->lost = realloc(disk->lost, (disk->lost_count + disk->last) * sizeof disk->lost[0]);
    for (uint64_t i = 1; i <= disk->last; i++)
        disk->lost[disk->lost_count++] = disk->log[i].pos;
}

static void restore_overwritten(struct cluster_disk *disk)
{
    struct raft_entry *overwritten = disk->overwritten;
    uint64_t count = disk->overwritten_count;
    disk->overwritten = NULL;
    disk->overwritten_count = 0;
    cluster_disk_truncate(disk, overwritten[0].pos.index - 1);
    for (uint64_t i = 0; i < count; i++) {
        cluster_disk_append(disk, &overwritten[i]);
        block_unref(overwritten[i].block);
    }
    free(overwritten);
}

void cluster_lose_entries(struct cluster *c, uint64_t id, uint64_t kept, bool overwritten)
{
    struct cluster_node *n = cluster_node(c, id);
    struct cluster_disk *disk = &n->disk;
    ASSERT(!n->is_up);
    if (disk->last > 0)
        remember_lost(disk);
    bool has_overwritten =
        disk->overwritten_count > 0 && disk->overwritten[0].pos.index > disk->flushed;
    if (overwritten && has_overwritten)
        restore_overwritten(disk);
    cluster_disk_forget_overwritten(disk);
    if (overwritten && has_overwritten) {
        disk->awaits_repair = true;
    } else if (kept >= disk->flushed) {
        cluster_disk_truncate(disk, kept);
    } else {
        cluster_disk_truncate(disk, 0);
        disk->flushed = 0;
        disk->log_start = 0;
    }
    disk->awaits_repair = true;
    cluster_trace(c, id, "lost entries after %lu", LU(disk->last));
}
