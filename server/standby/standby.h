/* standby.h: an asynchronous, read-only replica of another cluster, which can be promoted.
 *
 * A standby follows that cluster's archive, with about a second of lag. If members are configured,
 * it streams the log from one of them instead (log_receiver.h). It therefore keeps up if either
 * source is unreachable, and the cluster never waits for it. It serves serializable reads and
 * watches. standby_promote turns it into a cluster, together with the rest of its group
 * (promotion.h). Until then, the standbys of a group replicate independently.
 *
 * Owner:    the role manager (role_manager.h), which also sets its lifetime.
 * Thread:   the loop's. The repository is used only in jobs.
 * Bounds:   memory: one segment per source, and two while one is being read.
 * Errors:   failed operations are retried, and reported by standby_status. */
#ifndef SERVER_STANDBY_STANDBY_H
#define SERVER_STANDBY_STANDBY_H

#include "backup/format/heartbeat.h"
#include "proto/readiness.h"
#include "server/node/node.h"

struct standby;

struct standby_status {
    uint64_t index;     /* of the newest applied entry */
    uint64_t wall_ms;   /* when that was proposed; 0: nothing was read since startup */
    uint64_t quiet_ms;  /* since it last caught up with a source; UINT64_MAX: never */
    uint64_t behind_ms; /* the same, or since startup if it has never caught up */
    uint64_t silent_ms; /* how long the repository has been silent (silence.h); 0: it is not */
    bool is_promoted;   /* it is reading the rest of the archive before it forms a cluster */
    const char *member; /* the peer URL of the member that it follows; "": none */
    const char *members_error;  /* why it follows no member; "": it does, or is not trying */
    const char *last_error;     /* why it cannot follow the archive; "": it can */
    bool lacks_key;             /* that error is about --backup-keys, not the repository */
    uint64_t lease_wait_ms;     /* until the old cluster's lease expires; 0: it is not waiting */
    const char *refusal;        /* why its last promotion was abandoned; "": it was not */
    uint32_t timeline_in_doubt; /* a record that it has sent, and that may yet be stored; 0: none */
    bool is_checking;           /* standby_check_promotion has no result yet */
    const char *check_error;    /* the last result of that check; "": it passed */
    struct heartbeat check_heartbeat; /* the cluster's newest, according to that check */
    struct readiness_report readiness;
    const char *readiness_error; /* the details, if it cannot be promoted; otherwise "" */
    bool is_polling_group;       /* standby_poll_group has no result yet */
    const char *streaming_standby; /* the last result: its name; "": none */
};
struct standby_status standby_status(const struct standby *s);

/* Starts a dry run of a promotion (readiness.h). standby_status reports the result. */
void standby_check_promotion(struct standby *s, const char *instead_of);

/* Starts looking for another standby of the group that a member streams to (group_streams.h). */
void standby_poll_group(struct standby *s);

/* Whether the standby has applied the log up to `fence`, where a switchover stopped writes, and
 * writes are still stopped. fence.term only serves to check that it is the same cluster (epoch.h).
 */
bool standby_has_fence(const struct standby *s, struct raft_pos fence);

/* What the repository shows about the primary. The fields are those of the message Liveness. */
struct standby_liveness {
    uint64_t read_age_ms;
    uint64_t alive_age_ms;
    uint32_t timeout_ms;
    bool is_silent;
    bool has_lease;
    bool is_fenced;
    const char *error; /* valid until the next turn */
};

/* Returns what is known, and keeps that up to date for the next few seconds (liveness.h). */
struct standby_liveness standby_observe(struct standby *s);

struct standby_promotion {
    struct raft_pos fence; /* of a switchover, which the standby must reach; zero: none */
    /* If false, the revision jumps by 10^9, because clients may have seen lost revisions. */
    bool keeps_revisions;
    /* Do not wait for an archive that fails or hangs; entries that only it has are lost. */
    bool without_archive;
    /* Unless the old cluster is fenced, it must have stayed silent since standby_observe found it
     * so, and it must have a lease. */
    bool requires_silence;
    bool requires_lease;
    const char *instead_of; /* a standby that was promoted earlier but never came up; "": none */
    /* Authorised again once the rest of the archive is applied. The name is copied. */
    struct node_caller caller;
};

/* Reads the rest of the archive, and restarts the process to form a cluster with the rest of the
 * group. If another standby was promoted first, this one keeps following. Fails if the
 * standby has diverged from the cluster.
 *
 * Until its timeline record is stored, the promotion depends on standby_renew (order.h). A
 * switchover is aborted by the old cluster, whose record then competes with this standby's
 * (state/machine/succession.h). */
void standby_promote(struct standby *s, const struct standby_promotion *promotion);
void standby_renew(struct standby *s);

#endif
