#include "tests/sim/client_pool.h"

#include <stdlib.h>

#include "base/assert.h"

void *client_pool_open(struct sim *sim, size_t bytes)
{
    struct client_pool *f = calloc(1, bytes);
    ASSERT(f);
    f->sim = sim;
    f->io = sim_host_io(&sim->hosts[sim->options.node_count]);
    return f;
}

void client_pool_add(struct client_pool *f, struct pool_client *c,
                     const struct pool_client_options *options)
{
    struct io_addr addrs[SIM_NODES_MAX];
    for (uint32_t i = 0; i < options->node_count; i++)
        addrs[i] = f->sim->hosts[options->first + i].client_addr;
    c->pool = f;
    c->number = f->open++;
    c->rng = sim_rng(f->sim, SIM_RNG_LOAD, options->kind, c->number);
    c->client = sim_client_open(&(struct sim_client_options){
        .io = f->io,
        .endpoints = addrs,
        .endpoint_count = options->node_count,
        .endpoint_first = c->number % options->node_count,
        .connect_timeout_ms = 1000,
        .pause_min_ms = 20,
        .pause_max_ms = 500,
        .calls_max = 1 + options->extra_calls,
        .response_bytes_max = options->response_bytes_max,
        .window_bytes = options->window_bytes,
    });
    ASSERT(c->client);
    timer_init(&c->timer, options->begin, c);
    *(f->last ? &f->last->next : &f->first) = c;
    f->last = c;
}

void pool_client_pause(struct pool_client *c, uint64_t max_ms)
{
    struct io *io = c->pool->io;
    if (!c->pool->is_closing)
        io_timer_set(io, &c->timer, io_now_ms(io) + 1 + prng_below(&c->rng, max_ms));
}

static void on_closed(void *owner)
{
    struct client_pool *f = owner;
    if (--f->open > 0)
        return;
    void (*fn)(void *owner) = f->closed;
    void *fn_owner = f->closed_owner;
    for (struct pool_client *c = f->first; c; c = c->next) {
        io_timer_cancel(f->io, &c->timer);
        sim_call_done(&c->call);
    }
    free(f);
    fn(fn_owner);
}

void client_pool_close(struct client_pool *f, void (*fn)(void *owner), void *owner)
{
    f->is_closing = true;
    f->closed = fn;
    f->closed_owner = owner;
    f->open++; /* a client may close synchronously */
    for (struct pool_client *c = f->first; c; c = c->next)
        sim_client_close(c->client, on_closed, f);
    on_closed(f);
}
