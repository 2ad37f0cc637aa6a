/* Leases with one key each. A worker holds several at a time, renews each a few times, and polls
 * its key until the lease expires. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "jepsen/load/kv.h"
#include "lease.pb-c.h"

enum {
    LEASES = 10, /* per worker */
    SECONDS_MIN = 2,
    SECONDS_MAX = 5,
    RENEWALS_MAX = 10,
    FINISH_MS = 60000,
    FINISH_PAUSE_MS = 100,
};

struct lease {
    bool is_granted;
    uint64_t number; /* identifies it in the history and in its key */
    int64_t id;
    uint32_t renewals_left;
    char key[KEY_BYTES_MAX];
};

static void value_set(struct worker *w, const struct lease *lease, int64_t what)
{
    buffer_truncate(&w->value, 0);
    buffer_add_format(&w->value, "[%" PRIu64 " %" PRId64 "]", lease->number, what);
}

static void grant(struct worker *w, struct lease *lease)
{
    struct client_error error;
    ProtobufCMessage *response = NULL;
    Etcdserverpb__LeaseGrantRequest request = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    *lease =
        (struct lease){ .number = load_number(w->load), .renewals_left = below(w, RENEWALS_MAX) };
    snprintf(lease->key, sizeof lease->key, "lease/%" PRIu64, lease->number);
    request.ttl = SECONDS_MIN + below(w, SECONDS_MAX - SECONDS_MIN + 1);
    value_set(w, lease, request.ttl);
    op_invoke(w, "grant");
    bool is_ok = client_call(w->client, &client_lease_grant, &request.base, &response, &error);
    if (is_ok) {
        const Etcdserverpb__LeaseGrantResponse *r =
            (const Etcdserverpb__LeaseGrantResponse *)response;
        lease->id = r->id;
        value_set(w, lease, r->ttl);
        response_free(response);
        Etcdserverpb__PutResponse *put = kv_put(w, lease->key, "", lease->id, &error);
        lease->is_granted = put != NULL;
        response_free(put);
    }
    /* Without its key the lease cannot be observed, so it is recorded as failed and abandoned. */
    op_end(w, lease->is_granted ? OP_OK : OP_FAIL, 0);
}

static void renew(struct worker *w, struct lease *lease)
{
    struct client_error error;
    ProtobufCMessage *response = NULL;
    Etcdserverpb__LeaseKeepAliveRequest request = ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;
    request.id = lease->id;
    lease->renewals_left--;
    value_set(w, lease, 0);
    op_invoke(w, "renew");
    bool is_ok = client_call(w->client, &client_lease_keep_alive, &request.base, &response, &error);
    int64_t ttl = is_ok ? ((const Etcdserverpb__LeaseKeepAliveResponse *)response)->ttl : 0;
    if (is_ok)
        response_free(response);
    value_set(w, lease, ttl);
    op_end(w, ttl > 0 ? OP_OK : OP_FAIL, 0);
}

static void poll_key(struct worker *w, struct lease *lease)
{
    struct client_error error;
    value_set(w, lease, 0);
    op_invoke(w, "look");
    Etcdserverpb__RangeResponse *r = kv_range(w, lease->key, NULL, &error);
    if (r) {
        value_set(w, lease, (int64_t)r->n_kvs);
        lease->is_granted = r->n_kvs > 0;
    }
    op_end(w, r ? OP_OK : OP_FAIL, 0);
    response_free(r);
}

static struct lease *leases_of(struct worker *w)
{
    if (!w->own) {
        w->own = calloc(LEASES, sizeof(struct lease));
        ASSERT(w->own);
    }
    return w->own;
}

static void step(struct worker *w)
{
    struct lease *lease = &leases_of(w)[below(w, LEASES)];
    if (!lease->is_granted)
        grant(w, lease);
    else if (lease->renewals_left > 0 && below(w, 4) == 0)
        renew(w, lease);
    else
        poll_key(w, lease);
}

/* Polls until all leases have expired. */
static void finish(struct worker *w)
{
    struct lease *leases = leases_of(w);
    uint64_t until_ms = clock_now_ms() + FINISH_MS;
    for (int i = 0; i < LEASES; i++) {
        while (leases[i].is_granted && clock_now_ms() < until_ms) {
            poll_key(w, &leases[i]);
            pause_ms(FINISH_PAUSE_MS);
        }
    }
    free(leases);
    w->own = NULL;
}

const struct workload workload_lease = { .name = "lease", .step = step, .finish = finish };
