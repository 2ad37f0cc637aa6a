/* backup mark: creates a restore point, which is exempt from pruning, and optionally backs up other
 * services under the same name. backup unmark deletes one. */
#include "backup/format/restore_point.h"

#include <inttypes.h>
#include <sys/time.h>

#include "base/clock.h"
#include "operations.pb-c.h"
#include "state/members/epoch.h"
#include "tools/ctl/backup/services.h"
#include "tools/ctl/backup/source.h"
#include "tools/ctl/backup/target.h"
#include "tools/ctl/commands.h"

static const struct flag archive_timeout_flag =
    FLAG("archive-timeout", FLAG_DURATION, "30s", "how long to wait for the archive to catch up",
         .max = INT32_MAX);

enum { POLL_MS = 200 };

/* Sets the restore point to the cluster's current position, which is valid only in *ret_origin. */
static bool position_fetch(const struct source *s, struct restore_point *restore_point,
                           struct lineage *ret_origin, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Holdfastpb__LogPositionRequest request = HOLDFASTPB__LOG_POSITION_REQUEST__INIT;
    const Holdfastpb__LogPositionResponse *response =
        ctl_call(s->ctl, &client_log_position, &request.base, &arena, ret_error);
    if (!response)
        return false;
    bool ok = source_cluster_check(s, response->header, ret_error);
    if (ok && response->is_frozen)
        ok = ctl_fail(ret_error, CTL_EXIT_ERROR,
                      "--endpoints is a fenced cluster or a fork, so its position may lack "
                      "acknowledged writes: use the cluster that accepts writes, or --revision");
    if (ok) {
        *ret_origin = (struct lineage){ .history = response->history,
                                        .epoch = epoch_of(response->header->raft_term) };
        restore_point->revision = response->header->revision;
        restore_point->index = response->index;
    }
    return ok;
}

static bool name_parse(const struct ctl *ctl, const char *verb,
                       struct restore_point *ret_restore_point, struct ctl_error *ret_error)
{
    const char *name = ctl->args.argument_count == 1 ? ctl_argument(ctl, 0) : "";
    *ret_restore_point = (struct restore_point){};
    if (name[0] == '\0' || strchr(name, '/') != NULL ||
        strlen(name) >= sizeof ret_restore_point->name)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "backup %s needs a name of up to %zu letters, digits and -_.", verb,
                        sizeof ret_restore_point->name - 1);
    memcpy(ret_restore_point->name, name, strlen(name) + 1);
    return true;
}

static bool fail_exists(const struct restore_point *restore_point, struct ctl_error *ret_error)
{
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "restore point %s already exists; choose another name", restore_point->name);
}

/* Backs up the other services. Fails first if the name is in use, since their commands would
 * overwrite the backups that belong to the existing restore point. */
static bool services_back_up(const struct source *s, const struct restore_point *restore_point,
                             struct ctl_error *ret_error)
{
    static struct services services; /* large */
    uint8_t byte;
    struct repository_got got;
    if (!services_read(&services, ctl_flag_text(&s->ctl->args, &backup_services_flag), ret_error))
        return false;
    if (services.count == 0)
        return true;
    struct object_path name = path_restore_point(&s->catalog.timeline.id, restore_point->name);
    enum repository_err err = repository_get(s->repository, name.text, 0, &byte, sizeof byte, &got);
    if (err == REPOSITORY_OK)
        return fail_exists(restore_point, ret_error);
    if (err != REPOSITORY_E_ABSENT)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", repository_error(s->repository));
    return services_run(&services, s->ctl->out, "mark", restore_point->name, ret_error);
}

static bool position_choose(const struct source *s, struct restore_point *restore_point,
                            struct lineage *ret_origin, struct ctl_error *ret_error)
{
    struct timeval now;
    if (gettimeofday(&now, NULL) != 0)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot read the system clock");
    restore_point->created_ms = (uint64_t)now.tv_sec * 1000;
    restore_point->revision = ctl_flag_int(&s->ctl->args, &target_revision_flag);
    return restore_point->revision > 0 || position_fetch(s, restore_point, ret_origin, ret_error);
}

/* A superseded cluster answers until it has read the repository, and its successor's log has other
 * entries at the same indexes. `origin` is zero for a position that the operator has named. */
static bool is_in_timeline(struct source *s, const struct lineage *origin)
{
    struct timeline_record t;
    if (origin->history == 0)
        return true;
    if (fetch_timeline(s->repository, &s->catalog.timeline.id, &t, &s->error) != FETCH_OK)
        return false;
    return (origin->history == t.history && origin->epoch == t.epoch) ||
           error_set(&s->error, "%s is not the timeline of the cluster at --endpoints",
                     timeline_summarize(&t).text);
}

/* `backup prune` keeps of an ancestor only what leads to the fork, and its own restore points. */
static bool is_after_fork(struct source *s, const struct restore_point *restore_point)
{
    const struct catalog *c = &s->catalog;
    const struct base *base = verify_base_before(c, restore_point);
    return base + 1 == c->bases + c->base_count || !catalog_ancestor_at(c, base[1].pos.index) ||
           error_set(&s->error, "it is on an earlier timeline; add --timeline %s",
                     base->timeline.name);
}

/* The cluster's position omits trailing entries that change nothing. If a base backup includes
 * those, the log before it may be gone, so the restore point moves forward to that base backup. */
