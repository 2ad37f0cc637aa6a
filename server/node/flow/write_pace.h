/* write_pace.h: a token bucket for what users write while space is short.
 *
 * Members measure their disks ten times a second then. At this rate, no kind of request can use up
 * the margin of a low disk before its member has noticed and released what is pinned. An entry is
 * admitted while any credit is left. It may overdraw it, so a large one never starves.
 *
 * Pure. Owner: the node; initially zeroed. Thread: the loop's. */
#ifndef SERVER_NODE_FLOW_WRITE_PACE_H
#define SERVER_NODE_FLOW_WRITE_PACE_H

#include <stdbool.h>
#include <stdint.h>

enum {
    WRITE_PACE_BYTES_PER_MS = 16 << 10,
    WRITE_PACE_BURST_MS = 100,
    WRITE_PACE_ENTRY_BYTES = 256, /* charged in addition, for its header and its rows */
};

struct write_pace {
    uint64_t spent; /* the time at which the bucket is full again, times the rate */
};

/* False: the entry has to wait, and was not charged. */
static inline bool write_pace_take(struct write_pace *pace, uint64_t now_ms, uint64_t bytes)
{
    uint64_t earned = now_ms * WRITE_PACE_BYTES_PER_MS;
    if (pace->spent >= earned + (uint64_t)WRITE_PACE_BURST_MS * WRITE_PACE_BYTES_PER_MS)
        return false;
    pace->spent = (pace->spent > earned ? pace->spent : earned) + bytes + WRITE_PACE_ENTRY_BYTES;
    return true;
}

#endif
