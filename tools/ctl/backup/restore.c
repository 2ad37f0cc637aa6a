#include "tools/ctl/backup/restore.h"

#include <inttypes.h>
#include <stdio.h>

#include "backup/format/heartbeat.h"
#include "backup/format/restore_point.h"
#include "backup/format/timelines.h"
#include "backup/restore/recovery.h"
#include "backup/restore/snapshot_restore.h"
#include "backup/restore/unfinished.h"
#include "rpc/loop/loop.h"
#include "state/lifecycle/notice.h"

/* ---- restoring a data directory ---- */

static void on_progress(void *owner, bool is_log, uint64_t bytes, uint64_t total)
{
    ctl_progress_show(owner, is_log ? "log" : "base backup", bytes, total);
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
            "\n"
            "          in %s, as member %" PRIx64 " of cluster %016" PRIx64 "\n"
            "          The cluster starts at revision %" PRId64 "\n",
            data_dir, result->member_id, result->cluster_id, result->revision);
    new_member_output(s->ctl->result, data_dir, result->member_id, result->cluster_id);
    output_int(s->ctl->result, "revision", result->restored_revision);
    output_time(s->ctl->result, "time", result->wall_ms);
    output_int(s->ctl->result, "start_revision", result->revision);
}

/* Says what the restored cluster has to do before it may serve clients (chain_rule.h). */
static void succession_print(struct source *s, uint64_t cluster_id, const struct lineage *restored)
{
    struct timeline_head head;
    struct heartbeat heartbeat;
    struct error error;
    if (repository_is_rewound(s->repository)) {
        fputs("Next      Give the members a new repository and new keys. A record there cannot "
              "fence\n"
              "          the old cluster, so make sure that its members never start again.\n",
              s->ctl->out);
        return;
    }
    if (!timelines_head(s->repository, cluster_id, &head, &error) || head.number_max == 0)
        return;
    if (head.current.number > 0 &&
        heartbeat_find(s->repository, &head.current.id, &heartbeat, &error) &&
        heartbeat.is_secondary)
        fputs("Warning: this is not the old cluster's first repository, so a record here cannot "
              "fence "
              "it. Make sure that its members never start again.\n",
              s->ctl->errors);
    bool continues = !error_is_set(&head.unreadable) && restored->history == head.current.history &&
                     restored->epoch == head.current.epoch;
    output_uint(s->ctl->result, "supersede_timeline", head.number_max);
    output_bool(s->ctl->result, "continues_timeline", continues);
    if (continues)
        fprintf(s->ctl->out,
                "Next      The cluster serves clients once timeline %" PRIu32
                " has missed its heartbeats, normally for 20 s.\n"
                "          To supersede it at once, start the members with "
                "--supersede-timeline %" PRIu32 "\n",
                head.number_max, head.number_max);
    else
        fprintf(s->ctl->out,
                "Next      This data does not continue the current timeline, so the cluster will "
                "serve no clients.\n"
                "          To give up that timeline, start the members with "
                "--supersede-timeline %" PRIu32 "\n",
                head.number_max);
}

static bool bump_choose(struct source *s, const struct plan *plan, uint64_t *ret_bump,
                        struct ctl_error *ret_error)
{
    int64_t bump = ctl_flag_int(&s->ctl->args, &new_member_bump_flag);
    *ret_bump = (uint64_t)bump;
    if (ctl_flag_is_given(&s->ctl->args, &new_member_bump_flag))
        return bump > 0 ||
               ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "--bump-revision must be greater than 0");
    return catalog_bump_find(&s->catalog, plan->base, SUCCESSION_REVISION_BUMP, ret_bump) ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "%s; pass --bump-revision to avoid reading other timelines", s->error.message);
}

/* Validates the new member's flags and prints what would be created, for --dry-run. */
static bool directory_dry_run(struct source *s, const struct directory_options *options,
                              struct ctl_error *ret_error)
{
    struct directory d;
    bool ok = directory_open(&d, options, s->catalog.timeline.id.cluster_id, &s->error);
    if (ok) {
        fprintf(s->ctl->out, "Would create %s, as member %" PRIx64 " of cluster %016" PRIx64 "\n",
                options->member_dir, d.member_id, d.cluster_id);
        new_member_output(s->ctl->result, ctl_flag_text(&s->ctl->args, &new_member_data_dir_flag),
                          d.member_id, d.cluster_id);
    }
    directory_done(&d);
    return ok || ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
}

