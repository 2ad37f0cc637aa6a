/* restore: a moment of the archive, as the data directory of a new cluster's member, or one prefix
 * of it back into a running cluster (prefix.c). */
#include <inttypes.h>
#include <stdio.h>

#include "server/backup/format/restore_point.h"
#include "server/backup/restore/recovery.h"
#include "server/backup/restore/snapshot_restore.h"
#include "tools/ctl/backup/prefix.h"
#include "tools/ctl/backup/restore_commands.h"
#include "tools/ctl/backup/services.h"
#include "tools/ctl/backup/target.h"

/* ---- a data directory ---- */

static void on_progress(void *owner, bool is_log, uint64_t bytes, uint64_t total)
{
    ctl_progress_show(owner, is_log ? "log" : "state", bytes, total);
}

static void result_print(const struct source *s, const char *data_dir,
                         const struct recovery_result *result)
{
    char time[TIME_SPEC_TEXT_BYTES];
    FILE *out = s->ctl->out;
    fprintf(out, "Restored  revision %" PRId64, result->restored_revision);
    if (result->wall_ms > 0)
        fprintf(out, " of %s", time_spec_format(result->wall_ms, time));
    fprintf(out,
            "\n          in %s, as member %" PRIx64 " of cluster %016" PRIx64
            "\n          The cluster begins at revision %" PRId64 "\n",
            data_dir, result->member_id, result->cluster_id, result->revision);
}

static bool bump_choose(struct source *s, const struct plan *plan, uint64_t *ret_bump,
                        struct ctl_error *ret_error)
{
    const struct ctl_value *flag = &s->ctl->args.values[CTL_FLAG_RESTORE_BUMP];
    *ret_bump = (uint64_t)flag->number;
    if (flag->given)
        return flag->number > 0 ||
               ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "--bump-revision is a number above 0");
    return catalog_bump_find(&s->catalog, plan->base, RESTORE_BUMP_REVISIONS, ret_bump) ||
           ctl_fail(ret_error, CTL_EXIT_ERROR, "%s; with --bump-revision, other lines are not read",
                    s->detail.message);
}

/* For --dry-run: checks the flags of the new member. */
static bool directory_tell(struct source *s, const struct directory_options *options,
                           struct ctl_error *ret_error)
{
    struct directory d;
    bool ok = directory_open(&d, options, &s->detail);
    if (ok)
        fprintf(s->ctl->out, "Would make %s, as member %" PRIx64 " of cluster %016" PRIx64 "\n",
                options->data_dir, d.member_id, d.cluster_id);
    directory_done(&d);
    return ok || ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->detail.message);
}

static bool directory_restore(struct source *s, const struct plan *plan,
                              struct ctl_error *ret_error)
{
    const struct ctl *ctl = s->ctl;
    const char *data_dir = source_text(ctl, CTL_FLAG_RESTORE_DATA_DIR);
    uint64_t bump;
    if (!bump_choose(s, plan, &bump, ret_error))
        return false;
    const struct recovery_options options = {
        .directory = source_directory(ctl, s->loop, data_dir),
        .catalog = &s->catalog,
        .handles = s->handles,
        .handle_count = PLAY_HANDLES_MAX,
        .plan = plan,
        .bump_revisions = bump,
        .progress = on_progress,
        .owner = &s->progress,
    };
    if (ctl->args.values[CTL_FLAG_ARCHIVE_DRY_RUN].is_true)
        return directory_tell(s, &options.directory, ret_error);
    struct recovery_result result;
    bool ok = recovery_run(&options, &result, &s->detail);
    ctl_progress_end(&s->progress);
    if (ok)
        result_print(s, data_dir, &result);
    return ok || ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->detail.message);
}

/* ---- both ---- */

