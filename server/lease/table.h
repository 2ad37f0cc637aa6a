/* table.h: the deadlines of all leases, for the leader's lease clock (expiry.c).
 *
 * Leases wait in a timer wheel whose slots are LEASE_SLOT_MS long. A renewal only stores the new
 * deadline, and the lease is moved when its old slot comes up, so a keep-alive costs no more than a
 * lookup. A lease whose deadline is beyond the span of the wheel is visited once per rotation.
 *
 * A lease that needs a log entry moves from the wheel to a queue.
 *
 * Pure: the caller supplies the time. Owner: the caller. Thread: one at a time.
 * Bounds:   about 120 bytes per lease. No call moves more than a small part of the index (I10). */
#ifndef SERVER_LEASE_TABLE_H
#define SERVER_LEASE_TABLE_H

#include "base/assert.h"
#include "base/list.h"
#include "base/map.h"

enum { LEASE_SLOT_MS = 128, LEASE_SLOTS = 4096, LEASE_MAPS = 1024 };

struct lease_entry {
    struct list link; /* in a slot or a queue, or unlinked */
    int64_t id;
    int64_t ttl_s;
    uint64_t expires_ms;
    uint64_t checkpoint_ms; /* when to log the remaining time; UINT64_MAX: never */
    int64_t remaining_s;    /* at the last logged checkpoint; 0: the full TTL */
    uint64_t owner;
    uint64_t renewal; /* context of a pending renewal; 0: none */
};

struct lease_table {
    struct map maps[LEASE_MAPS]; /* by ID; sharded, since growing one large map is slow */
    size_t count;
    struct list slots[LEASE_SLOTS];
    struct list due;     /* leases from elapsed slots, still to be checked */
    uint64_t next_slot;  /* counted from time 0; all earlier slots have elapsed */
    uint64_t first_slot; /* all earlier slots are empty, which saves scanning them */
    struct list expired;
    struct list checkpoints;
};

/* Returns NULL if out of memory. */
struct lease_table *lease_table_new(struct hash_seed seed, uint64_t now_ms);
void lease_table_free(struct lease_table *t); /* slow for a large table; t may be NULL */

/* Adds a new lease without scheduling it. Returns NULL if out of memory. */
struct lease_entry *lease_table_add(struct lease_table *t, int64_t id);
struct lease_entry *lease_table_find(const struct lease_table *t, int64_t id); /* NULL: none */
void lease_table_remove(struct lease_table *t, struct lease_entry *e);

/* Schedules the lease for the earlier of expires_ms and checkpoint_ms. Call it again after changing
 * either. */
void lease_table_schedule(struct lease_table *t, struct lease_entry *e);

/* Unschedules and returns a lease that is due. Returns NULL if there is none, or after examining
 * *steps leases, in which case *steps is 0. */
struct lease_entry *lease_table_due(struct lease_table *t, uint64_t now_ms, uint32_t *steps);

/* Returns when to call lease_table_due again, which is at most one slot after a lease is due, or
 * UINT64_MAX if nothing is scheduled. */
uint64_t lease_table_next_ms(struct lease_table *t);

/* Moves the lease to the back of the queue, or to the front if it is urgent. Scheduling or removing
 * the lease dequeues it. */
void lease_queue_push(struct list *queue, struct lease_entry *e, bool is_urgent);
/* Dequeues the first lease without scheduling it. Returns NULL if the queue is empty. */
struct lease_entry *lease_queue_pop(struct list *queue);

#endif
