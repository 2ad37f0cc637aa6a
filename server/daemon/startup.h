/* startup.h: what a process needs before it can open a daemon: its names in DNS, the key of its
 * data directory, its place in the discovery service and, for a standby or fork, a copy of the
 * data.
 *
 * Each depends on another service, whose outage must not look like a mistake in the flags, because
 * the systemd unit does not restart the process after EXIT_CODE_USAGE. Such failures are logged and
 * retried every second, until a signal arrives.
 *
 * Owner:    the caller (embedded). The pointers are borrowed.
 * Thread:   the main thread, while the event loop is not running; blocking.
 * Errors:   an exit code, with a one-line message for the operator in `error`. */
#ifndef SERVER_DAEMON_STARTUP_H
#define SERVER_DAEMON_STARTUP_H

#include "base/exit_code.h"
#include "base/io.h"
#include "server/daemon/options.h"
#include "storage/disk/operator_keys.h"

struct startup {
    const struct options *flags;
    struct io *io;
    struct node_record *record;       /* receives the record of the prepared directory */
    struct operator_keys *encryption; /* receives the keys of --encryption-key */
    /* It has --standby-of, but nothing to follow yet, and starts like any other blank member. */
    bool is_first_region;
};

/* After EXIT_CODE_OK, the daemon may be opened. */
enum exit_code startup_prepare(struct startup *s, struct error *error) MUST_USE;

/* A step can take arbitrarily long, and no event loop reads signals meanwhile, so while they are
 * allowed, they terminate the process immediately. The next start removes an unfinished copy
 * (directory.h). */
void startup_signals_allow(bool is_allowed);

/* Sleeps for `ms`, with signals allowed. */
void startup_backoff(uint32_t ms);

#endif
