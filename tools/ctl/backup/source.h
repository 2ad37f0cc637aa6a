/* source.h: the archive that a command reads, as specified by its flags.
 *
 * Owner:    the command (embedded). source_close frees it and removes the scratch directory.
 * Thread:   one. Errors: struct ctl_error. */
#ifndef TOOLS_CTL_BACKUP_SOURCE_H
#define TOOLS_CTL_BACKUP_SOURCE_H

#include "backup/repository/patience.h"
#include "backup/restore/directory.h"
#include "backup/restore/redo.h"
#include "backup/restore/verify.h"
#include "backup/restore/worker_pool.h"
#include "base/error.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/cli/progress.h"
#include "tools/ctl/cli/run.h"

extern const struct flag source_repository_flag, source_cluster_flag, source_timeline_flag,
    source_keys_flag, source_allow_unverified_flag, source_window_flag, source_repository_time_flag,
    source_timeout_flag;

/* The flags that source_open reads, for CTL_COMMAND_FLAGS. */
#define SOURCE_FLAGS                                                                         \
    &source_repository_flag, &source_cluster_flag, &source_timeline_flag, &source_keys_flag, \
        &source_allow_unverified_flag, &source_timeout_flag

/* Those of a command that also works on a view of an earlier time (repository_rewind). */
#define SOURCE_REWIND_FLAGS SOURCE_FLAGS, &source_repository_time_flag

enum { SOURCE_PATH_BYTES = 4096 };

struct source {
    struct ctl *ctl;
    struct loop *loop;
    struct repository *handles[REDO_HANDLES_MAX];
    struct repository *repository; /* handles[0] */
    struct patience patience;
    struct backup_keys keys;
    struct catalog catalog;
    struct ctl_progress progress;
    bool with_uncommitted;           /* also replay uncommitted log tails */
    uint64_t log_bytes;              /* total for the progress display */
    struct redo_result replayed;     /* result of the last replay */
    uint64_t replayed_index;         /* last entry that it applied */
    int64_t replayed_revision;       /* after that entry */
    char scratch[SOURCE_PATH_BYTES]; /* temporary directory for replays; "": not created */
    struct error error;
};

/* Returns a worker pool over all of the repository's handles. */
struct worker_pool source_worker_pool(const struct source *s);

/* Writes a verification record to the repository; see verification.h for restore_ms. A failure is
 * only a warning, since verification does not require write access. */
void source_record_verification(const struct source *s, uint64_t restore_ms);

uint64_t source_now_ms(void); /* wall clock */

/* Opens the archive given by --repository and the other SOURCE_REWIND_FLAGS. Warns if the backup
 * cannot be authenticated (backup/restore/trust.h). The caller must call source_close even on
 * failure. */
bool source_open(struct source *s, struct ctl *ctl, struct ctl_error *ret_error) MUST_USE;
/* The catalog begins with only the newest base backup; see catalog_extend. */
bool source_extend(struct source *s, struct catalog_horizon horizon, struct ctl_error *ret_error)
    MUST_USE;
/* Extends it for a recurring check (verify_horizon_load), with this window or, if that is longer,
 * the one that `backup prune` keeps. */
bool source_extend_recent(struct source *s, uint64_t window_ms, uint64_t *ret_old_index,
                          struct ctl_error *ret_error) MUST_USE;
/* Finds the recovery window that a check expects: the default, or less if that is all that
 * `backup prune` keeps. */
bool source_expected_window(const struct source *s, uint64_t *ret_window_ms,
                            struct ctl_error *ret_error) MUST_USE;
bool source_had_outage(const struct source *s); /* repository_had_outage, for any handle */
void source_close(struct source *s);

/* Returns the first base backup after the last replayed entry, or NULL. */
const struct base *source_next_base(const struct source *s);

/* Whether the entries between those two, which the log lacks, are at a fork and changed no key. */
bool source_gap_is_empty(const struct source *s);

/* Checks that a response from --endpoints comes from the cluster that wrote this archive. */
bool source_cluster_check(const struct source *s, const Etcdserverpb__ResponseHeader *header,
                          struct ctl_error *ret_error) MUST_USE;

/* Parses a recovery target; see backup/restore/recovery_target.h. */
bool source_recovery_target(const char *text, struct recovery_target *ret_target,
                            struct ctl_error *ret_error) MUST_USE;

/* Warns that the restored state is that of a fenced cluster. */
void source_fence_warn(const struct source *s);

/* Prints the warnings of plan_warn. */
void source_plan_warn(const struct source *s, const struct plan *plan);

/* Adds the recovery window to the JSON, and reports in both formats the range of times that a wrong
 * clock has made ambiguous. */
void source_window_print(struct output *o, const struct verify_result *result);

/* Reports, in both formats, what a check has left out. */
void source_unchecked_print(const struct source *s, struct output *o,
                            const struct verify_result *result);

/* Creates s->scratch as an empty directory, removing the previous one. */
bool source_scratch_make(struct source *s, struct ctl_error *ret_error) MUST_USE;

/* Replays the archive up to the plan's recovery target in the scratch directory. Only one replay
 * may be open at a time. on_change may be NULL. */
bool source_replay(struct source *s, const struct plan *plan, redo_change_fn *on_change,
                   void *owner, struct replay **ret_replay, struct ctl_error *ret_error) MUST_USE;

/* Continues a replay to a later recovery target. */
bool source_replay_continue(struct source *s, struct replay *replay,
                            const struct recovery_target *recovery_target,
                            redo_change_fn *on_change, void *owner, struct ctl_error *ret_error)
    MUST_USE;

#endif
