#include "server/keyspace/lease.h"

#include "base/assert.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "server/keyspace/lease_rows.h"
#include "server/machine/internal.h"

void machine_on_leases(struct machine *m, const struct machine_lease_events *events)
{
    m->lease_events = *events;
}

/* ---- leases ---- */

enum machine_err machine_lease_find(struct kv_view *view, int64_t id,
                                    struct machine_lease *ret_lease, bool *ret_found)
{
    uint8_t id_bytes[LEASE_KEY_BYTES];
    put_be64(id_bytes, (uint64_t)id);
    struct slice key = slice_of(id_bytes, sizeof id_bytes);
    struct slice row;
    enum machine_err err = machine_row_get(view, MACHINE_PART_LEASES, key, &row, ret_found);
    if (err != MACHINE_OK || !*ret_found)
        return err;
    return lease_row_decode(key, row, ret_lease) ? MACHINE_OK : MACHINE_E_CORRUPT;
}

enum machine_err machine_leases_open(struct machine_rows *walk, struct kv_view *view)
{
    return machine_rows_open(walk, view, MACHINE_PART_LEASES, slice_of(NULL, 0), NULL);
}

enum machine_err machine_leases_next(struct machine_rows *walk, struct machine_lease *ret_lease,
                                     bool *ret_found)
{
    struct slice key;
    struct slice row;
    enum machine_err err = machine_rows_next(walk, &key, &row, ret_found);
    if (err != MACHINE_OK || !*ret_found)
        return err;
    return lease_row_decode(key, row, ret_lease) ? MACHINE_OK : MACHINE_E_CORRUPT;
}

static enum machine_err lease_put(struct machine_write *w, const struct machine_lease *lease)
{
    uint8_t key[LEASE_KEY_BYTES];
    uint8_t bytes[LEASE_ROW_BYTES_MAX];
    struct slice row = lease_row_encode(lease, key, bytes);
    return machine_row_put(w, MACHINE_PART_LEASES, slice_of(key, sizeof key), row);
}

/* ---- attached keys ---- */

static enum machine_err key_attach(struct machine_write *w, int64_t lease, struct slice key)
{
    struct attached_key attached;
    struct slice row_key = attached_key_make(&attached, lease, key);
    return machine_row_put(w, MACHINE_PART_LEASE_KEYS, row_key,
                           attached.is_cut ? key : slice_of(NULL, 0));
}

static enum machine_err key_detach(struct machine_write *w, int64_t lease, struct slice key)
{
    struct attached_key attached;
    return machine_row_remove(w, MACHINE_PART_LEASE_KEYS, attached_key_make(&attached, lease, key));
}

enum machine_err machine_lease_move(struct machine_write *w, struct slice key, int64_t from,
                                    int64_t to)
{
    enum machine_err err = MACHINE_OK;
    if (from == to)
        return err;
    if (from != 0)
        err = key_detach(w, from, key);
    if (err == MACHINE_OK && to != 0) {
        lease_writers_on_attach(w->m->lease_writers, to, w->user);
        err = key_attach(w, to, key);
    }
    return err;
}

enum machine_err machine_lease_keys_open(struct machine_rows *walk, struct kv_view *view,
                                         int64_t lease, struct slice from, uint64_t *steps_left)
{
    uint8_t start[MACHINE_ROW_KEY_BYTES_MAX];
    ASSERT(from.size <= sizeof start - LEASE_KEY_BYTES);
    put_be64(start, (uint64_t)lease);
    if (from.size > 0)
        memcpy(start + LEASE_KEY_BYTES, from.data, from.size);
    enum machine_err err =
        machine_rows_open(walk, view, MACHINE_PART_LEASE_KEYS,
                          slice_of(start, LEASE_KEY_BYTES + from.size), steps_left);
    if (err != MACHINE_OK)
        return err;
    machine_rows_within(walk, slice_of(start, LEASE_KEY_BYTES));
    return MACHINE_OK;
}

enum machine_err machine_lease_keys_next(struct machine_rows *walk,
                                         struct machine_lease_key *ret_key, bool *ret_found)
{
    struct slice key;
    struct slice row;
    enum machine_err err = machine_rows_next(walk, &key, &row, ret_found);
    if (err != MACHINE_MORE && (err != MACHINE_OK || !*ret_found))
        return err;
    ret_key->place = slice_of(key.data + LEASE_KEY_BYTES, key.size - LEASE_KEY_BYTES);
    int64_t lease;
    if (err == MACHINE_OK && !attached_key_read(key, row, &lease, &ret_key->key))
        return MACHINE_E_CORRUPT;
    return err;
}

/* ---- commands ---- */

enum machine_err machine_apply_lease_grant(struct machine_write *w,
                                           const Holdfastpb__Command *command,
                                           struct machine_reply *reply)
{
    struct machine *m = w->m;
    struct machine_lease lease = { .id = command->lease_grant->id,
                                   .ttl_s = command->lease_grant->ttl_s,
                                   .granted_index = w->pos.index };
    if (w->user.size > 0)
        lease.owner = checksum(w->user, 0);
    struct machine_lease known;
    bool found;
    enum etcd_error error = ETCD_OK;
    enum machine_err err = machine_lease_find(m->view, lease.id, &known, &found);
    if (err != MACHINE_OK)
        return err;
    if (machine_alarm_is_on(&m->alarms, 0, MACHINE_ALARM_NOSPACE))
        error = ETCD_E_NO_SPACE;
    else if (found)
        error = ETCD_E_LEASE_EXISTS;
    if (reply)
        reply->error = error;
    if (error != ETCD_OK)
        return MACHINE_OK;
    if (reply)
        reply->lease = lease;
    m->counts.leases_granted++;
    if (m->lease_events.granted)
        m->lease_events.granted(m->lease_events.owner, &lease);
    return lease_put(w, &lease);
}

