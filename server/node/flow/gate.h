/* gate.h: which of a member's activities may run concurrently, defined by one table (gate.c).
 *
 * Each activity reports when it starts and ends, and one that conflicts with others checks first.
 * Nothing queues here: a blocked activity retries in a later turn, which the end of the conflicting
 * activity triggers.
 *
 * Pure. Owner: the node. Thread: the event loop. Bounds: GATE_ACTIVE_MAX of each kind at a time. */
#ifndef SERVER_NODE_FLOW_GATE_H
#define SERVER_NODE_FLOW_GATE_H

#include <stdbool.h>
#include <stdint.h>

enum { GATE_ACTIVE_MAX = UINT16_MAX };

enum gate_activity {
    GATE_APPLY,         /* applying entries, synchronously */
    GATE_JOURNAL,       /* a journal write */
    GATE_FLUSH,         /* a job writes a memtable to the store */
    GATE_LOG_READ,      /* jobs read old entries for lagging members */
    GATE_SNAPSHOT_READ, /* jobs read snapshot chunks for members */
    GATE_OLD_STORE,     /* readers still use the store that a snapshot has replaced */
    GATE_INSTALL_WAITS, /* a received snapshot is waiting to be installed */
    GATE_INSTALL,       /* from the journal reset until the core has the new position */
    GATE_JOB,           /* any other job; blocks nothing except closing the node */
    GATE_COUNT
};

struct gate {
    uint16_t active[GATE_COUNT];
    uint32_t busy; /* one bit per running activity */
};

/* Whether the activity may start now. */
bool gate_admits(const struct gate *gate, enum gate_activity activity);
void gate_enter(struct gate *gate, enum gate_activity activity);
void gate_leave(struct gate *gate, enum gate_activity activity);

static inline bool gate_is_busy(const struct gate *gate, enum gate_activity activity)
{
    return gate->busy & (1u << activity);
}

/* Whether no job is running. */
bool gate_is_idle(const struct gate *gate);

#endif
