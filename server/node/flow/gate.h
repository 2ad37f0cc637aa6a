/* gate.h: which activities of a member may run at the same time, in one table (gate.c).
 *
 * Each activity reports when it begins and when it has ended. An activity that must not run beside
 * another one asks first. Nothing queues here: an activity that may not begin tries again in a
 * later turn, which the end of the other one begins.
 *
 * Pure. Owner: the node. Thread: the loop's. Bounds: GATE_UNDER_WAY_MAX of one kind at a time. */
#ifndef SERVER_NODE_FLOW_GATE_H
#define SERVER_NODE_FLOW_GATE_H

#include <stdbool.h>
#include <stdint.h>

enum { GATE_UNDER_WAY_MAX = UINT16_MAX };

enum gate_activity {
    GATE_APPLY,         /* entries are applied, in one go */
    GATE_JOURNAL,       /* a journal write */
    GATE_FLUSH,         /* a job writes memory to the store */
    GATE_LOG_READ,      /* jobs read old entries for slow members */
    GATE_SNAPSHOT_READ, /* jobs read chunks for members */
    GATE_OLD_STORE,     /* readers still use the store that a snapshot has replaced */
    GATE_INSTALL_WAITS, /* a snapshot is complete and waits for its turn */
    GATE_INSTALL,       /* from the reset of the journal until the core has the new position */
    GATE_JOB,           /* any other job: it excludes nothing, but the node closes only after it */
    GATE_COUNT
};

struct gate {
    uint16_t under_way[GATE_COUNT];
    uint32_t busy; /* one bit for each activity that is under way */
};

/* Whether this activity may begin now. */
bool gate_admits(const struct gate *gate, enum gate_activity activity);
void gate_enter(struct gate *gate, enum gate_activity activity);
void gate_leave(struct gate *gate, enum gate_activity activity);

static inline bool gate_is_busy(const struct gate *gate, enum gate_activity activity)
{
    return gate->busy & (1u << activity);
}

/* No job is under way. */
bool gate_is_quiet(const struct gate *gate);

#endif
