/* work.h: tracks a member's running activities, and which of them exclude each other (work.c).
 *
 * Each activity reports when it starts and ends, and one that conflicts with others checks first.
 * Nothing queues here: a blocked activity retries in a later turn, which the end of the conflicting
 * activity triggers.
 *
 * Pure. Owner: the node. Thread: the event loop. Bounds: WORK_ACTIVE_MAX of each kind at a time. */
#ifndef SERVER_NODE_FLOW_WORK_H
#define SERVER_NODE_FLOW_WORK_H

#include <stdbool.h>
#include <stdint.h>

enum { WORK_ACTIVE_MAX = UINT16_MAX };

enum work_kind {
    WORK_APPLY,         /* applying entries, synchronously */
    WORK_JOURNAL,       /* a journal write */
    WORK_FLUSH,         /* a job writes a memtable to the store */
    WORK_LOG_READ,      /* jobs read old entries for lagging members */
    WORK_SNAPSHOT_READ, /* jobs read snapshot chunks for members */
    WORK_OLD_STORE,     /* readers still use the store that a snapshot has replaced */
    WORK_INSTALL_WAITS, /* a received snapshot is waiting to be installed */
    WORK_INSTALL,       /* from the journal reset until the core has the new position */
    WORK_JOB,           /* any other job; blocks nothing except closing the node */
    WORK_COUNT
};

struct work_tracker {
    uint16_t active[WORK_COUNT];
    uint32_t busy; /* one bit per running activity */
};

/* Whether the activity may start now. */
bool work_may_start(const struct work_tracker *work, enum work_kind kind);
void work_begin(struct work_tracker *work, enum work_kind kind);
void work_end(struct work_tracker *work, enum work_kind kind);

static inline bool work_is_active(const struct work_tracker *work, enum work_kind kind)
{
    return work->busy & (1u << kind);
}

/* Whether no job is running. */
bool work_is_idle(const struct work_tracker *work);

#endif