static bool directory_restore(struct source *s, const struct plan *plan,
                              const struct unfinished *unfinished, struct ctl_error *ret_error)
{
    const struct ctl *ctl = s->ctl;
    const char *data_dir = ctl_flag_text(&ctl->args, &new_member_data_dir_flag);
    char member_dir[PATH_MAX];
    uint64_t bump;
    if (!bump_choose(s, plan, &bump, ret_error) ||
        !new_member_path(data_dir, member_dir, ret_error))
        return false;
    const struct recovery_options options = {
        .directory = new_member_directory(ctl, s->loop, member_dir),
        .catalog = &s->catalog,
        .handles = s->handles,
        .handle_count = REDO_HANDLES_MAX,
        .plan = plan,
        .bump_revisions = bump,
        .is_bump_from_base = !ctl_flag_is_given(&ctl->args, &new_member_bump_flag),
        .progress = on_progress,
        .owner = &s->progress,
    };
    if (ctl_flag_bool(&ctl->args, &restore_dry_run_flag))
        return directory_dry_run(s, &options.directory, ret_error);
    struct recovery_result result;
    bool ok = recovery_run(&options, &result, &s->error);
    ctl_progress_end(&s->progress);
    if (!ok)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
    unfinished_end(unfinished, true); /* before the member starts */
    if (result.is_fenced)
        source_fence_warn(s);
    result_print(s, data_dir, &result);
    succession_print(s, result.cluster_id, &result.lineage);
    fprintf(ctl->out, "Clients   Once it serves, %s\n", notice_restart_clients);
    return new_member_start(ctl, ret_error);
}

/* ---- the command ---- */

static bool flags_check(const struct ctl *ctl, const struct restore_keys *keys,
                        struct ctl_error *ret_error)
{
    bool has_dir = ctl_flag_text(&ctl->args, &new_member_data_dir_flag)[0] != '\0';
    bool is_live = keys != nullptr;
    if (!is_live && ctl_flag_is_given(&ctl->args, &restore_into_flag))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "--into needs --prefix");
    if (has_dir == is_live)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "restore needs either --prefix, to restore keys into a running cluster, or "
                        "else --data-dir or a member's machine, to create a new one");
    return !is_live || keys->flags_check == nullptr || keys->flags_check(ctl, ret_error);
}

/* With --prefix no member is created, so --name can only refer to a restore point. */
static bool name_as_restore_point(struct ctl *ctl, struct ctl_error *ret_error)
{
    struct ctl_args *args = &ctl->args;
    if (!ctl_flag_is_given(args, &new_member_name_flag))
        return true;
    if (target_is_given(ctl))
        return ctl_fail(
            ret_error, CTL_EXIT_BAD_ARGS,
            "with --prefix, --name refers to a restore point: specify only one recovery target");
    ctl_flag_copy(args, &target_mark_flag, &new_member_name_flag);
    return true;
}

/* Rejects a --name that matches a restore point: the user probably meant --mark, and must not
 * silently get the latest state. */
static bool name_check(const struct source *s, struct ctl_error *ret_error)
{
    const char *name = ctl_flag_text(&s->ctl->args, &new_member_name_flag);
    if (!ctl_flag_is_given(&s->ctl->args, &new_member_name_flag) || target_is_given(s->ctl) ||
        !restore_point_exists(s->repository, &s->catalog.timeline.id, name))
        return true;
    return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                    "--name sets the new member's name, but %s is also a restore point: add --mark "
                    "%s to restore to it, or --time latest",
                    name, name);
}

