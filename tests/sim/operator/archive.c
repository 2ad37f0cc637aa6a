/* `restore` and `backup prune`, and a standby's initial copy. These call the libraries in the order
 * in which the programs do, because a host's journal is on a simulated disk. */
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>

#include "backup/format/timelines.h"
#include "backup/repository/patience.h"
#include "backup/restore/directory.h"
#include "backup/restore/fallback.h"
#include "backup/restore/prune.h"
#include "base/number.h"
#include "rpc/loop/loop.h"
#include "server/daemon/staged_restore.h"
#include "state/members/membership_change.h"
#include "storage/kv/kv.h"
#include "tests/sim/directory.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/operator/world.h"

enum { ARENA_BYTES = 1 << 20, THROTTLED_MS = 20000 };

struct source {
    struct world *world;
    struct error error;
    struct loop *loop;
    struct repository *repository;
    struct patience patience;
    struct catalog catalog;
    bool is_metered;
    /* For a restore. */
    struct world_host *member;   /* NULL: it makes no data directory */
    struct membership *archived; /* if not NULL, the restore is automatic, and sets it */
    struct recovery_target target;
    uint64_t member_id; /* that it has given to the member */
    bool has_warned;
    struct oracle_state state;
};

static void on_wait(void *owner, const char *why, uint64_t)
{
    struct source *s = owner;
    sim_trace_line(s->world->sim, "a command waits for the repository: %s", why);
}

/* A store that throttles any host throttles the operator's commands too. They must outlast it. */
static void throttling_apply(struct source *s)
{
    WORLD_EACH (h, s->world) {
        if (h->fault != WORLD_THROTTLED)
            continue;
        s->patience =
            (struct patience){ .limit_ms = PATIENCE_DEFAULT_MS, .on_wait = on_wait, .owner = s };
        patience_set(&s->repository, 1, &s->patience);
        fake_repository_throttle(s->repository, THROTTLED_MS);
        tally_add(&s->world->tally, "a restore or a prune was throttled");
        return;
    }
}

static bool source_open(struct source *s)
{
    char cluster[17];
    snprintf(cluster, sizeof cluster, "%016" PRIx64, s->world->oracle.cluster_id);
    s->loop = fake_repository_loop_open();
    s->repository = fake_repository_operator_open(s->world->sim->fake_repository);
    throttling_apply(s);
    if (s->is_metered)
        fake_repository_meter(s->repository, "a restore");
    return catalog_open(&s->catalog, s->repository, cluster, "", &s->error);
}

static void source_close(struct source *s)
{
    catalog_done(&s->catalog);
    loop_close(s->loop);
    repository_close(s->repository);
}

struct timeline_record archive_current(struct world *w)
{
    struct error error;
    struct timeline_head head;
    struct repository *r = fake_repository_reader_open(w->sim->fake_repository);
    ASSERT(timelines_head(r, w->oracle.cluster_id, &head, &error));
    repository_close(r);
    return head.current;
}

bool archive_is_lease_taken(const struct world_host *h)
{
    if (!h->world->shape.has_lease || !h->world->oracle.has_lost_records)
        return false;
    const struct timeline_record current = archive_current(h->world);
    return current.number > 0 && current.history != node_lineage(sim_host_node(h->host))->history;
}

/* ---- copies ---- */

bool archive_copy(struct world_host *h)
{
    char cluster[17];
    snprintf(cluster, sizeof cluster, "%016" PRIx64, h->world->oracle.cluster_id);
    h->host->flags.archive_cluster = cluster;
    h->is_unseen = false;
    h->has_data = standby_copy_create(h->host);
    h->host->flags.archive_cluster = "";
    return h->has_data;
}

/* ---- restores ---- */

static void on_warning(void *owner, const char *text)
{
    struct source *s = owner;
    s->has_warned = true;
    sim_trace_line(s->world->sim, "restore: warning: %s", text);
}

