/* fair_queue.h: hierarchical round-robin scheduling.
 *
 * A queue is a tree. Its leaves are the waiting items, and its inner nodes are flows, such as a
 * user, or one of that user's connections. The children of a flow take turns, so a flow gains
 * nothing by queueing more items. A flow is linked to its parent only while it has items.
 *
 * Owner:    the caller, which embeds the root and the items. It either embeds the other flows too,
 *           or uses a struct fair_queue, which allocates them by key and frees them once empty.
 * Thread:   the owner's.
 * Bounds:   the caller bounds the items. An operation takes time proportional to the depth. */
#ifndef BASE_FAIR_QUEUE_H
#define BASE_FAIR_QUEUE_H

#include "base/assert.h"
#include "base/list.h"
#include "base/map.h"

/* A flow or an item. A zeroed item is not queued. */
struct fair_node {
    struct fair_node *parent;
    struct list link;     /* in parent->children */
    struct list children; /* the first is served next */
    uint32_t item_count;  /* at any depth below this node */
    bool is_keyed;        /* allocated by a struct fair_queue */
};

/* `parent` is NULL for a root. */
void fair_flow_init(struct fair_node *flow, struct fair_node *parent);

/* Appends an item that is not queued yet. */
void fair_push(struct fair_node *flow, struct fair_node *item);

/* Does nothing if the item is not queued. */
void fair_remove(struct fair_node *item);

/* Moves a queued item, or a flow that has items, ahead of its siblings. */
void fair_promote(struct fair_node *node);

/* Ends a queued item's turn: it, and each flow above it, goes after its siblings. */
void fair_rotate(struct fair_node *item);

/* Iterate over the items, starting with the one whose turn it is. Both return NULL at the end. */
struct fair_node *fair_first(struct fair_node *root);
struct fair_node *fair_next(struct fair_node *item);

/* Rotates and removes the first item. Returns NULL if there is none. */
struct fair_node *fair_pop(struct fair_node *root);

static inline bool fair_is_queued(const struct fair_node *item)
{
    return item->parent != NULL;
}

/* ---- flows by key ---- */

struct fair_queue {
    struct fair_node root;
    struct map flows;
};

void fair_queue_init(struct fair_queue *q, struct hash_seed seed);
void fair_queue_done(struct fair_queue *q); /* the queue must be empty */

/* Appends the item to the flow that `depth` keys lead to from the root. Returns false if out of
 * memory. */
bool fair_queue_push(struct fair_queue *q, struct fair_node *item, const uint64_t *keys,
                     size_t depth) MUST_USE;

#endif
