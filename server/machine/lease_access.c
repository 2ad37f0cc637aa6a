#include "server/machine/lease_access.h"

#include "server/machine/long_delete.h"

static bool key_is_allowed(const struct lease_access *a, struct slice key)
{
    if (a->passed && long_delete_has_deleted(a->passed, key))
        return true;
    struct key_range range = key_range_point(key);
    return permits_allow(a->permits, a->kind, &range);
}

enum machine_err lease_access_check(struct lease_access *a, struct kv_view *view, int64_t lease,
                                    uint64_t *steps_left, bool *ret_is_allowed)
{
    struct machine_rows walk;
    enum machine_err err = machine_lease_keys_open(&walk, view, lease, a->next, steps_left);
    *ret_is_allowed = true;
    while (err == MACHINE_OK && *ret_is_allowed) {
        struct machine_lease_key attached;
        bool found;
        err = machine_lease_keys_next(&walk, &attached, &found);
        if (err == MACHINE_MORE)
            a->next = attached.place;
        if (err != MACHINE_OK || !found)
            break;
        bool is_given_up =
            a->is_given_up && atomic_load_explicit(a->is_given_up, memory_order_relaxed);
        *ret_is_allowed = !is_given_up && key_is_allowed(a, attached.key);
    }
    machine_rows_close(&walk);
    return err;
}
