#include "server/keyspace/lease_access.h"

#include "server/keyspace/lease_rows.h"
#include "server/keyspace/long_delete.h"

enum { SEEK_STEPS = 8 };

/* The order of the rows can be relied on only for bounds that are short enough. */
static bool can_skip(const struct permit_span *span)
{
    return span->start.size <= ATTACHED_KEY_HEAD_BYTES && span->end.size <= ATTACHED_KEY_HEAD_BYTES;
}

static void charge_seek(uint64_t *steps_left)
{
    if (steps_left)
        *steps_left -= *steps_left < SEEK_STEPS ? *steps_left : SEEK_STEPS;
}

enum keyspace_err lease_access_check(struct lease_access *a, struct kv_view *view, int64_t lease,
                                     uint64_t *steps_left, bool *ret_is_allowed)
{
    struct keyspace_rows walk;
    enum keyspace_err err = keyspace_lease_keys_open(&walk, view, lease, a->next, steps_left);
    *ret_is_allowed = true;
    while (err == KEYSPACE_OK && *ret_is_allowed) {
        struct keyspace_lease_key attached;
        bool found;
        err = keyspace_lease_keys_next(&walk, &attached, &found);
        if (err == KEYSPACE_MORE)
            a->next = attached.place;
        if (err != KEYSPACE_OK || !found)
            break;
        bool is_given_up =
            a->is_given_up && atomic_load_explicit(a->is_given_up, memory_order_relaxed);
        const struct permit_span *span = permits_find(a->permits, a->kind, attached.key);
        *ret_is_allowed =
            !is_given_up &&
            (span || (a->applying && long_delete_has_deleted(a->applying, attached.key)));
        if (!span || !can_skip(span))
            continue;
        if (span->is_open)
            break;
        keyspace_rows_close(&walk);
        charge_seek(steps_left);
        err = keyspace_lease_keys_open(&walk, view, lease, span->end, steps_left);
    }
    keyspace_rows_close(&walk);
    return err;
}
