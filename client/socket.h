/* socket.h: a non-blocking socket with optional TLS, for programs that wait with poll or epoll.
 *
 * client_socket_recv and client_socket_send return the same values as recv(2) and send(2), and set
 * errno. With TLS, a send that fails with EAGAIN must be retried with the same bytes.
 *
 * Owner:  the struct that embeds it. A zeroed socket, or one with a negative fd, is closed.
 * Thread: one at a time. */
#ifndef CLIENT_SOCKET_H
#define CLIENT_SOCKET_H

#include <sys/types.h>

#include "rpc/wire/filter.h"

struct client_socket {
    int fd;
    const struct wire_filter_ops *ops;
    void *state; /* NULL: no TLS */
    struct buffer out;
    size_t out_sent;
    bool is_drained; /* the TLS layer has no buffered input */
    size_t accepted; /* plaintext bytes encrypted into `out`, but not yet reported as sent */
};

/* `fd` must be connected. A NULL filter means no TLS. Returns false if out of memory. */
bool client_socket_open(struct client_socket *s, int fd, struct wire_filter *filter,
                        const char *host) MUST_USE;
void client_socket_close(struct client_socket *s);

/* Advances the TLS handshake, if any. While it returns WIRE_HANDSHAKE_PENDING, call it again when
 * the socket is readable. */
enum wire_handshake client_socket_handshake(struct client_socket *s);
/* Returns the TLS error message, or "" if there is none. */
const char *client_socket_error(const struct client_socket *s);

ssize_t client_socket_send(struct client_socket *s, const void *bytes, size_t size);
ssize_t client_socket_recv(struct client_socket *s, void *to, size_t size);

/* Returns whether TLS may have buffered input that poll(2) cannot see. */
static inline bool client_socket_has_more(const struct client_socket *s)
{
    return s->state && !s->is_drained;
}

#endif
