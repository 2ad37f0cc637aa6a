/* Restore: how an archive becomes a running cluster again.
 *
 * Each member is restored separately and offline, by loading a base backup and replaying the log up
 * to the recovery target. Apply is deterministic (I5), so members that stop at the same entry have
 * the same state. Unless the old cluster has stopped, that takes an explicit target. The caller is
 * `holdfastctl restore` (tools/ctl/backup/restore.c), which refuses a directory that has data, or a
 * blank member with --if-empty=restore (server/daemon/auto_restore.h). recovery_run performs steps
 * 2 to 5.
 *
 *   1. The caller finds the timeline that contains the target (recovery_target.c), and a base
 *      backup at or before the target (plan_make in redo.c), which may be an ancestor's.
 *   2. That base backup is loaded into a new store in the directory member.next (replay.c). If it
 *      is damaged, an older one and the log in between take its place (fallback.c).
 *   3. The log is applied up to the target, and the state is compared with the hashes that the
 *      cluster archived (redo.c). A gap is an error: a restore does not settle for an earlier
 *      point.
 *   4. The state becomes that of a new cluster (replay_create_cluster), with the members from the
 *      flags or, in an automatic restore, from the archive. By default the revision jumps by a
 *      multiple of 10^9 (catalog_bump_find) and the history is marked as compacted, since clients
 *      may have seen revisions that are now lost.
 *   5. The directory gets an empty journal and a node record, and is renamed to `member`
 *      (directory.c). An automatic restore installs it later, once it knows that no member has
 *      data.
 *   6. A majority of the members start, check that they have the same state, and elect a leader
 *      (server/cluster/forming.c).
 *   7. If the new cluster archives to the repository, its leader waits until the old cluster's
 *      heartbeats have stopped, and appends a timeline record (server/archiver/chain.c). Only then
 *      does it serve clients. It fences itself instead if its data does not continue the current
 *      timeline, or was meant to be the latest and no longer is; --supersede-timeline overrides
 *      that (chain_rule.h). A cluster that archives elsewhere is a clone, and fences nothing.
 *
 * The point of no return is that record. It makes the new timeline the current one, so standbys
 * follow it, and the old cluster is fenced if it comes back. Until then the archive has only been
 * read, and deleting the new directories undoes the restore. Even afterwards, the old timeline can
 * be restored until it is pruned.
 *
 * A crash before the rename leaves member.next, which the next restore deletes. Until the restore
 * has been run again, the node refuses to start (unfinished.h). After the rename, the directory is
 * complete, and a restart continues with step 6. An automatic restore retries without an operator.
 * After a crash in step 7, the next leader adopts the record, or appends it. */
#include "backup/restore/recovery.h"

#include "backup/restore/fallback.h"
#include "state/members/membership_change.h"

static void on_base_progress(void *owner, uint64_t bytes, uint64_t total)
{
    const struct recovery_options *o = owner;
    if (o->progress != NULL)
        o->progress(o->owner, false, bytes, total);
}

static void on_log_progress(void *owner, uint64_t bytes)
{
    const struct recovery_options *o = owner;
    if (o->progress != NULL)
        o->progress(o->owner, true, bytes, o->plan->log_bytes);
}

/* Whether the cluster was fenced in favour of a later timeline of the catalog's history. */
static bool has_successor(const struct catalog *c, const struct fence *fence)
{
    for (size_t i = 0; i < c->ancestor_count && c->ancestors[i].last.index >= fence->index; i++)
        if (!c->ancestors[i].child.continues)
            return true;
    return false;
}

bool recovery_check_fence(const struct catalog *c, const struct recovery_target *target,
                          const struct succession *replayed, struct error *error)
{
    if (replayed->fence.index == 0 || target->kind != RECOVERY_TARGET_LATEST || c->is_chosen ||
        has_successor(c, &replayed->fence))
        return true;
    return error_set(
        error,
        "the latest state in this repository is fenced: the cluster was superseded or was being "
        "switched over, so later writes may exist elsewhere. Restore from its successor's "
        "repository or, to accept the loss of those writes, add --timeline %s",
        c->timeline.id.name);
}

