/* recover plan: after a loss of quorum, chooses the surviving data directory to recover from. */
#include <inttypes.h>
#include <stdlib.h>
#include <time.h>

#include "backup/restore/trust.h"
#include "base/escape.h"
#include "rpc/loop/loop.h"
#include "server/daemon/data_dir_info.h"
#include "state/lifecycle/notice.h"
#include "storage/disk/operator_keys.h"
#include "tools/ctl/backup/source.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/cli/text.h"
#include "tools/ctl/commands.h"

static const struct flag encryption_key_flag = FLAG(
    "encryption-key", FLAG_TEXT, "", "encryption key of the data directories, as for holdfastd");

static bool loop_make(struct loop **ret_loop, struct ctl_error *ret_error)
{
    struct loop_options options = {
        .op_count_max = 64,
        .recv_buffer_count = 1,
        .recv_buffer_bytes = 4096,
    };
    for (size_t pool = 0; pool < IO_POOL_COUNT; pool++)
        options.thread_counts[pool] = 1;
    struct error error = { 0 };
    enum loop_err err = loop_open(ret_loop, &options, &error);
    return err == LOOP_OK ||
           ctl_fail(ret_error, CTL_EXIT_IO, "%s: %s", loop_strerror(err), error.message);
}

static void print_data_dir(struct output *o, const struct data_dir_info *s)
{
    output_line(o, "%s\n", s->dir);
    output_text(o, "path", s->dir);
    output_text(o, "problem", s->why.message);
    if (error_is_set(&s->why)) {
        output_line(o, "    cannot be used: %s\n", s->why.message);
        return;
    }
    const struct membership_member *self = membership_by_id(&s->members, s->member_id);
    output_line(o, "    member %" PRIx64 "%s%s of cluster %" PRIx64 "\n", s->member_id,
                self ? ", " : "", self ? TERMINAL_TEXT(self->name) : "", s->cluster_id);
    output_line(o,
                "    last log index %" PRIu64 ", term %" PRIu64
                "; committed up to at least %" PRIu64 "\n",
                s->last.index, s->last.term, s->log.commit);
    output_text(o, "name", self ? self->name : NULL);
    output_id(o, "id", s->member_id);
    output_id(o, "cluster_id", s->cluster_id);
    output_uint(o, "last_index", s->last.index);
    output_uint(o, "last_term", s->last.term);
    output_uint(o, "commit_index", s->log.commit);
}

static void print_last_write(struct output *o, uint64_t unix_ms)
{
    char text[64];
    struct tm utc;
    time_t seconds = (time_t)(unix_ms / 1000);
    if (unix_ms != 0 && gmtime_r(&seconds, &utc) &&
        strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S UTC", &utc) > 0)
        output_line(o, "Last write: %s\n", text);
    output_time(o, "last_write", unix_ms);
}

/* ---- the archive ---- */

/* What --force-new-cluster would replay. */
struct forecast {
    uint64_t first_index; /* 0: nothing */
    struct raft_pos end;  /* of the archive */
    uint64_t last_ms;     /* when that entry was proposed, if it is replayed */
};

/* With `replays`, reads every file that a forced member would, since any of them may be damaged. */
static enum remainder_err forecast_read(struct repository *r, const struct local_log *log,
                                        bool replays, struct forecast *ret_forecast,
                                        struct error *error)
{
    struct remainder m = { .log = log };
    struct pending_segment p = { 0 };
    enum remainder_err err = remainder_check(&m, r, error);
    if (err == REMAINDER_OK)
        err = remainder_find(&m, r, error);
    uint64_t first_index = m.at.index < m.end.index ? m.at.index + 1 : 0;
    if (err == REMAINDER_OK && first_index > 0 && !replays)
        err = REMAINDER_END;
    while (err == REMAINDER_OK) {
        err = remainder_read(&m, r, &p, error);
        pending_segment_drop(&p);
    }
    *ret_forecast = (struct forecast){ first_index, m.end, p.segment.wall_max_ms };
    return err;
}

static bool forecast_make(const struct ctl *ctl, const struct data_dir_info *best, bool replays,
                          struct forecast *ret_forecast, struct ctl_error *ret_error)
{
    struct backup_keys keys = { 0 };
    struct repository *r = NULL;
    struct error error;
    const char *path = ctl_flag_text(&ctl->args, &source_keys_flag);
    const char *url = ctl_flag_text(&ctl->args, &source_repository_flag);
    enum remainder_err err = REMAINDER_FAILED;
    if ((path[0] == '\0' || keys_read(&keys, path, &error)) &&
        repository_open(&r, url, &error) == REPOSITORY_OK) {
        repository_keys_set(r, path[0] != '\0' ? &keys : NULL);
        if (trust_check(r, &error))
            err = forecast_read(r, &best->log, replays, ret_forecast, &error);
        repository_close(r);
    }
    if (err == REMAINDER_UNUSABLE)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "the archive may have changes that %s lacks and cannot replay (%s)%s. "
                        "Correct that, or use `holdfastctl restore` instead",
                        best->dir, error.message,
                        replays ? ", so --force-new-cluster would refuse to start" : "");
    /* The log may be the later one, in an epoch that began while the repository was down. */
    if (err == REMAINDER_FOREIGN && !replays)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "%s. These directories are a quorum, and may have writes that the archive "
                        "lacks, so keep them, and start their members normally with the "
                        "repository. If their cluster has been superseded, it fences itself",
                        error.message);
    if (err == REMAINDER_FOREIGN)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "%s, so a cluster started from %s would be fenced. Find out whether that "
                        "timeline's cluster is running; if not, use `holdfastctl restore`",
                        error.message, best->dir);
    return err == REMAINDER_END ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "cannot tell whether the archive has later writes than %s: %s. Correct that "
                    "or, for a plan that does not check the archive, pass --repository=''%s",
                    best->dir, error.message,
                    replays && err == REMAINDER_FAILED
                        ? ". A forced member waits for the archive, unless it is started without "
                          "--backup-repository"
                        : "");
}

