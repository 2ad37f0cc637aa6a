#include "rpc/peer/join.h"

#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/time.h>
#include <unistd.h>

#include "rpc/peer/codec.h"
#include "rpc/peer/frame.h"
#include "rpc/wire/addr.h"
#include "rpc/wire/filter.h"

enum { ANSWER_BYTES_MAX = 64 << 10 };

/* A socket that blocks, and what stands before it. */
struct line {
    int fd;
    const struct wire_filter_ops *ops;
    void *state; /* of the filter; NULL: there is none */
};

static void line_close(struct line *l)
{
    if (l->state)
        l->ops->close(l->state);
    if (l->fd >= 0)
        close(l->fd);
}

static bool socket_open(struct line *l, const struct addr_url *url, uint32_t timeout_ms,
                        struct error *error)
{
    struct io_addr addr;
    int err = addr_resolve(url, &addr);
    if (err != 0)
        return error_set(error, "cannot resolve it: %s", gai_strerror(err));
    l->fd = socket(addr.sa.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (l->fd < 0)
        return error_set(error, "no socket: %s", strerror(errno));
    struct timeval timeout = { timeout_ms / 1000, (suseconds_t)(timeout_ms % 1000) * 1000 };
    if (setsockopt(l->fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) == 0 &&
        setsockopt(l->fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) == 0 &&
        connect(l->fd, (const struct sockaddr *)&addr.sa, addr.sa_size) == 0)
        return true;
    return error_set(error, "cannot connect: %s", strerror(errno));
}

static bool socket_send(int fd, const uint8_t *bytes, size_t size)
{
    while (size > 0) {
        ssize_t n = send(fd, bytes, size, MSG_NOSIGNAL);
        if (n <= 0 && errno != EINTR)
            return false;
        bytes += n > 0 ? n : 0;
        size -= n > 0 ? (size_t)n : 0;
    }
    return true;
}

/* ---- through the filter ---- */

static bool line_flush(struct line *l)
{
    struct buffer out = buffer_growable(BUFFER_UNCAPPED);
    bool is_good = l->ops->drain(l->state, &out) && socket_send(l->fd, out.data, out.size);
    buffer_done(&out);
    return is_good;
}

static bool line_fill(struct line *l)
{
    uint8_t bytes[4096];
    ssize_t n;
    do
        n = recv(l->fd, bytes, sizeof bytes, 0);
    while (n < 0 && errno == EINTR);
    return n > 0 && l->ops->take(l->state, slice_of(bytes, (size_t)n));
}

static bool line_greet(struct line *l, struct wire_filter *filter, const char *host,
                       struct error *error)
{
    l->ops = filter->ops;
    l->state = l->ops->open(filter, WIRE_DIALLED, host);
    if (!l->state)
        return error_set(error, "out of memory");
    enum wire_greeting greeting;
    bool is_good;
    do {
        greeting = l->ops->greet(l->state);
        is_good = line_flush(l);
    } while (greeting == WIRE_GREETING_GOES_ON && is_good && line_fill(l));
    if (greeting == WIRE_GREETING_DONE && is_good)
        return true;
    const char *reason = l->ops->why(l->state);
    return error_set(error, "the TLS handshake failed%s%s", reason[0] ? ": " : "", reason);
}

static bool line_open(struct line *l, const char *text, struct wire_filter *filter,
                      uint32_t timeout_ms, struct error *error)
{
    struct addr_url url;
    const char *reason = "";
    if (!addr_parse_url(slice_of_text(text), &url, &reason))
        return error_set(error, "not a member's URL: %s", reason);
    if (url.tls && !filter)
        return error_set(error, "its URL has TLS, and we have no --peer-cert-file");
    return socket_open(l, &url, timeout_ms, error) &&
           (!url.tls || line_greet(l, filter, url.host, error));
}

static bool line_send(struct line *l, const uint8_t *bytes, size_t size)
{
    if (!l->state)
        return socket_send(l->fd, bytes, size);
    return l->ops->write(l->state, slice_of(bytes, size)) && line_flush(l);
}

/* As recv: 0 at the end. */
static int64_t line_receive_some(struct line *l, uint8_t *bytes, size_t size)
{
    if (!l->state)
        return recv(l->fd, bytes, size, 0);
    int64_t n;
    do
        n = l->ops->read(l->state, bytes, size);
    while (n == 0 && line_fill(l));
    return n > 0 ? n : 0;
}

static bool line_receive(struct line *l, uint8_t *bytes, size_t size)
{
    while (size > 0) {
        int64_t n = line_receive_some(l, bytes, size);
        if (n == 0 || (n < 0 && errno != EINTR))
            return false;
        bytes += n > 0 ? n : 0;
        size -= n > 0 ? (size_t)n : 0;
    }
    return true;
}

/* ---- the answer ---- */

static bool answer_decode(struct slice head, struct peer_join_answer *ret_answer)
{
    struct arena a;
    arena_init(&a, 2 * (size_t)ANSWER_BYTES_MAX);
    const Holdfastpb__PeerMessage *message = peer_decode(head, &a);
    bool is_good = message &&
                   message->message_case == HOLDFASTPB__PEER_MESSAGE__MESSAGE_JOIN_ANSWER &&
                   peer_decode_join_answer(message->join_answer, ret_answer);
    arena_done(&a);
    return is_good;
}

static bool receive_answer(struct line *l, struct peer_join_answer *ret_answer, struct error *error)
{
    uint8_t header[PEER_FRAME_HEADER_BYTES];
    struct peer_frame frame;
    if (!line_receive(l, header, sizeof header))
        return error_set(error, "no answer; --join takes a peer URL, not a client URL");
    enum peer_frame_err err = peer_frame_decode(header, ANSWER_BYTES_MAX, &frame);
    if (err != PEER_FRAME_OK)
        return error_set(error, "it is no member's peer URL: %s", peer_frame_strerror(err));
    uint8_t *body = malloc((size_t)frame.head_bytes + frame.attachment_bytes + 1);
    struct slice bytes = slice_of(body, (size_t)frame.head_bytes + frame.attachment_bytes);
    bool is_good = body && line_receive(l, body, bytes.size) &&
                   peer_frame_body_is_intact(&frame, bytes) &&
                   answer_decode(slice_of(body, frame.head_bytes), ret_answer);
    free(body);
    return is_good || error_set(error, "an answer that cannot be read");
}

bool peer_join_ask(const char *url, struct wire_filter *filter, const struct peer_join_query *query,
                   uint32_t timeout_ms, struct peer_join_answer *ret_answer, struct error *error)
{
    struct line line = { .fd = -1 };
    struct peer_out *out = peer_encode_join_query(query);
    bool is_good =
        out ? line_open(&line, url, filter, timeout_ms, error) : error_set(error, "out of memory");
    if (is_good)
        is_good = line_send(&line, out->bytes, out->size) ? receive_answer(&line, ret_answer, error)
                                                          : error_set(error, "cannot ask it");
    free(out);
    line_close(&line);
    return is_good;
}
