/* notify.h: reports the process's state to the service manager, using systemd's protocol.
 *
 * The manager passes a datagram socket in $NOTIFY_SOCKET, and in $WATCHDOG_USEC the timeout after
 * which it kills and restarts a silent process (see sd_notify(3), sd_watchdog_enabled(3)). An event
 * loop timer pings the watchdog, so a hung loop is detected. The watchdog is off until the loop
 * runs, because a spare may wait, and a standby fetch its copy, for any length of time.
 *
 * Owner:    the caller; it must outlive the loop or be closed first.
 * Thread:   the event loop. Sending never blocks: if the socket is full, the message is dropped.
 * Errors:   none. Without a manager, all calls do nothing. */
#ifndef SERVER_DAEMON_NOTIFY_H
#define SERVER_DAEMON_NOTIFY_H

#include <sys/un.h>

#include "base/io.h"

struct notify {
    struct io *io;
    struct sockaddr_un address;
    socklen_t address_size;
    int fd;            /* negative: no service manager */
    uint64_t limit_us; /* watchdog timeout; 0: none */
    struct timer watchdog;
};

/* Reads the environment. */
void notify_open(struct notify *n, struct io *io);

/* Sends lines of the form NAME=value, such as "READY=1\nSTATUS=serving". */
void notify_send(struct notify *n, const char *state);

void notify_close(struct notify *n);

#endif
