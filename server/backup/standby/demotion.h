/* demotion.h: turns a member of a superseded cluster into a standby of its successor.
 *
 * With --standby-of, each member checks the archive while writes are refused (MACHINE_ALARM_MOVED),
 * while it has no leader, and for a while after startup. If its cluster is superseded, it stores
 * the tail of its log (server/backup/format/tail.h) and then changes its role.
 *
 * Owner:    the role manager (embedded).
 * Lifetime: demotion_init; demotion_stop before the node closes; demotion_done once it is idle.
 * Thread:   the loop's; the repository is used in jobs.
 * Bounds:   memory: one segment.
 * Errors:   failed operations are retried. */
#ifndef SERVER_BACKUP_STANDBY_DEMOTION_H
#define SERVER_BACKUP_STANDBY_DEMOTION_H

#include "server/backup/format/segment.h"
#include "server/backup/standby/role.h"

enum demotion_state {
    DEMOTION_WATCHING, /* for a cluster that supersedes this member's */
    DEMOTION_DEMOTING, /* it is about to restart as a standby */
};

struct demotion {
    const struct role_config *config;
    enum demotion_state state;
    struct repository_job job;
    struct role_change change;
    uint64_t leaderless_ms; /* when the leader was lost; 0: there is a leader */
    uint64_t opened_ms;
    uint64_t scanned_ms;
    struct timeline_id timeline; /* from the slot; may be outdated after a restart */
    struct lineage own;          /* of node_lineage_required */
    uint64_t last_term;          /* of the newest entry in the log */
    struct raft_entry *entries;  /* that the archive may lack; referenced */
    size_t entry_count;
    uint64_t term_before; /* of the entry before them; 0: unknown */
    bool has_more;        /* more entries follow them */
    uint64_t next_index;  /* the archive has all entries before this one */
    /* Results of the job. */
    struct segment tail;          /* the last part that was stored; last.index 0: none */
    bool is_superseded;           /* and the entries are saved; false after a failure */
    struct lineage_pos successor; /* the start of the successor cluster */
};

void demotion_init(struct demotion *d, const struct role_config *config, enum demotion_state state);
void demotion_turn_end(struct demotion *d, uint64_t now_ms);
void demotion_stop(struct demotion *d);
bool demotion_is_idle(const struct demotion *d);
void demotion_done(struct demotion *d);

#endif
