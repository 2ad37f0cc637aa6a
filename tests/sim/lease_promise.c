#include "tests/sim/lease_promise.h"

static void extend(struct lease_promise *p, uint64_t until_us)
{
    if (until_us > p->until_us)
        p->until_us = until_us;
}

void lease_promise_on_grant_sent(struct lease_promise *p, uint64_t request_id, uint64_t until_us)
{
    p->until_us = 0;
    p->grant.request_id = request_id;
    p->grant.until_us = until_us;
    p->grant.index = 0;
}

void lease_promise_on_acknowledged(struct lease_promise *p, uint64_t until_us)
{
    extend(p, until_us);
}

/* A grant that follows a revocation succeeds. Its promise holds from here on, because the lease may
 * expire before the client gets its response. */
void lease_promise_on_grant_applied(struct lease_promise *p, uint64_t request_id, uint64_t index)
{
    if (request_id == p->grant.request_id) {
        p->grant.index = index;
        if (p->is_revoked)
            extend(p, p->grant.until_us);
    }
    p->is_revoked = false;
}

void lease_promise_on_revoke_applied(struct lease_promise *p)
{
    p->is_revoked = true;
}

void lease_promise_on_fork(struct lease_promise *p, uint64_t index)
{
    if (p->grant.index > index)
        p->grant.index = 0;
}

uint64_t lease_promise_left_us(const struct lease_promise *p, uint64_t now_us)
{
    bool holds = !p->is_revoked && p->grant.index != 0 && now_us < p->until_us;
    return holds ? p->until_us - now_us : 0;
}
