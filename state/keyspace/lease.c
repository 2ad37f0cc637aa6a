#include "state/keyspace/lease.h"

#include "base/assert.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "state/keyspace/internal.h"
#include "state/keyspace/lease_rows.h"

void keyspace_on_leases(struct keyspace *ks, const struct keyspace_lease_events *events)
{
    ks->lease_events = *events;
}

/* ---- leases ---- */

enum keyspace_err keyspace_lease_find(struct kv_view *view, int64_t id,
                                      struct keyspace_lease *ret_lease, bool *ret_found)
{
    uint8_t id_bytes[LEASE_KEY_BYTES];
    put_be64(id_bytes, (uint64_t)id);
    struct slice key = slice_of(id_bytes, sizeof id_bytes);
    struct slice row;
    enum keyspace_err err = keyspace_row_get(view, KEYSPACE_TABLE_LEASES, key, &row, ret_found);
    if (err != KEYSPACE_OK || !*ret_found)
        return err;
    return lease_row_decode(key, row, ret_lease) ? KEYSPACE_OK : KEYSPACE_E_CORRUPT;
}

enum keyspace_err keyspace_leases_open(struct keyspace_rows *scan, struct kv_view *view)
{
    return keyspace_rows_open(scan, view, KEYSPACE_TABLE_LEASES, slice_of(NULL, 0), NULL);
}

enum keyspace_err keyspace_leases_next(struct keyspace_rows *scan, struct keyspace_lease *ret_lease,
                                       bool *ret_found)
{
    struct slice key;
    struct slice row;
    enum keyspace_err err = keyspace_rows_next(scan, &key, &row, ret_found);
    if (err != KEYSPACE_OK || !*ret_found)
        return err;
    return lease_row_decode(key, row, ret_lease) ? KEYSPACE_OK : KEYSPACE_E_CORRUPT;
}

static enum keyspace_err lease_put(struct keyspace_write *w, const struct keyspace_lease *lease)
{
    uint8_t key[LEASE_KEY_BYTES];
    uint8_t bytes[LEASE_ROW_BYTES_MAX];
    struct slice row = lease_row_encode(lease, key, bytes);
    return keyspace_row_put(w, KEYSPACE_TABLE_LEASES, slice_of(key, sizeof key), row);
}

/* ---- attached keys ---- */

static enum keyspace_err key_attach(struct keyspace_write *w, int64_t lease, struct slice key)
{
    struct attached_key attached;
    struct slice row_key = attached_key_make(&attached, lease, key);
    return keyspace_row_put(w, KEYSPACE_TABLE_LEASE_KEYS, row_key,
                            attached.is_truncated ? key : slice_of(NULL, 0));
}

static enum keyspace_err key_detach(struct keyspace_write *w, int64_t lease, struct slice key)
{
    struct attached_key attached;
    return keyspace_row_remove(w, KEYSPACE_TABLE_LEASE_KEYS,
                               attached_key_make(&attached, lease, key));
}

enum keyspace_err keyspace_lease_move(struct keyspace_write *w, struct slice key, int64_t from,
                                      int64_t to)
{
    enum keyspace_err err = KEYSPACE_OK;
    if (from == to)
        return err;
    if (from != 0)
        err = key_detach(w, from, key);
    if (err == KEYSPACE_OK && to != 0) {
        lease_writers_on_attach(w->ks->lease_writers, to, w->user);
        err = key_attach(w, to, key);
    }
    return err;
}

enum keyspace_err keyspace_lease_keys_open(struct keyspace_rows *scan, struct kv_view *view,
                                           int64_t lease, struct slice from, uint64_t *steps_left)
{
    uint8_t start[KEYSPACE_ROW_KEY_BYTES_MAX];
    ASSERT(from.size <= sizeof start - LEASE_KEY_BYTES);
    put_be64(start, (uint64_t)lease);
    slice_copy(start + LEASE_KEY_BYTES, from);
    enum keyspace_err err =
        keyspace_rows_open(scan, view, KEYSPACE_TABLE_LEASE_KEYS,
                           slice_of(start, LEASE_KEY_BYTES + from.size), steps_left);
    if (err != KEYSPACE_OK)
        return err;
    keyspace_rows_within(scan, slice_of(start, LEASE_KEY_BYTES));
    return KEYSPACE_OK;
}

enum keyspace_err keyspace_lease_keys_next(struct keyspace_rows *scan,
                                           struct keyspace_lease_key *ret_key, bool *ret_found)
{
    struct slice key;
    struct slice row;
    enum keyspace_err err = keyspace_rows_next(scan, &key, &row, ret_found);
    if (err != KEYSPACE_MORE && (err != KEYSPACE_OK || !*ret_found))
        return err;
    ret_key->position = slice_of(key.data + LEASE_KEY_BYTES, key.size - LEASE_KEY_BYTES);
    int64_t lease;
    if (err == KEYSPACE_OK && !attached_key_read(key, row, &lease, &ret_key->key))
        return KEYSPACE_E_CORRUPT;
    return err;
}

