/* promotion.h: a promoted standby sends PROMOTE requests to its group, to form a cluster.
 * promotion.c has the steps.
 *
 * The standby that the operator promoted defines the new cluster's history, by its promotion point.
 * The repository may show each standby something different. Therefore:
 *   - another standby keeps its data only if promotion_compare proves that it belongs to that
 *     history. Otherwise it sets the data aside, and joins with an empty log;
 *   - no standby campaigns until its log has reached the promotion point.
 * The first leader thus has the promoted standby's whole log, in whatever order the standbys join.
 *
 * A standby that was down finds itself listed as a member in the log. The repository can show it
 * that log long after the cluster is gone, so it joins only once a running member confirms this. It
 * queries only URLs that the operator has named, and peer TLS authenticates the response. That
 * confirms only an ID, which sibling promotions share, so it always joins with an empty log
 * (server/node/open.c).
 *
 * Owner:    the standby has a late_join in place; it may be freed once is_running is false.
 * Thread:   the loop's; requests are sent in jobs.
 * Errors:   a request that gets no response is retried. */
#ifndef SERVER_STANDBY_PROMOTION_H
#define SERVER_STANDBY_PROMOTION_H

#include "server/standby/role.h"

/* Sends `query` to a peer URL, after adding this standby's name and URLs. Blocks. */
bool promotion_request(const struct role_config *config, const char *url,
                       struct peer_join_query *query, struct peer_join_response *ret_response)
    MUST_USE;

/* Computes the promotion point of this standby, whose whole log must be applied. */
void promotion_point_make(const struct node *node, struct promotion_point *ret_point);

/* Returns NULL if the data that ends at `own` provably belongs to the history of `point`, or else
 * the reason why not. `hash_at_point` is its state hash at the index of `point`, or 0 if
 * unknown. */
const char *promotion_compare(const struct promotion_point *point,
                              const struct promotion_point *own, uint64_t hash_at_point);

/* Checks whether a running cluster lists this standby. Set `config`, and zero the rest. */
struct late_join {
    const struct role_config *config;
    uint64_t not_before_ms;
    bool has_warned; /* that no member confirms the membership */
    bool is_running;
    /* Owned by the job while it runs. */
    struct io_job job;
    uint64_t cluster_id;
    struct peer_history history;
    uint64_t member_id;
    uint64_t confirmed_id; /* by the last job; 0: none */
};

/* Returns the ID of the member that has this standby's URL and has never started, or 0. */
uint64_t late_join_member_id(const struct role_config *config, const struct membership *m);

/* Starts a job that confirms that this standby is member `id`, unless one has just finished.
 * Returns whether it started one. */
bool late_join_confirm_begin(struct late_join *j, uint64_t id, uint64_t now_ms);

#endif
