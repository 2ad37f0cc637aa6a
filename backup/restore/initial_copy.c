#include "backup/restore/initial_copy.h"

#include <inttypes.h>

#include "backup/format/heartbeat.h"
#include "backup/repository/patience.h"
#include "backup/repository/probe.h"
#include "backup/restore/directory.h"
#include "backup/restore/fallback.h"
#include "backup/restore/trust.h"
#include "backup/restore/worker_pool.h"
#include "rpc/loop/loop.h"
#include "state/members/membership.h"

enum { MEMTABLE_BYTES = 32 << 20 }; /* no more than the node needs later */

struct copy {
    const struct initial_copy_options *options;
    struct loop *loop; /* private: no clients are served yet, so its jobs need not yield */
    struct repository *handles[WORKER_POOL_HANDLES_MAX];
    struct patience patience;
    struct catalog catalog;
    struct plan plan;
    bool is_fork; /* the log is replayed too */
    struct error *error;
};

static bool repository_begin(struct copy *s)
{
    const struct loop_options options = loop_options_offline(WORKER_POOL_HANDLES_MAX);
    if (loop_open(&s->loop, &options, s->error) != LOOP_OK)
        return error_wrap(s->error, "cannot create an event loop");
    return worker_pool_handles_open(s->handles, repository_open, s->options->url, s->options->keys,
                                    s->error);
}

static bool catalog_begin(struct copy *s)
{
    return catalog_open(&s->catalog, s->handles[0], s->options->cluster, "", s->error);
}

static void on_warning(void *owner, const char *text)
{
    (void)owner;
    LOG_WARNF("the archive is incomplete for this copy", log_text("what", text));
}

static bool store_make(struct copy *s, const struct directory *d, struct raft_pos *ret_applied)
{
    const struct replay_options options = {
        .loop = s->loop,
        .repository = s->handles[0],
        .dir = d->path,
        .base = s->plan.base,
        .keys = d->keys,
        .memtable_bytes = MEMTABLE_BYTES,
        .reserves_space = true,
    };
    const struct redo_options redo = { .catalog = &s->catalog,
                                       .handles = s->handles,
                                       .handle_count = WORKER_POOL_HANDLES_MAX,
                                       .loop = s->loop,
                                       .recovery_target = s->plan.recovery_target };
    struct redo_result replayed = {};
    struct replay *replay;
    plan_warn(&s->catalog, &s->plan, on_warning, NULL);
    if (!fallback_open(&replay, &options, &redo, d->error))
        return false;
    if (error_is_set(&s->catalog.fallback))
        on_warning(NULL, s->catalog.fallback.message);
    bool ok = true;
    if (s->is_fork || s->plan.recovery_target.index > 0) /* a standby waits at a gap */
        ok =
            (redo_run(replay, &redo, &replayed, s->error) || (!s->is_fork && replayed.is_broken)) &&
            replay_save(replay);
    *ret_applied = replay_state(replay)->applied;
    replay_close(replay);
    return ok;
}

static bool directory_make(struct copy *s)
{
    const struct directory_options options = {
        .loop = s->loop,
        .member_dir = s->options->member_dir,
        .is_staged = true,
        .encryption_key = s->options->encryption_key,
        .operator_keys = s->options->operator_keys,
    };
    struct directory d;
    struct raft_pos applied;
    s->patience = patience_logged(); /* from here on, a failure would waste a download */
    patience_set(s->handles, WORKER_POOL_HANDLES_MAX, &s->patience);
    directory_open_copy(&d, &options, s->catalog.timeline.id.cluster_id, s->error);
    bool ok = directory_begin(&d) && store_make(s, &d, &applied) && directory_finish(&d, applied);
    directory_done(&d);
    return ok;
}

static bool had_outage(const struct copy *s)
{
    for (size_t i = 0; i < WORKER_POOL_HANDLES_MAX; i++)
        if (s->handles[i] && repository_had_outage(s->handles[i]))
            return true;
    return false;
}

static void copy_done(struct copy *s)
{
    catalog_done(&s->catalog);
    loop_close(s->loop);
    worker_pool_handles_close(s->handles);
}

struct lineage_pos initial_copy_newest_base(const struct catalog *c)
{
    struct timeline_record timeline;
    struct error ignored;
    const struct base *newest = &c->bases[c->base_count - 1];
    struct lineage_pos base = { .pos = newest->pos };
    if (fetch_timeline(c->repository, &newest->timeline, &timeline, &ignored) == FETCH_OK)
        base.id = timeline_lineage(&timeline);
    return base;
}

