/* keep_alive.h: renews a lease three times per TTL, at whichever member responds.
 *
 * Owner:    nothing outlives the call.
 * Thread:   the client's.
 * Errors:   a lease is lost when the cluster reports it expired, or when no renewal succeeds for a
 *           whole TTL. */
#ifndef CLIENT_KEEP_ALIVE_H
#define CLIENT_KEEP_ALIVE_H

#include "client/client.h"

#include "lease.pb-c.h"

/* Unlike the monotonic clock, it advances while the machine is suspended. */
#define CLIENT_LEASE_CLOCK CLOCK_BOOTTIME

static inline uint64_t client_lease_now_ms(void)
{
    return clock_read_ns(CLIENT_LEASE_CLOCK) / 1000000;
}

enum client_renew_end {
    CLIENT_RENEW_STOPPED, /* on_renewed returned false, or stop_fd became readable */
    CLIENT_RENEW_LOST,
    CLIENT_RENEW_FAILED, /* the lease was never confirmed; see *ret_error */
};

struct client_lease {
    int64_t id;
    uint32_t timeout_ms; /* for one response, at most */
    int stop_fd;         /* -1: none */
    bool (*on_renewed)(void *owner, const Etcdserverpb__LeaseKeepAliveResponse *r);
    void *owner;
    /* Set by client_lease_confirm; until then 0. The times are those of CLIENT_LEASE_CLOCK. */
    uint64_t ttl_ms;
    uint64_t renew_ms;
    uint64_t expiry_ms; /* the cluster does not let the lease expire before this */
};

/* Records a grant or a renewal whose request was sent no earlier than sent_ms. ttl_s > 0. */
void client_lease_confirm(struct client_lease *lease, uint64_t sent_ms, int64_t ttl_s);

enum client_renew_end client_keep_alive(struct client *c, struct client_lease *lease,
                                        struct client_error *ret_error);

#endif
