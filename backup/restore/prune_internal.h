/* prune_internal.h: shared by prune.c, which prunes one timeline, the files that find its policy
 * and its restore points, and prune_ended.c, which goes through the ended timelines. */
#ifndef BACKUP_RESTORE_PRUNE_INTERNAL_H
#define BACKUP_RESTORE_PRUNE_INTERNAL_H

#include "backup/format/meta.h"
#include "backup/restore/expired_log.h"
#include "backup/restore/prune.h"

/* What is kept of a timeline that ended before the window, besides its restore points. */
struct prune_ended {
    const struct retention_base *bases; /* those with is_kept; the first ones of the catalog */
    size_t base_count;
    bool is_needed; /* if not, and nothing else is kept, the way to its fork is removed too */
};

struct prune {
    const struct prune_options *options;
    struct catalog *catalog;
    struct prune_result result;
    struct retention_base *bases; /* as in the catalog */
    struct retention_restore_point *restore_points;
    size_t restore_point_count;
    uint64_t restore_point_sum;
    const struct prune_ended *ended; /* NULL: the timeline has a window */
    uint64_t incident_ms;            /* the window reaches back before this; 0: no incident */
    struct retention_rules rules;
    struct meta policy;
    bool has_unsaved_policy;
    uint64_t end_ms;        /* of the window */
    uint64_t stored_end_ms; /* when the store received the newest file; 0: unknown or ignored */
    uint64_t fork_index; /* where the current timeline's history leaves this one; 0: it does not */
    bool has_parent;
    uint64_t begin_ms; /* of the window */
    uint64_t
        lead_in_index;   /* restore points need the log before the first base backup up to here */
    uint64_t base_bytes; /* of the expired base backups */
    struct expired_log expired;
    struct meta run;      /* the record of the last one, which becomes that of this one */
    uint64_t began_ms;    /* of the timeline */
    uint64_t floor_limit; /* expired log from this entry on was left alone */
    struct error *error;
};

static inline bool repository_failed(struct prune *p)
{
    return repository_explain(p->catalog->repository, p->error);
}

static inline bool catalog_failed(struct prune *p)
{
    return error_copy(p->error, p->catalog->error);
}

bool prune_restore_points_find(struct prune *p) MUST_USE;
/* Restore points come and go, so their number does not show a change. */
uint64_t prune_restore_points_sum(const struct restore_point *points, size_t count);

bool prune_policy_find(struct prune *p) MUST_USE;
bool prune_policy_save(struct prune *p, enum repository_err tolerated) MUST_USE;

/* Like prune_run. The catalog has all base backups; none: an interrupted removal is completed. */
bool prune_run_ended(const struct prune_options *options, const struct prune_ended *ended,
                     struct prune_result *ret_result, struct error *error) MUST_USE;

#endif
