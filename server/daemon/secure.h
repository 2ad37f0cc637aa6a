/* secure.h: the TLS of a member, from its flags: one filter for clients, one for other members.
 *
 * Owner:  the daemon, which closes it when no connection is left.
 * Errors: an exit code, and one line for the operator in `error`.
 */
#ifndef SERVER_DAEMON_SECURE_H
#define SERVER_DAEMON_SECURE_H

#include "base/error.h"
#include "rpc/wire/tls_self.h"
#include "server/daemon/options.h"
#include "server/node/exit_code.h"

struct secure {
    struct tls *clients; /* NULL: no certificate is given, and no URL uses TLS */
    struct tls *members;
    struct tls_self client_self; /* for --auto-tls */
    struct tls_self member_self; /* for --peer-auto-tls */
};

enum exit_code secure_open(struct secure *s, struct io *io, const struct options *options,
                           struct error *error);
/* For a process that dials members before it is one, and serves nobody yet: s->members alone. */
enum exit_code secure_open_dialling(struct secure *s, const struct options *options,
                                    struct error *error);
void secure_close(struct secure *s);

#endif