/* Runs before the repository is opened, where an operator is most likely to lose patience. */
static bool data_dir_mark(const struct ctl *ctl, struct unfinished *unfinished,
                          struct ctl_error *ret_error)
{
    const char *data_dir = ctl_flag_text(&ctl->args, &new_member_data_dir_flag);
    char member_dir[PATH_MAX];
    struct error error;
    if (data_dir[0] == '\0' || ctl_flag_bool(&ctl->args, &restore_dry_run_flag))
        return true;
    return new_member_path(data_dir, member_dir, ret_error) &&
           (unfinished_begin(unfinished, member_dir, &error) ||
            ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", error.message));
}

/* Runs before the plan is printed, which would bury the error. A dry run may come before the old
 * data is moved aside. */
static bool data_dir_check(struct source *s, struct ctl_error *ret_error)
{
    const char *data_dir = ctl_flag_text(&s->ctl->args, &new_member_data_dir_flag);
    char member_dir[PATH_MAX];
    if (data_dir[0] == '\0' || ctl_flag_bool(&s->ctl->args, &restore_dry_run_flag))
        return true;
    return new_member_path(data_dir, member_dir, ret_error) &&
           new_member_stop(s->ctl, s->loop, member_dir, ret_error) &&
           (directory_vacate(loop_io(s->loop), member_dir, &s->error) ||
            ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message));
}

/* A new data directory can be inspected before it is used, but a live system cannot, so write
 * access to the repository must not be enough to choose what is restored into one. */
static bool restore_point_check(const struct ctl *ctl, const struct restore_keys *keys,
                                const struct recovery_target *recovery_target,
                                struct ctl_error *ret_error)
{
    bool is_live = keys != nullptr || ctl_flag_text(&ctl->args, &backup_services_flag)[0] != '\0';
    if (!recovery_target->is_unsigned || !is_live ||
        ctl_flag_bool(&ctl->args, &restore_dry_run_flag))
        return true;
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "--prefix and --services need a signed restore point: if you mean revision "
                    "%" PRId64 ", pass that to --revision, and restore other services separately",
                    recovery_target->revision);
}

static bool restore(struct source *s, const struct restore_keys *keys,
                    const struct unfinished *unfinished, struct ctl_error *ret_error)
{
    struct plan plan;
    if (!target_plan(s, keys ? keys->default_target : nullptr, &plan, ret_error) ||
        !restore_point_check(s->ctl, keys, &plan.recovery_target, ret_error))
        return false;
    output_id(s->ctl->result, "archive_cluster_id", s->catalog.timeline.id.cluster_id);
    output_text(s->ctl->result, "timeline", s->catalog.timeline.id.name);
    return keys ? keys->run(s, &plan, ret_error)
                : directory_restore(s, &plan, unfinished, ret_error);
}

/* Reads --services. The other services' backups are identified by the name of a restore point. */
static bool services_find(const struct ctl *ctl, struct services *services,
                          struct ctl_error *ret_error)
{
    return services_read(services, ctl_flag_text(&ctl->args, &backup_services_flag), ret_error) &&
           (services->count == 0 || ctl_flag_text(&ctl->args, &target_mark_flag)[0] != '\0' ||
            ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "--services needs --mark"));
}

enum ctl_exit restore_command_run(struct ctl *ctl, const struct restore_keys *keys)
{
    static struct services services; /* large */
    struct ctl_error error;
    struct source s = { 0 };
    struct unfinished unfinished = { 0 };
    output_bool(ctl->result, "is_dry_run", ctl_flag_bool(&ctl->args, &restore_dry_run_flag));
    bool ok = new_member_configure(ctl, keys == nullptr, &error) &&
              flags_check(ctl, keys, &error) &&
              (keys == nullptr || name_as_restore_point(ctl, &error)) &&
              services_find(ctl, &services, &error) && data_dir_mark(ctl, &unfinished, &error) &&
              source_open(&s, ctl, &error) && name_check(&s, &error) &&
              data_dir_check(&s, &error) && restore(&s, keys, &unfinished, &error);
    if (!ok)
        unfinished_keep(&unfinished);
    source_close(&s);
    if (ok && !ctl_flag_bool(&ctl->args, &restore_dry_run_flag))
        ok = services_run(&services, ctl->out, "restore",
                          ctl_flag_text(&ctl->args, &target_mark_flag), &error);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}
