/* The source's leases in the target. */
#include <stdlib.h>
#include <string.h>

#include "lease.pb-c.h"
#include "tools/ctl/migrate/migrate.h"

enum {
    REVIEW_MS = 5000,
    TTL_S_OF_ENDED = 60, /* of a lease that has just ended in the source: its keys are next */
    RENEWALS_AT_ONCE = 256,
};

static bool call_failed(const struct client_error *why, struct ctl_error *ret_error)
{
    ctl_error_of_call(why, ret_error);
    return false;
}

/* The place of the lease, or where it belongs. */
static size_t lease_place(const struct migrate_leases *l, int64_t id)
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
    size_t place = lease_place(l, id);
    return place < l->count && l->items[place].id == id;
}

static bool lease_insert(struct migrate_leases *l, int64_t id, struct ctl_error *ret_error)
{
    size_t place = lease_place(l, id);
    if (l->count == l->room) {
        size_t room = l->room * 2 + 64;
        struct migrate_lease *items = realloc(l->items, room * sizeof *items);
        if (items == NULL)
            return ctl_fail(ret_error, CTL_EXIT_ERROR, "out of memory");
        l->items = items;
        l->room = room;
    }
    memmove(&l->items[place + 1], &l->items[place], (l->count - place) * sizeof *l->items);
    l->items[place] = (struct migrate_lease){ .id = id }; /* renewed at the next tick */
    l->count++;
    return true;
}

bool migrate_lease_need(struct migration *m, int64_t id, struct ctl_error *ret_error)
{
    struct client_error why;
    ProtobufCMessage *response = NULL;
    Etcdserverpb__LeaseTimeToLiveRequest ask = ETCDSERVERPB__LEASE_TIME_TO_LIVE_REQUEST__INIT;
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    if (lease_is_known(&m->leases, id))
        return true;
    ask.id = id;
    if (!migrate_call(m, m->source, &client_lease_time_to_live, &ask.base, &response, &why))
        return call_failed(&why, ret_error);
    int64_t ttl_s = ((const Etcdserverpb__LeaseTimeToLiveResponse *)response)->grantedttl;
    protobuf_c_message_free_unpacked(response, NULL);
    grant.id = id;
    grant.ttl = ttl_s > 0 ? ttl_s : TTL_S_OF_ENDED;
    if (migrate_call(m, m->target, &client_lease_grant, &grant.base, &response, &why))
        protobuf_c_message_free_unpacked(response, NULL);
    else if (strcmp(why.message, "etcdserver: lease already exists") != 0)
        return call_failed(&why, ret_error);
    return lease_insert(&m->leases, id, ret_error);
}

/* ---- renewing ---- */

/* Sends up to RENEWALS_AT_ONCE requests and reads as many answers. */
static bool leases_renew(struct migration *m, struct migrate_lease **due, size_t count,
                         struct client_error *ret_why)
{
    struct migrate_leases *l = &m->leases;
    uint64_t now_ms = client_now_ms();
    uint64_t deadline_ms = now_ms + ctl_flag_ms(&m->ctl->args, &ctl_command_timeout_flag);
    if (l->renewals == NULL &&
        !client_stream_open(m->target, &client_lease_keep_alive, &l->renewals, ret_why))
        return false;
    for (size_t i = 0; i < count; i++) {
        Etcdserverpb__LeaseKeepAliveRequest request = ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;
        request.id = due[i]->id;
        client_stream_send(l->renewals, &request.base, false); /* the answers show a failure */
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
        size_t place = lease_place(l, r->id);
        if (place < l->count && l->items[place].id == r->id)
            l->items[place].renew_ms = now_ms + (uint64_t)(r->ttl > 0 ? r->ttl : 1) * 1000 / 3;
        protobuf_c_message_free_unpacked(message, NULL);
    }
    return true;
}

void migrate_leases_renew(struct migration *m)
{
    struct migrate_lease *due[RENEWALS_AT_ONCE];
    struct client_error why;
    size_t count = 0;
    uint64_t now_ms = client_now_ms();
    bool ok = true;
    for (size_t i = 0; i < m->leases.count && ok; i++) {
        if (m->leases.items[i].renew_ms <= now_ms)
            due[count++] = &m->leases.items[i];
        if (count > 0 && (count == RENEWALS_AT_ONCE || i + 1 == m->leases.count)) {
            ok = leases_renew(m, due, count, &why); /* else the next tick tries again */
            count = 0;
        }
    }
}

