#include "tests/sim/lease_clients.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "command.pb-c.h"
#include "proto/entry.h"
#include "server/lease/rpc.h"
#include "server/node/inspect.h"
#include "state/keyspace/lease.h"
#include "tests/sim/exempt.h"
#include "tests/sim/host.h"
#include "tests/sim/lease_promise.h"

enum {
    LEASE_CLIENTS = 8,
    STEP_US_MAX = 700000,
    TTL_S_MAX = 8,
    REPLY_BYTES_MAX = 1 << 16,
    COMMAND_BYTES_MAX = 1024,
    /* Of one lease. Enough for its revocation to run in the background, but a member that pauses
     * after each key (slices_any in host.c) must still be able to catch up. */
    KEYS_MAX = 12,
    KEY_SETS = 5,
    EXPIRES_US_MAX = 150000, /* from a lease's deadline until the leader proposes its expiry */
};

enum lease_client_state {
    LEASE_CLIENT_IDLE,
    LEASE_CLIENT_GRANTED,
    LEASE_CLIENT_HOLDS,
    LEASE_CLIENT_ABANDONS,
    LEASE_CLIENT_REGRANTS
};

struct lease_client_call {
    struct request request;
    struct arena arena;
    uint8_t command[COMMAND_BYTES_MAX];
};

struct lease_client {
    struct lease_clients *all;
    struct event step;
    enum lease_client_state state;
    int64_t id;
    int64_t ttl_s;
    struct lease_promise promise;
    bool is_in_flight;
    bool is_revoking;
    uint64_t sent_us;
    struct lease_client_call call;
    struct lease_client_call revoke;
    struct lease_rpc renewal;
};

struct lease_clients {
    struct sim *sim;
    struct prng rng;
    int64_t next_id;
    bool has_keys;
    bool has_stopped;
    struct lease_client lease_clients[LEASE_CLIENTS];
};

/* Returns the time until which the lease must last if the request in flight grants or renews it,
 * allowing for the worst clock drift. */
static uint64_t request_deadline_us(const struct lease_client *l)
{
    uint64_t ttl_us = (uint64_t)l->ttl_s * 1000000;
    return l->sent_us + ttl_us - ttl_us / 1000000 * 3 * l->all->sim->options.clock_drift_ppm;
}

/* ---- requests ---- */

static struct sim_host *host_pick(struct lease_clients *all)
{
    struct sim *sim = all->sim;
    struct sim_host *h = &sim->hosts[prng_below(&all->rng, sim->options.node_count)];
    const struct node_debug_state *node = sim_host_inspect(h);
    bool takes = node && h->proc && !h->proc->is_dead && !h->proc->is_paused && node->is_serving;
    return takes ? h : NULL;
}

static void submit(struct lease_client_call *call, struct sim_host *h,
                   const Holdfastpb__Command *command, void (*done)(struct request *request))
{
    ASSERT(holdfastpb__command__get_packed_size(command) <= sizeof call->command);
    size_t size = holdfastpb__command__pack(command, call->command);
    arena_reset(&call->arena);
    call->request = (struct request){ .command = slice_of(call->command, size),
                                      .reply.arena = &call->arena,
                                      .done = done };
    struct sim_proc *before = sim_proc_enter(h->proc);
    node_submit(sim_host_node(h), &call->request);
    sim_proc_enter(before);
    if (h->proc)
        sim_proc_wake(h->proc, h->sim->now_us);
}

static void request_begin(struct lease_client *l)
{
    l->is_in_flight = true;
    l->sent_us = l->all->sim->now_us;
}

static void on_granted(struct request *request)
{
    struct lease_client *l = LIST_ENTRY(request, struct lease_client, call.request);
    l->is_in_flight = false;
    l->state = LEASE_CLIENT_ABANDONS; /* the lease may have been granted despite an error */
    if (request->reply.error != ETCD_OK)
        return;
    l->state = l->all->has_keys ? LEASE_CLIENT_GRANTED : LEASE_CLIENT_HOLDS;
    lease_promise_on_acknowledged(&l->promise, request_deadline_us(l));
}

