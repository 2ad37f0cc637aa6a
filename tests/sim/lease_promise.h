/* lease_promise.h: until when one lease ID must not expire, according to what its client has sent
 * and received, and to the log.
 *
 * The log may be reported long after the responses. An entry that overtakes a background delete is
 * acknowledged at once, but the checker sees it only when the delete ends. By then the client may
 * have sent other requests, including another grant of the same ID, so an entry is matched with its
 * request by the request ID.
 *
 * Pure: the caller supplies the time. Owner: the caller, who zeroes it for each new lease ID. */
#ifndef TESTS_SIM_LEASE_PROMISE_H
#define TESTS_SIM_LEASE_PROMISE_H

#include <stdbool.h>
#include <stdint.h>

struct lease_promise {
    uint64_t until_us; /* the lease must last at least until then */
    bool is_revoked;   /* by its own client, and not granted again yet */
    struct {
        uint64_t request_id;
        uint64_t until_us; /* what it promises if it succeeds */
        uint64_t index;    /* 0: not seen in the log, so any expiry is of an earlier lease */
    } grant;               /* the last one sent */
};

/* Client events, for grants and renewals. `until_us` is the request's send time plus the TTL. */
void lease_promise_on_grant_sent(struct lease_promise *p, uint64_t request_id, uint64_t until_us);
void lease_promise_on_acknowledged(struct lease_promise *p, uint64_t until_us);

/* Log events, in log order. The revocation is the client's, not an expiry. */
void lease_promise_on_grant_applied(struct lease_promise *p, uint64_t request_id, uint64_t index);
void lease_promise_on_revoke_applied(struct lease_promise *p);
void lease_promise_on_fork(struct lease_promise *p, uint64_t index); /* later entries are lost */

/* Returns by how much an expiry at this point of the log would be early, or 0 if it is allowed. */
uint64_t lease_promise_left_us(const struct lease_promise *p, uint64_t now_us);

#endif
