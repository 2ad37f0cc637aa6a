/* retention.h: how much of the log is kept for members that are away. The limits are a number of
 * entries, and a number of bytes, as far as this process has flushed them. A member that needs more
 * gets a snapshot.
 *
 * Pure. Owner: the node, in place; nothing to free. Thread: the loop's.
 * Bounds: RETENTION_MARKS_MAX flushes are remembered; beyond that, neighbours count as one. */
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
    uint32_t restore_point_count;
    uint64_t bytes; /* bytes of everything flushed */
};

void retention_init(struct retention *r, uint64_t entries_max, uint64_t bytes_max);

/* Entries up to the index, with this many bytes, are on their way into the log store. */
void retention_on_flush(struct retention *r, uint64_t index, uint64_t bytes);

/* A snapshot has replaced the log. */
void retention_reset(struct retention *r);

/* The first index that may be kept for members that are away, if `applied` is the newest. */
uint64_t retention_floor(const struct retention *r, uint64_t applied);

#endif
