/* cold.h: whether pages of the store are in memory, or would make the loop wait for a disk (I10).
 *
 * LMDB reads through a memory map and cannot tell in advance whether a page is in memory. But the
 * system counts how often a thread had to wait for a page. So the loop reads the store itself as
 * long as that count does not change. After a wait, jobs read in its place, in parallel, until
 * COLD_PROBES reads in a row have not waited.
 *
 * Pure. A value; a zeroed struct is warm.
 * Thread:   the loop's. */
#ifndef SERVER_NODE_FLOW_COLD_H
#define SERVER_NODE_FLOW_COLD_H

#include <stdbool.h>
#include <stdint.h>

enum { COLD_PROBES = 256 };

struct cold {
    bool is_cold;
    uint32_t warm_reads; /* in a row, since the last read that waited */
    uint64_t loop_waits; /* the loop's count as of its last turn */
};

/* Call at the end of a turn, or within one, with the count of the loop's thread. A count that is
 * older than the last one says nothing. */
static inline void cold_on_turn(struct cold *c, uint64_t loop_waits)
{
    if (loop_waits <= c->loop_waits)
        return;
    c->is_cold = true;
    c->warm_reads = 0;
    c->loop_waits = loop_waits;
}

/* Call when a job has made this many reads. */
static inline void cold_on_reads(struct cold *c, uint32_t reads, bool has_waited)
{
    c->warm_reads = has_waited ? 0 : c->warm_reads + reads;
    if (c->warm_reads >= COLD_PROBES)
        c->is_cold = false;
}

#endif
