#include "tests/sim/rbac_clients.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "auth.pb-c.h"
#include "base/assert.h"
#include "tests/sim/check.h"
#include "tests/sim/client_pool.h"

enum { REQUEST_BYTES = 128, KEY_BYTES = 32, TOKEN_BYTES = 1024, TIMEOUT_MS = 3000, PAUSE_MS = 40 };

struct rbac_client {
    struct pool_client base;
    struct rbac_clients *all;
    uint8_t request[REQUEST_BYTES];
    char token[TOKEN_BYTES]; /* empty: not logged in */
    bool is_read;
    uint64_t began_us;
    uint64_t succeeded;
};

struct rbac_clients {
    struct client_pool pool;
    uint32_t count;
    bool is_forbidden;
    uint64_t forbidden_us; /* when the revocation was confirmed */
    int64_t forbidden_revision;
    struct rbac_client list[];
};

/* ---- checks ---- */

void rbac_clients_on_revoke(struct rbac_clients *all, int64_t revision)
{
    all->is_forbidden = true;
    all->forbidden_us = all->pool.sim->now_us;
    all->forbidden_revision = revision;
}

void rbac_clients_on_grant(struct rbac_clients *all, int64_t revision)
{
    const struct sim_changes *changes = sim_check_changes(all->pool.sim);
    struct slice prefix = slice_of_text(GUEST_PREFIX);
    all->is_forbidden = false;
    for (size_t i = 0; i < changes->count; i++) {
        const struct sim_change *c = &changes->all[i];
        if (c->mod.main > all->forbidden_revision && c->mod.main <= revision &&
            c->key.size > prefix.size && memcmp(c->key.data, prefix.data, prefix.size) == 0)
            sim_fail(all->pool.sim,
                     "auth: %.*s was written at revision %" PRId64
                     ", but the permission was revoked at %" PRId64,
                     (int)c->key.size, (const char *)c->key.data, c->mod.main,
                     all->forbidden_revision);
    }
}

static void check_read(const struct rbac_client *g)
{
    if (g->is_read && g->all->is_forbidden && g->began_us >= g->all->forbidden_us)
        sim_fail(g->all->pool.sim, "auth: client %" PRIu32 " read without permission",
                 g->base.number);
}

/* ---- calls ---- */

static void on_login(void *owner, struct sim_call *call)
{
    struct rbac_client *g = owner;
    if (call->outcome == SIM_RESPONDED && call->status == GRPC_OK) {
        Etcdserverpb__AuthenticateResponse *r = etcdserverpb__authenticate_response__unpack(
            NULL, call->response.size, call->response.data);
        ASSERT(r && strlen(r->token) < sizeof g->token);
        memcpy(g->token, r->token, strlen(r->token) + 1);
        etcdserverpb__authenticate_response__free_unpacked(r, NULL);
    }
    pool_client_pause(&g->base, PAUSE_MS);
}

static void on_done(void *owner, struct sim_call *call)
{
    struct rbac_client *g = owner;
    if (call->outcome == SIM_RESPONDED && call->status == GRPC_OK) {
        check_read(g);
        g->succeeded++;
    } else if (call->status == GRPC_UNAUTHENTICATED) {
        g->token[0] = '\0';
    }
    pool_client_pause(&g->base, PAUSE_MS);
}

static const ProtobufCMessage *login_make(struct rbac_client *g,
                                          Etcdserverpb__AuthenticateRequest *request)
{
    static char text[] = GUEST_USER;
    etcdserverpb__authenticate_request__init(request);
    request->name = text;
    request->password = text;
    g->base.call.path = "/etcdserverpb.Auth/Authenticate";
    g->base.call.done = on_login;
    g->base.call.token = NULL;
    return &request->base;
}

static void begin(void *owner)
{
    struct rbac_client *g = owner;
    char key[KEY_BYTES];
    Etcdserverpb__AuthenticateRequest login;
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
    const ProtobufCMessage *request;
    int key_bytes = snprintf(key, sizeof key, GUEST_PREFIX "%" PRIu32, g->base.number);
    ProtobufCBinaryData key_data = { (size_t)key_bytes, (uint8_t *)key };
    g->is_read = prng_below(&g->base.rng, 2) != 0;
    g->base.call.done = on_done;
    g->base.call.token = g->token;
    if (g->token[0] == '\0') {
        request = login_make(g, &login);
        g->is_read = false;
    } else if (g->is_read) {
        range.key = key_data;
        g->base.call.path = "/etcdserverpb.KV/Range";
        request = &range.base;
    } else {
        put.key = key_data;
        g->base.call.path = "/etcdserverpb.KV/Put";
        request = &put.base;
    }
    ASSERT(protobuf_c_message_get_packed_size(request) <= sizeof g->request);
    g->base.call.request = slice_of(g->request, protobuf_c_message_pack(request, g->request));
    g->base.call.timeout_ms = TIMEOUT_MS;
    g->base.call.owner = g;
    g->began_us = g->all->pool.sim->now_us;
    if (!sim_client_call(g->base.client, &g->base.call))
        pool_client_pause(&g->base, PAUSE_MS);
}

/* ---- lifecycle ---- */

struct rbac_clients *rbac_clients_open(struct sim *sim, uint32_t count)
{
    struct rbac_clients *all = client_pool_open(sim, sizeof *all + count * sizeof all->list[0]);
    for (; all->count < count; all->count++) {
        struct rbac_client *g = &all->list[all->count];
        g->all = all;
        client_pool_add(&all->pool, &g->base,
                        &(struct pool_client_options){ .kind = 4,
                                                       .node_count = sim->options.node_count,
                                                       .response_bytes_max = 1 << 16,
                                                       .begin = begin });
        pool_client_pause(&g->base, PAUSE_MS);
    }
    return all;
}

uint64_t rbac_clients_min_successes(const struct rbac_clients *all)
{
    uint64_t min = UINT64_MAX;
    for (uint32_t i = 0; i < all->count; i++)
        min = all->list[i].succeeded < min ? all->list[i].succeeded : min;
    return min;
}

void rbac_clients_close(struct rbac_clients *all, void (*fn)(void *owner), void *owner)
{
    client_pool_close(&all->pool, fn, owner);
}
