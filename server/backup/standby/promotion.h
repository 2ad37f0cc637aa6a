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
 * Owner:    the standby, in place.
 * Thread:   the loop's; the calls are jobs.
 * Errors:   a standby that does not answer is asked again. */
#ifndef SERVER_BACKUP_STANDBY_PROMOTION_H
#define SERVER_BACKUP_STANDBY_PROMOTION_H

#include "base/error.h"
#include "rpc/peer/join.h"
#include "server/node/node.h"

/* peer_join_ask, or the simulator's. */
typedef bool promotion_ask_fn(const char *url, struct wire_filter *filter,
                              const struct peer_join_query *query, uint32_t timeout_ms,
                              struct peer_join_answer *ret_answer, struct error *why);

struct promotion_options {
    struct io *io;
    struct node *node;
    const char *name; /* of this member; borrowed, like the rest */
    const struct membership *initial_members;
    const char *const *members; /* peer URLs in --standby-of */
    size_t member_count;
    uint64_t first_term;
    const struct promotion_point *point;
    bool raises;
    struct wire_filter *filter;
    promotion_ask_fn *ask;
};

struct promotion {
    struct promotion_options options;
    struct io_job job;
    bool is_running;
    uint64_t not_before_ms;
    uint64_t own_id;
    uint64_t cluster_id;
    uint64_t confirmed_id; /* by the last promotion_confirm_begin; 0: none */
    bool has_warned;       /* that no member confirms it */
    bool is_late;          /* the others have founded another cluster, in which it has a place */
    void (*done)(void *owner); /* after each job */
    void *owner;
};

/* Returns when the next turn is needed; UINT64_MAX: the cluster is founded, or a job runs. */
uint64_t promotion_turn(struct promotion *f, uint64_t now_ms);

/* Begins a job that asks whether the member `id` is this standby's place, unless one has ended a
 * moment ago. Returns whether it did. */
bool promotion_confirm_begin(struct promotion *f, uint64_t id, uint64_t now_ms);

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

/* The id of the member that has this standby's URL, and has never started; 0: there is none. */
uint64_t promotion_place(const struct promotion *f, const struct membership *m);

#endif