/* Deletes the key and its attachment to the lease. */
static enum machine_err attached_delete(struct machine_write *w, int64_t lease, struct slice key)
{
    struct kv_record record;
    bool found;
    enum machine_err err = machine_get(w, key, false, &w->m->scratch, &record, &found);
    if (err == MACHINE_OK && found) {
        struct kv_record tombstone = { .key = key, .tombstone = true };
        err = machine_write_record(w, &tombstone);
    }
    return err == MACHINE_OK ? key_detach(w, lease, key) : err;
}

/* MACHINE_MORE: keys are left, from slice->resume on. */
static enum machine_err attached_delete_all(struct machine_write *w, int64_t lease,
                                            uint64_t *steps_left, struct machine_revoke *slice)
{
    struct machine_rows walk;
    struct machine_lease_key attached;
    bool found = true;
    enum machine_err err =
        machine_lease_keys_open(&walk, w->m->view, lease, slice->resume, steps_left);
    while (err == MACHINE_OK) {
        err = machine_lease_keys_next(&walk, &attached, &found);
        if (err == MACHINE_MORE)
            err = machine_resume_at(&w->m->resume, attached.place, &slice->resume);
        if (err != MACHINE_OK || !found)
            break;
        if (!long_delete_has_deleted(w->m, attached.key))
            err = attached_delete(w, lease, attached.key);
    }
    machine_rows_close(&walk);
    return err;
}

/* Finds the lease that the clock has seen: not one that was granted later with the same id. */
static enum machine_err seen_find(struct machine_write *w, int64_t id, uint64_t seen_index,
                                  struct machine_lease *ret_lease, bool *ret_found)
{
    enum machine_err err = machine_lease_find(w->m->view, id, ret_lease, ret_found);
    if (err == MACHINE_OK && *ret_found && seen_index != 0)
        *ret_found = ret_lease->granted_index <= seen_index;
    return err;
}

static enum machine_err lease_end(struct machine_write *w, const Holdfastpb__LeaseRevoke *r,
                                  uint64_t *steps_left, struct machine_revoke *slice,
                                  bool *ret_found)
{
    struct machine *m = w->m;
    int64_t id = r->ids[slice->lease];
    struct machine_lease lease;
    uint8_t key[LEASE_KEY_BYTES];
    enum machine_err err = seen_find(w, id, r->seen_index, &lease, ret_found);
    if (err != MACHINE_OK || !*ret_found)
        return err;
    err = attached_delete_all(w, id, steps_left, slice);
    if (err != MACHINE_OK)
        return err;
    slice->resume = slice_of(NULL, 0);
    m->counts.leases_ended++;
    if (m->lease_events.ended)
        m->lease_events.ended(m->lease_events.owner, id);
    put_be64(key, (uint64_t)id);
    return machine_row_remove(w, MACHINE_PART_LEASES, slice_of(key, sizeof key));
}

enum machine_err machine_apply_lease_revoke(struct machine_write *w,
                                            const Holdfastpb__Command *command,
                                            struct machine_reply *reply)
{
    const Holdfastpb__LeaseRevoke *r = command->lease_revoke;
    struct machine_revoke *slice = &w->m->revoke;
    uint64_t steps_left = MACHINE_REVOKE_SLICE_KEYS;
    if (r->expired_in_term != 0 && r->expired_in_term != w->pos.term)
        return MACHINE_OK;
    w->sub = slice->deleted;
    for (; slice->lease < r->n_ids; slice->lease++) {
        bool found;
        enum machine_err err =
            steps_left > 0 ? lease_end(w, r, &steps_left, slice, &found) : MACHINE_MORE;
        slice->deleted = w->sub;
        slice->is_running = err == MACHINE_MORE;
        if (err != MACHINE_OK)
            return err;
        if (!found && reply)
            reply->error = ETCD_E_LEASE_NOT_FOUND;
    }
    *slice = (struct machine_revoke){ 0 };
    return MACHINE_OK;
}

enum machine_err machine_apply_lease_checkpoint(struct machine_write *w,
                                                const Holdfastpb__Command *command,
                                                struct machine_reply *reply)
{
    const Holdfastpb__LeaseCheckpoint *r = command->lease_checkpoint;
    const struct machine_lease_events *events = &w->m->lease_events;
    (void)reply;
    if (r->term != w->pos.term)
        return MACHINE_OK;
    for (size_t i = 0; i < r->n_ids && i < r->n_remaining_s; i++) {
        struct machine_lease lease;
        bool found;
        enum machine_err err = seen_find(w, r->ids[i], r->seen_index, &lease, &found);
        if (err == MACHINE_OK && found) {
            lease.remaining_s = r->remaining_s[i];
            err = lease_put(w, &lease);
        }
        if (err != MACHINE_OK)
            return err;
        if (found && events->checkpointed)
            events->checkpointed(events->owner, lease.id, lease.remaining_s);
    }
    return MACHINE_OK;
}