static bool is_archived(struct source *s, struct restore_point *restore_point)
{
    const struct worker_pool worker_pool = source_worker_pool(s);
    const struct base *base = &s->catalog.bases[s->catalog.base_count - 1];
    const struct catalog_end end = catalog_end(&s->catalog);
    if (restore_point->index > 0 && restore_point->index < base->pos.index &&
        restore_point->revision == base->revision)
        restore_point->index = base->pos.index;
    if (restore_point->index > 0 ? end.index < restore_point->index
                                 : end.revision > 0 && end.revision < restore_point->revision)
        return error_set(&s->error, "the archive ends at entry %" PRIu64 ", before that position",
                         end.index);
    return verify_restore_point(&s->catalog, &worker_pool, restore_point, &s->error) &&
           is_after_fork(s, restore_point);
}

/* Opens the catalog again each time, since the leader may start a timeline or a base backup. */
static bool archive_await(struct source *s, struct restore_point *restore_point,
                          const struct lineage *origin, struct ctl_error *ret_error)
{
    const struct ctl_args *args = &s->ctl->args;
    uint64_t deadline_ms = clock_now_ms() + ctl_flag_ms(args, &archive_timeout_flag);
    for (;;) {
        catalog_done(&s->catalog);
        if (catalog_open(&s->catalog, s->repository, ctl_flag_text(args, &source_cluster_flag),
                         ctl_flag_text(args, &source_timeline_flag), &s->error) &&
            is_in_timeline(s, origin) && is_archived(s, restore_point))
            return true;
        if (clock_now_ms() >= deadline_ms)
            return ctl_fail(ret_error, CTL_EXIT_ERROR,
                            "no restore point was created, because revision %" PRId64
                            " cannot be restored from this repository: %.600s; check that the "
                            "leader is archiving (/readyz?verbose), or raise --archive-timeout",
                            restore_point->revision, s->error.message);
        clock_sleep_ms(POLL_MS);
    }
}

static bool record_write(struct source *s, const struct restore_point *restore_point,
                         struct ctl_error *ret_error)
{
    struct error error;
    enum fetch_err err =
        restore_point_put(s->repository, &s->catalog.timeline.id, restore_point, &error);
    if (err == FETCH_DAMAGED)
        return fail_exists(restore_point, ret_error);
    return err == FETCH_OK || ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", error.message);
}

static enum ctl_exit backup_restore_point_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct source s = { 0 };
    struct restore_point created;
    struct lineage origin = { 0 };
    bool ok = name_parse(ctl, "mark", &created, &error) && source_open(&s, ctl, &error) &&
              services_back_up(&s, &created, &error) &&
              position_choose(&s, &created, &origin, &error) &&
              archive_await(&s, &created, &origin, &error) && record_write(&s, &created, &error);
    if (ok) {
        fprintf(ctl->out, "Created a restore point at revision %" PRId64 ": %s\n", created.revision,
                created.name);
        output_text(ctl->result, "name", created.name);
        output_int(ctl->result, "revision", created.revision);
        output_id(ctl->result, "cluster_id", s.catalog.timeline.id.cluster_id);
        output_text(ctl->result, "timeline", s.catalog.timeline.id.name);
    }
    source_close(&s);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}

const struct ctl_command ctl_backup_restore_point_command = {
    .name = "backup mark",
    .arguments = "<name> --repository <URL>",
    .summary = "Creates a named restore point, which is exempt from pruning",
    .details = "Uses the cluster's current position, or the revision given by --revision.\n"
               "Waits until the repository can restore that position, and otherwise fails.\n"
               "With --services, it first backs up other services with the commands in that file.",
    .examples = "holdfastctl backup mark before-upgrade --repository s3://bucket/prefix --keys "
                "members.keys",
    .is_action = true,
    .run = backup_restore_point_run,
    .flags = CTL_COMMAND_FLAGS(SOURCE_FLAGS, &target_revision_flag, &backup_services_flag,
                               &archive_timeout_flag),
};

/* ---- backup unmark ---- */

/* Without --timeline, finds the one that `restore --mark` would look at first. */
static bool timeline_find(const struct source *s, const char *name, struct timeline_id *ret_id,
                          struct ctl_error *ret_error)
{
    struct error error;
    *ret_id = s->catalog.timeline.id;
    enum fetch_err err =
        restore_point_locate(s->repository, ret_id, name, !s->catalog.is_chosen, &error);
    if (err == FETCH_ABSENT)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "there is no restore point %s; `holdfastctl backup status` lists them",
                        name);
    return err == FETCH_OK || ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", error.message);
}

static enum ctl_exit backup_unmark_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct source s = {};
    struct restore_point point;
    struct timeline_id id;
    bool ok = name_parse(ctl, "unmark", &point, &error) && source_open(&s, ctl, &error) &&
              timeline_find(&s, point.name, &id, &error);
    if (ok &&
        repository_remove(s.repository, path_restore_point(&id, point.name).text) != REPOSITORY_OK)
        ok = ctl_fail(&error, CTL_EXIT_ERROR, "%s", repository_error(s.repository));
    if (ok) {
        fprintf(ctl->out, "Deleted a restore point of timeline %s: %s\n", id.name, point.name);
        output_text(ctl->result, "name", point.name);
        output_text(ctl->result, "timeline", id.name);
    }
    source_close(&s);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}

const struct ctl_command ctl_backup_unmark_command = {
    .name = "backup unmark",
    .arguments = "<name> --repository <URL>",
    .summary = "Deletes a restore point",
    .details = "Needs the right to delete files. The next `backup prune` removes the base backup\n"
               "and the log that were kept only for this restore point.",
    .examples = "holdfastctl backup unmark before-upgrade --repository s3://bucket/prefix --keys "
                "recovery.key",
    .is_action = true,
    .run = backup_unmark_run,
    .flags = CTL_COMMAND_FLAGS(SOURCE_FLAGS),
};
