/* standby.h: a copy of another cluster, which can take its place.
 *
 * A standby follows the archive of that cluster, about a second behind. If it knows the members, it
 * reads from one of them instead, as long as one answers (log_receiver.h). So it goes on if either
 * of the two is away, and the cluster never waits for it. It serves serializable reads and watches.
 * standby_promote makes it a cluster of its own, together with the others of its group
 * (promotion.h). Each of the group follows by itself, so any of them is enough until then.
 *
 * Owner:    the role driver (role_driver.h), which also sets its lifetime.
 * Thread:   the loop's. The repository is used in jobs only.
 * Bounds:   memory: a segment from each source, twice while it is read.
 * Errors:   what fails is tried again; standby_status shows it. */
#ifndef SERVER_BACKUP_STANDBY_STANDBY_H
#define SERVER_BACKUP_STANDBY_STANDBY_H

#include "server/node/node.h"

struct standby;

struct standby_status {
    uint64_t index;     /* of the newest entry that is applied */
    uint64_t wall_ms;   /* when that was proposed; 0: nothing was read since the start */
    uint64_t quiet_ms;  /* since it last had all that a source had; UINT64_MAX: not yet */
    uint64_t behind_ms; /* the same; since the start if it has not been yet */
    bool is_promoted;   /* it takes what the archive still has, and becomes a cluster then */
    const char *member; /* the peer URL of the one that it follows; "": it follows none */
    const char *members_trouble; /* why it follows none; "": it does, or does not try */
    const char *trouble;         /* with the archive; "": none */
    const char *refusal;         /* why its last promotion was given up; "": it was not */
    bool is_checking;            /* standby_check_claim has no result yet */
    const char *obstacle;        /* its last result; "": it found nothing */
};
struct standby_status standby_status(const struct standby *s);

/* Starts looking for what would keep a promotion from taking its claim (claim_check), without
 * changing anything. standby_status has the result. */
void standby_check_claim(struct standby *s, const char *instead_of);

/* Whether the standby has applied the log up to `fence`, the position at which a planned switch
 * stopped writes, and they are still stopped. The term only identifies the cluster (era.h). */
bool standby_has_fence(const struct standby *s, struct raft_pos fence);

struct standby_promotion {
    struct raft_pos fence;  /* of a planned switch, which the standby must reach. Zero: none */
    bool keeps_revisions;   /* otherwise they begin 1,000,000,000 higher: clients may have seen some
                             * that are lost */
    bool without_archive;   /* it does not wait for one that does not answer: what only that has is
                             * lost */
    const char *instead_of; /* a standby that was promoted before, and never came up; "": none */
    /* Authorised again once the rest of the archive is applied. The name is copied. */
    struct node_caller caller;
};

/* Reads the rest of the archive, and restarts the process as a member of a cluster with the others
 * of the group. If another standby was promoted before (claim.h), this one goes on following.
 * One whose state differs from the cluster's refuses. */
void standby_promote(struct standby *s, const struct standby_promotion *promotion);

/* Withdraws a pending promotion. After true, only a new promotion can make this standby a cluster.
 * False proves nothing: none was pending, it is too late, or a job is running (try again). */
bool standby_cancel_promotion(struct standby *s) MUST_USE;

#endif