/* ---- commands ---- */

enum keyspace_err keyspace_apply_lease_grant(struct keyspace_write *w,
                                             const Holdfastpb__Command *command,
                                             struct command_reply *reply)
{
    struct keyspace *ks = w->ks;
    struct keyspace_lease lease = { .id = command->lease_grant->id,
                                    .ttl_s = command->lease_grant->ttl_s,
                                    .granted_index = w->is_translated ? 0 : w->pos.index };
    if (w->user.size > 0)
        lease.owner = checksum(w->user, 0);
    struct keyspace_lease existing;
    bool found;
    enum etcd_error error = ETCD_OK;
    enum keyspace_err err = keyspace_lease_find(ks->view, lease.id, &existing, &found);
    if (err != KEYSPACE_OK)
        return err;
    if (w->has_no_space)
        error = ETCD_E_NO_SPACE;
    else if (found)
        error = ETCD_E_LEASE_EXISTS;
    if (reply)
        reply->error = error;
    if (error != ETCD_OK)
        return KEYSPACE_OK;
    if (reply)
        reply->lease = lease;
    ks->counts.leases_granted++;
    if (ks->lease_events.granted)
        ks->lease_events.granted(ks->lease_events.owner, &lease);
    return lease_put(w, &lease);
}

/* Deletes the key and its attachment to the lease. */
static enum keyspace_err attached_delete(struct keyspace_write *w, int64_t lease, struct slice key)
{
    struct kv_record record;
    bool found;
    w->skips_hash = w->sub >= KEYSPACE_REVOKE_HASHED_KEYS;
    enum keyspace_err err = keyspace_get(w, key, false, &w->ks->scratch, &record, &found);
    if (err == KEYSPACE_OK && found) {
        struct kv_record tombstone = { .key = key, .tombstone = true };
        err = keyspace_write_record(w, &tombstone);
        keyspace_quota_on_delete(w, key, record.value_bytes);
    }
    if (err == KEYSPACE_OK)
        err = key_detach(w, lease, key);
    w->skips_hash = false;
    return err;
}

/* KEYSPACE_MORE: continue at state->resume. */
static enum keyspace_err attached_delete_all(struct keyspace_write *w, int64_t lease,
                                             uint64_t *steps_left, struct keyspace_revoke *state)
{
    struct keyspace_rows scan;
    struct keyspace_lease_key attached;
    bool found = true;
    enum keyspace_err err =
        keyspace_lease_keys_open(&scan, w->ks->view, lease, state->resume, steps_left);
    while (err == KEYSPACE_OK) {
        err = keyspace_lease_keys_next(&scan, &attached, &found);
        if (err == KEYSPACE_MORE)
            err = keyspace_resume_at(keyspace_resume_arena(w), attached.position, &state->resume);
        if (err != KEYSPACE_OK || !found)
            break;
        if (!background_delete_covers(w->ks, attached.key))
            err = attached_delete(w, lease, attached.key);
    }
    keyspace_rows_close(&scan);
    if (err == KEYSPACE_OK)
        state->resume = slice_of(NULL, 0);
    return err;
}

static uint64_t slice_steps(const struct keyspace *ks)
{
    uint32_t keys = ks->slices.delete_keys;
    return keys < KEYSPACE_REVOKE_SLICE_KEYS ? keys : KEYSPACE_REVOKE_SLICE_KEYS;
}

enum keyspace_err keyspace_delete_revoked(struct keyspace_write *w, struct keyspace_revoke *state)
{
    const struct background_delete *d = &w->ks->background_delete;
    uint64_t steps_left = slice_steps(w->ks);
    w->sub = state->deleted;
    for (; state->lease < d->lease_count; state->lease++) {
        enum keyspace_err err =
            attached_delete_all(w, d->leases[state->lease].id, &steps_left, state);
        state->deleted = w->sub;
        if (err != KEYSPACE_OK)
            return err;
    }
    return KEYSPACE_OK;
}

/* Finds the lease that the leader's timer saw, ignoring one granted later with the same ID. */
static enum keyspace_err lease_find_seen(struct keyspace_write *w, int64_t id, uint64_t seen_index,
                                         struct keyspace_lease *ret_lease, bool *ret_found)
{
    enum keyspace_err err = keyspace_lease_find(w->ks->view, id, ret_lease, ret_found);
    if (err == KEYSPACE_OK && *ret_found && seen_index != 0)
        *ret_found = ret_lease->granted_index <= seen_index;
    return err;
}

