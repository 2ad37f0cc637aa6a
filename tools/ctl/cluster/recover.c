/* recover plan: after a loss of quorum, chooses the surviving data directory to recover from. */
#include <inttypes.h>
#include <stdlib.h>
#include <time.h>

#include "rpc/loop/loop.h"
#include "server/daemon/data_dir_info.h"
#include "storage/disk/operator_keys.h"
#include "tools/ctl/cli/text.h"
#include "tools/ctl/commands.h"

static const struct flag encryption_key_flag = FLAG(
    "encryption-key", FLAG_TEXT, "", "encryption key of the data directories, as for holdfastd");

static bool loop_make(struct loop **ret_loop, struct ctl_error *ret_error)
{
    struct loop_options options = {
        .op_count_max = 64,
        .timer_count_max = 64,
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

static void print_data_dir(const struct data_dir_info *s)
{
    printf("%s\n", s->dir);
    if (error_is_set(&s->why)) {
        printf("    cannot be used: %s\n", s->why.message);
        return;
    }
    const struct membership_member *self = membership_by_id(&s->members, s->member_id);
    printf("    member %" PRIx64 "%s%s of cluster %" PRIx64 "\n", s->member_id, self ? ", " : "",
           self ? self->name : "", s->cluster_id);
    printf("    last log index %" PRIu64 ", term %" PRIu64 "; committed up to at least %" PRIu64
           "\n",
           s->last.index, s->last.term, s->commit);
}

static void print_time(const char *what, uint64_t unix_ms)
{
    char text[64];
    struct tm utc;
    time_t seconds = (time_t)(unix_ms / 1000);
    if (unix_ms != 0 && gmtime_r(&seconds, &utc) &&
        strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S UTC", &utc) > 0)
        printf("%s%s\n", what, text);
}

static void print_plan(const struct data_dir_info *best, size_t usable)
{
    uint32_t voters = 0;
    for (uint32_t i = 0; i < best->members.member_count; i++)
        voters += (best->members.members[i].roles & RAFT_VOTER) != 0;
    printf("\nRecover from %s: it has the most up-to-date log.\n", best->dir);
    if (voters > 0 && usable > voters / 2) {
        printf("%zu of %" PRIu32 " voters' directories are usable, which is a quorum. No data is "
               "lost: start these members normally.\n",
               usable, voters);
        return;
    }
    printf("Everything up to index %" PRIu64
           " is preserved. Any later writes that only the failed members had are lost.\n",
           best->last.index);
    print_time("Last write: ", best->last_ms);
    for (size_t i = 0; i < best->key_count; i++) {
        fputs(i == 0 ? "Most recently written keys: " : ", ", stdout);
        text_print_quoted(stdout, best->keys[i]);
    }
    puts("");
    printf("\n"
           "1. Make sure that no other member is running or can restart automatically.\n"
           "2. Keep a copy: cp -a %s %s.before\n"
           "3. Start this member with its usual flags plus --force-new-cluster, "
           "which takes effect once.\n"
           "   If it uses a configuration file, as the package does, add this line instead:\n"
           "   force-new-cluster: true\n"
           "4. Add members with empty data directories: holdfastd --join PEER_URL_OF_THIS_MEMBER\n",
           best->dir, best->dir);
}

static bool plan_choose(const struct data_dir_info *all, size_t count, struct ctl_error *ret_error)
{
    size_t usable = 0;
    bool is_mixed;
    for (size_t i = 0; i < count; i++) {
        if (all[i].is_inaccessible)
            return ctl_fail(
                ret_error, CTL_EXIT_ERROR,
                "cannot plan the recovery until %s can be read: it may have the newest writes",
                all[i].dir);
        usable += !error_is_set(&all[i].why);
    }
    const struct data_dir_info *best = data_dir_info_best(all, count, &is_mixed);
    if (!best)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        is_mixed ? "these directories belong to different clusters"
                                 : "none of these directories can be used; restore a snapshot");
    print_plan(best, usable);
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
    for (size_t i = 0; i < count; i++) {
        data_dir_inspect(&all[i], loop_io(loop), ctl_argument(ctl, i), &owner);
        print_data_dir(&all[i]);
    }
    bool ok = plan_choose(all, count, &error);
    for (size_t i = 0; i < count; i++)
        data_dir_info_done(&all[i]);
    free(all);
    loop_close(loop);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}

const struct ctl_command ctl_recover_plan_command = {
    .name = "recover plan",
    .arguments = "<data directory>...",
    .summary = "Plans recovery from a loss of quorum, using the surviving data directories",
    .details =
        "Pass all surviving data directories. The command finds the one with the newest data\n"
        "and prints the next steps. It changes nothing.",
    .run = recover_plan_run,
    .flags = CTL_COMMAND_FLAGS(&encryption_key_flag),
};
