/* keep_alive.h: lease keep-alive, and the lease-based sessions of `lock` and `elect`.
 *
 * Owner:    the caller closes its session, which stops the renewals and lets the lease expire.
 * Thread:   ctl_keep_alive runs on its caller's thread; a session renews on its own thread.
 * Errors:   as in client/keep_alive.h. */
#ifndef TOOLS_CTL_CLI_KEEP_ALIVE_H
#define TOOLS_CTL_CLI_KEEP_ALIVE_H

#include "client/keep_alive.h"
#include "tools/ctl/cli/run.h"

/* Renews the lease three times per TTL, until on_renewed returns false or stop_fd (-1: none)
 * becomes readable. */
enum client_renew_end ctl_keep_alive(
    const struct ctl *ctl, int64_t id, int stop_fd,
    bool (*on_renewed)(void *owner, const Etcdserverpb__LeaseKeepAliveResponse *r), void *owner,
    struct ctl_error *ret_error);

struct ctl_session;

/* Grants a lease and starts renewing it. From then on, SIGINT and SIGTERM interrupt the session's
 * waits instead of terminating the program. */
bool ctl_session_open(const struct ctl *ctl, int64_t ttl_s, struct ctl_session **ret_session,
                      struct ctl_error *ret_error) MUST_USE;
void ctl_session_close(struct ctl_session *s); /* accepts NULL */
int64_t ctl_session_lease(const struct ctl_session *s);

/* Makes a call that may block indefinitely. Returns false if the call fails, a signal arrives or
 * the lease is lost; *ret_error distinguishes these. */
bool ctl_session_call(struct ctl_session *s, const struct client_method *method,
                      const ProtobufCMessage *request, ProtobufCMessage **ret_response,
                      struct ctl_error *ret_error) MUST_USE;

/* Waits for a signal (returns true) or for the loss of the lease (returns false). */
bool ctl_session_wait(struct ctl_session *s);

#endif