/* Ends the lease with this index in the command, after deleting its keys. If steps_left is NULL,
 * the keys are left to the caller. */
static enum keyspace_err lease_remove(struct keyspace_write *w, const Holdfastpb__LeaseRevoke *r,
                                      size_t index, uint64_t *steps_left,
                                      struct command_reply *reply)
{
    struct keyspace *ks = w->ks;
    int64_t id = r->ids[index];
    struct keyspace_lease lease;
    uint8_t key[LEASE_KEY_BYTES];
    bool found;
    enum keyspace_err err = lease_find_seen(w, id, r->seen_index, &lease, &found);
    if (err == KEYSPACE_OK && !found && reply)
        reply->error = ETCD_E_LEASE_NOT_FOUND;
    if (err == KEYSPACE_OK && found && steps_left)
        err = attached_delete_all(w, id, steps_left, &ks->revoke);
    if (err != KEYSPACE_OK || !found)
        return err;
    ks->counts.leases_ended++;
    if (ks->lease_events.ended)
        ks->lease_events.ended(ks->lease_events.owner, id);
    put_be64(key, (uint64_t)id);
    return keyspace_row_remove(w, KEYSPACE_TABLE_LEASES, slice_of(key, sizeof key));
}

/* If the revocation is large, ends its remaining leases at once, so that only keys are left. The
 * hash skips those keys, and is therefore the same as if each lease had ended after its keys. */
static enum keyspace_err revoke_consider(struct keyspace_write *w, const Holdfastpb__LeaseRevoke *r,
                                         struct command_reply *reply)
{
    bool is_due;
    enum keyspace_err err = background_revoke_is_due(w, r, &is_due);
    if (err == KEYSPACE_OK && !is_due)
        return KEYSPACE_MORE;
    for (size_t i = w->ks->revoke.lease; err == KEYSPACE_OK && i < r->n_ids; i++)
        err = lease_remove(w, r, i, NULL, reply);
    return err == KEYSPACE_OK ? background_revoke_prepare(w, r) : err;
}

static enum keyspace_err revoke_slice(struct keyspace_write *w, const Holdfastpb__LeaseRevoke *r,
                                      struct command_reply *reply)
{
    struct keyspace_revoke *state = &w->ks->revoke;
    uint64_t steps_left = slice_steps(w->ks);
    w->sub = state->deleted;
    for (; state->lease < r->n_ids; state->lease++) {
        enum keyspace_err err =
            steps_left > 0 ? lease_remove(w, r, state->lease, &steps_left, reply) : KEYSPACE_MORE;
        state->deleted = w->sub;
        if (err != KEYSPACE_OK)
            return err == KEYSPACE_MORE ? revoke_consider(w, r, reply) : err;
    }
    return KEYSPACE_OK;
}

enum keyspace_err keyspace_apply_lease_revoke(struct keyspace_write *w,
                                              const Holdfastpb__Command *command,
                                              struct command_reply *reply)
{
    const Holdfastpb__LeaseRevoke *r = command->lease_revoke;
    struct keyspace *ks = w->ks;
    if (r->expired_in_term != 0 && r->expired_in_term != w->pos.term)
        return KEYSPACE_OK;
    enum keyspace_err err = ks->background_delete.is_eligible
                                ? keyspace_delete_revoked(w, &ks->revoke)
                                : revoke_slice(w, r, reply);
    if (reply)
        reply->revoke_revision = keyspace_write_revision(w);
    ks->revoke.is_running = true;
    if (err == KEYSPACE_MORE)
        return err;
    ks->background_delete.is_eligible = false; /* it completed in the foreground */
    ks->revoke = (struct keyspace_revoke){ 0 };
    return err;
}

enum keyspace_err keyspace_apply_lease_checkpoint(struct keyspace_write *w,
                                                  const Holdfastpb__Command *command,
                                                  struct command_reply *reply)
{
    const Holdfastpb__LeaseCheckpoint *r = command->lease_checkpoint;
    const struct keyspace_lease_events *events = &w->ks->lease_events;
    (void)reply;
    if (r->term != w->pos.term)
        return KEYSPACE_OK;
    for (size_t i = 0; i < r->n_ids && i < r->n_remaining_s; i++) {
        struct keyspace_lease lease;
        bool found;
        enum keyspace_err err = lease_find_seen(w, r->ids[i], r->seen_index, &lease, &found);
        if (err == KEYSPACE_OK && found) {
            lease.remaining_s = r->remaining_s[i];
            err = lease_put(w, &lease);
        }
        if (err != KEYSPACE_OK)
            return err;
        if (found && events->checkpointed)
            events->checkpointed(events->owner, lease.id, lease.remaining_s);
    }
    return KEYSPACE_OK;
}
