#include "state/keyspace/lease_access.h"

#include "state/keyspace/background_delete.h"
#include "state/keyspace/lease_rows.h"

enum { SEEK_STEPS = 8 };

/* Rows are ordered only by a key prefix, so seeking is safe only for bounds that fit in it. */
static bool can_skip(const struct permission_span *span)
{
    return span->start.size <= ATTACHED_KEY_PREFIX_BYTES &&
           span->end.size <= ATTACHED_KEY_PREFIX_BYTES;
}

static void charge_seek(uint64_t *steps_left)
{
    if (steps_left)
        *steps_left -= *steps_left < SEEK_STEPS ? *steps_left : SEEK_STEPS;
}

enum keyspace_err lease_access_check(struct lease_access *a, struct kv_view *view, int64_t lease,
                                     uint64_t *steps_left, bool *ret_is_allowed)
{
    *ret_is_allowed = true;
    if (a->applying && background_delete_revokes(a->applying, lease))
        return KEYSPACE_OK;
    struct keyspace_rows scan;
    enum keyspace_err err = keyspace_lease_keys_open(&scan, view, lease, a->next, steps_left);
    while (err == KEYSPACE_OK && *ret_is_allowed) {
        struct keyspace_lease_key attached;
        bool found;
        err = keyspace_lease_keys_next(&scan, &attached, &found);
        if (err == KEYSPACE_MORE)
            a->next = attached.position;
        if (err != KEYSPACE_OK || !found)
            break;
        bool is_cancelled =
            a->is_cancelled && atomic_load_explicit(a->is_cancelled, memory_order_relaxed);
        const struct permission_span *span =
            permissions_find(a->permissions, a->kind, attached.key);
        *ret_is_allowed =
            !is_cancelled &&
            (span || (a->applying && background_delete_covers(a->applying, attached.key)));
        if (!span || !can_skip(span))
            continue;
        if (span->is_open)
            break;
        keyspace_rows_close(&scan);
        charge_seek(steps_left);
        err = keyspace_lease_keys_open(&scan, view, lease, span->end, steps_left);
    }
    keyspace_rows_close(&scan);
    return err;
}
