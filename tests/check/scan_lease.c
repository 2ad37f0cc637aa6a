/* Leases: :grant [lease seconds], :renew [lease seconds], :look [lease n], where n is the number of
 * attached keys. Measured by :time, a lease must not expire until its TTL has passed since its last
 * renewal was invoked. Every lease must have expired by the end of the history. */
#include <inttypes.h>

#include "tests/check/scan.h"

struct lease {
    struct lease *next;
    int64_t id;
    uint64_t until_ns; /* earliest allowed expiry */
    bool has_expired;
};

static bool look_check(struct check_scan *w, const struct check_event *e, struct lease *lease,
                       bool exists)
{
    if (exists && lease->has_expired)
        return scan_violation(w, "expired lease reappeared", "lease %" PRId64, lease->id);
    if (!exists && !lease->has_expired && e->ns < lease->until_ns)
        return scan_violation(w, "lease expired early", "lease %" PRId64 " by %" PRIu64 " ms",
                              lease->id, (lease->until_ns - e->ns) / 1000000);
    lease->has_expired = !exists;
    return true;
}

static bool step(struct check_scan *w, const struct check_event *e)
{
    int64_t at[2];
    bool is_new, is_look = edn_is_keyword(e->f, "look");
    if (!is_look && !edn_is_keyword(e->f, "grant") && !edn_is_keyword(e->f, "renew"))
        return scan_malformed(w, "unsupported :f for this model");
    if (e->end != CHECK_OK)
        return true;
    if (!scan_numbers(w, e->value, 2, at))
        return false;
    struct lease *lease = scan_record(w, (uint64_t)at[0], sizeof *lease, &is_new);
    if (!lease)
        return false;
    if (is_new) {
        *lease = (struct lease){ .next = w->state, .id = at[0] };
        w->state = lease;
    }
    if (is_look)
        return look_check(w, e, lease, at[1] > 0);
    if (lease->has_expired)
        return scan_violation(w, "expired lease renewed", "lease %" PRId64, lease->id);
    uint64_t until_ns = e->invoke_ns + (uint64_t)at[1] * 1000000000;
    lease->until_ns = until_ns > lease->until_ns ? until_ns : lease->until_ns;
    return true;
}

static bool finish(struct check_scan *w)
{
    for (const struct lease *lease = w->state; lease; lease = lease->next) {
        if (!lease->has_expired)
            return scan_violation(w, "lease never expired", "lease %" PRId64, lease->id);
    }
    return true;
}

const struct check_scan_model check_scan_lease = {
    .name = "lease",
    .step = step,
    .finish = finish,
};
