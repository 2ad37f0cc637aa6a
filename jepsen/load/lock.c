/* etcd's Lock and Election services. The holder performs a few fenced writes, each conditional on
 * the lock's key still existing. Some holders pause for longer than their lease's TTL, and some
 * never release the lock. Another client must then acquire it, and the old holder's writes must
 * fail. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "election.pb-c.h"
#include "jepsen/load/kv.h"
#include "lease.pb-c.h"
#include "lock.pb-c.h"

enum {
    LOCKS = 2,
    LEASE_S = 2,
    WORK_MAX = 8,
    PAUSE_MS_MAX = 50,
    LONG_PAUSE_MS = 4000,
    LONG_PAUSE_ONE_IN = 40,
    LEAVE_ONE_IN = 5,
};

struct held {
    uint32_t lock;
    int64_t lease;
    char name[KEY_BYTES_MAX];
    char key[2 * KEY_BYTES_MAX]; /* exists while the lock is held */
    int64_t token;               /* fencing token: the key's create revision */
    int64_t revision;
};

static ProtobufCBinaryData name_of(const struct held *held)
{
    return (ProtobufCBinaryData){ strlen(held->name), (uint8_t *)(uintptr_t)held->name };
}

static bool lease_grant(struct worker *w, struct held *held)
{
    struct client_error error;
    ProtobufCMessage *response = NULL;
    Etcdserverpb__LeaseGrantRequest request = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    request.ttl = LEASE_S;
    if (!client_call(w->client, &client_lease_grant, &request.base, &response, &error))
        return false;
    held->lease = ((const Etcdserverpb__LeaseGrantResponse *)response)->id;
    response_free(response);
    return true;
}

static void lease_revoke(struct worker *w, const struct held *held)
{
    struct client_error error;
    ProtobufCMessage *response = NULL;
    Etcdserverpb__LeaseRevokeRequest request = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    request.id = held->lease;
    if (client_call(w->client, &client_lease_revoke, &request.base, &response, &error))
        response_free(response);
}

/* ---- the two services ---- */

static bool lock_acquire(struct worker *w, struct held *held, struct client_error *ret_error)
{
    ProtobufCMessage *response = NULL;
    V3lockpb__LockRequest request = V3LOCKPB__LOCK_REQUEST__INIT;
    request.name = name_of(held);
    request.lease = held->lease;
    if (!client_call(w->client, &client_lock, &request.base, &response, ret_error))
        return false;
    const V3lockpb__LockResponse *r = (const V3lockpb__LockResponse *)response;
    snprintf(held->key, sizeof held->key, "%.*s", (int)r->key.len, (const char *)r->key.data);
    response_free(response);
    return true;
}

static bool election_acquire(struct worker *w, struct held *held, struct client_error *ret_error)
{
    ProtobufCMessage *response = NULL;
    V3electionpb__CampaignRequest request = V3ELECTIONPB__CAMPAIGN_REQUEST__INIT;
    request.name = name_of(held);
    request.lease = held->lease;
    if (!client_call(w->client, &client_election_campaign, &request.base, &response, ret_error))
        return false;
    const V3electionpb__CampaignResponse *r = (const V3electionpb__CampaignResponse *)response;
    snprintf(held->key, sizeof held->key, "%.*s", (int)r->leader->key.len,
             (const char *)r->leader->key.data);
    response_free(response);
    return true;
}

/* The services return the revision at which the client joined the queue, so read the key to get a
 * revision at which the lock is held. Returns false if the lock is already lost. */
static bool is_held(struct worker *w, struct held *held)
{
    struct client_error error;
    Etcdserverpb__RangeResponse *r = kv_range(w, held->key, NULL, &error);
    bool exists = r && r->n_kvs > 0;
    if (exists) {
        held->token = r->kvs[0]->create_revision;
        held->revision = r->header->revision;
    }
    response_free(r);
    return exists;
}

/* ---- holding the lock ---- */

static bool work(struct worker *w, const struct held *held)
{
    char guarded[2 * KEY_BYTES_MAX], value[KEY_BYTES_MAX];
    struct txn txn;
    snprintf(guarded, sizeof guarded, "guarded/%s", held->name);
    snprintf(value, sizeof value, "%" PRId64, held->token);
    txn_begin(&txn);
    txn_if_create(&txn, held->key, held->token);
    txn_put(&txn, guarded, value);
    return op_txn(w, "work", &txn);
}

static void hold(struct worker *w, struct held *held, const char *service,
                 bool (*acquire)(struct worker *, struct held *, struct client_error *))
{
    struct client_error error;
    held->lock = below(w, LOCKS);
    snprintf(held->name, sizeof held->name, "%s/%" PRIu32, service, held->lock);
    if (!lease_grant(w, held))
        return;
    buffer_truncate(&w->value, 0);
    buffer_add_format(&w->value, "[%" PRIu32 " nil]", held->lock);
    op_invoke(w, "acquire");
    if (!acquire(w, held, &error) || !is_held(w, held)) {
        op_end(w, OP_FAIL, 0); /* even if it was acquired, no write will use it */
    } else {
        buffer_truncate(&w->value, 0);
        buffer_add_format(&w->value, "[%" PRIu32 " %" PRId64 "]", held->lock, held->token);
        op_end(w, OP_OK, held->revision);
        for (uint32_t left = 1 + below(w, WORK_MAX); left > 0 && work(w, held); left--) {
            pause_ms(below(w, LONG_PAUSE_ONE_IN) == 0 ? LONG_PAUSE_MS : below(w, PAUSE_MS_MAX));
        }
    }
    if (below(w, LEAVE_ONE_IN) > 0)
        lease_revoke(w, held);
}

static void lock_step(struct worker *w)
{
    struct held held = { 0 };
    hold(w, &held, "lock", lock_acquire);
}

static void election_step(struct worker *w)
{
    struct held held = { 0 };
    hold(w, &held, "election", election_acquire);
}

const struct workload workload_lock = { .name = "lock", .step = lock_step };
const struct workload workload_election = { .name = "election", .step = election_step };
