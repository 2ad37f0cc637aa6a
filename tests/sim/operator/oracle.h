/* oracle.h: decides whether a run of the random operator had split brain, or lost data silently.
 *
 * It sees only what clients were told, what the operator did and was told, and which faults were
 * injected. Each write is a compare-and-swap that names its predecessor, so all writes form a tree,
 * and the contents of any copy of the data must be a path from its root. A response identifies its
 * cluster by the epoch of its Raft term or, in the first epoch, by the first write on its path.
 *
 * A write is *confirmed* if the cluster has a lease, or its site has had a healthy repository for
 * ORACLE_NOTICE_US. The *primary* is the last cluster that began to acknowledge confirmed writes.
 *
 * 1. A former primary never acknowledges a confirmed write. A new one needs a reason: a switchover,
 *    a promotion with --force or --without-archive, any other promotion, restore or forced restart
 *    while the primary was silent, or a flag that names the primary's timeline. Without that flag,
 *    it must fork from the primary.
 * 2. A restore, promotion or switchover that succeeds has the data that it reports. A write that
 *    the primary has had time to archive survives, unless the operator chose an earlier state.
 * 3. An acknowledged write is in the final state, or `standby lost` lists it.
 * 4. Within one tree and cluster ID, no two writes have the same revision.
 *
 * These are the only exceptions:
 * - Without a lease, other clusters may write for ORACLE_NOTICE_US after a new primary's first
 *   write, and for as long as their writes are not confirmed. A restored or bootstrapped cluster
 *   that has never reached the repository may not write at all.
 * - A forced or promoted cluster that has not reached the repository may reuse revisions, and its
 *   writes disappear with its disks. --keep-revisions may reuse revisions too.
 * - A rollback of the repository may lose earlier writes of other clusters than the final one. If
 *   it removes a timeline record, new primaries need no reason, former ones may return twice,
 *   revisions may be reused, leases no longer apply, and writes may disappear with their disks.
 *   A cluster that is then bootstrapped is unrelated to those whose records were removed,
 *   and neither fences the other (I13) or lists its writes. A `standby lost` that fails may omit
 *   the writes of a cluster whose record was removed.
 * - A `standby lost` that fails may omit unarchived writes of a cluster whose member has since been
 *   wiped, forced or removed by a forced one, and anything after a prune has removed a base backup.
 *
 * Owner:  the world (embedded).
 * Errors: a violation fails the run (sim_fail). */
#ifndef TESTS_SIM_OPERATOR_ORACLE_H
#define TESTS_SIM_OPERATOR_ORACLE_H

#include "tests/sim/sim.h"

enum {
    ORACLE_HEARTBEAT_TIMEOUT_MS = 4000, /* --backup-heartbeat-timeout */
    ORACLE_NOTICE_US = 2500000,         /* two checks of the chain, and an entry */
    ORACLE_SILENCE_US = 2000000,        /* a cluster with shorter pauses cannot look lost */
    ORACLE_ARCHIVED_US = 5000000,       /* the recovery point of a healthy cluster */
    ORACLE_WRITES_MAX = 1 << 15,
    ORACLE_CLUSTERS_MAX = 256,
    ORACLE_PERMITS_MAX = 512,
};

#define ORACLE_KEY_PREFIX "w/"
#define ORACLE_KEY_FORMAT ORACLE_KEY_PREFIX "%05u"

/* Write 0 is the empty store, and the root of the tree. */
struct oracle_write {
    uint32_t parent;
    uint32_t first;   /* on its path, after the root */
    int64_t revision; /* 0: it has not been seen */
    uint64_t sent_us;
    uint64_t acked_us;
    struct oracle_cluster *cluster; /* that acknowledged it; NULL: none with the cluster ID */
    bool is_recorded;               /* that cluster must have had a timeline record by then */
    bool is_archived;
};

/* What `backup status` shows about a cluster. */
struct oracle_timeline {
    uint32_t number; /* 0: it is not current */
    uint64_t history;
};

struct oracle_cluster {
    uint64_t epoch;
    uint32_t base;  /* the parent of its first acknowledged write */
    uint32_t last;  /* its newest one */
    uint32_t hosts; /* bit mask of those that have acknowledged writes */
    uint64_t began_us;
    uint64_t primary_us; /* when it last became the primary; 0: never */
    uint64_t healthy_us; /* of its last write with a healthy repository */
    uint64_t live_us;    /* since when such writes have not paused */
    uint64_t wiped_us;   /* when one of its hosts last lost its disk */
    uint64_t forced_us;  /* when one of them was last forced, or removed by a forced one */
    uint64_t erased_us;  /* when a rollback first removed its timeline record; 0: never */
    uint32_t returns;    /* how often it may still become the primary again */
    struct oracle_timeline timeline;
};