static bool base_check(struct copy *s, struct lineage_pos *ret_base)
{
    *ret_base = initial_copy_newest_base(&s->catalog);
    return lineage_pos_is_later(ret_base, &s->options->replaces) ||
           error_set(s->error,
                     "the newest base backup, of timeline %s, is not later than this standby's "
                     "data: repair the repository, or move the data directory aside to accept it",
                     s->plan.base->timeline.name);
}

/* A member that has lost its disk starts as a standby too, and has to get back to its cluster. */
static bool fault_check(struct copy *s)
{
    const struct membership_urls *own = s->options->own_peer;
    struct heartbeat heartbeat;
    struct error fault;
    if (!own || probe_recall(s->handles[0], &fault) != PROBE_FAULTY)
        return true;
    if (!heartbeat_find(s->handles[0], &s->catalog.timeline.id, &heartbeat, s->error))
        return false;
    for (size_t i = 0; i < own->count; i++)
        if (heartbeat_has_member_at(&heartbeat, own->urls[i]))
            return true;
    return error_set(s->error, "cannot add a standby: %s", fault.message);
}

/* A standby reads each timeline from its fork on, so the copy includes any earlier entries that
 * only the child has archived. It stops at a restore, whose members only a base backup has. */
static struct recovery_target standby_target(const struct catalog *c)
{
    struct recovery_target target = { .kind = RECOVERY_TARGET_ENTRY };
    for (size_t i = c->ancestor_count; i-- > 0 && !timeline_begins_restore(&c->ancestors[i].child);)
        if (c->ancestors[i].child.begin_index < c->ancestors[i].last.index)
            target.index = c->ancestors[i].last.index;
    return target;
}

bool initial_copy_has_no_source(const struct initial_copy_options *options)
{
    struct error ignored;
    struct copy s = { .options = options, .error = &ignored };
    bool is_empty = repository_begin(&s) && !catalog_begin(&s) && s.catalog.is_empty;
    copy_done(&s);
    return is_empty;
}

bool initial_copy_standby(const struct initial_copy_options *options, struct lineage_pos *ret_made,
                          bool *ret_can_retry, struct error *error)
{
    struct copy s = { .options = options, .error = error };
    *ret_can_retry = false;
    bool is_begun = repository_begin(&s);
    bool ok = is_begun && catalog_begin(&s) && fault_check(&s);
    *ret_can_retry = is_begun && !ok && !s.catalog.is_ambiguous;
    ok = ok && trust_check(s.handles[0], error);
    if (ok) {
        s.plan.base = &s.catalog.bases[s.catalog.base_count - 1];
        s.plan.recovery_target = standby_target(&s.catalog);
        ok = base_check(&s, ret_made) && directory_make(&s);
    }
    *ret_can_retry |= !ok && had_outage(&s);
    copy_done(&s);
    return ok;
}

/* Text that is not a recovery target may name a restore point. A fork enforces the users and roles
 * of its target and starts unattended, so the repository's writer must not be able to choose it. */
static bool recovery_target_find(struct copy *s, const char *text, uint64_t now_ms,
                                 struct recovery_target *ret_target)
{
    struct error error;
    if (recovery_target_parse(text, now_ms, ret_target, &error))
        return recovery_target_timeline_find(ret_target, &s->catalog);
    if (!recovery_target_restore_point_find(text, &s->catalog, ret_target))
        return error_copy(s->error, &error);
    return !ret_target->is_unsigned ||
           error_set(s->error,
                     "restore point %.64s is not signed by this cluster: if you mean revision "
                     "%" PRId64 ", pass that number to --stop-at",
                     text, ret_target->revision);
}

bool initial_copy_fork(const struct initial_copy_options *options, const char *text,
                       uint64_t now_ms, bool *ret_can_retry, struct error *error)
{
    struct copy s = { .options = options, .is_fork = true, .error = error };
    struct recovery_target target;
    bool ok = repository_begin(&s) && catalog_begin(&s) && trust_check(s.handles[0], error) &&
              recovery_target_find(&s, text, now_ms, &target) &&
              plan_make(&s.catalog, &target, &s.plan, error) && directory_make(&s);
    *ret_can_retry = !ok && had_outage(&s);
    copy_done(&s);
    return ok;
}
