/* retention.h: limits how much of the log is retained for lagging or unreachable members, in
 * entries and in bytes. Only bytes that this process has flushed are counted. A member that needs
 * more gets a snapshot.
 *
 * Pure. Owner: embedded in the node; nothing to free. Thread: the event loop.
 * Bounds:   RETENTION_MARKS_MAX flushes are remembered; beyond that, adjacent ones are merged. */
#ifndef SERVER_NODE_FLOW_RETENTION_H
#define SERVER_NODE_FLOW_RETENTION_H

#include <stdint.h>

enum { RETENTION_MARKS_MAX = 256 };

struct retention {
    uint64_t entries_max; /* > 0 */
    uint64_t bytes_max;   /* > 0 */
    struct {
        uint64_t index;
        uint64_t bytes_before;    /* bytes of all entries flushed up to the index */
    } marks[RETENTION_MARKS_MAX]; /* ascending */
    uint32_t mark_count;
    uint64_t bytes; /* total bytes flushed */
};

void retention_init(struct retention *r, uint64_t entries_max, uint64_t bytes_max);

/* Records a flush of `bytes` of entries, up to `index`, to the log store. */
void retention_on_flush(struct retention *r, uint64_t index, uint64_t bytes);

/* Call when a snapshot has replaced the log. */
void retention_reset(struct retention *r);

/* Returns the oldest index that may be retained, given the applied index. */
uint64_t retention_floor(const struct retention *r, uint64_t applied);

#endif
