/* log_outputs.h: opens the destinations of --log-outputs.
 *
 * Owner:  the descriptors stay open until the process exits.
 * Thread: at startup, before other threads run.
 * Errors: false, with a one-line message for the operator in `error`. */
#ifndef SERVER_DAEMON_LOG_OUTPUTS_H
#define SERVER_DAEMON_LOG_OUTPUTS_H

#include "server/daemon/options.h"

/* Sets log->fds and log->fd_count. */
bool log_outputs_open(const struct options_urls *outputs, struct log_options *log,
                      struct error *error) MUST_USE;

#endif