/* ---- what the source has ---- */

static int compare_ids(const void *a, const void *b)
{
    const Etcdserverpb__LeaseStatus *const *one = a;
    const Etcdserverpb__LeaseStatus *const *other = b;
    return ((*one)->id > (*other)->id) - ((*one)->id < (*other)->id);
}

/* The caller frees the response. Its leases are in order. */
static bool leases_list(struct migration *m, struct client *client,
                        Etcdserverpb__LeaseLeasesResponse **ret_response,
                        struct ctl_error *ret_error)
{
    struct client_error why;
    ProtobufCMessage *response = NULL;
    Etcdserverpb__LeaseLeasesRequest request = ETCDSERVERPB__LEASE_LEASES_REQUEST__INIT;
    if (!migrate_call(m, client, &client_lease_leases, &request.base, &response, &why))
        return call_failed(&why, ret_error);
    Etcdserverpb__LeaseLeasesResponse *r = (Etcdserverpb__LeaseLeasesResponse *)response;
    if (r->n_leases > 0)
        qsort(r->leases, r->n_leases, sizeof *r->leases, compare_ids);
    *ret_response = r;
    return true;
}

static void lease_revoke(struct migration *m, int64_t id)
{
    struct client_error why;
    ProtobufCMessage *response = NULL;
    Etcdserverpb__LeaseRevokeRequest request = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    request.id = id;
    /* If it fails, the lease ends by itself, as it is not renewed any more. */
    if (client_call(m->target, &client_lease_revoke, &request.base, &response, &why))
        protobuf_c_message_free_unpacked(response, NULL);
}

/* Revokes what has ended in the source. Its keys were deleted there by then, and here, too, when
 * the target has the list's revision: only then does the end change no key, and no revision. */
static void leases_end(struct migration *m, const Etcdserverpb__LeaseLeasesResponse *there)
{
    struct migrate_leases *l = &m->leases;
    size_t kept = 0;
    for (size_t i = 0, k = 0; i < l->count; i++) {
        while (k < there->n_leases && there->leases[k]->id < l->items[i].id)
            k++;
        if (k < there->n_leases && there->leases[k]->id == l->items[i].id)
            l->items[kept++] = l->items[i];
        else
            lease_revoke(m, l->items[i].id);
    }
    l->count = kept;
}

static bool leases_review(struct migration *m, struct ctl_error *ret_error)
{
    Etcdserverpb__LeaseLeasesResponse *there = NULL;
    if (!leases_list(m, m->source, &there, ret_error))
        return false;
    bool ok = true;
    for (size_t i = 0; i < there->n_leases && ok; i++)
        ok = migrate_lease_need(m, there->leases[i]->id, ret_error);
    if (ok && m->revision >= there->header->revision)
        leases_end(m, there);
    protobuf_c_message_free_unpacked(&there->base, NULL);
    m->leases.review_ms = client_now_ms() + REVIEW_MS;
    return ok;
}

bool migrate_leases_tick(struct migration *m, bool is_last, struct ctl_error *ret_error)
{
    if ((is_last || client_now_ms() >= m->leases.review_ms) && !leases_review(m, ret_error))
        return false;
    migrate_leases_renew(m);
    return true;
}

bool migrate_leases_load(struct migration *m, struct ctl_error *ret_error)
{
    Etcdserverpb__LeaseLeasesResponse *here = NULL;
    if (!leases_list(m, m->target, &here, ret_error))
        return false;
    bool ok = true;
    for (size_t i = 0; i < here->n_leases && ok; i++)
        ok = lease_insert(&m->leases, here->leases[i]->id, ret_error);
    protobuf_c_message_free_unpacked(&here->base, NULL);
    migrate_leases_renew(m);
    return ok;
}

void migrate_leases_done(struct migration *m)
{
    client_stream_close(m->leases.renewals);
    free(m->leases.items);
}
