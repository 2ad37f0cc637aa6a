#include "rpc/peer/join.h"

#include <errno.h>
#include <netdb.h>
#include <stdlib.h>
#include <sys/time.h>
#include <unistd.h>

#include "rpc/peer/codec.h"
#include "rpc/peer/frame.h"
#include "rpc/wire/filter.h"
#include "rpc/wire/resolver.h"

enum { RESPONSE_BYTES_MAX = 64 << 10 };

/* A blocking socket with an optional filter. */
struct channel {
    int fd;
    const struct wire_filter_ops *ops;
    void *state; /* the filter's state, or NULL */
};

static void channel_close(struct channel *ch)
{
    if (ch->state)
        ch->ops->close(ch->state);
    if (ch->fd >= 0)
        close(ch->fd);
}

static bool socket_connect(struct channel *ch, const struct io_addr *addr, uint32_t timeout_ms,
                           struct error *error)
{
    ch->fd = socket(addr->sa.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (ch->fd < 0)
        return error_set(error, "cannot create a socket: %s", strerror(errno));
    struct timeval timeout = { timeout_ms / 1000, (suseconds_t)(timeout_ms % 1000) * 1000 };
    if (setsockopt(ch->fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) == 0 &&
        setsockopt(ch->fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) == 0 &&
        connect(ch->fd, (const struct sockaddr *)&addr->sa, addr->sa_size) == 0)
        return true;
    error_set(error, "cannot connect: %s", strerror(errno));
    close(ch->fd);
    ch->fd = -1;
    return false;
}

static bool socket_open(struct channel *ch, const struct addr_url *url, uint32_t timeout_ms,
                        struct error *error)
{
    struct addr_list list;
    struct error later;
    int err = resolver_lookup(url, &list);
    if (err != 0)
        return error_set(error, "cannot resolve the host: %s", gai_strerror(err));
    for (uint32_t i = 0; i < list.count; i++)
        if (socket_connect(ch, &list.addrs[i], timeout_ms, i == 0 ? error : &later))
            return true;
    return false;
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

/* ---- filtered I/O ---- */

static bool channel_flush(struct channel *ch)
{
    struct buffer out = buffer_growable(BUFFER_UNCAPPED);
    bool is_ok = ch->ops->drain(ch->state, &out) && socket_send(ch->fd, out.data, out.size);
    buffer_done(&out);
    return is_ok;
}

static bool channel_fill(struct channel *ch)
{
    uint8_t bytes[4096];
    ssize_t n;
    do
        n = recv(ch->fd, bytes, sizeof bytes, 0);
    while (n < 0 && errno == EINTR);
    return n > 0 && ch->ops->take(ch->state, slice_of(bytes, (size_t)n));
}

static bool channel_handshake(struct channel *ch, struct wire_filter *filter, const char *host,
                              struct error *error)
{
    ch->ops = filter->ops;
    ch->state = ch->ops->open(filter, WIRE_DIALLED, host);
    if (!ch->state)
        return error_set(error, "out of memory");
    enum wire_handshake result;
    bool is_ok;
    do {
        result = ch->ops->handshake(ch->state);
        is_ok = channel_flush(ch);
    } while (result == WIRE_HANDSHAKE_PENDING && is_ok && channel_fill(ch));
    if (result == WIRE_HANDSHAKE_DONE && is_ok)
        return true;
    const char *reason = ch->ops->why(ch->state);
    return error_set(error, "the TLS handshake failed%s%s", reason[0] ? ": " : "", reason);
}

static bool channel_open(struct channel *ch, const char *text, struct wire_filter *filter,
                         uint32_t timeout_ms, struct error *error)
{
    struct addr_url url;
    const char *reason = "";
    if (!addr_parse_url(slice_of_text(text), &url, &reason))
        return error_set(error, "invalid peer URL: %s", reason);
    if (url.tls && !filter)
        return error_set(error, "the URL uses TLS, but --peer-cert-file is not set");
    return socket_open(ch, &url, timeout_ms, error) &&
           (!url.tls || channel_handshake(ch, filter, url.host, error));
}

static bool channel_send(struct channel *ch, const uint8_t *bytes, size_t size)
{
    if (!ch->state)
        return socket_send(ch->fd, bytes, size);
    return ch->ops->write(ch->state, slice_of(bytes, size)) && channel_flush(ch);
}

/* Like recv(2), returns 0 at end of stream. */
static int64_t channel_receive_some(struct channel *ch, uint8_t *bytes, size_t size)
{
    if (!ch->state)
        return recv(ch->fd, bytes, size, 0);
    int64_t n;
    do
        n = ch->ops->read(ch->state, &(struct slice){ 0 }, bytes, size);
    while (n == 0 && channel_fill(ch));
    return n > 0 ? n : 0;
}

static bool channel_receive(struct channel *ch, uint8_t *bytes, size_t size)
{
    while (size > 0) {
        int64_t n = channel_receive_some(ch, bytes, size);
        if (n == 0 || (n < 0 && errno != EINTR))
            return false;
        bytes += n > 0 ? n : 0;
        size -= n > 0 ? (size_t)n : 0;
    }
    return true;
}

/* ---- the response ---- */

static bool response_decode(struct slice head, struct peer_join_response *ret_response)
{
    struct arena a;
    arena_init(&a, 2 * (size_t)RESPONSE_BYTES_MAX);
    const Holdfastpb__PeerMessage *message = peer_decode(head, &a);
    bool is_ok = message &&
                 message->message_case == HOLDFASTPB__PEER_MESSAGE__MESSAGE_JOIN_RESPONSE &&
                 peer_decode_join_response(message->join_response, ret_response);
    arena_done(&a);
    return is_ok;
}

static bool receive_response(struct channel *ch, struct peer_join_response *ret_response,
                             struct error *error)
{
    uint8_t header[PEER_FRAME_HEADER_BYTES];
    struct peer_frame frame;
    if (!channel_receive(ch, header, sizeof header))
        return error_set(error, "no response; %s--join takes a peer URL, not a client URL",
                         ch->state ? "" : "use https:// if the peer port has TLS, and note that ");
    enum peer_frame_err err = peer_frame_decode(header, RESPONSE_BYTES_MAX, &frame);
    if (err != PEER_FRAME_OK)
        return error_set(error, "not a peer URL: %s", peer_frame_strerror(err));
    uint8_t *body = malloc((size_t)frame.head_bytes + frame.attachment_bytes + 1);
    struct slice bytes = slice_of(body, (size_t)frame.head_bytes + frame.attachment_bytes);
    bool is_ok = body && channel_receive(ch, body, bytes.size) &&
                 peer_frame_body_is_intact(&frame, bytes) &&
                 response_decode(slice_of(body, frame.head_bytes), ret_response);
    free(body);
    return is_ok || error_set(error, "cannot read the response");
}

bool peer_join_request(const char *url, struct wire_filter *filter,
                       const struct peer_join_query *query, uint32_t timeout_ms,
                       struct peer_join_response *ret_response, struct error *error)
{
    struct channel channel = { .fd = -1 };
    struct peer_out *out = peer_encode_join_query(query);
    bool is_ok = out ? channel_open(&channel, url, filter, timeout_ms, error)
                     : error_set(error, "out of memory");
    if (is_ok)
        is_ok = channel_send(&channel, out->bytes, out->size)
                    ? receive_response(&channel, ret_response, error)
                    : error_set(error, "cannot send the request");
    free(out);
    channel_close(&channel);
    return is_ok;
}

void peer_probe(const char *url, struct wire_filter *filter, const char *request,
                uint32_t timeout_ms, char *ret_response, size_t response_bytes)
{
    struct channel channel = { .fd = -1 };
    struct error ignored;
    memset(ret_response, 0, response_bytes);
    if (channel_open(&channel, url, filter, timeout_ms, &ignored) &&
        channel_send(&channel, (const uint8_t *)request, strlen(request)))
        IGNORE(!channel_receive(&channel, (uint8_t *)ret_response, response_bytes - 1),
               "a shorter response is kept");
    channel_close(&channel);
}