/* ---- the plan ---- */

static void print_last_keys(const struct output *o, const struct data_dir_info *best)
{
    if (o->is_json || best->key_count == 0)
        return;
    for (size_t i = 0; i < best->key_count; i++) {
        output_line(o, "%s", i == 0 ? "Most recently written keys: " : ", ");
        text_print_quoted(o->ctl->out, best->keys[i]);
    }
    output_line(o, "\n");
}

/* `archive` is NULL if it was not read. */
static void print_outcome(struct output *o, const struct data_dir_info *best,
                          const struct forecast *archive)
{
    bool replays = archive && archive->first_index > 0;
    if (replays)
        output_line(o,
                    "The archive has entries that it lacks. The member will replay entries %" PRIu64
                    " to %" PRIu64 " from --backup-repository.\n",
                    archive->first_index, archive->end.index);
    else if (archive)
        output_line(o, "The archive ends at index %" PRIu64 ", and has nothing that it lacks.\n",
                    archive->end.index);
    output_line(o, "Everything up to index %" PRIu64 " is preserved. ",
                replays ? archive->end.index : best->last.index);
    output_uint(o, "preserved_index", replays ? archive->end.index : best->last.index);
    output_bool(o, "replays_archive", replays);
    output_line(o, "%s\n",
                archive ? "Any later writes that only the failed members had are lost."
                        : "Later writes are lost unless an archive has them.\n"
                          "Whether it does is unknown: pass --repository to find out.");
    print_last_write(o, replays ? archive->last_ms : best->last_ms);
    if (!replays)
        print_last_keys(o, best);
}

static void print_unchecked(struct output *o, const struct forecast *archive)
{
    output_line(o, "Not checked: %s, and whether any other member is running.\n",
                archive ? "any other repository, the member's own access to this one"
                        : "the archive");
}

static void print_steps(struct output *o, const struct data_dir_info *best, bool needs_key)
{
    output_text(o, "action", "force-new-cluster");
    output_bool(o, "needs_recovery_key", needs_key);
    output_line(
        o,
        "\nRecover from %s:\n"
        "1. Make sure that no other member is running or can restart automatically.\n"
        "2. Keep a copy: cp -aT %s %s.before-$(date +%%Y%%m%%d-%%H%%M%%S)\n"
        "3. Start this member with its usual flags plus --force-new-cluster, "
        "which takes effect once.\n"
        "   If it uses a configuration file, add this line to that instead, or with cluster.yaml "
        "to\n"
        "   /etc/holdfast/override.yaml:\n"
        "   force-new-cluster: true\n"
        "%s"
        "4. Add members with empty data directories: holdfastd --join PEER_URL_OF_THIS_MEMBER\n"
        "   With cluster.yaml, follow docs/recovery.md#recover-from-quorum-loss instead.\n",
        best->dir, SHELL_WORD(best->dir), SHELL_WORD(best->dir),
        needs_key ? "   For this one start, add the recovery key to the file in --backup-keys.\n"
                  : "");
    output_line(o, "5. Then %s.\n", notice_restart_clients);
}

/* A quorum has every entry that its cluster committed, unless the directories are old copies or the
 * cluster was superseded. Only the archive can show either. `archive` is NULL if it was not read.
 */
