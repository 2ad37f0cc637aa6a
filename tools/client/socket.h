/* socket.h: a non-blocking socket with optional TLS, for programs that wait with poll or epoll.
 *
 * client_socket_recv and client_socket_send return the same values as recv(2) and send(2), and set
 * errno. With TLS a send that returned EAGAIN must be repeated with the same bytes.
 * Owner:  the struct that embeds it. A zeroed socket, or one with fd below 0, is closed.
 * Thread: one at a time. */
#ifndef TOOLS_CLIENT_SOCKET_H
#define TOOLS_CLIENT_SOCKET_H

#include <sys/types.h>

#include "rpc/wire/filter.h"

struct client_socket {
    int fd;
    const struct wire_filter_ops *ops;
    void *state; /* NULL: no TLS */
    struct buffer out;
    size_t out_sent;
    bool is_drained; /* no bytes read from the socket wait inside TLS to be received */
    size_t accepted; /* plain bytes already encrypted into `out` that no send has reported yet */
};

/* fd must be connected. filter NULL: no TLS. False: out of memory. */
bool client_socket_open(struct client_socket *s, int fd, struct wire_filter *filter,
                        const char *host) MUST_USE;
void client_socket_close(struct client_socket *s);

/* Continues the TLS handshake; without TLS it is done at once. While the result is
 * WIRE_HANDSHAKE_PENDING, call it again when more bytes have come. */
enum wire_handshake client_socket_greet(struct client_socket *s);
/* Why TLS failed, in words; "" if it did not. */
const char *client_socket_why(const struct client_socket *s);

ssize_t client_socket_send(struct client_socket *s, const void *bytes, size_t size);
ssize_t client_socket_recv(struct client_socket *s, void *to, size_t size);

/* Whether there may be bytes to receive that poll(2) cannot see, which happens with TLS. */
static inline bool client_socket_has_more(const struct client_socket *s)
{
    return s->state && !s->is_drained;
}

#endif
