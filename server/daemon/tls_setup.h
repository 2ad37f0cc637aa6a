/* tls_setup.h: sets up a member's TLS from its flags: one filter for clients and one for peers.
 *
 * Owner:  the daemon, which closes it after the last connection.
 * Errors: an exit code, with a one-line message for the operator in `error`. */
#ifndef SERVER_DAEMON_TLS_SETUP_H
#define SERVER_DAEMON_TLS_SETUP_H

#include "base/error.h"
#include "base/exit_code.h"
#include "rpc/wire/tls_auto.h"
#include "server/daemon/options.h"

struct tls_setup {
    struct tls *clients; /* NULL: no certificate is set, and no URL uses TLS */
    struct tls *members;
    struct tls_auto client_auto; /* for --auto-tls */
    struct tls_auto peer_auto;   /* for --peer-auto-tls */
};

enum exit_code tls_setup_open(struct tls_setup *s, struct io *io, const struct options *options,
                              struct error *error);
void tls_setup_close(struct tls_setup *s);

#endif
