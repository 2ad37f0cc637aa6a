/* client_pool.h: manages a group of simulated clients of one kind. Each client usually has one call
 * in flight, and a timer for the next one.
 *
 * Each kind of client embeds these structures as the first field of its own. The pool and its
 * clients share one allocation, which client_pool_close frees. */
#ifndef TESTS_SIM_CLIENT_POOL_H
#define TESTS_SIM_CLIENT_POOL_H

#include "tests/sim/client.h"
#include "tests/sim/host.h"

struct pool_client {
    struct client_pool *pool;
    struct pool_client *next;
    uint32_t number;
    struct sim_client *client;
    struct sim_call call;
    struct timer timer;
    struct prng rng;
};

struct client_pool {
    struct sim *sim;
    struct io *io; /* of the clients' host */
    struct pool_client *first, *last;
    uint32_t open;
    bool is_closing;
    void (*closed)(void *owner);
    void *closed_owner;
};

struct pool_client_options {
    uint32_t kind;               /* selects the clients' random streams */
    uint32_t first, node_count;  /* the members that they connect to */
    uint32_t response_bytes_max; /* as in struct sim_client_options */
    uint32_t window_bytes;
    uint32_t extra_calls;        /* in flight besides `call`; the client owns them */
    void (*begin)(void *client); /* runs after each pause */
};

/* Allocates `bytes` of zeroed memory, with an empty pool at the start. */
void *client_pool_open(struct sim *sim, size_t bytes);
/* Adds a client, which stays idle until pool_client_pause is called. */
void client_pool_add(struct client_pool *f, struct pool_client *c,
                     const struct pool_client_options *options);

/* Calls `begin` after a random delay of up to max_ms, unless the pool is closing. */
void pool_client_pause(struct pool_client *c, uint64_t max_ms);

/* Closes the clients, then calls fn. */
void client_pool_close(struct client_pool *f, void (*fn)(void *owner), void *owner);

#endif