static void state_check(struct source *s, struct replay *replay)
{
    struct oracle *o = &s->world->oracle;
    int64_t revision = replay_state(replay)->revision;
    const struct kv_range range = { .start = slice_of_text(ORACLE_KEY_PREFIX),
                                    .end = slice_of_text("x"),
                                    .revision = revision };
    struct kv_view *view = replay_view(replay);
    struct kv_cursor *cursor;
    struct kv_record record;
    struct arena arena;
    bool found;
    arena_init(&arena, ARENA_BYTES);
    ASSERT(view && kv_cursor_open(view, &range, &arena, &cursor) == KV_OK);
    s->state = (struct oracle_state){ .count = 0 };
    while (kv_cursor_next(cursor, &record, &found) == KV_OK && found)
        oracle_state_add(o, &s->state, record.key, record.mod.main);
    kv_cursor_close(cursor);
    kv_view_close(view);
    arena_done(&arena);
    sim_trace_line(o->sim, "restore: revision %" PRId64 ", write %u", revision, s->state.last);
    oracle_check_restore(o, &s->state, revision,
                         s->target.kind == RECOVERY_TARGET_LATEST && !s->has_warned);
    if (s->target.kind == RECOVERY_TARGET_REVISION && revision != s->target.revision)
        sim_fail(o->sim, "a restore to revision %" PRId64 " succeeded with revision %" PRId64,
                 s->target.revision, revision);
}

/* Returns the ID of the host in `members`, or 0 if it is no voter. */
static uint64_t members_keep(struct source *s, struct replay *replay, struct membership *members,
                             struct membership *voters)
{
    struct world_host *h = s->member;
    const struct membership_urls peer = { 1, { h->host->peer_urls[0] } };
    ASSERT(membership_copy(s->archived, replay_membership(replay)) == MEMBERSHIP_OK &&
           membership_restored(s->archived, members) == MEMBERSHIP_OK);
    for (uint32_t i = 0; i < members->member_count; i++)
        ASSERT(members->members[i].roles != RAFT_VOTER ||
               membership_put(voters, &members->members[i]) == MEMBERSHIP_OK);
    const struct membership_member *own = membership_by_peer_urls(voters, &peer);
    return own ? own->id : 0;
}

static uint64_t members_parse(struct source *s, struct membership *members)
{
    struct world_host *h = s->member;
    ASSERT(membership_parse_initial(members, world_initial_cluster(s->world, h->site),
                                    h->host->flags.initial_cluster_token,
                                    &s->error) == MEMBERSHIP_OK);
    return membership_by_name(members, world_identity(h)->host->name)->id;
}

static bool cluster_create(struct source *s, struct replay *replay, const struct plan *plan,
                           struct data_origin *ret_origin)
{
    struct membership members;
    uint64_t bump;
    membership_init(&members);
    ret_origin->cluster_id = s->catalog.timeline.id.cluster_id;
    ret_origin->member_id = s->archived ? members_keep(s, replay, &members, &ret_origin->voters)
                                        : members_parse(s, &members);
    ASSERT(s->archived || membership_copy(&ret_origin->voters, &members) == MEMBERSHIP_OK);
    ret_origin->origin = s->archived ? ORIGIN_RESTORE_AUTOMATIC : ORIGIN_RESTORE;
    s->member_id = ret_origin->member_id;
    bool ok = catalog_bump_find(&s->catalog, plan->base, SUCCESSION_REVISION_BUMP, &bump) &&
              replay_create_cluster(replay, &members, bump);
    ret_origin->pos = replay_state(replay)->applied;
    membership_done(&members);
    return ok;
}

static bool restore_store_make(void *owner, const char *dir, const struct cipher_keys *keys,
                               struct data_origin *ret_origin)
{
    struct source *s = owner;
    struct recovery_target target = s->target;
    struct plan plan = { .base = NULL };
    struct replay *replay = NULL;
    struct redo_result result;
    s->is_metered = target.kind == RECOVERY_TARGET_LATEST;
    bool ok = source_open(s) && recovery_target_timeline_find(&target, &s->catalog) &&
              plan_make(&s->catalog, &target, &plan, &s->error) &&
              (!s->archived || plan_check_repeatable(&s->catalog, &plan, &s->error));
    if (ok)
        plan_warn(&s->catalog, &plan, on_warning, s);
    const struct replay_options options = {
        .loop = s->loop, .repository = s->repository, .dir = dir, .base = plan.base, .keys = keys
    };
    const struct redo_options redo = { .catalog = &s->catalog,
                                       .loop = s->loop,
                                       .recovery_target = plan.recovery_target };
    ok = ok && fallback_open(&replay, &options, &redo, &s->error) &&
         redo_run(replay, &redo, &result, &s->error);
    if (ok)
        state_check(s, replay);
    ok = ok && (!s->member || cluster_create(s, replay, &plan, ret_origin));
    if (!ok)
        sim_trace_line(s->world->sim, "restore: %s", s->error.message);
    replay_close(replay);
    source_close(s);
    return ok;
}