static bool flags_check(const struct ctl *ctl, struct ctl_error *ret_error)
{
    bool has_dir = source_text(ctl, CTL_FLAG_RESTORE_DATA_DIR)[0] != '\0';
    bool has_into = source_text(ctl, CTL_FLAG_ARCHIVE_INTO)[0] != '\0';
    if (has_dir == has_into)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "restore needs --data-dir, for a new cluster, or --prefix and --into, for "
                        "keys of a running one");
    if (has_into != ctl->args.values[CTL_FLAG_ARCHIVE_PREFIX].given)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "--prefix and --into belong together");
    return true;
}

/* With --into no member is made, so --name can only mean a mark. */
static bool name_as_restore_point(struct ctl *ctl, struct ctl_error *ret_error)
{
    struct ctl_value *values = ctl->args.values;
    if (!values[CTL_FLAG_RESTORE_NAME].given || values[CTL_FLAG_ARCHIVE_INTO].text.size == 0)
        return true;
    if (wanted_is_named(ctl))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "with --into, --name is the name of a mark: choose one moment");
    values[CTL_FLAG_ARCHIVE_MARK] = values[CTL_FLAG_RESTORE_NAME];
    return true;
}

/* Whoever means a mark with --name must not get the newest moment. */
static bool name_check(const struct source *s, struct ctl_error *ret_error)
{
    const char *name = source_text(s->ctl, CTL_FLAG_RESTORE_NAME);
    if (!s->ctl->args.values[CTL_FLAG_RESTORE_NAME].given || wanted_is_named(s->ctl) ||
        !restore_point_is_known(s->repository, &s->catalog.timeline.place, name))
        return true;
    return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                    "--name names the new member, but %s is also a mark: add --mark %s for that "
                    "moment, or --time latest",
                    name, name);
}

/* A new data directory can be inspected before it is used. Running systems cannot, so whoever can
 * write to the repository must not choose what is written into them. */
static bool restore_point_check(const struct ctl *ctl,
                                const struct recovery_target *recovery_target,
                                struct ctl_error *ret_error)
{
    bool is_live = source_text(ctl, CTL_FLAG_ARCHIVE_INTO)[0] != '\0' ||
                   source_text(ctl, CTL_FLAG_BACKUP_SERVICES)[0] != '\0';
    if (!recovery_target->is_unsigned || !is_live ||
        ctl->args.values[CTL_FLAG_ARCHIVE_DRY_RUN].is_true)
        return true;
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "--into and --services need a signed restore point: if you mean revision "
                    "%" PRId64 ", pass that to --revision, and restore other services separately",
                    recovery_target->revision);
}

static bool restore(struct source *s, struct ctl_error *ret_error)
{
    struct plan plan;
    if (!wanted_plan(s, &plan, ret_error) ||
        !restore_point_check(s->ctl, &plan.recovery_target, ret_error))
        return false;
    if (!plan_check_timeline(&s->catalog, &plan.recovery_target, &s->detail))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->detail.message);
    return source_text(s->ctl, CTL_FLAG_ARCHIVE_INTO)[0] != '\0'
               ? prefix_restore(s, &plan, ret_error)
               : directory_restore(s, &plan, ret_error);
}

/* Their data has to be of the same moment, so it needs a name. */
static bool services_find(const struct ctl *ctl, struct services *services,
                          struct ctl_error *ret_error)
{
    return services_read(services, source_text(ctl, CTL_FLAG_BACKUP_SERVICES), ret_error) &&
           (services->count == 0 || source_text(ctl, CTL_FLAG_ARCHIVE_MARK)[0] != '\0' ||
            ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "--services needs --mark"));
}

enum ctl_exit ctl_restore_run(struct ctl *ctl)
{
    static struct services services; /* large */
    struct ctl_error error;
    struct source s = { 0 };
    bool ok = flags_check(ctl, &error) && name_as_restore_point(ctl, &error) &&
              services_find(ctl, &services, &error) && source_open(&s, ctl, &error) &&
              name_check(&s, &error) && restore(&s, &error);
    source_close(&s);
    if (ok && !ctl->args.values[CTL_FLAG_ARCHIVE_DRY_RUN].is_true)
        ok = services_run(&services, ctl->out, "restore", source_text(ctl, CTL_FLAG_ARCHIVE_MARK),
                          &error);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}
