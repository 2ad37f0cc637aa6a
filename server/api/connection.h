/* connection.h: the scheduling state that the API keeps for each client connection.
 *
 * Owner:    the connection, which allocates it zeroed (conn_usage.data). A list is valid only while
 *           its count is above zero.
 * Thread:   the event loop. */
#ifndef SERVER_API_CONNECTION_H
#define SERVER_API_CONNECTION_H

#include "rpc/wire/conn_usage.h"

/* For short_reads.h. */
struct conn_reads {
    uint32_t waiting_count;
    struct list waiting;
    struct list skipped_link;
    uint64_t round; /* the round that `steps` refers to */
    uint64_t steps;
};

struct api_connection {
    struct conn_reads reads;
};

static inline struct api_connection *api_connection_of(const struct conn_usage *usage)
{
    return usage->data;
}

#endif
