/* write_pace.h: a token bucket that limits users' writes while space is low.
 *
 * In that state, members check their disks ten times a second. At this write rate, no kind of
 * request can use up a low disk's margin before the member notices and releases pinned space. An
 * entry is admitted while any credit is left, and may overdraw it, so a large entry never starves.
 *
 * Pure. Owner: the node; initially zeroed. Thread: the event loop. */
#ifndef SERVER_NODE_FLOW_WRITE_PACE_H
#define SERVER_NODE_FLOW_WRITE_PACE_H

#include <stdbool.h>
#include <stdint.h>

enum {
    WRITE_PACE_BYTES_PER_MS = 16 << 10,
    WRITE_PACE_BURST_MS = 100,
    WRITE_PACE_ENTRY_BYTES = 256, /* extra charge for an entry's header and rows */
};

struct write_pace {
    uint64_t spent; /* when the bucket is full again, multiplied by the rate */
};

/* Charges for an entry. Returns false, without charging, if it has to wait. */
static inline bool write_pace_take(struct write_pace *pace, uint64_t now_ms, uint64_t bytes)
{
    uint64_t earned = now_ms * WRITE_PACE_BYTES_PER_MS;
    if (pace->spent >= earned + (uint64_t)WRITE_PACE_BURST_MS * WRITE_PACE_BYTES_PER_MS)
        return false;
    pace->spent = (pace->spent > earned ? pace->spent : earned) + bytes + WRITE_PACE_ENTRY_BYTES;
    return true;
}

#endif
