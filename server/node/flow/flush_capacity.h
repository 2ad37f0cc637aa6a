/* flush_capacity.h: limits how fast memory may fill while a flush is draining part of it.
 *
 * A leader that fills memory faster than it is flushed would eventually stall until the flush
 * finishes. So memory may fill only in step with the progress of a cycle: a flush, and the
 * compaction that it owes. Progress comes in jumps and at an uneven speed, so the limit follows it
 * through a first-order low-pass filter. Writers that have not been outrunning the flushes get a
 * head start of nearly half of the free memory, and normally never meet the limit.
 *
 * Pure. Thread: any. All quantities are in permille, either of the flush threshold or of a cycle's
 * progress. */
#ifndef SERVER_NODE_FLOW_FLUSH_CAPACITY_H
#define SERVER_NODE_FLOW_FLUSH_CAPACITY_H

#include <stdbool.h>
#include <stdint.h>

enum {
    FLUSH_CAPACITY_TOTAL = 3000, /* all memory */
    /* The minimum that may be added during a flush that holds nearly all memory, as after a replay.
     * Total allocation is bounded elsewhere (raft_log_free_bytes, admits_proposals). */
    FLUSH_CAPACITY_MIN = 500,
};

/* Zero it before the first cycle. */
struct flush_capacity {
    uint64_t began_us;
    uint64_t updated_us;
    uint64_t previous_us; /* how long the previous cycle took */
    uint32_t free;        /* memory that the flush does not hold */
    uint32_t head_start;  /* in permille of `free` */
    bool is_binding;      /* the writers are at the limit, or near it */
    uint64_t allowed;     /* in billionths of `free` */
};

/* `held` is the amount being flushed. */
void flush_capacity_begin(struct flush_capacity *c, uint32_t held, uint64_t now_us);

/* Call regularly until the cycle ends, and not afterwards. `progress` is at most 1000, and `fill`
 * has been added since the cycle began. */
void flush_capacity_update(struct flush_capacity *c, uint32_t progress, uint32_t fill,
                           uint64_t now_us);

/* Returns how much may have been added since the cycle began. It never falls, and is never 0. */
uint32_t flush_capacity_limit(const struct flush_capacity *c);

/* Returns how many more entries may be accepted without exceeding `limit`. `applied` entries have
 * filled memory to `fill`. `accepted` also counts entries that are not applied yet, which are
 * assumed to be the same size. Ignoring those would make writes bursty, with each stall lasting
 * until a flush has freed space for everything in flight. */
uint64_t flush_capacity_entries(uint32_t limit, uint32_t fill, uint64_t applied, uint64_t accepted);

#endif
