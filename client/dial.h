/* dial.h: connects to the first of several servers that responds.
 *
 * As in Happy Eyeballs (RFC 8305), attempts start in order and overlap: the next one starts after
 * a twentieth of the timeout, or as soon as one fails. The losers are closed without a request.
 * Each address of a name gets its own attempt. Addresses of one family are taken to be different
 * members, and those of another family to be the same members again.
 *
 * Owner:    the caller gets the connection. Nothing else outlives the call.
 * Thread:   the caller's. Returns by the deadline, except that name resolution blocks.
 * Bounds:   from 1 to CLIENT_ENDPOINT_COUNT_MAX hosts, with one socket per address.
 * Errors:   passed to on_failure. */
#ifndef CLIENT_DIAL_H
#define CLIENT_DIAL_H

#include "client/client.h"
#include "client/h2.h"
#include "rpc/wire/addr.h"

/* A round tries each address once, and looks each name up at most once. */
struct client_host {
    struct client_h2_target target;
    struct addr_list addresses; /* empty until a lookup succeeds */
    uint32_t current;           /* the address that is in use, or the first to try */
    bool is_resolved;           /* in this round */
    bool has_failed[ADDR_LIST_MAX];
};

void client_host_begin_round(struct client_host *host);
void client_host_fail_member(struct client_host *host); /* the current one, for this round */
bool client_host_is_exhausted(const struct client_host *host);

/* Returns the position of the next member's address, which is `current` if there is no other. */
uint32_t client_host_next_member(const struct client_host *host);

struct client_dial_options {
    struct client_host *hosts[CLIENT_ENDPOINT_COUNT_MAX]; /* none is exhausted */
    size_t count;
    uint32_t timeout_ms; /* per attempt */
    uint64_t *deadline_ms;
    bool excludes_lookups; /* the time that they take is added to *deadline_ms */
    client_resolve_fn *resolve;
    /* Without TLS, wait until the server sends something or closes the connection. The kernel
     * accepts connections for a process that is frozen, so connecting alone proves nothing. Implied
     * for a name with several members. */
    bool awaits_server;
    /* Wait for an HTTP/2 frame. TLS 1.3 rejects a client's certificate only after the handshake. */
    bool awaits_frame;
    /* Not called for an attempt that got no further than an earlier one at the same host. */
    void (*on_failure)(void *owner, size_t host, const struct client_error *error);
    void *owner;
};

/* Returns the connection and the position of its host, or NULL after at least one failure. */
struct client_h2 *client_dial(const struct client_dial_options *options, size_t *ret_host) MUST_USE;

#endif
