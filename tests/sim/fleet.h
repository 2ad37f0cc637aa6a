/* fleet.h: manages a group of simulated clients of one kind. Each client has at most one call in
 * flight, and a timer for the next one.
 *
 * Owner: each kind embeds these structures as the first field of its own, with the clients after
 * the fleet in a single allocation. fleet_close frees it. */
#ifndef TESTS_SIM_FLEET_H
#define TESTS_SIM_FLEET_H

#include "tests/sim/client.h"
#include "tests/sim/host.h"

struct fleet_client {
    struct fleet *fleet;
    struct fleet_client *next;
    uint32_t number;
    struct sim_client *client;
    struct sim_call call;
    struct timer timer;
    struct prng rng;
};

struct fleet {
    struct sim *sim;
    struct io *io; /* of the clients' host */
    struct fleet_client *first, *last;
    uint32_t open;
    bool is_closing;
    void (*closed)(void *owner);
    void *closed_owner;
};

struct fleet_options {
    uint32_t kind;               /* selects the clients' random streams */
    uint32_t first, node_count;  /* the members that they connect to */
    uint32_t response_bytes_max; /* as in struct sim_client_options */
    uint32_t window_bytes;
    void (*begin)(void *client); /* runs after each pause */
};

/* Allocates `bytes` of zeroed memory, with an empty fleet at the start. */
void *fleet_open(struct sim *sim, size_t bytes);
/* Adds a client, which stays idle until fleet_pause is called. */
void fleet_add(struct fleet *f, struct fleet_client *c, const struct fleet_options *options);

/* Calls `begin` after a random delay of up to max_ms, unless the fleet is closing. */
void fleet_pause(struct fleet_client *c, uint64_t max_ms);

/* Closes the clients, then calls fn. */
void fleet_close(struct fleet *f, void (*fn)(void *owner), void *owner);

#endif
