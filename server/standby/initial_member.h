/* initial_member.h: the role of a promoted standby until its group has formed the new cluster.
 *
 * It keeps sending PROMOTE requests to its group (promotion.h), since some standbys may be down.
 * It reverts to a standby if they have formed a cluster without it, or if a rival promotion wins.
 *
 * Owner:    the role manager (embedded).
 * Lifetime: initial_member_init; initial_member_stop before the node closes; it may be freed once
 *           it is idle.
 * Thread:   the loop's; requests are sent in a job.
 * Errors:   a request that gets no response is retried. */
#ifndef SERVER_STANDBY_INITIAL_MEMBER_H
#define SERVER_STANDBY_INITIAL_MEMBER_H

#include "base/log_limit.h"
#include "server/standby/role.h"

enum initial_member_state {
    INITIAL_MEMBER_FORMING,
    INITIAL_MEMBER_WITHDRAWING, /* it has decided to restart as a standby */
};

struct initial_member {
    const struct role_config *config;
    enum initial_member_state state;
    struct promotion_plan plan; /* as loaded: the first term and the promotion point */
    struct role_change change;
    uint64_t not_before_ms; /* for the next round of requests */
    struct log_limit refusals;
    bool is_sending;
    /* Owned by the job while is_sending. */
    struct io_job job;
    uint64_t member_id;
    struct peer_history history;
    struct error refusal; /* the last one of this round */
    bool is_late;         /* the others have formed another cluster, which lists this standby */
};

void initial_member_init(struct initial_member *m, const struct role_config *config,
                         const struct promotion_plan *plan);

/* Returns true once the cluster has formed. The role is then finished and idle. */
bool initial_member_turn_end(struct initial_member *m, uint64_t now_ms);

void initial_member_stop(struct initial_member *m);
bool initial_member_is_idle(const struct initial_member *m);

#endif
