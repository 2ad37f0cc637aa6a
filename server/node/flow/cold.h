/* cold.h: tracks whether the store's pages are in memory, or would block the event loop on disk I/O
 * (I10).
 *
 * LMDB reads through a memory map and cannot tell in advance whether a page is resident, but the
 * kernel counts each thread's major page faults. The event loop reads the store directly as long as
 * its count stays the same. After a fault, jobs do the reads instead, in parallel, until
 * COLD_WARMUP_READS consecutive reads complete without one.
 *
 * Pure. A value type; a zeroed struct is warm.
 * Thread:   the event loop. */
#ifndef SERVER_NODE_FLOW_COLD_H
#define SERVER_NODE_FLOW_COLD_H

#include <stdbool.h>
#include <stdint.h>

enum { COLD_WARMUP_READS = 256 };

struct cold {
    bool is_cold;
    uint32_t warm_reads;  /* consecutive reads since the last fault */
    uint64_t loop_faults; /* the event loop's fault count as of its last turn */
};

/* Call during or at the end of a turn with the event loop's fault count. Stale counts are
 * ignored. */
static inline void cold_on_turn(struct cold *c, uint64_t loop_faults)
{
    if (loop_faults <= c->loop_faults)
        return;
    c->is_cold = true;
    c->warm_reads = 0;
    c->loop_faults = loop_faults;
}

/* Call when a job has completed `reads` reads. */
static inline void cold_on_reads(struct cold *c, uint32_t reads, bool has_faulted)
{
    c->warm_reads = has_faulted ? 0 : c->warm_reads + reads;
    if (c->warm_reads >= COLD_WARMUP_READS)
        c->is_cold = false;
}

#endif
