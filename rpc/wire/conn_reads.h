/* conn_reads.h: what the reads of one connection have of the things that all connections share.
 *
 * The connection only holds the struct, and zeroes it at first. The services use it. */
#ifndef RPC_WIRE_CONN_READS_H
#define RPC_WIRE_CONN_READS_H

#include <stdint.h>

#include "base/list.h"

struct conn_reads {
    /* Long reads (base/share.h). */
    uint64_t long_running;
    uint64_t long_waiting;
    /* Linearizable reads that wait in the node (server/flow/reads.h). */
    uint32_t confirming_count;
    /* Short reads (server/flow/short_reads.h). The lists are valid while some wait. */
    uint32_t waiting_count;
    struct list waiting;
    struct list link;
    uint64_t round; /* in which the steps were taken */
    uint64_t steps;
};

#endif
