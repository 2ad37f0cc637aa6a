/* measure.h: times this member's disk and links, and exchanges the figures with the other members.
 *
 * Each member pings the others every MEASURE_INTERVAL_MS on the urgent connection, and each ping
 * carries the sender's figures. A figure is the 80th percentile of the last MEASURE_SAMPLES. Pings
 * cross TCP, so packet loss appears as delay. An unanswered ping or an unfinished write counts with
 * its age, and a link without a reply for an election timeout (at least a second) is broken.
 *
 * Owner: the node. Thread: the event loop. Bounds: fixed tables for RAFT_MEMBERS_MAX members. */
#ifndef SERVER_CLUSTER_MEASURE_H
#define SERVER_CLUSTER_MEASURE_H

#include "server/node/replica/module.h"
#include "state/members/placement.h"

enum { MEASURE_INTERVAL_MS = 200, MEASURE_SAMPLES = 15 };

/* Returns the 80th percentile of the samples, and their maximum. */
uint32_t measure_percentile_us(const uint32_t samples_us[MEASURE_SAMPLES], uint32_t *ret_peak_us);

/* Returns the members of the current configuration, sorted by ID, with the figures that this member
 * knows. If the two ends of a link disagree, it has the worse figure. Works on any member. */
void node_measure_matrix(const struct node *node, struct placement_matrix *ret_matrix);

/* Whether the link to the member works, judging only from this end. */
bool node_measure_hears(const struct node *node, uint64_t member);

/* Returns when we sent the last ping that the member has answered; 0: none. Urgent messages from
 * before then have either arrived or been lost. Returns the current time if we do not ping it. */
uint64_t node_measure_answered_ms(const struct node *node, uint64_t member);

/* Returns the times of all pings that the member has answered within MEASURE_SAMPLES intervals, or
 * NULL if we do not ping it. Valid until the end of the turn. */
const struct histogram *node_measure_round_trips(const struct node *node, uint64_t member);

/* Returns the sum of the shortest recent round trips of this member's links. Unlike the figures, it
 * tells distance from loss. */
uint64_t node_measure_distance_us(const struct node *node);

/* Whether the median round trips to a majority are not demonstrably slower than `us`. */
bool node_measure_majority_is_near(const struct node *node, uint64_t us);

/* Returns how late the event loop runs its timers, because it is busy or short of CPU. */
uint32_t node_measure_lag_us(const struct node *node, uint32_t *ret_peak_us);

/* Pings all members now, and returns the sequence number of that round. */
uint64_t node_measure_ping(struct node *node);

/* Whether a majority of the voters has answered that round or a later one. */
bool node_measure_majority_has_answered(const struct node *node, uint64_t seq);

/* Returns the time of the next round of pings, so that other timers can share its wakeup. */
uint64_t node_measure_next_ms(const struct node *node);

/* Returns for how long writes have been waiting for a disk that makes no progress. */
uint64_t node_measure_waiting_us(const struct node *node);

/* The last leadership transfer that affects later ones (prefer.c). Pings spread the record with the
 * highest serial number, so that the next leader inherits it. */
struct node_last_move {
    uint64_t serial;
    uint64_t wait_ms;      /* the length of the wait that it began; 0: none */
    uint64_t until_ms;     /* when that ends, on this member's clock */
    uint64_t requested_to; /* the target, if an operator chose it; otherwise 0 */
};
struct node_last_move *node_measure_last_move(struct node *node);

extern const struct node_module node_measure_module;

#endif
