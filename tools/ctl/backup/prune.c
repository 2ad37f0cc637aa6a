/* backup prune: removes what is older than the rules ask for, and puts many small files of the log
 * into few large ones. */
#include "server/backup/restore/prune.h"

#include <sys/time.h>

#include "server/backup/restore/merge.h"
#include "tools/ctl/backup/commands.h"
#include "tools/ctl/backup/source.h"
#include "tools/ctl/cli/text.h"

#define FIRST_WINDOW_MS ((uint64_t)14 * 24 * 60 * 60 * 1000)

static bool rules_read(const struct ctl *ctl, struct retention_rules *ret_rules,
                       struct ctl_error *ret_error)
{
    const struct ctl_value *values = ctl->args.values;
    const enum ctl_flag_id counts[] = { CTL_FLAG_BACKUP_DAYS, CTL_FLAG_BACKUP_WEEKS,
                                        CTL_FLAG_BACKUP_MONTHS };
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++)
        if (values[counts[i]].number < 0 || values[counts[i]].number > 10000)
            return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "--%s is a number of complete states",
                            ctl_flags[counts[i]].name);
    *ret_rules = (struct retention_rules){
        .window_ms = values[CTL_FLAG_BACKUP_WINDOW].ms,
        .days = (uint32_t)values[CTL_FLAG_BACKUP_DAYS].number,
        .weeks = (uint32_t)values[CTL_FLAG_BACKUP_WEEKS].number,
        .months = (uint32_t)values[CTL_FLAG_BACKUP_MONTHS].number,
    };
    return true;
}

static bool prune(struct source *s, const struct retention_rules *rules,
                  struct prune_result *ret_result, struct ctl_error *ret_error)
{
    struct timeval now;
    if (gettimeofday(&now, NULL) != 0)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "this machine has no clock");
    const struct prune_options options = {
        .catalog = &s->catalog,
        .worker_pool = source_worker_pool(s),
        .rules = *rules,
        .now_ms = (uint64_t)now.tv_sec * 1000,
        .is_dry = s->ctl->args.values[CTL_FLAG_ARCHIVE_DRY_RUN].is_true,
        .first_window_ms = FIRST_WINDOW_MS,
        .is_forced = s->ctl->args.values[CTL_FLAG_BACKUP_FORCE].is_true,
    };
    return prune_run(&options, ret_result, &s->detail) ||
           ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->detail.message);
}

static bool merge(struct source *s, struct merge_result *ret_result, struct ctl_error *ret_error)
{
    const struct merge_options options = { .catalog = &s->catalog,
                                           .worker_pool = source_worker_pool(s),
                                           .segments_max = MERGE_SEGMENTS };
    *ret_result = (struct merge_result){ .files = 0 };
    return s->ctl->args.values[CTL_FLAG_ARCHIVE_DRY_RUN].is_true ||
           merge_run(&options, ret_result, &s->detail) ||
           ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->detail.message);
}

static void result_print(const struct ctl *ctl, const struct prune_result *result)
{
    char size[TEXT_SIZE_BYTES_MAX], since[TIME_SPEC_TEXT_BYTES];
    bool is_dry = ctl->args.values[CTL_FLAG_ARCHIVE_DRY_RUN].is_true;
    text_format_bytes(size, result->bytes_removed);
    fprintf(ctl->out, "%s   %zu files, %s; %zu complete states, %zu stay\n",
            is_dry ? "Would go" : "Removed ", result->objects_removed, size, result->bases_removed,
            result->bases_kept);
    if (result->objects_locked > 0)
        fprintf(ctl->out, "Locked    %zu files that should go: a later run removes them\n",
                result->objects_locked);
    fprintf(ctl->out, "Can be restored: every moment since %s, and what is marked\n",
            time_spec_format(result->since_ms, since));
}

enum ctl_exit ctl_backup_prune_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct source s = { 0 };
    struct retention_rules rules;
    struct prune_result result = { .is_held = false };
    struct merge_result merged = { .files = 0 };
    bool ok = rules_read(ctl, &rules, &error) && source_open(&s, ctl, &error) &&
              prune(&s, &rules, &result, &error);
    if (ok)
        result_print(ctl, &result);
    if (ok || result.is_held) /* merging loses nothing */
        ok = merge(&s, &merged, &error) && ok;
    if (merged.files > 0)
        fprintf(ctl->out, "Merged    %zu files of the log into %zu\n", merged.segments,
                merged.files);
    source_close(&s);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}
