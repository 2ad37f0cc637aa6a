/* read_pin.h: keeps a revision readable while a range is sent in chunks.
 *
 * A compaction past a pinned revision takes effect for all other requests, but this member delays
 * the removal of its rows. A pin holds no view, and costs nothing until a compaction overtakes it.
 *
 * Owner:    the node owns the set (export.c). A reader owns its pin, which is initially zeroed.
 * Thread:   the event loop.
 * Bounds:   an overtaken pin is revoked after the times below, and at once if it takes too much
 *           space (export_limit.h) or a snapshot replaces the store. */
#ifndef SERVER_NODE_REPLICA_READ_PIN_H
#define SERVER_NODE_REPLICA_READ_PIN_H

#include "server/node/replica/export_limit.h"

enum {
    READ_PIN_MS = 5 * 60 * 1000, /* Kubernetes' compaction interval */
    /* While a physical Compact or a Defragment waits. etcdctl gives up after five seconds. */
    READ_PIN_AWAITED_MS = 3000,
};

struct read_pin {
    struct list link;
    int64_t revision; /* 0: not held */
    bool is_precaution; /* set after read_pin_take: revoking it interrupts no read */
    bool is_overtaken;
    uint64_t overtaken_ms;
};

struct read_pins {
    struct list held;
    struct store *store;
    int64_t floor; /* no pin is lower, and the store is not compacted past it */
    struct export_limit limit;
    uint64_t revoked;
};

struct read_pins *node_read_pins(struct node *node); /* export.c */

/* Replaces what the pin holds. It holds nothing if `revision` is below `compact_revision`, which
 * must be the current one. */
void read_pin_take(struct read_pins *pins, struct read_pin *pin, int64_t revision,
                   int64_t compact_revision);

/* Both accept a pin that is not held. `to` must not be held. */
void read_pin_move(struct read_pin *to, struct read_pin *from);
void read_pin_release(struct read_pin *pin);

/* Attaches the set to the node's store, at startup and after a snapshot. */
void read_pins_set_store(struct read_pins *pins, struct store *store);

/* Enforces the bounds, and raises the floor. Call it in every turn in which the floor is below the
 * compact revision. */
void read_pins_check(struct read_pins *pins, const struct export_space *space, uint64_t now_ms);

#endif