static bool quorum_report(struct output *o, const struct forecast *archive,
                          struct ctl_error *ret_error)
{
    if (archive && archive->first_index > 0)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "these directories are a majority of the voters, but the archive has "
                        "entries up to %" PRIu64 " that they lack, so they are old copies. Find "
                        "the current ones, or use `holdfastctl restore`",
                        archive->end.index);
    output_text(o, "action", "start");
    output_line(
        o, "The usable directories belong to a majority of the voters, which is a quorum: start "
           "these members normally.\n");
    output_line(o, "%s\n",
                archive
                    ? "The archive has nothing that the most up-to-date log lacks."
                    : "They have every acknowledged write, unless they are old copies or another "
                      "cluster has taken their place.\n"
                      "Whether that is so is unknown: pass --repository to find out.");
    return true;
}

static bool plan_choose(struct output *o, const struct data_dir_info *all, size_t count,
                        struct ctl_error *ret_error)
{
    const struct ctl *ctl = o->ctl;
    struct error error;
    for (size_t i = 0; i < count; i++) {
        if (all[i].has_split_brain)
            return ctl_fail(ret_error, CTL_EXIT_ERROR,
                            "%s has stopped after a split brain, so no log has all writes; choose "
                            "a site yourself (runbook: HoldfastSplitBrain)",
                            all[i].dir);
        if (all[i].is_inaccessible)
            return ctl_fail(
                ret_error, CTL_EXIT_ERROR,
                "cannot plan the recovery until %s can be read: it may have the newest writes",
                all[i].dir);
    }
    const struct data_dir_info *best = data_dir_info_best(all, count, &error);
    if (!best)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", error.message);
    output_line(o, "\n%s has the most up-to-date log.\n", best->dir);
    struct forecast forecast = { 0 };
    bool has_quorum = data_dir_info_has_quorum(all, count, best);
    bool has_archive = ctl_flag_text(&ctl->args, &source_repository_flag)[0] != '\0';
    output_text(o, "newest", best->dir);
    output_bool(o, "has_quorum", has_quorum);
    if (has_archive && !forecast_make(ctl, best, !has_quorum, &forecast, ret_error))
        return false;
    output_bool(o, "is_archive_checked", has_archive);
    print_unchecked(o, has_archive ? &forecast : NULL);
    if (has_quorum)
        return quorum_report(o, has_archive ? &forecast : NULL, ret_error);
    print_outcome(o, best, has_archive ? &forecast : NULL);
    print_steps(o, best,
                forecast.first_index > 0 &&
                    ctl_flag_text(&ctl->args, &source_keys_flag)[0] != '\0');
    return true;
}

static enum ctl_exit recover_plan_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct loop *loop = NULL;
    size_t count = ctl->args.argument_count;
    if (count == 0)
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS,
                                 "recover plan takes the surviving data directories");
    const char *key = ctl_flag_text(&ctl->args, &encryption_key_flag);
    struct operator_keys owner = { 0 };
    struct error detail;
    if (key[0] != '\0' && !operator_keys_read(key, &owner, &detail))
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS, "%s", detail.message);
    struct data_dir_info *all = calloc(count, sizeof *all);
    if (!all || !loop_make(&loop, &error)) {
        free(all);
        return ctl_report(ctl, &error);
    }
    struct output o = output_begin(ctl);
    output_list(&o, "directories");
    for (size_t i = 0; i < count; i++) {
        data_dir_inspect(&all[i], loop_io(loop), ctl_argument(ctl, i), &owner);
        output_object(&o, NULL);
        print_data_dir(&o, &all[i]);
        output_close(&o);
    }
    output_close(&o);
    bool ok = plan_choose(&o, all, count, &error);
    for (size_t i = 0; i < count; i++)
        data_dir_info_done(&all[i]);
    free(all);
    loop_close(loop);
    return output_end(&o, ok ? NULL : &error);
}

const struct ctl_command ctl_recover_plan_command = {
    .name = "recover plan",
    .arguments = "<data directory>...",
    .summary = "Plans recovery from a loss of quorum, using the surviving data directories",
    .details =
        "Pass all surviving data directories. The command finds the one with the newest data\n"
        "and prints the next steps. With --repository, it also reports what the member will\n"
        "replay from the archive. It changes nothing.",
    .examples =
        "holdfastctl recover plan /mnt/n1 /mnt/n2\n"
        "holdfastctl recover plan /mnt/n1 --repository s3://bucket/prefix --keys recovery.key",
    .has_json = true,
    .run = recover_plan_run,
    .flags = CTL_COMMAND_FLAGS(&source_repository_flag, &source_keys_flag, &encryption_key_flag),
};
