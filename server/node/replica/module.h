/* module.h: one concern of a member: its state, and its reactions to events.
 *
 * A part is a file with a state of its own (struct node_x, known to x.c alone) and one row,
 * listed in open.c. A row's functions may be NULL. They run in the order of that list, on the
 * loop, and may step Raft. So after calling them, the caller must not rely on anything that it
 * read before. */
#ifndef SERVER_NODE_REPLICA_MODULE_H
#define SERVER_NODE_REPLICA_MODULE_H

#include <stdbool.h>
#include <stdint.h>

#include "raft/types.h"

struct node;
struct raft_status;

struct node_module {
    bool (*open)(struct node *node); /* allocates its state; false: out of memory */
    /* Role, term or leader has changed: node->status is the new status, `before` the old one. */
    void (*on_status)(struct node *node, const struct raft_status *before);
    void (*on_link)(struct node *node, uint64_t member, bool is_up);
    void (*on_config)(struct node *node, struct raft_pos pos); /* a configuration was applied */
    void (*on_members)(struct node *node); /* the applied membership has changed */
    /* A snapshot has replaced the applied state; the core does not know yet. */
    void (*on_replaced)(struct node *node, struct raft_pos pos);
    void (*on_flushed)(struct node *node);
    void (*on_turn)(struct node *node);              /* after committed entries were applied */
    uint64_t (*keep_index)(const struct node *node); /* log index it needs; UINT64_MAX: none */
    bool (*wants_flush)(const struct node *node);    /* a flush has to begin */
    bool (*awaits_flush)(const struct node *node);   /* the flush under way has to hurry */
    void (*leave)(struct node *node); /* node_close began; leadership is being handed over */
    void (*stop)(
        struct node *node); /* the node closes: nothing new begins, waiting requests fail */
    void (*done)(struct node *node); /* frees the state, which may be NULL */
};

#endif
