#include "base/fair_queue.h"

#include <stdlib.h>

struct keyed_flow {
    struct fair_node node;
    struct map *flows;
    uint64_t path; /* a hash of the keys that lead to it */
};

void fair_flow_init(struct fair_node *flow, struct fair_node *parent)
{
    *flow = (struct fair_node){ .parent = parent };
    list_init(&flow->link);
    list_init(&flow->children);
}

void fair_push(struct fair_node *flow, struct fair_node *item)
{
    ASSERT(!fair_is_queued(item));
    item->parent = flow;
    list_push_back(&flow->children, &item->link);
    for (; flow; flow = flow->parent) {
        if (flow->item_count++ == 0 && flow->parent)
            list_push_back(&flow->parent->children, &flow->link);
    }
}

/* Unlinks the flow and its ancestors, as far as they are empty. */
static void prune(struct fair_node *flow)
{
    while (flow && flow->item_count == 0) {
        struct fair_node *parent = flow->parent;
        list_remove(&flow->link);
        if (flow->is_keyed) {
            struct keyed_flow *keyed = LIST_ENTRY(flow, struct keyed_flow, node);
            free(map_remove(keyed->flows, keyed->path));
        }
        flow = parent;
    }
}

void fair_remove(struct fair_node *item)
{
    if (!fair_is_queued(item))
        return;
    list_remove(&item->link);
    for (struct fair_node *flow = item->parent; flow; flow = flow->parent)
        flow->item_count--;
    prune(item->parent);
    item->parent = NULL;
}

void fair_promote(struct fair_node *node)
{
    list_remove(&node->link);
    list_push_front(&node->parent->children, &node->link);
}

void fair_rotate(struct fair_node *item)
{
    for (struct fair_node *node = item; node->parent; node = node->parent)
        list_move_back(&node->parent->children, &node->link);
}

static struct fair_node *first_leaf(struct fair_node *node)
{
    while (node->item_count > 0)
        node = LIST_ENTRY(node->children.next, struct fair_node, link);
    return node;
}

struct fair_node *fair_first(struct fair_node *root)
{
    return root->item_count > 0 ? first_leaf(root) : NULL;
}

struct fair_node *fair_next(struct fair_node *item)
{
    for (struct fair_node *node = item; node->parent; node = node->parent) {
        if (node->link.next != &node->parent->children)
            return first_leaf(LIST_ENTRY(node->link.next, struct fair_node, link));
    }
    return NULL;
}

struct fair_node *fair_pop(struct fair_node *root)
{
    struct fair_node *item = fair_first(root);
    if (item) {
        fair_rotate(item);
        fair_remove(item);
    }
    return item;
}

/* ---- flows by key ---- */

void fair_queue_init(struct fair_queue *q, struct hash_seed seed)
{
    fair_flow_init(&q->root, NULL);
    map_init(&q->flows, seed, SIZE_MAX);
}

void fair_queue_done(struct fair_queue *q)
{
    ASSERT(q->flows.count == 0);
    map_done(&q->flows);
}

/* Finds or creates a flow. Returns NULL if out of memory. */
static struct fair_node *flow_get(struct fair_queue *q, struct fair_node *parent, uint64_t path)
{
    struct keyed_flow *flow = map_get(&q->flows, path);
    if (flow)
        return &flow->node;
    flow = malloc(sizeof *flow);
    if (!flow || !map_put(&q->flows, path, flow)) {
        free(flow);
        return NULL;
    }
    fair_flow_init(&flow->node, parent);
    flow->node.is_keyed = true;
    flow->flows = &q->flows;
    flow->path = path;
    return &flow->node;
}

bool fair_queue_push(struct fair_queue *q, struct fair_node *item, const uint64_t *keys,
                     size_t depth)
{
    struct fair_node *flow = &q->root;
    uint64_t path = 0;
    for (size_t i = 0; i < depth; i++) {
        path = hash_u64(q->flows.seed, path ^ keys[i]);
        struct fair_node *child = flow_get(q, flow, path);
        if (!child) {
            prune(flow);
            return false;
        }
        flow = child;
    }
    fair_push(flow, item);
    return true;
}