enum oracle_permit_kind {
    PERMIT_PROMOTION,  /* supersedes a live cluster */
    PERMIT_RECOVERY,   /* a restore, a forced restart, or a promotion that checks the heartbeat */
    PERMIT_REWIND,     /* gives up archived writes */
    PERMIT_SUPERSEDE,  /* `value` is a timeline's number */
    PERMIT_START_OVER, /* `value` is a history ID */
};

/* Something that the operator asked of a host. */
struct oracle_permit {
    enum oracle_permit_kind kind;
    uint32_t host;
    uint64_t value;
    uint64_t from_us;
    uint64_t until_us; /* UINT64_MAX: it may still take effect */
};

struct oracle {
    struct sim *sim;
    bool has_lease;
    uint64_t cluster_id;
    struct oracle_timeline (*timeline_find)(void *owner, uint64_t epoch);
    void *owner;
    /* The rest is initially zero. */
    bool keeps_revisions; /* the operator has used that flag */
    bool is_pruned;
    bool has_lost_records;
    uint64_t rolled_back_us;
    uint64_t emptied_us;            /* when a rollback last removed every timeline record */
    struct oracle_cluster *primary; /* NULL: none yet */
    uint32_t archived;              /* the primary's newest write that must be in the archive */
    uint32_t overlap_count;         /* writes by other clusters that an exception allowed */
    uint32_t write_count;
    uint32_t cluster_count;
    uint32_t permit_count;
    struct oracle_write writes[ORACLE_WRITES_MAX];
    struct oracle_cluster clusters[ORACLE_CLUSTERS_MAX];
    struct oracle_permit permits[ORACLE_PERMITS_MAX];
};

/* ---- clients ---- */

/* Returns the number of a new write, which takes effect only directly after `parent`. */
uint32_t oracle_write_begin(struct oracle *o, uint32_t parent);

struct oracle_ack {
    uint32_t write;
    uint32_t host;
    uint64_t cluster_id;
    uint64_t term;
    int64_t revision;
    uint64_t healthy_us; /* since when its site has had a healthy repository; UINT64_MAX: not now */
    bool needs_record;   /* its data is blank or restored, and it has been cut off ever since */
};

void oracle_on_ack(struct oracle *o, const struct oracle_ack *ack);

/* ---- the operator ---- */

void oracle_permit(struct oracle *o, enum oracle_permit_kind kind, uint32_t host, uint64_t value);
void oracle_on_force(struct oracle *o, uint32_t host);
/* The host has exited, because a forced member has removed it. */
void oracle_on_removal(struct oracle *o, uint32_t host);
void oracle_on_wipe(struct oracle *o, uint32_t host);
/* `current` is the number of the newest timeline record that remains. */
void oracle_on_rollback(struct oracle *o, bool loses_records, uint32_t current);

/* ---- checks ---- */

/* The writes in a copy of the data, in the order of their keys. */
struct oracle_state {
    uint32_t count;
    uint32_t last; /* 0: none */
};

/* Adds the next key of a copy, and checks that it continues the path. */
void oracle_state_add(struct oracle *o, struct oracle_state *state, struct slice key,
                      int64_t revision);

/* Checks a restore that reported `revision`. `is_latest`: it had no target and no warnings. */
void oracle_check_restore(struct oracle *o, const struct oracle_state *state, int64_t revision,
                          bool is_latest);

/* Checks that the path to `last` includes the write that has this revision, if there is one. */
void oracle_check_reaches(struct oracle *o, uint32_t last, int64_t revision);

/* Checks the output of `standby lost` against the final state. Returns how many acknowledged writes
 * that state lacks. */
uint32_t oracle_check_lost(struct oracle *o, uint32_t last, const char *listing, bool is_complete);

/* Whether `write` is on the path to `last`. */
bool oracle_includes(const struct oracle *o, uint32_t last, uint32_t write);

/* Whether the primary is acknowledging writes, and has been for this long. */
bool oracle_is_live(const struct oracle *o, uint64_t for_us);

#endif
