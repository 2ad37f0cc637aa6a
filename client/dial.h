/* dial.h: connects to the first of several servers that responds.
 *
 * As in Happy Eyeballs (RFC 8305), attempts start in order and overlap: the next one starts after
 * a twentieth of the timeout, or as soon as one fails. The losers are closed without a request.
 *
 * Owner:    the caller gets the connection. Nothing else outlives the call.
 * Thread:   the caller's. Returns by the deadline, except that name resolution blocks.
 * Bounds:   from 1 to CLIENT_ENDPOINT_COUNT_MAX targets, with one socket each.
 * Errors:   passed to on_failure. */
#ifndef CLIENT_DIAL_H
#define CLIENT_DIAL_H

#include "client/client.h"
#include "client/h2.h"
#include "rpc/wire/addr.h"

struct client_dial_options {
    const struct client_h2_target *targets[CLIENT_ENDPOINT_COUNT_MAX];
    size_t count;
    uint32_t timeout_ms; /* per attempt */
    uint64_t *deadline_ms;
    bool excludes_lookups; /* the time that they take is added to *deadline_ms */
    client_resolve_fn *resolve;
    /* Without TLS, wait until the server sends something or closes the connection. The kernel
     * accepts connections for a process that is frozen, so connecting alone proves nothing. */
    bool awaits_server;
    void (*on_failure)(void *owner, size_t target, const struct client_error *error);
    void *owner;
};

/* Returns the connection and the position of its target, or NULL after at least one failure. */
struct client_h2 *client_dial(const struct client_dial_options *options, size_t *ret_target)
    MUST_USE;

#endif