static void grant(struct lease_client *l, struct sim_host *h)
{
    l->ttl_s = 1 + (int64_t)prng_below(&l->all->rng, TTL_S_MAX);
    Holdfastpb__LeaseGrant r = HOLDFASTPB__LEASE_GRANT__INIT;
    r.id = l->id;
    r.ttl_s = l->ttl_s;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_LEASE_GRANT;
    command.lease_grant = &r;
    request_begin(l);
    submit(&l->call, h, &command, on_granted);
    lease_promise_on_grant_sent(&l->promise, l->call.request.id, request_deadline_us(l));
}

static void on_revoked(struct request *request)
{
    LIST_ENTRY(request, struct lease_client, revoke.request)->is_revoking = false;
}

static void revoke(struct lease_client *l, struct sim_host *h)
{
    Holdfastpb__LeaseRevoke r = HOLDFASTPB__LEASE_REVOKE__INIT;
    r.ids = &l->id;
    r.n_ids = 1;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE;
    command.lease_revoke = &r;
    l->is_revoking = true;
    submit(&l->revoke, h, &command, on_revoked);
}

static void on_put(struct request *request)
{
    struct lease_client *l = LIST_ENTRY(request, struct lease_client, call.request);
    l->is_in_flight = false;
    l->state = LEASE_CLIENT_HOLDS;
    if (request->reply.error == ETCD_E_LEASE_NOT_FOUND)
        l->state =
            LEASE_CLIENT_ABANDONS; /* lease_clients_on_command checks whether that is too early */
}

/* The key sets interleave, and leases take keys from each other, so a put may overtake a
 * revocation or conflict with it. */
static void put(struct lease_client *l, struct sim_host *h)
{
    char keys[KEYS_MAX][16];
    Etcdserverpb__PutRequest puts[KEYS_MAX];
    Etcdserverpb__RequestOp ops[KEYS_MAX];
    Etcdserverpb__RequestOp *success[KEYS_MAX];
    Etcdserverpb__TxnRequest r = ETCDSERVERPB__TXN_REQUEST__INIT;
    r.success = success;
    r.n_success = l->id % 3 == 0 ? 1 : KEYS_MAX;
    for (size_t i = 0; i < r.n_success; i++) {
        int size = snprintf(keys[i], sizeof keys[i], LEASE_KEY_PREFIX "%02d/%d",
                            (int)(KEYS_MAX - i), (int)(l->id % KEY_SETS));
        etcdserverpb__put_request__init(&puts[i]);
        puts[i].key = (ProtobufCBinaryData){ (size_t)size, (uint8_t *)keys[i] };
        puts[i].lease = l->id;
        etcdserverpb__request_op__init(&ops[i]);
        ops[i].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
        ops[i].request_put = &puts[i];
        success[i] = &ops[i];
    }
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_TXN;
    command.txn = &r;
    request_begin(l);
    submit(&l->call, h, &command, on_put);
}

static void on_renewed(struct lease_rpc *renewal, enum etcd_error error)
{
    struct lease_client *l = LIST_ENTRY(renewal, struct lease_client, renewal);
    l->is_in_flight = false;
    if (error == ETCD_OK && renewal->result.found)
        lease_promise_on_acknowledged(&l->promise, request_deadline_us(l));
    else if (error == ETCD_OK)
        l->state = LEASE_CLIENT_ABANDONS;
}

static void renew(struct lease_client *l, struct sim_host *h)
{
    l->renewal = (struct lease_rpc){ .id = l->id, .renews = true, .done = on_renewed };
    request_begin(l);
    struct sim_proc *before = sim_proc_enter(h->proc);
    node_lease_rpc(sim_host_node(h), &l->renewal);
    sim_proc_enter(before);
    if (h->proc)
        sim_proc_wake(h->proc, h->sim->now_us);
}

