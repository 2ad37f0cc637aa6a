/* flush_capacity.h: how full memory may get while a flush empties another part of it.
 *
 * A leader that fills memory faster than it is flushed would stop when memory is full, and stand
 * still until the flush is done. So once nearly half of the memory that the flush does not hold is
 * full, the rest may fill only as the flush advances. The faster memory fills, the more the next
 * flush has to write, and the less each of its rows costs.
 *
 * Pure. Thread: any. All numbers are in permille, either of the amount at which a flush is due, or
 * of a flush. */
#ifndef SERVER_NODE_FLOW_FLUSH_CAPACITY_H
#define SERVER_NODE_FLOW_FLUSH_CAPACITY_H

#include <stdint.h>

enum {
    FLUSH_CAPACITY_WHOLE = 3000, /* all memory */
    /* The least that may come during a flush that holds more than the rest of memory, as after a
     * replay. How much may be allocated at all is bounded elsewhere (raft_log_room,
     * admits_proposals). */
    FLUSH_CAPACITY_LEAST = 500,
};

/* The most that may have come since the flush began. `held` is what the flush took along.
 * `progress` is how far it is, a little above 1000 if that is an estimate. Never 0. */
uint32_t flush_capacity_most(uint32_t held, uint32_t progress);

/* How many entries may be added so that no more than `most` comes. `applied` entries have filled
 * memory so far. `came` counts these and the ones that are still to be applied, which will take as
 * much room each. Without the latter, writes would stop and go: each stop would last until a flush
 * has made room for all that is on its way. */
uint64_t flush_capacity_entries(uint32_t most, uint32_t fill, uint64_t applied, uint64_t came);

#endif
