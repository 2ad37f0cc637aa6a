/* promotion.h: a standby that becomes a cluster calls the others of its group to it.
 *
 * Each of them takes the rest of the archive, restarts, and then votes with this one
 * (server/cluster/force.c). They are asked again until the cluster is founded, since one may be
 * away. If they have founded one without this standby, they tell it so.
 *
 * The standby that the operator promoted defines the new cluster's history, by its promotion point.
 * The repository may show each standby something else, and a term and index do not identify an
 * entry across restores (server/members/era.h). So:
 *   - another standby keeps its data only if promotion_compare proves that it is of that history.
 *     Otherwise it sets the data aside, and joins with an empty log;
 *   - none campaigns until its log has reached the point.
 * The first leader thus has all of the promoted standby's log, in whatever order they come.
 *
 * A standby that was away finds its place in the log. The repository can show it that log long
 * after the cluster is gone, so it takes the place only once a running member confirms it. It asks
 * only at URLs that the operator has named, and peer TLS authenticates the response. That confirms
 * an ID, which sibling promotions share, so it always joins with an empty log (server/node/open.c).
 *
 * Owner:    the standby has a late_join in place; it may be freed once is_running is false.
 * Thread:   the loop's; the calls are jobs.
 * Errors:   a standby that does not answer is asked again. */
#ifndef SERVER_BACKUP_STANDBY_PROMOTION_H
#define SERVER_BACKUP_STANDBY_PROMOTION_H

#include "base/error.h"
#include "server/backup/standby/role.h"

/* Sends `query` to a peer URL, after adding this standby's name and URLs. Blocks. */
bool promotion_ask(const struct role_config *config, const char *url, struct peer_join_query *query,
                   struct peer_join_response *ret_answer) MUST_USE;

/* The first term of a promotion without a claim. Standbys that are promoted at the same time get
 * the same one only if they have the same data. Terms are public, so no state hash goes into it. */
uint64_t promotion_term_without_claim(const struct membership *initial_members,
                                      const struct promotion_point *point);

/* The point of this standby, whose whole log must be applied. */
void promotion_point_make(const struct node *node, const char *timeline,
                          struct promotion_point *ret_point);

/* Returns NULL if the data that ends at `own` is provably of the history of `point`, or else why it
 * is not. `hash_at_point` is its state hash at the index of `point`; 0: not known. */
const char *promotion_compare(const struct promotion_point *point,
                              const struct promotion_point *own, uint64_t hash_at_point);

/* Asks running members whether their cluster lists this standby. Set `config`, and zero the rest.
 */
struct late_join {
    const struct role_config *config;
    uint64_t not_before_ms;
    bool has_warned; /* that no member confirms it */
    bool is_running;
    /* Owned by the job while it runs. */
    struct io_job job;
    uint64_t cluster_id;
    uint64_t member_id;
    uint64_t confirmed_id; /* by the last job; 0: none */
};

/* The ID of the member that has this standby's URL and has never started; 0: there is none. */
uint64_t late_join_member_id(const struct role_config *config, const struct membership *m);

/* Begins a job that asks whether this standby is the member `id`, unless one has just ended.
 * Returns whether it did. */
bool late_join_confirm_begin(struct late_join *j, uint64_t id, uint64_t now_ms);

#endif
