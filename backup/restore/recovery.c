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

bool recovery_check_fence(const struct catalog *c, const struct recovery_target *target,
                          const struct succession *replayed, struct error *error)
{
    if (replayed->fence.index == 0 || target->kind != RECOVERY_TARGET_LATEST || c->is_chosen)
        return true;
    return error_set(
        error,
        "the latest state in this repository is fenced: the cluster was superseded or was being "
        "switched over, so later writes may exist elsewhere. Restore from its successor's "
        "repository or, to accept the loss of those writes, add --timeline %s",
        c->timeline.id.name);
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
             replay_create_cluster(replay, &kept, o->bump_revisions);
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
        result->wall_ms = replayed.wall_ms;
        result->entries = replayed.entries;
        ok = o->own_peer ? cluster_keep(o, d, replay)
                         : replay_create_cluster(replay, &d->members, o->bump_revisions);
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
