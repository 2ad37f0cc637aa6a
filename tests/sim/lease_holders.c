#include "tests/sim/lease_holders.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/assert.h"
#include "lease.pb-c.h"
#include "tests/sim/go_stream.h"

enum {
    LEASES = 4,
    TICK_MS = 500, /* clientv3: retryConnWait */
    GRANT_BYTES = 16,
};

struct held_lease {
    int64_t id;
    uint64_t confirmed_us; /* when the last response arrived */
    bool is_renewed;
};

/* Grants its leases one per tick, so that their renewals are spread out. */
struct holder {
    struct pool_client base; /* must be the first field */
    const char *member;
    struct go_stream stream;
    struct sim_call grant;
    uint8_t grant_request[GRANT_BYTES];
    uint64_t grant_us; /* when the grant in flight was sent; 0: none */
    struct held_lease leases[LEASES];
    uint32_t lease_count;
    char error[SIM_CALL_TEXT_BYTES]; /* with which the last stream ended */
};

struct lease_holders {
    struct client_pool pool; /* must be the first field */
    uint64_t ttl_us;
    struct holder holders[SIM_NODES_MAX];
};

static uint64_t ttl_us(const struct holder *h)
{
    return ((const struct lease_holders *)h->base.pool)->ttl_us;
}

static uint64_t now_us(const struct holder *h)
{
    return h->base.pool->sim->now_us;
}

static void lease_fail(struct holder *h, const struct held_lease *l, const char *what)
{
    sim_fail(h->base.pool->sim,
             "L2: a lease of %" PRIu64 " s at %s %s, %" PRIu64
             " ms after the last response (\"%s\")",
             ttl_us(h) / 1000000, h->member, what, (now_us(h) - l->confirmed_us) / 1000, h->error);
}

/* ---- grants ---- */

/* A lease whose grant took longer than the renewal interval cannot be renewed on time. */
static void on_granted(void *owner, struct sim_call *call)
{
    struct holder *h = owner;
    if (call->status == GRPC_OK && now_us(h) - h->grant_us < ttl_us(h) / 3) {
        Etcdserverpb__LeaseGrantResponse *r = etcdserverpb__lease_grant_response__unpack(
            NULL, call->response.size, call->response.data);
        ASSERT(r);
        h->leases[h->lease_count++] = (struct held_lease){ .id = r->id, .confirmed_us = now_us(h) };
        etcdserverpb__lease_grant_response__free_unpacked(r, NULL);
    }
    if (call->status == GRPC_UNAUTHENTICATED || call->status == GRPC_INVALID_ARGUMENT)
        sim_client_move(h->base.client); /* to log in again */
    h->grant_us = 0;
    sim_call_done(call);
}

static void grant(struct holder *h)
{
    Etcdserverpb__LeaseGrantRequest r = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    r.ttl = (int64_t)(ttl_us(h) / 1000000);
    h->grant = (struct sim_call){
        .path = "/etcdserverpb.Lease/LeaseGrant",
        .request = slice_of(h->grant_request, protobuf_c_message_pack(&r.base, h->grant_request)),
        .token = h->base.call.token,
        .timeout_ms = UINT32_MAX,
        .done = on_granted,
        .owner = h,
    };
    h->grant_us = now_us(h);
    ASSERT(sim_client_call(h->base.client, &h->grant));
}

/* ---- renewals ---- */

static void renew_due(void *owner)
{
    struct holder *h = owner;
    Etcdserverpb__LeaseKeepAliveRequest requests[LEASES];
    const ProtobufCMessage *due[LEASES];
    size_t count = 0;
    for (uint32_t i = 0; i < h->lease_count; i++) {
        const struct held_lease *l = &h->leases[i];
        etcdserverpb__lease_keep_alive_request__init(&requests[i]);
        requests[i].id = l->id;
        if (!l->is_renewed || now_us(h) - l->confirmed_us > ttl_us(h) / 3)
            due[count++] = &requests[i].base;
    }
    if (count > 0)
        IGNORE(go_stream_send(&h->stream, due, count), "they are still due at the next tick");
}

static void on_message(void *owner, struct slice message)
{
    struct holder *h = owner;
    Etcdserverpb__LeaseKeepAliveResponse *r =
        etcdserverpb__lease_keep_alive_response__unpack(NULL, message.size, message.data);
    ASSERT(r);
    for (struct held_lease *l = h->leases; l < h->leases + h->lease_count; l++) {
        if (l->id != r->id)
            continue;
        if (r->ttl <= 0)
            lease_fail(h, l, "has expired");
        l->confirmed_us = now_us(h);
        l->is_renewed = true;
    }
    etcdserverpb__lease_keep_alive_response__free_unpacked(r, NULL);
}

static void tick_schedule(struct holder *h)
{
    struct io *io = h->base.pool->io;
    io_timer_set(io, &h->base.timer, io_now_ms(io) + TICK_MS);
}

static void on_ended(void *owner, struct sim_call *call)
{
    struct holder *h = owner;
    snprintf(h->error, sizeof h->error, "%s", call->text);
    tick_schedule(h);
}

static void on_tick(void *owner)
{
    struct holder *h = owner;
    if (h->base.pool->is_closing)
        return;
    for (struct held_lease *l = h->leases; l < h->leases + h->lease_count; l++) {
        if (now_us(h) - l->confirmed_us > ttl_us(h))
            lease_fail(h, l, "was given up");
    }
    go_stream_open(&h->stream);
    renew_due(h);
    if (h->lease_count < LEASES && h->grant_us == 0 && h->stream.state == GO_STREAM_OPEN)
        grant(h);
    tick_schedule(h);
}

/* ---- lifecycle ---- */

struct lease_holders *lease_holders_open(struct sim *sim, uint32_t nodes, uint32_t ttl_s)
{
    struct lease_holders *all = client_pool_open(sim, sizeof *all);
    all->ttl_us = (uint64_t)ttl_s * 1000000;
    for (uint32_t i = 0; i < sim->options.node_count; i++) {
        struct holder *h = &all->holders[i];
        if (!(nodes & 1u << i))
            continue;
        h->member = sim->hosts[i].name;
        h->stream = (struct go_stream){ .client = &h->base,
                                        .path = "/etcdserverpb.Lease/LeaseKeepAlive",
                                        .opened = renew_due,
                                        .message = on_message,
                                        .ended = on_ended };
        client_pool_add(&all->pool, &h->base,
                        &(struct pool_client_options){ .kind = 8,
                                                       .first = i,
                                                       .node_count = 1,
                                                       .extra_calls = 1,
                                                       .response_bytes_max = 1 << 16,
                                                       .begin = on_tick });
        pool_client_pause(&h->base, TICK_MS);
    }
    return all;
}

/* The outage may begin when a third of the TTL has passed, and a tick is lost at either end. */
uint32_t lease_holders_ttl_s(uint64_t outage_us)
{
    return (uint32_t)(((outage_us / 1000 + 2 * TICK_MS) * 3 / 2 + 999) / 1000);
}

bool lease_holders_have_renewed(const struct lease_holders *all, uint64_t since_us)
{
    for (const struct pool_client *c = all->pool.first; c; c = c->next) {
        const struct holder *h = (const struct holder *)c;
        for (const struct held_lease *l = h->leases; l < h->leases + LEASES; l++) {
            if (!l->is_renewed || l->confirmed_us < since_us)
                return false;
        }
    }
    return true;
}

void lease_holders_close(struct lease_holders *all, void (*fn)(void *owner), void *owner)
{
    client_pool_close(&all->pool, fn, owner);
}
