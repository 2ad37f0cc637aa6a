#include "tests/sim/canary.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "rpc.pb-c.h"
#include "tests/sim/client_pool.h"

enum { REQUEST_BYTES = 64, RETRY_MS = 100 };

struct canary {
    struct pool_client base; /* must be the first field */
    enum canary_kind kind;
    bool must_log_in;
    char token[SIM_TOKEN_BYTES]; /* its own: the shared one expires while its owner is cut off */
    char error[SIM_CALL_TEXT_BYTES];
    uint8_t request[REQUEST_BYTES];
    uint64_t began_us; /* of the first attempt; 0: the last one succeeded */
    uint64_t ok_us;
    uint64_t latencies_us[CANARY_WINDOW];
    uint64_t count;
};

struct canaries {
    struct client_pool pool; /* must be the first field */
    uint32_t pause_ms;
    uint32_t timeout_ms;
    struct canary canaries[SIM_NODES_MAX][CANARY_KINDS];
};

static void token_take(struct canary *p, struct slice response)
{
    Etcdserverpb__AuthenticateResponse *r =
        etcdserverpb__authenticate_response__unpack(NULL, response.size, response.data);
    ASSERT(r);
    snprintf(p->token, sizeof p->token, "%s", r->token);
    etcdserverpb__authenticate_response__free_unpacked(r, NULL);
}

/* A login needs a quorum too, so it counts as progress, but not towards the median. */
static void on_done(void *owner, struct sim_call *call)
{
    struct canary *p = owner;
    struct canaries *all = (struct canaries *)p->base.pool;
    bool was_login = p->must_log_in;
    if (call->outcome != SIM_RESPONDED || call->status != GRPC_OK) {
        snprintf(p->error, sizeof p->error, "%s", call->text);
        p->must_log_in |=
            call->status == GRPC_UNAUTHENTICATED || call->status == GRPC_INVALID_ARGUMENT;
        pool_client_pause(&p->base, RETRY_MS);
        return;
    }
    p->ok_us = all->pool.sim->now_us;
    if (was_login)
        token_take(p, call->response);
    else
        p->latencies_us[p->count++ % CANARY_WINDOW] = p->ok_us - p->began_us;
    p->must_log_in = false;
    p->began_us = 0;
    p->error[0] = '\0';
    pool_client_pause(&p->base, all->pause_ms);
}

static void begin(void *owner)
{
    static char root[] = "root", key[] = "canary";
    struct canary *p = owner;
    struct canaries *all = (struct canaries *)p->base.pool;
    struct sim_call *call = &p->base.call;
    Etcdserverpb__AuthenticateRequest login = ETCDSERVERPB__AUTHENTICATE_REQUEST__INIT;
    Etcdserverpb__DeleteRangeRequest write = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    Etcdserverpb__RangeRequest read = ETCDSERVERPB__RANGE_REQUEST__INIT;
    login.name = login.password = root;
    write.key = read.key = (ProtobufCBinaryData){ strlen(key), (uint8_t *)key };
    const ProtobufCMessage *message = p->kind == CANARY_WRITE ? &write.base : &read.base;
    call->path =
        p->kind == CANARY_WRITE ? "/etcdserverpb.KV/DeleteRange" : "/etcdserverpb.KV/Range";
    call->token = p->token[0] != '\0' ? p->token : NULL;
    if (p->must_log_in) {
        message = &login.base;
        call->path = "/etcdserverpb.Auth/Authenticate";
        call->token = NULL;
    }
    call->request = slice_of(p->request, protobuf_c_message_pack(message, p->request));
    call->timeout_ms = all->timeout_ms;
    call->done = on_done;
    call->owner = p;
    if (p->began_us == 0)
        p->began_us = all->pool.sim->now_us;
    ASSERT(sim_client_call(p->base.client, call));
}

struct canaries *canaries_open(struct sim *sim, uint32_t nodes, uint32_t pause_ms,
                               uint32_t timeout_ms)
{
    struct canaries *all = client_pool_open(sim, sizeof *all);
    all->pause_ms = pause_ms;
    all->timeout_ms = timeout_ms;
    for (uint32_t i = 0; i < sim->options.node_count; i++) {
        for (int kind = 0; kind < CANARY_KINDS && (nodes & 1u << i); kind++) {
            struct canary *p = &all->canaries[i][kind];
            p->kind = (enum canary_kind)kind;
            p->ok_us = sim->now_us;
            client_pool_add(&all->pool, &p->base,
                            &(struct pool_client_options){ .kind = 7,
                                                           .first = i,
                                                           .node_count = 1,
                                                           .response_bytes_max = 1 << 16,
                                                           .begin = begin });
            pool_client_pause(&p->base, RETRY_MS);
        }
    }
    return all;
}

static int compare(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

struct canary_status canaries_status(const struct canaries *all, uint32_t node,
                                     enum canary_kind kind)
{
    const struct canary *p = &all->canaries[node][kind];
    uint64_t sorted[CANARY_WINDOW];
    memcpy(sorted, p->latencies_us, sizeof sorted);
    qsort(sorted, CANARY_WINDOW, sizeof *sorted, compare);
    return (struct canary_status){
        .ok_us = p->ok_us,
        .median_us = p->count >= CANARY_WINDOW ? sorted[CANARY_WINDOW / 2] : UINT64_MAX,
        .error = p->error,
    };
}

void canaries_close(struct canaries *all, void (*fn)(void *owner), void *owner)
{
    client_pool_close(&all->pool, fn, owner);
}
