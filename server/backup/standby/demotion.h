/* demotion.h: a member whose cluster is superseded becomes a standby of the cluster that has taken
 * over.
 *
 * With --standby-of, each member looks in the archive when writes are refused (MACHINE_ALARM_MOVED)
 * or when it has no leader, and for a while after its start. If another cluster has taken over, it
 * first stores the tail of its log (server/backup/format/tail.h). Then it changes its role.
 *
 * Owner:    the standby, in place.
 * Thread:   the loop's; the repository is used in jobs.
 * Bounds:   memory: a segment.
 * Errors:   what fails is tried again. */
#ifndef SERVER_BACKUP_STANDBY_DEMOTION_H
#define SERVER_BACKUP_STANDBY_DEMOTION_H

#include "base/error.h"
#include "server/backup/archiver/archive.h"
#include "server/backup/format/segment.h"
#include "server/backup/format/stored.h"

struct demotion_options {
    struct io *io;
    struct node *node;
    uint64_t election_timeout_ms;
};

struct demotion {
    struct demotion_options options;
    uint64_t not_before_ms;
    uint64_t leaderless_ms; /* since then; 0: there is a leader */
    uint64_t opened_ms;
    uint64_t looked_ms;
    struct timeline_id timeline; /* that the state names; after a start, it may be an old one */
    struct history_id history;   /* of node_history_floor */
    uint64_t last_term;          /* of the newest entry in the log */
    struct raft_entry *entries;  /* of the log that the archive may lack; with references */
    size_t entry_count;
    uint64_t term_before; /* of the entry before them; 0: not known */
    bool has_rest;        /* and there are more behind them */
    uint64_t next_index;  /* the archive has those before this one */
    /* What the job has found. */
    struct segment tail;          /* the last part that was stored; last.index 0: none */
    bool is_superseded;           /* and the entries are saved; false after a failure */
    struct history_pos successor; /* the start of the cluster that has taken over */
};

/* Whether to look now. Otherwise *ret_wake_ms is when to ask again. */
bool demotion_is_due(struct demotion *l, uint64_t now_ms, uint64_t *ret_wake_ms);

/* In a job. False: the repository has failed. */
bool demotion_look(struct demotion *l, struct repository *r, struct error *detail);

/* After the job. True: this member may leave its cluster. */
bool demotion_end(struct demotion *l, uint64_t now_ms);

#endif