bool archive_restore(struct world *w, uint32_t site, struct recovery_target target)
{
    static const char *const kinds[] = { [RECOVERY_TARGET_LATEST] = "",
                                         [RECOVERY_TARGET_TIME] = " --time",
                                         [RECOVERY_TARGET_REVISION] = " --revision" };
    bool ok = true;
    WORLD_EACH_AT (h, w, site)
        world_wipe(h);
    WORLD_EACH_AT (h, w, site) {
        struct source s = { .world = w, .member = h, .target = target };
        ok = ok && !w->sim->has_failed &&
             data_directory_build(h->host, false, restore_store_make, &s);
        h->has_data = ok;
    }
    WORLD_EACH_AT (h, w, site) {
        oracle_permit(&w->oracle, PERMIT_RECOVERY, h->host->index, 0);
        oracle_permit(&w->oracle, PERMIT_REWIND, h->host->index, 0);
    }
    tally_add(&w->tally, "restore%s: %s", kinds[target.kind], ok ? "succeeded" : "failed");
    return ok;
}

uint32_t archive_drill(struct world *w)
{
    struct source s = { .world = w, .target.kind = RECOVERY_TARGET_LATEST };
    ASSERT(mkdir("restored", 0700) == 0);
    bool ok = restore_store_make(&s, "restored", NULL, NULL);
    directory_remove("restored");
    tally_add(&w->tally, "test restore: %s", ok ? "succeeded" : "failed");
    return ok ? s.state.last : 0;
}

/* ---- automatic restores ---- */

bool archive_stage(const struct options *flags,
                   struct repository *const handles[WORKER_POOL_HANDLES_MAX], uint64_t cluster_id,
                   const struct membership_urls *own_peer, struct membership *ret_archived,
                   struct recovery_result *ret_result, struct error *error)
{
    struct sim_proc *proc = sim_proc_current();
    (void)flags, (void)handles, (void)cluster_id, (void)own_peer;
    if (proc->is_dead || proc->host->is_cut_off)
        return error_set(error, "the repository is unreachable");
    struct world_host *h = proc->host->owner;
    struct source s = { .world = h->world,
                        .member = h,
                        .archived = ret_archived,
                        .target.kind = RECOVERY_TARGET_LATEST };
    bool ok = data_directory_build(h->host, true, restore_store_make, &s);
    *ret_result = (struct recovery_result){ .member_id = s.member_id };
    *error = s.error;
    return ok;
}

/* ---- changes to the repository ---- */

void archive_prune(struct world *w, uint64_t window_ms)
{
    struct source s = { .world = w };
    struct prune_result result = { .objects_removed = 0 };
    struct io *io = sim_host_io(&w->sim->hosts[w->host_count]);
    bool ok = source_open(&s);
    const struct worker_pool pool = { s.loop, &s.repository, 1 };
    const struct prune_options prune = { .catalog = &s.catalog,
                                         .worker_pool = pool,
                                         .rules.window_ms = window_ms,
                                         .now_ms = io->ops->wall_ms(io),
                                         .is_forced = window_ms < w->window_ms };
    ok = ok && prune_run(&prune, &result, &s.error);
    if (ok && result.bases_removed > 0)
        restorable_note_prune(w, &s.catalog.bases[result.bases_removed]);
    source_close(&s);
    w->window_ms = max_u64(w->window_ms, window_ms);
    if (!ok && s.error.cause == CAUSE_TRANSIENT)
        sim_fail(w->sim, "prune has given up on a transient failure: %s", s.error.message);
    w->oracle.is_pruned |= result.bases_removed > 0;
    sim_trace_line(w->sim, "prune: %zu files removed%s%s", result.objects_removed, ok ? "" : ": ",
                   ok ? "" : s.error.message);
    tally_add(&w->tally, "backup prune: %s",
              !ok                        ? "failed"
              : result.bases_removed > 0 ? "removed a base backup"
                                         : "kept all base backups");
}

void archive_roll_back(struct world *w, uint64_t puts)
{
    struct fake_repository *v = w->sim->fake_repository;
    uint32_t number = archive_current(w).number;
    uint64_t count = fake_repository_puts(v);
    sim_trace_line(w->sim, "the repository loses its last %" PRIu64 " puts", puts);
    fake_repository_lose(v, count > puts ? count - puts : 1); /* the first is the marker */
    bool loses_records = archive_current(w).number != number;
    oracle_on_rollback(&w->oracle, loses_records, archive_current(w).number);
    if (loses_records && archive_current(w).number == 0)
        w->oracle.emptied_us = w->sim->now_us;
    tally_add(&w->tally, "rollback: %s", loses_records ? "of a timeline record" : "of other files");
}
