/* Mirrors the source's leases on the target. */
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

static bool lease_is_known(const struct migrate_leases *l, int64_t id)
{
    size_t position = lease_position(l, id);
    return position < l->count && l->items[position].id == id;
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

bool migrate_lease_ensure(struct migration *m, int64_t id, struct ctl_error *ret_error)
{
    struct client_error why;
    ProtobufCMessage *response = NULL;
    Etcdserverpb__LeaseTimeToLiveRequest query = ETCDSERVERPB__LEASE_TIME_TO_LIVE_REQUEST__INIT;
    if (lease_is_known(&m->leases, id))
        return true;
    query.id = id;
    if (!migrate_call(m, m->source, &client_lease_time_to_live, &query.base, &response, &why))
        return migrate_call_failed(&why, ret_error);
    int64_t ttl_s = ((const Etcdserverpb__LeaseTimeToLiveResponse *)response)->grantedttl;
    protobuf_c_message_free_unpacked(response, NULL);
    return lease_grant(m, id, ttl_s > 0 ? ttl_s : EXPIRED_TTL_S, ret_error) &&
           lease_insert(&m->leases, id, ret_error);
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
    for (size_t i = 0; i < count; i++) {
        ProtobufCMessage *message = NULL;
        if (client_stream_next(l->renewals, deadline_ms, &message, ret_why) !=
            CLIENT_STREAM_MESSAGE) {
            client_stream_close(l->renewals);
            l->renewals = NULL;
            return false;
        }
        const Etcdserverpb__LeaseKeepAliveResponse *r = (const void *)message;
        size_t position = lease_position(l, r->id);
        if (position < l->count && l->items[position].id == r->id)
            l->items[position].renew_ms = now_ms + (uint64_t)(r->ttl > 0 ? r->ttl : 1) * 1000 / 3;
        protobuf_c_message_free_unpacked(message, NULL);
    }
    return true;
}

void migrate_leases_renew(struct migration *m)
{
    struct migrate_lease *due[RENEWAL_BATCH_MAX];
    struct client_error why;
    size_t count = 0;
    uint64_t now_ms = clock_now_ms();
    bool ok = true;
    if (!m->target_is_etcd)
        return;
    for (size_t i = 0; i < m->leases.count && ok; i++) {
        if (m->leases.items[i].renew_ms <= now_ms)
            due[count++] = &m->leases.items[i];
        if (count > 0 && (count == RENEWAL_BATCH_MAX || i + 1 == m->leases.count)) {
            ok = leases_renew(m, due, count, &why); /* on failure, the next tick retries */
            count = 0;
        }
    }
}

/* ---- reconciling with the source ---- */

static int compare_ids(const void *a, const void *b)
{
    const Etcdserverpb__LeaseStatus *const *one = a;
    const Etcdserverpb__LeaseStatus *const *other = b;
    return ((*one)->id > (*other)->id) - ((*one)->id < (*other)->id);
}

/* Lists a cluster's leases, sorted by ID. The caller frees the response. */
static bool leases_list(struct migration *m, struct client *client,
                        Etcdserverpb__LeaseLeasesResponse **ret_response,
                        struct ctl_error *ret_error)
{
    struct client_error why;
    ProtobufCMessage *response = NULL;
    Etcdserverpb__LeaseLeasesRequest request = ETCDSERVERPB__LEASE_LEASES_REQUEST__INIT;
    if (!migrate_call(m, client, &client_lease_leases, &request.base, &response, &why))
        return migrate_call_failed(&why, ret_error);
    Etcdserverpb__LeaseLeasesResponse *r = (Etcdserverpb__LeaseLeasesResponse *)response;
    if (r->n_leases > 0)
        qsort(r->leases, r->n_leases, sizeof *r->leases, compare_ids);
    *ret_response = r;
    return true;
}

/* A lease that still has keys is kept, because revoking it would create a revision. The source's
 * deletes of those keys have yet to arrive. */
static bool lease_revoke_if_unused(struct migration *m, int64_t id, bool *ret_is_kept,
                                   struct ctl_error *ret_error)
{
    struct client_error why;
    ProtobufCMessage *response = NULL;
    Etcdserverpb__LeaseTimeToLiveRequest query = ETCDSERVERPB__LEASE_TIME_TO_LIVE_REQUEST__INIT;
    Etcdserverpb__LeaseRevokeRequest request = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    Holdfastpb__LeaseRevoke revoke = HOLDFASTPB__LEASE_REVOKE__INIT;
    Holdfastpb__Replay step = HOLDFASTPB__REPLAY__INIT;
    query.id = request.id = id;
    query.keys = true;
    if (!migrate_call(m, m->target, &client_lease_time_to_live, &query.base, &response, &why))
        return migrate_call_failed(&why, ret_error);
    *ret_is_kept = ((const Etcdserverpb__LeaseTimeToLiveResponse *)response)->n_keys > 0;
    protobuf_c_message_free_unpacked(response, NULL);
    revoke.ids = &id;
    revoke.n_ids = 1;
    step.step_case = HOLDFASTPB__REPLAY__STEP_LEASE_REVOKE;
    step.lease_revoke = &revoke;
    return *ret_is_kept ||
           migrate_target_change(m, &step, &client_lease_revoke, &request.base, &why) ||
           strcmp(why.message, etcd_error_text(ETCD_E_LEASE_NOT_FOUND)) == 0 ||
           migrate_call_failed(&why, ret_error);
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
    Etcdserverpb__LeaseLeasesResponse *source_list = NULL;
    if (!migrate_changes_send(m, ret_error) || !leases_list(m, m->source, &source_list, ret_error))
        return false;
    bool ok = true;
    for (size_t i = 0; i < source_list->n_leases && ok; i++)
        ok = migrate_lease_ensure(m, source_list->leases[i]->id, ret_error);
    ok = ok && leases_revoke_missing(m, source_list, ret_error);
    protobuf_c_message_free_unpacked(&source_list->base, NULL);
    m->leases.reconcile_ms = clock_now_ms() + RECONCILE_MS;
    return ok;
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
    Etcdserverpb__LeaseLeasesResponse *target_list = NULL;
    if (!leases_list(m, m->target, &target_list, ret_error))
        return false;
    bool ok = true;
    for (size_t i = 0; i < target_list->n_leases && ok; i++)
        ok = lease_insert(&m->leases, target_list->leases[i]->id, ret_error);
    protobuf_c_message_free_unpacked(&target_list->base, NULL);
    migrate_leases_renew(m);
    return ok;
}

void migrate_leases_done(struct migration *m)
{
    client_stream_close(m->leases.renewals);
    free(m->leases.items);
}
