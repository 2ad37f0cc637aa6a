/* source.h: the archive that a command reads, as its flags name it.
 *
 * Owner:    the command, in place. source_close frees everything, and removes the scratch
 *           directory.
 * Thread:   one.
 * Errors:   struct ctl_error. */
#ifndef TOOLS_CTL_BACKUP_SOURCE_H
#define TOOLS_CTL_BACKUP_SOURCE_H

#include "base/error.h"
#include "server/backup/restore/directory.h"
#include "server/backup/restore/play.h"
#include "server/backup/restore/worker_pool.h"
#include "tools/ctl/cli/progress.h"
#include "tools/ctl/cli/run.h"

extern const struct flag source_repository_flag, source_cluster_flag, source_timeline_flag,
    source_keys_flag, source_allow_unverified_flag, source_window_flag;

/* The flags that source_open reads, for CTL_COMMAND_FLAGS. */
#define SOURCE_FLAGS                                                                         \
    &source_repository_flag, &source_cluster_flag, &source_timeline_flag, &source_keys_flag, \
        &source_allow_unverified_flag

enum { SOURCE_PATH_BYTES = 4096 };

struct source {
    struct ctl *ctl;
    struct loop *loop;
    struct repository *handles[PLAY_HANDLES_MAX];
    struct repository *repository; /* the first of them */
    struct backup_keys keys;
    struct catalog catalog;
    struct ctl_progress progress;
    bool includes_tails;             /* see struct play_options */
    uint64_t log_bytes;              /* for the progress */
    struct play_result played;       /* by the last replay */
    uint64_t played_index;           /* up to this entry */
    char scratch[SOURCE_PATH_BYTES]; /* a directory for replayed states; "": not made */
    struct error gap;                /* the changes that source_go_back skipped; unset: none */
    struct error error;
};

/* All handles of the repository. */
struct worker_pool source_worker_pool(const struct source *s);

/* Notes in the repository that the backup was opened and is good. Whoever checks a backup need not
 * be allowed to write to it: then it prints that there is no note. restore_ms as in verification.h.
 */
void source_prove(const struct source *s, uint64_t restore_ms);

uint64_t source_now_ms(void); /* wall clock */

/* Reads --repository, --keys, --allow-unverified, --cluster and --timeline. Warns if the backup
 * cannot be authenticated (server/backup/restore/trust.h). source_close is due in any case. */
bool source_open(struct source *s, struct ctl *ctl, struct ctl_error *ret_error) MUST_USE;
void source_close(struct source *s);

/* Goes on with the line that the present one continues: what was before a restore. *ret_index is
 * the last entry that both have. *ret_found is false if there is no such line, or if --timeline
 * names one. No replay covers the entries between the fork and the child's first base backup: if
 * they may have changed keys, s->gap names them, and the caller must fail or warn. */
bool source_go_back(struct source *s, uint64_t *ret_index, bool *ret_found,
                    struct ctl_error *ret_error) MUST_USE;

/* Checks that an answer of --endpoints comes from the cluster of this archive. */
bool source_cluster_check(const struct source *s, const Etcdserverpb__ResponseHeader *header,
                          struct ctl_error *ret_error) MUST_USE;

/* As in server/backup/restore/recovery_target.h. */
bool source_recovery_target(const char *text, struct recovery_target *ret_target,
                            struct ctl_error *ret_error) MUST_USE;

/* Prints the warnings of plan_warn. */
void source_plan_warn(const struct source *s, const struct plan *plan);

/* Makes s->scratch, an empty directory. The one before is removed. */
bool source_scratch_make(struct source *s, struct ctl_error *ret_error) MUST_USE;

/* Replays the archive up to the moment in the scratch directory. One replay at a time. on_change
 * may be NULL. */
bool source_replay(struct source *s, const struct plan *plan, play_change_fn *on_change,
                   void *owner, struct replay **ret_replay, struct ctl_error *ret_error) MUST_USE;

/* Plays on, to a later moment. */
bool source_play_on(struct source *s, struct replay *replay,
                    const struct recovery_target *recovery_target, play_change_fn *on_change,
                    void *owner, struct ctl_error *ret_error) MUST_USE;

#endif
