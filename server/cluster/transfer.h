/* transfer.h: leadership transfer on request. */
#ifndef SERVER_CLUSTER_TRANSFER_H
#define SERVER_CLUSTER_TRANSFER_H

#include "server/node/node.h"
#include "server/node/replica/module.h"

/* A leadership transfer (etcd's MoveLeader). `done` is called exactly once, unless cancelled, and
 * may run inside node_transfer. */
struct node_transfer {
    uint64_t to;
    bool is_essential; /* this leader cannot serve, so node_transfer_is_risky does not prevent it */
    void (*done)(struct node_transfer *transfer, enum etcd_error error);
    /* Internal. */
    struct node *node; /* NULL: not in progress */
    struct timer timer;
    struct list link;
};
void node_transfer(struct node *node, struct node_transfer *transfer);
void node_cancel_transfer(struct node *node, struct node_transfer *transfer);

/* Returns how long this target may need to catch up, by its measured link and disk. */
uint32_t node_transfer_extra_ms(const struct node *node, uint64_t to);

/* Whether the leader depends on the witness. Its vote holds for this term only, so a transfer would
 * stop the cluster if the successor could not reach it. */
bool node_transfer_is_risky(const struct node *node);

extern const struct node_module node_transfer_module;

#endif
