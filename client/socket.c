#include "client/socket.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/buffer.h"

enum { RECORD_BYTES = 16 << 10, CHUNK_BYTES = 64 << 10 };

bool client_socket_open(struct client_socket *s, int fd, struct wire_filter *filter,
                        const char *host)
{
    *s = (struct client_socket){ .fd = fd, .out = buffer_growable(BUFFER_UNCAPPED) };
    if (!filter)
        return true;
    s->ops = filter->ops;
    s->state = s->ops->open(filter, WIRE_DIALLED, host);
    return s->state;
}

void client_socket_close(struct client_socket *s)
{
    if (s->state)
        s->ops->close(s->state);
    buffer_done(&s->out);
    if (s->fd >= 0)
        close(s->fd);
    *s = (struct client_socket){ .fd = -1 };
}

/* Returns false with errno set on failure. */
static bool out_flush(struct client_socket *s)
{
    while (s->out_sent < s->out.size) {
        ssize_t sent =
            send(s->fd, s->out.data + s->out_sent, s->out.size - s->out_sent, MSG_NOSIGNAL);
        if (sent < 0 && errno == EINTR)
            continue;
        if (sent < 0)
            return false;
        s->out_sent += (size_t)sent;
    }
    buffer_truncate(&s->out, 0);
    s->out_sent = 0;
    return true;
}

static bool out_fill(struct client_socket *s)
{
    errno = ENOMEM;
    return s->ops->drain(s->state, &s->out) && out_flush(s);
}

/* Reads from the socket into the filter. Returns the same as recv(2). */
static ssize_t read_more(struct client_socket *s)
{
    uint8_t bytes[RECORD_BYTES];
    ssize_t size = recv(s->fd, bytes, sizeof bytes, 0);
    if (size > 0 && !s->ops->take(s->state, slice_of(bytes, (size_t)size))) {
        errno = ENOMEM;
        return -1;
    }
    return size;
}

enum wire_handshake client_socket_handshake(struct client_socket *s)
{
    if (!s->state)
        return WIRE_HANDSHAKE_DONE;
    for (;;) {
        enum wire_handshake handshake_state = s->ops->handshake(s->state);
        /* A handshake fits in any socket's send buffer. */
        if (!out_fill(s))
            return WIRE_HANDSHAKE_FAILED;
        if (handshake_state != WIRE_HANDSHAKE_PENDING)
            return handshake_state;
        ssize_t size = read_more(s);
        if (size < 0 && (errno == EAGAIN || errno == EINTR))
            return WIRE_HANDSHAKE_PENDING;
        if (size <= 0)
            return WIRE_HANDSHAKE_FAILED;
    }
}

const char *client_socket_error(const struct client_socket *s)
{
    return s->state ? s->ops->why(s->state) : "";
}

ssize_t client_socket_send(struct client_socket *s, const void *bytes, size_t size)
{
    if (!s->state)
        return send(s->fd, bytes, size, MSG_NOSIGNAL);
    if (!out_flush(s))
        return -1;
    if (s->accepted == 0) {
        size_t chunk = size < CHUNK_BYTES ? size : CHUNK_BYTES;
        if (!s->ops->write(s->state, slice_of(bytes, chunk))) {
            errno = EPROTO;
            return -1;
        }
        s->accepted = chunk;
        if (!out_fill(s))
            return -1;
    }
    size_t accepted = s->accepted;
    s->accepted = 0;
    return (ssize_t)accepted;
}

ssize_t client_socket_recv(struct client_socket *s, void *to, size_t size)
{
    if (!s->state)
        return recv(s->fd, to, size, 0);
    for (;;) {
        int64_t got = s->ops->read(s->state, &(struct slice){ 0 }, to, size);
        if (got > 0)
            return (ssize_t)got;
        if (got < 0) {
            errno = (int)-got;
            return got == -ESHUTDOWN ? 0 : -1;
        }
        s->is_drained = true;
        ssize_t taken = read_more(s);
        if (taken <= 0)
            return taken;
        s->is_drained = false;
    }
}
