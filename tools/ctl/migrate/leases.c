/* Mirrors the source's leases on the target. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "lease.pb-c.h"
#include "proto/etcd_error.h"
#include "tools/ctl/migrate/migrate.h"

enum {
    RECONCILE_MS = 5000,
    EXPIRED_TTL_S = 60, /* for a lease that just expired in the source: its deletes follow */
    RENEWAL_BATCH_MAX = 256,
};

/* Returns the lease's position in the sorted array, or its insertion point. */
static size_t lease_position(const struct migrate_leases *l, int64_t id)
{
    size_t low = 0;
    for (size_t high = l->count; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (l->items[middle].id < id)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* Returns NULL if the target does not have the lease. */
static struct migrate_lease *lease_find(const struct migrate_leases *l, int64_t id)
{
    size_t position = lease_position(l, id);
    return position < l->count && l->items[position].id == id ? &l->items[position] : NULL;
}

static bool lease_insert(struct migrate_leases *l, int64_t id, struct ctl_error *ret_error)
{
    size_t position = lease_position(l, id);
    if (!ARRAY_RESERVE(l->items, l->capacity, l->count + 1))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "out of memory");
    memmove(&l->items[position + 1], &l->items[position], (l->count - position) * sizeof *l->items);
    l->items[position] = (struct migrate_lease){ .id = id }; /* renewed at the next tick */
    l->count++;
    return true;
}

static bool lease_grant(struct migration *m, int64_t id, int64_t ttl_s, struct ctl_error *ret_error)
{
    struct client_error why;
    Etcdserverpb__LeaseGrantRequest request = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    Holdfastpb__LeaseGrant grant = HOLDFASTPB__LEASE_GRANT__INIT;
    Holdfastpb__Replay step = HOLDFASTPB__REPLAY__INIT;
    request.id = grant.id = id;
    request.ttl = grant.ttl_s = ttl_s;
    step.step_case = HOLDFASTPB__REPLAY__STEP_LEASE_GRANT;
    step.lease_grant = &grant;
    return migrate_target_change(m, &step, &client_lease_grant, &request.base, &why) ||
           strcmp(why.message, etcd_error_text(ETCD_E_LEASE_EXISTS)) == 0 ||
           migrate_call_failed(&why, ret_error);
}

static Etcdserverpb__LeaseTimeToLiveResponse *lease_query(struct migration *m,
                                                          struct client *client, int64_t id,
                                                          bool with_keys, struct arena *arena,
                                                          struct ctl_error *ret_error)
{
    Etcdserverpb__LeaseTimeToLiveRequest query = ETCDSERVERPB__LEASE_TIME_TO_LIVE_REQUEST__INIT;
    query.id = id;
    query.keys = with_keys;
    return migrate_ask(m, client, &client_lease_time_to_live, &query.base, arena, ret_error);
}

/* *ret_ttl_s is 0 if the cluster does not have the lease. */
static bool ttl_get(struct migration *m, struct client *client, int64_t id, int64_t *ret_ttl_s,
                    struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Etcdserverpb__LeaseTimeToLiveResponse *response =
        lease_query(m, client, id, false, &arena, ret_error);
    if (!response)
        return false;
    *ret_ttl_s = response->grantedttl > 0 ? response->grantedttl : 0;
    return true;
}

static bool lease_copy(struct migration *m, int64_t id, struct ctl_error *ret_error)
{
    int64_t ttl_s;
    return ttl_get(m, m->source, id, &ttl_s, ret_error) &&
           lease_grant(m, id, ttl_s > 0 ? ttl_s : EXPIRED_TTL_S, ret_error) &&
           lease_insert(&m->leases, id, ret_error);
}

bool migrate_lease_ensure(struct migration *m, int64_t id, struct ctl_error *ret_error)
{
    struct migrate_lease *known = lease_find(&m->leases, id);
    if (known == NULL)
        return lease_copy(m, id, ret_error);
    known->is_verified = false;
    return true;
}

/* ---- revoking ---- */

static bool lease_revoke(struct migration *m, int64_t id, struct ctl_error *ret_error)
{
    struct client_error why;
    Etcdserverpb__LeaseRevokeRequest request = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    Holdfastpb__LeaseRevoke revoke = HOLDFASTPB__LEASE_REVOKE__INIT;
    Holdfastpb__Replay step = HOLDFASTPB__REPLAY__INIT;
    request.id = id;
    revoke.ids = &id;
    revoke.n_ids = 1;
    step.step_case = HOLDFASTPB__REPLAY__STEP_LEASE_REVOKE;
    step.lease_revoke = &revoke;
    return migrate_target_change(m, &step, &client_lease_revoke, &request.base, &why) ||
           strcmp(why.message, etcd_error_text(ETCD_E_LEASE_NOT_FOUND)) == 0 ||
           migrate_call_failed(&why, ret_error);
}

/* *ret_id is 0 if the target lacks the key, or the key has no lease. */
static bool lease_of_key(struct migration *m, ProtobufCBinaryData key, int64_t *ret_id,
                         struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    request.key = key;
    const Etcdserverpb__RangeResponse *r =
        migrate_ask(m, m->target, &client_kv_range, &request.base, &arena, ret_error);
    if (!r)
        return false;
    *ret_id = r->n_kvs > 0 ? r->kvs[0]->lease : 0;
    return true;
}

static int compare_keys(const void *a, const void *b)
{
    return slice_compare(slice_of_pb(*(const ProtobufCBinaryData *)a),
                         slice_of_pb(*(const ProtobufCBinaryData *)b));
}

/* A revocation deletes its keys in ascending order. */
static bool keys_match(Etcdserverpb__LeaseTimeToLiveResponse *lease, Mvccpb__Event *const *events,
                       size_t count)
{
    if (lease->n_keys != count)
        return false;
    qsort(lease->keys, count, sizeof *lease->keys, compare_keys);
    for (size_t i = 0; i < count; i++)
        if (compare_keys(&lease->keys[i], &events[i]->kv->key) != 0)
            return false;
    return true;
}

bool migrate_lease_replay_revoke(struct migration *m, Mvccpb__Event *const *events, size_t count,
                                 bool *ret_is_replayed, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    struct migrate_leases *l = &m->leases;
    int64_t id = 0;
    *ret_is_replayed = false;
    if (!lease_of_key(m, events[0]->kv->key, &id, ret_error))
        return false;
    if (lease_find(l, id) == NULL)
        return true;
    Etcdserverpb__LeaseTimeToLiveResponse *lease =
        lease_query(m, m->target, id, true, &arena, ret_error);
    if (!lease)
        return false;
    *ret_is_replayed = keys_match(lease, events, count);
    if (!*ret_is_replayed)
        return true;
    /* If the source only deleted the keys, the lease is granted again when it is next seen. */
    size_t position = lease_position(l, id);
    l->count--;
    memmove(&l->items[position], &l->items[position + 1], (l->count - position) * sizeof *l->items);
    return lease_revoke(m, id, ret_error);
}

/* ---- renewing ---- */

/* Sends up to RENEWAL_BATCH_MAX keep-alive requests and reads their responses. */
static bool leases_renew(struct migration *m, struct migrate_lease **due, size_t count,
                         struct client_error *ret_why)
{
    struct migrate_leases *l = &m->leases;
    uint64_t now_ms = clock_now_ms();
    uint64_t deadline_ms = now_ms + ctl_flag_ms(&m->ctl->args, &ctl_command_timeout_flag);
    if (l->renewals == NULL &&
        !client_stream_open(m->target, &client_lease_keep_alive, &l->renewals, ret_why))
        return false;
    for (size_t i = 0; i < count; i++) {
        Etcdserverpb__LeaseKeepAliveRequest request = ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;
        request.id = due[i]->id;
        client_stream_send(l->renewals, &request.base, false); /* errors show up in the responses */
    }
    bool are_alive = true;
    for (size_t i = 0; i < count; i++) {
        ProtobufCMessage *message = NULL;
        if (client_stream_next(l->renewals, deadline_ms, &message, ret_why) !=
            CLIENT_STREAM_MESSAGE) {
            client_stream_close(l->renewals);
            l->renewals = NULL;
            return false;
        }
        const Etcdserverpb__LeaseKeepAliveResponse *r = (const void *)message;
        struct migrate_lease *lease = lease_find(l, r->id);
        are_alive &= r->ttl > 0;
        if (lease != NULL && r->ttl > 0)
            lease->renew_ms = now_ms + (uint64_t)r->ttl * 1000 / 3;
        protobuf_c_message_free_unpacked(message, NULL);
    }
    return are_alive;
}

bool migrate_leases_renew(struct migration *m)
{
    struct migrate_lease *due[RENEWAL_BATCH_MAX];
    struct client_error why;
    size_t count = 0;
    uint64_t now_ms = clock_now_ms();
    bool ok = true;
    for (size_t i = 0; m->target_is_etcd && i < m->leases.count; i++) {
        if (m->leases.items[i].renew_ms <= now_ms)
            due[count++] = &m->leases.items[i];
        if (count > 0 && (count == RENEWAL_BATCH_MAX || i + 1 == m->leases.count)) {
            ok &= leases_renew(m, due, count, &why);
            count = 0;
            if (m->leases.renewals == NULL)
                break; /* the target does not respond */
        }
    }
    return ok;
}

/* ---- reconciling with the source ---- */

static int compare_ids(const void *a, const void *b)
{
    const Etcdserverpb__LeaseStatus *const *one = a;
    const Etcdserverpb__LeaseStatus *const *other = b;
    return ((*one)->id > (*other)->id) - ((*one)->id < (*other)->id);
}

/* Lists a cluster's leases, sorted by ID. */
static const Etcdserverpb__LeaseLeasesResponse *leases_list(struct migration *m,
                                                            struct client *client,
                                                            struct arena *arena,
                                                            struct ctl_error *ret_error)
{
    Etcdserverpb__LeaseLeasesRequest request = ETCDSERVERPB__LEASE_LEASES_REQUEST__INIT;
    Etcdserverpb__LeaseLeasesResponse *r =
        migrate_ask(m, client, &client_lease_leases, &request.base, arena, ret_error);
    if (r && r->n_leases > 0)
        qsort(r->leases, r->n_leases, sizeof *r->leases, compare_ids);
    return r;
}

/* A lease that still has keys is kept, because revoking it would create a revision. The source's
 * deletes of those keys have yet to arrive. */
static bool lease_revoke_if_unused(struct migration *m, int64_t id, bool *ret_is_kept,
                                   struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Etcdserverpb__LeaseTimeToLiveResponse *lease =
        lease_query(m, m->target, id, true, &arena, ret_error);
    if (!lease)
        return false;
    *ret_is_kept = lease->n_keys > 0;
    return *ret_is_kept || lease_revoke(m, id, ret_error);
}

/* Revokes the leases that the source no longer has. No change may be waiting in the batch, since it
 * could need one of them. */
static bool leases_revoke_missing(struct migration *m,
                                  const Etcdserverpb__LeaseLeasesResponse *source_list,
                                  struct ctl_error *ret_error)
{
    struct migrate_leases *l = &m->leases;
    size_t kept = 0;
    for (size_t i = 0, k = 0; i < l->count; i++) {
        while (k < source_list->n_leases && source_list->leases[k]->id < l->items[i].id)
            k++;
        bool is_kept = k < source_list->n_leases && source_list->leases[k]->id == l->items[i].id;
        if (!is_kept && !lease_revoke_if_unused(m, l->items[i].id, &is_kept, ret_error))
            return false;
        if (is_kept)
            l->items[kept++] = l->items[i];
    }
    l->count = kept;
    return true;
}

static bool leases_reconcile(struct migration *m, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    if (!migrate_changes_send(m, ret_error))
        return false;
    const Etcdserverpb__LeaseLeasesResponse *source_list =
        leases_list(m, m->source, &arena, ret_error);
    if (!source_list)
        return false;
    bool ok = true;
    for (size_t i = 0; i < source_list->n_leases && ok; i++) {
        int64_t id = source_list->leases[i]->id;
        ok = lease_find(&m->leases, id) != NULL || lease_copy(m, id, ret_error);
    }
    ok = ok && leases_revoke_missing(m, source_list, ret_error);
    m->leases.reconcile_ms = clock_now_ms() + RECONCILE_MS;
    return ok;
}

/* A somewhat longer TTL is harmless, and results from the target's minimum or from EXPIRED_TTL_S.
 */
static bool lease_verify(struct migration *m, int64_t id, struct ctl_error *ret_error)
{
    int64_t source_s, target_s;
    if (!ttl_get(m, m->source, id, &source_s, ret_error) ||
        !ttl_get(m, m->target, id, &target_s, ret_error))
        return false;
    if (source_s != 0 &&
        target_s == 0) /* it has expired; had it keys, the revisions would differ */
        return lease_grant(m, id, source_s, ret_error);
    if (source_s == 0 || target_s == source_s || (target_s > source_s && target_s <= EXPIRED_TTL_S))
        return true;
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "lease %" PRIx64 " has a TTL of %" PRId64 " s on the source and of %" PRId64
                    " s on the target, because its ID was reused; wait until it has been revoked, "
                    "or recreate the target from a snapshot",
                    (uint64_t)id, source_s, target_s);
}

