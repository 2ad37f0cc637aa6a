/* prefer.h: transfers leadership to a member that is demonstrably better, by the measurements of
 * measure.h or by --leader-priority, and away from a member in maintenance.
 *
 * Owner: the node. Thread: the event loop. */
#ifndef SERVER_CLUSTER_PREFER_H
#define SERVER_CLUSTER_PREFER_H

#include "server/node/replica/module.h"
#include "state/members/membership.h"

/* On the leader: whether this is another voter that is healthy and not in maintenance. Its
 * state must not differ from the leader's either, unless that is the one in doubt. */
bool node_prefer_is_eligible(const struct node *node, const struct membership_member *member);

/* On the leader: false if this member would have to hand back because of its broken links. */
bool node_prefer_serves_as_many(const struct node *node, uint64_t member);

/* Reports that an operator has requested a transfer. That ends the wait between transfers, and the
 * target is not replaced for speed until its measurements change. */
void node_prefer_on_request(struct node *node, uint64_t to);

/* Reports that client connections are being shed. A flood slows the event loop without making any
 * requests, and must not be mistaken for a lack of CPU. */
void node_prefer_on_flood(struct node *node);

/* What a transfer would gain. */
enum prefer_gain {
    PREFER_RANK,    /* nothing that the voters' clients would notice */
    PREFER_SPEED,   /* faster writes */
    PREFER_SERVICE, /* a healthy majority is not served without it */
};

/* A further condition for a successor, polled five times a second while there is one. It does not
 * hold up a leader that is in maintenance or has a hung disk. */
typedef bool node_prefer_condition_fn(void *owner, uint64_t member, enum prefer_gain gain);
void node_prefer_set_condition(struct node *node, node_prefer_condition_fn *fn,
                               void *owner); /* NULL: none */

extern const struct node_module node_prefer_module;

#endif
