/* group_check.h: checks that the standby's group could form a cluster, for readiness.h.
 *
 * The standby polls the rest of its group. Each of them reports its position in a request of its
 * own, which proves that both directions work. The check passes once a majority, including this
 * standby, has applied what this one had when the check began and has disk space, unless the data
 * fills the quota of any of them.
 *
 * Owner:    the readiness check (embedded). Set `config`, and zero the rest.
 * Lifetime: it may be freed once is_sending is false.
 * Thread:   the loop's; requests are sent in jobs.
 * Bounds:   a check ends within GROUP_CHECK_MS and one round of requests. */
#ifndef SERVER_STANDBY_GROUP_CHECK_H
#define SERVER_STANDBY_GROUP_CHECK_H

#include "server/standby/role.h"

enum { GROUP_CHECK_MS = 20000 };

struct group_check {
    const struct role_config *config;
    bool is_checking;
    struct error result;    /* of the last check; unset: it passed */
    bool exceeds_quota;     /* that is why it failed */
    struct raft_pos wanted; /* what the others must have applied */
    uint64_t began_ms;
    uint64_t poll_ms; /* time of the next round */
    /* By position in the group: what had been received before the check, and has been answered. */
    uint64_t reports_before[RAFT_MEMBERS_MAX];
    uint64_t polls_answered[RAFT_MEMBERS_MAX];
    bool is_sending;
    /* Owned by the job while it runs. */
    struct io_job job;
    struct peer_join_query query;
    bool is_recipient[RAFT_MEMBERS_MAX];
    bool is_reached[RAFT_MEMBERS_MAX]; /* by the last poll */
};

/* Starts a check, or starts it again. */
void group_check_begin(struct group_check *c);

/* Advances the check. If `may_join`, it also answers the polls of other standbys. */
void group_check_turn_end(struct group_check *c, bool may_join);

#endif