static void step_within(struct lease_client *l, uint64_t from_us, uint64_t us_max)
{
    event_set(&l->all->sim->events, &l->step, from_us + 1 + prng_below(&l->all->rng, us_max));
}

static void on_step(void *owner)
{
    struct lease_client *l = owner;
    struct lease_clients *all = l->all;
    struct sim_host *h = host_pick(all);
    step_within(l, all->sim->now_us, STEP_US_MAX);
    if (l->is_in_flight || l->is_revoking || !h || all->has_stopped)
        return;
    if (l->state == LEASE_CLIENT_HOLDS && prng_below(&all->rng, 12) == 0)
        l->state = LEASE_CLIENT_ABANDONS;
    if (l->state == LEASE_CLIENT_ABANDONS && l->promise.until_us > all->sim->now_us &&
        prng_below(&all->rng, 2) == 0) {
        l->state = LEASE_CLIENT_REGRANTS;
        step_within(l, l->promise.until_us, EXPIRES_US_MAX);
        return;
    }
    switch (l->state) {
    case LEASE_CLIENT_IDLE:
        l->id = ++all->next_id;
        l->promise = (struct lease_promise){ 0 };
        grant(l, h);
        break;
    case LEASE_CLIENT_REGRANTS:
        revoke(l, h);
        grant(l, h);
        break;
    case LEASE_CLIENT_GRANTED:
        put(l, h);
        break;
    case LEASE_CLIENT_HOLDS:
        if (prng_below(&all->rng, 3) == 0) /* rarely, to allow checkpoints in between */
            renew(l, h);
        break;
    case LEASE_CLIENT_ABANDONS:
        if (prng_below(&all->rng, 8) == 0) /* give the lease time to expire */
            l->state = LEASE_CLIENT_IDLE;
        break;
    }
}

/* ---- checks ---- */

static bool lease_exists(const struct node_debug_state *node, int64_t id)
{
    struct kv_view *view;
    struct keyspace_lease lease;
    bool found = true;
    if (exempt_if(kv_view_open(node->kv, &view) != KV_OK, EXEMPT_LEASE_UNREADABLE))
        return true; /* unknown, so assume that it exists */
    ASSERT(keyspace_lease_find(view, id, &lease, &found) == KEYSPACE_OK || node->has_failed);
    kv_view_close(view);
    return found;
}

static struct lease_client *lease_client_find(struct lease_clients *all, int64_t id)
{
    for (size_t i = 0; i < LEASE_CLIENTS; i++) {
        if (all->lease_clients[i].id == id)
            return &all->lease_clients[i];
    }
    return NULL;
}

static void on_revoke_applied(struct lease_clients *all, const struct node_debug_state *node,
                              const Holdfastpb__LeaseRevoke *r)
{
    for (size_t i = 0; i < r->n_ids; i++) {
        struct lease_client *l = lease_client_find(all, r->ids[i]);
        if (!l)
            continue;
        uint64_t left_us = lease_promise_left_us(&l->promise, all->sim->now_us);
        if (r->expired_in_term == 0)
            lease_promise_on_revoke_applied(&l->promise);
        else if (left_us > 0 && !lease_exists(node, l->id))
            sim_fail(all->sim, "lease %" PRId64 " expired %" PRIu64 " ms early", l->id,
                     left_us / 1000);
    }
}

static void on_grant_applied(struct lease_clients *all, const struct entry_header *header,
                             const Holdfastpb__LeaseGrant *r)
{
    struct lease_client *l = lease_client_find(all, r->id);
    if (l)
        lease_promise_on_grant_applied(&l->promise, header->request_id, header->pos.index);
}

