/* listeners.h: the addresses that a member listens on (--listen-*-urls).
 *
 * Owner:  embedded in the daemon. The sockets belong to the gRPC server.
 * Thread: the event loop, before it runs; name resolution blocks.
 * Errors: an exit code, with a one-line message for the operator in `error`. */
#ifndef SERVER_DAEMON_LISTENERS_H
#define SERVER_DAEMON_LISTENERS_H

#include "base/error.h"
#include "base/exit_code.h"
#include "rpc/http/grpc.h"
#include "rpc/wire/addr.h"
#include "rpc/wire/tls.h"
#include "server/daemon/options.h"

struct listeners {
    struct addr_listen client[OPTIONS_URLS_MAX];  /* of --listen-client-urls */
    struct addr_listen peer[OPTIONS_URLS_MAX];    /* of --listen-peer-urls */
    struct addr_listen http[OPTIONS_URLS_MAX];    /* of --listen-client-http-urls */
    struct addr_listen metrics[OPTIONS_URLS_MAX]; /* of --listen-metrics-urls */
};

enum exit_code listeners_resolve(struct listeners *l, const struct options *o, struct error *error);

/* Listens on all but the peer addresses, which the node opens. `tls` may be NULL if no URL is
 * https. `control_socket` may be NULL, and a failure to open it is only logged. A port of 0 is
 * replaced with the one that was assigned. */
enum exit_code listeners_open(struct listeners *l, const struct options *o,
                              struct grpc_server *grpc, struct tls *tls, const char *control_socket,
                              struct error *error);

/* Logs etcd's message for each client address. Scripts take it to mean that the member is ready. */
void listeners_log_serving(const struct listeners *l, const struct options *o);

#endif
