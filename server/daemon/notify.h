/* notify.h: reports the state of the process to the service manager, in systemd's notification
 * protocol.
 *
 * The manager names a datagram socket in $NOTIFY_SOCKET. $WATCHDOG_USEC says how long the process
 * may be silent before it is killed and restarted (man sd_notify, man sd_watchdog_enabled). A timer
 * of the loop answers the watchdog, so a loop that hangs becomes silent. Until the loop runs, the
 * watchdog is off: before that, a spare waits and a standby fetches its copy, for any time.
 *
 * Owner:    the caller; it must outlive the loop or be closed before.
 * Thread:   the loop's. A message is sent at once and never waits: when the socket is full, the
 *           message is lost.
 * Errors:   none. Without a manager all calls do nothing. */
#ifndef SERVER_DAEMON_NOTIFY_H
#define SERVER_DAEMON_NOTIFY_H

#include <sys/un.h>

#include "base/io.h"

struct notify {
    struct io *io;
    struct sockaddr_un address;
    socklen_t address_size;
    int fd;            /* below 0: nobody listens */
    uint64_t limit_us; /* of silence; 0: there is no watchdog */
    struct timer watchdog;
};

/* Reads the environment. */
void notify_open(struct notify *n, struct io *io);

/* Lines of NAME=value: "READY=1\nSTATUS=serving". */
void notify_send(struct notify *n, const char *state);

void notify_close(struct notify *n);

#endif