bool migrate_leases_verify(struct migration *m, struct ctl_error *ret_error)
{
    for (size_t i = 0; i < m->leases.count; i++) {
        struct migrate_lease *lease = &m->leases.items[i];
        if (!lease->is_verified && !lease_verify(m, lease->id, ret_error))
            return false;
        lease->is_verified = true;
        if (i % RENEWAL_BATCH_MAX == 0)
            migrate_leases_renew(m);
    }
    return migrate_leases_renew(m) ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "a lease cannot be renewed on the target, which is about to delete its keys; "
                    "run migrate again, or recreate the target from a snapshot");
}

bool migrate_leases_tick(struct migration *m, bool is_last, struct ctl_error *ret_error)
{
    if ((is_last || clock_now_ms() >= m->leases.reconcile_ms) && !leases_reconcile(m, ret_error))
        return false;
    migrate_leases_renew(m);
    return true;
}

bool migrate_leases_load(struct migration *m, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    const Etcdserverpb__LeaseLeasesResponse *target_list =
        leases_list(m, m->target, &arena, ret_error);
    if (!target_list)
        return false;
    bool ok = true;
    for (size_t i = 0; i < target_list->n_leases && ok; i++)
        ok = lease_insert(&m->leases, target_list->leases[i]->id, ret_error);
    migrate_leases_renew(m);
    return ok;
}

void migrate_leases_done(struct migration *m)
{
    client_stream_close(m->leases.renewals);
    free(m->leases.items);
}