void lease_clients_on_command(struct lease_clients *all, const struct node_debug_state *node,
                              struct slice entry)
{
    struct entry_header header;
    struct slice payload;
    size_t size;
    ASSERT(entry_decode(entry, &header, &payload, &size) == ENTRY_OK);
    Holdfastpb__Command *command = holdfastpb__command__unpack(NULL, payload.size, payload.data);
    ASSERT(command);
    if (command->command_case == HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE)
        on_revoke_applied(all, node, command->lease_revoke);
    else if (command->command_case == HOLDFASTPB__COMMAND__COMMAND_LEASE_GRANT)
        on_grant_applied(all, &header, command->lease_grant);
    holdfastpb__command__free_unpacked(command, NULL);
}

void lease_clients_on_fork(struct lease_clients *all, uint64_t index)
{
    for (size_t i = 0; i < LEASE_CLIENTS; i++)
        lease_promise_on_fork(&all->lease_clients[i].promise, index);
}

void lease_clients_attach_keys(struct lease_clients *all)
{
    all->has_keys = true;
}

void lease_clients_stop(struct lease_clients *all)
{
    all->has_stopped = true;
}

static bool has_lease(const struct node_debug_state *node)
{
    struct kv_view *view;
    struct keyspace_rows walk;
    struct keyspace_lease lease;
    bool found = true;
    if (kv_view_open(node->kv, &view) != KV_OK)
        return true;
    if (keyspace_leases_open(&walk, view) == KEYSPACE_OK &&
        keyspace_leases_next(&walk, &lease, &found) != KEYSPACE_OK)
        found = true;
    keyspace_rows_close(&walk);
    struct slice key = slice_of_text(LEASE_KEY_PREFIX);
    struct arena arena;
    struct kv_cursor *cursor;
    struct kv_record record;
    bool has_key = true;
    arena_init(&arena, 1 << 20);
    struct kv_range range = { .start = key,
                              .end_is_open = true,
                              .revision = node->state->revision };
    if (kv_cursor_open(view, &range, &arena, &cursor) == KV_OK) {
        if (kv_cursor_next(cursor, &record, &has_key) != KV_OK)
            has_key = true;
        kv_cursor_close(cursor);
    }
    arena_done(&arena);
    kv_view_close(view);
    return found || has_key;
}

bool lease_clients_have_no_leases(const struct lease_clients *all)
{
    for (uint32_t i = 0; i < all->sim->options.node_count; i++) {
        struct sim_host *h = &all->sim->hosts[i];
        const struct node_debug_state *node = sim_host_must_serve(h) ? sim_host_inspect(h) : NULL;
        if (sim_host_must_serve(h) && (!node || has_lease(node)))
            return false;
    }
    return true;
}

/* ---- lifecycle ---- */

struct lease_clients *lease_clients_new(struct sim *sim)
{
    struct lease_clients *all = calloc(1, sizeof *all);
    ASSERT(all);
    all->sim = sim;
    all->rng = sim_rng(sim, SIM_RNG_LOAD, 1, 0);
    all->has_keys = prng_below(&all->rng, 4) == 0;
    for (size_t i = 0; i < LEASE_CLIENTS; i++) {
        struct lease_client *l = &all->lease_clients[i];
        l->all = all;
        arena_init(&l->call.arena, REPLY_BYTES_MAX);
        arena_init(&l->revoke.arena, REPLY_BYTES_MAX);
        event_init(&l->step, on_step, l);
        event_set(&sim->events, &l->step, sim->now_us + prng_below(&all->rng, STEP_US_MAX));
    }
    return all;
}

void lease_clients_free(struct lease_clients *all)
{
    if (!all)
        return;
    for (size_t i = 0; i < LEASE_CLIENTS; i++) {
        event_cancel(&all->sim->events, &all->lease_clients[i].step);
        arena_done(&all->lease_clients[i].call.arena);
        arena_done(&all->lease_clients[i].revoke.arena);
    }
    free(all);
}
