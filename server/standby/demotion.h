/* demotion.h: turns a member of a superseded cluster into a standby of its successor.
 * demotion.c has the steps.
 *
 * Owner:    the role manager (embedded).
 * Lifetime: demotion_init; demotion_stop before the node closes; demotion_done once it is idle.
 * Thread:   the loop's; the repository is used in jobs.
 * Bounds:   memory: as in final_upload.h.
 * Errors:   failed operations are retried. */
#ifndef SERVER_STANDBY_DEMOTION_H
#define SERVER_STANDBY_DEMOTION_H

#include "server/standby/final_upload.h"
#include "server/standby/role.h"

enum demotion_state {
    DEMOTION_WATCHING,    /* for a cluster that supersedes this member's */
    DEMOTION_UPLOADING,   /* from its store, while it is still a member */
    DEMOTION_HALTED,      /* its log is final; it uploads the rest and saves the role */
    DEMOTION_RECORDING,   /* it writes the demotion record and restarts */
    DEMOTION_WITHDRAWING, /* an initial member that lost a promotion; it has nothing to upload */
};

struct demotion {
    const struct role_config *config;
    enum demotion_state state;
    bool joins_late; /* START_LATE_JOIN */
    struct repository_job job;
    struct role_change change;
    uint64_t leaderless_ms; /* when the leader was lost; 0: there is a leader */
    uint64_t opened_ms;
    uint64_t scanned_ms;
    uint64_t cluster_id;
    struct lineage own;     /* of node_lineage_required, or only the history */
    struct lineage resumed; /* what `own` was before an interrupted demotion; history 0: none */
    uint64_t term;          /* in the epoch of this member's cluster; 0: it has seen none */
    bool has_own_log;       /* otherwise `term` is all that it knows of that epoch */
    struct final_upload upload;
    /* Results of the job. */
    bool is_superseded;           /* false after a failure */
    struct lineage_pos successor; /* the start of the successor cluster */
};

void demotion_init(struct demotion *d, const struct role_config *config, enum demotion_state state,
                   bool joins_late);
void demotion_turn_end(struct demotion *d, uint64_t now_ms);
/* See role_manager_why_member. */
const char *demotion_why_pending(const struct demotion *d);
void demotion_stop(struct demotion *d);
bool demotion_is_idle(const struct demotion *d);
void demotion_done(struct demotion *d);

#endif
