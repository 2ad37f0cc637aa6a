/* flush_capacity.h: limits how fast memory may fill while a flush is draining part of it.
 *
 * A leader that fills memory faster than it is flushed would eventually stall until the flush
 * finishes. So once nearly half of the memory not held by the flush is full, the rest may fill only
 * in step with the flush's progress. The faster memory fills, the more the next flush has to write,
 * and the less each row costs.
 *
 * Pure. Thread: any. All quantities are in permille, either of the flush threshold or of a flush's
 * progress. */
#ifndef SERVER_NODE_FLOW_FLUSH_CAPACITY_H
#define SERVER_NODE_FLOW_FLUSH_CAPACITY_H

#include <stdint.h>

enum {
    FLUSH_CAPACITY_TOTAL = 3000, /* all memory */
    /* The minimum that may be added during a flush that holds nearly all memory, as after a replay.
     * Total allocation is bounded elsewhere (raft_log_free_bytes, admits_proposals). */
    FLUSH_CAPACITY_MIN = 500,
};

/* Returns how much may have been added since the flush started; never 0. `held` is the amount being
 * flushed. `progress` may slightly exceed 1000 if it is an estimate. */
uint32_t flush_capacity_limit(uint32_t held, uint32_t progress);

/* Returns how many more entries may be accepted without exceeding `limit`. `applied` entries have
 * filled memory to `fill`. `accepted` also counts entries that are not applied yet, which are
 * assumed to be the same size. Ignoring those would make writes bursty, with each stall lasting
 * until a flush has freed space for everything in flight. */
uint64_t flush_capacity_entries(uint32_t limit, uint32_t fill, uint64_t applied, uint64_t accepted);

#endif
