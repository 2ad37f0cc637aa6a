/* table.h: when each lease is due, for the leader's clock (expiry.c).
 *
 * Leases wait in a ring of slots, each LEASE_SLOT_MS long. A renewal only stores the new time, and
 * the lease is moved when its old slot comes up. So keeping a lease alive costs no more than a
 * look-up. A lease whose time is further away than the ring is long is looked at once per lap.
 *
 * A lease that needs a log entry leaves the ring for a queue. Queues serve their owners
 * round-robin, so one user's backlog does not delay the leases of another.
 *
 * Pure: the caller says what time it is. Owner: the caller. Thread: one at a time.
 * Bounds: memory, about 120 bytes per lease; no call moves more than a small part of the index
 * (I10). */
#ifndef SERVER_LEASE_TABLE_H
#define SERVER_LEASE_TABLE_H

#include "base/assert.h"
#include "base/list.h"
#include "base/map.h"

enum { LEASE_SLOT_MS = 128, LEASE_SLOTS = 4096, LEASE_MAPS = 1024 };

struct lease_entry {
    struct list link; /* in its slot or in a queue; otherwise alone */
    int64_t id;
    int64_t ttl_s;
    uint64_t expires_ms;
    uint64_t checkpoint_ms; /* when to log the remaining time; UINT64_MAX: never */
    int64_t remaining_s;    /* as of the last checkpoint in the log; 0: the full time */
    uint64_t owner;
    uint64_t renewal; /* identifies a renewal that waits for its response; 0: none */
};

struct lease_queue {
    struct map by_owner;
    struct list owners; /* the one that is served next comes first */
};

struct lease_table {
    struct map maps[LEASE_MAPS]; /* by id; many small maps, as growing a large one takes long */
    size_t count;
    struct list slots[LEASE_SLOTS];
    struct list due;     /* leases of slots that have passed, still to be looked at */
    uint64_t next_slot;  /* counted from time 0; all slots before it have passed */
    uint64_t first_slot; /* no slot before it has a lease; so a turn need not search them all */
    struct lease_queue expired;
    struct lease_queue checkpoints;
};

/* NULL: out of memory. */
struct lease_table *lease_table_new(struct hash_seed seed, uint64_t now_ms);
void lease_table_free(struct lease_table *t); /* takes long for a large table; t may be NULL */

/* Adds a lease that is not in the table yet; it is not scheduled. NULL: out of memory. */
struct lease_entry *lease_table_add(struct lease_table *t, int64_t id);
struct lease_entry *lease_table_find(const struct lease_table *t, int64_t id); /* NULL: none */
void lease_table_remove(struct lease_table *t, struct lease_entry *e);

/* lease_table_due returns the lease when the first of its two times has come. Call this again after
 * a change of these times. */
void lease_table_schedule(struct lease_table *t, struct lease_entry *e);

/* Returns a lease whose time has come, and which is not scheduled any more. NULL: there is none, or
 * *steps leases have been looked at; then *steps is 0. */
struct lease_entry *lease_table_due(struct lease_table *t, uint64_t now_ms, uint32_t *steps);

/* When to call lease_table_due again; UINT64_MAX: nothing is scheduled. That is at most one slot
 * after a lease is due. */
uint64_t lease_table_next_ms(struct lease_table *t);

/* Moves the lease from wherever it is to the end of its owner's leases in the queue, or to their
 * front. Scheduling or removing it takes it out again. False: out of memory. */
bool lease_queue_push(struct lease_queue *q, struct lease_entry *e, bool is_urgent) MUST_USE;
/* Takes the first lease of the next owner; it is not scheduled. NULL: the queue is empty. */
struct lease_entry *lease_queue_pop(struct lease_queue *q);

#endif
