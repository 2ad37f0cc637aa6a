/* keep.h: keeps a lease alive, and runs the sessions of `lock` and `elect`, which depend on a
 * lease.
 *
 * Owner:    the caller closes its session. That stops the renewals, and the lease expires.
 * Thread:   ctl_lease_keep runs on its caller's thread; a session renews on its own thread.
 * Errors:   a lease is lost when the cluster says so, or when no renewal succeeded for its whole
 *           time to live. */
#ifndef TOOLS_CTL_CLI_KEEP_H
#define TOOLS_CTL_CLI_KEEP_H

#include "tools/ctl/cli/run.h"

#include "lease.pb-c.h"

enum ctl_keep_end {
    CTL_KEEP_STOPPED, /* on_renewed returned false, or stop_fd became readable */
    CTL_KEEP_LOST,
    CTL_KEEP_FAILED, /* the lease was never renewed; *ret_error says why */
};

/* Renews the lease three times per time to live. It ends when on_renewed returns false. stop_fd -1:
 * none. */
enum ctl_keep_end ctl_lease_keep(const struct ctl *ctl, int64_t id, int stop_fd,
                                 bool (*on_renewed)(void *owner,
                                                    const Etcdserverpb__LeaseKeepAliveResponse *r),
                                 void *owner, struct ctl_error *ret_error);

struct ctl_session;

/* Grants a lease and starts to renew it. From here on SIGINT and SIGTERM no longer end the program,
 * but what the session waits for. */
bool ctl_session_open(const struct ctl *ctl, int64_t ttl_s, struct ctl_session **ret_session,
                      struct ctl_error *ret_error) MUST_USE;
void ctl_session_close(struct ctl_session *s); /* NULL is fine */
int64_t ctl_session_lease(const struct ctl_session *s);

/* Makes a call that may be answered late or never. False: the call failed, a signal came, or the
 * lease was lost; *ret_error says which. */
bool ctl_session_call(struct ctl_session *s, const struct client_method *method,
                      const ProtobufCMessage *request, ProtobufCMessage **ret_response,
                      struct ctl_error *ret_error) MUST_USE;

/* Waits until a signal comes (true) or the lease is lost (false). */
bool ctl_session_wait(struct ctl_session *s);

#endif