/* The bumps in the log count, so that the result is the same from any base backup. */
static uint64_t bump_of(const struct recovery_options *o, const struct replay *replay)
{
    uint64_t raised = (uint64_t)(replay_state(replay)->revision - o->plan->base->revision);
    raised -= raised % SUCCESSION_REVISION_BUMP;
    return o->is_bump_from_base && raised < o->bump_revisions ? o->bump_revisions - raised
                                                              : o->bump_revisions;
}

static bool cluster_keep(const struct recovery_options *o, struct directory *d,
                         struct replay *replay)
{
    struct membership kept;
    membership_init(&kept);
    bool ok = (membership_copy(o->ret_archived, replay_membership(replay)) == MEMBERSHIP_OK &&
               membership_restored(o->ret_archived, &kept) == MEMBERSHIP_OK) ||
              error_set(d->error, "out of memory");
    const struct membership_member *own = membership_by_peer_urls(&kept, o->own_peer);
    if (ok && own && own->roles == RAFT_VOTER)
        ok = directory_set_members(d, &kept, own->id) &&
             replay_create_cluster(replay, &kept, bump_of(o, replay));
    membership_done(&kept);
    return ok;
}

/* Builds the store, and returns its position. */
static bool store_make(const struct recovery_options *o, struct directory *d,
                       struct recovery_result *result, struct raft_pos *ret_applied)
{
    const struct replay_options replay_options = {
        .loop = o->directory.loop,
        .repository = o->catalog->repository,
        .dir = d->path,
        .base = o->plan->base,
        .keys = d->keys,
        .progress = on_base_progress,
        .owner = (void *)(uintptr_t)o, /* only read */
    };
    const struct redo_options redo_options = {
        .catalog = o->catalog,
        .handles = o->handles,
        .handle_count = o->handle_count,
        .loop = o->directory.loop,
        .recovery_target = o->plan->recovery_target,
        .progress = on_log_progress,
        .owner = (void *)(uintptr_t)o,
    };
    struct replay *replay;
    struct redo_result replayed;
    if (!fallback_open(&replay, &replay_options, &redo_options, d->error))
        return false;
    bool ok = redo_run(replay, &redo_options, &replayed, d->error) &&
              recovery_check_fence(o->catalog, &o->plan->recovery_target, replay_succession(replay),
                                   d->error);
    if (ok) {
        result->is_fenced = replay_succession(replay)->fence.index != 0;
        result->restored_revision = replay_state(replay)->revision;
        result->lineage = replay_succession(replay)->lineage;
        result->wall_ms = replayed.wall_ms;
        result->entries = replayed.entries;
        ok = o->own_peer ? cluster_keep(o, d, replay)
                         : replay_create_cluster(replay, &d->members, bump_of(o, replay));
        result->revision = replay_state(replay)->revision;
        *ret_applied = replay_state(replay)->applied;
    }
    replay_close(replay);
    return ok;
}

bool recovery_run(const struct recovery_options *options, struct recovery_result *ret_result,
                  struct error *error)
{
    struct directory d;
    struct raft_pos applied;
    uint64_t cluster_id = options->catalog->timeline.id.cluster_id;
    struct recovery_result result = { 0 };
    bool ok = true;
    if (options->own_peer)
        directory_open_automatic(&d, &options->directory, cluster_id, error);
    else
        ok = directory_open(&d, &options->directory, cluster_id, error);
    d.is_latest = options->plan->recovery_target.kind == RECOVERY_TARGET_LATEST;
    ok = ok && directory_begin(&d) && store_make(options, &d, &result, &applied) &&
         (d.member_id == 0 || directory_finish(&d, applied));
    result.cluster_id = d.cluster_id;
    result.member_id = d.member_id;
    directory_done(&d);
    if (ok)
        *ret_result = result;
    return ok;
}
