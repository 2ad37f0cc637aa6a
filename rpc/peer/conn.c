/* A single peer connection: sends and receives frames, and detects timeouts. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "rpc/peer/internal.h"

static void conn_on_recv(void *owner, struct slice bytes, int32_t result);

static const char closed_by_peer[] = "the member closed the connection: it has stopped, runs an "
                                     "older version, or rejected the certificate";

static const char rejected_by_us[] = "this member rejected its handshake";
static const char no_memory[] = "out of memory";
static const char no_response[] = "the member is not responding";

/* ---- lifecycle ---- */

static void conn_timer_set(struct peer_conn *c, uint32_t after_ms)
{
    struct io *io = c->net->options.io;
    io_timer_set(io, &c->timer, io_now_ms(io) + after_ms);
}

static bool is_to_source(const struct peer_conn *c)
{
    return c->member && c->member->is_log_source;
}

/* Returns true if the connection has timed out. */
static bool conn_tick_timed_out(struct peer_conn *c)
{
    if (c->sending && ++c->send_ticks > PEER_SEND_TICKS_MAX)
        return true;
    if (is_to_source(c)) { /* no pings here: a member responds promptly to each query */
        c->idle_ticks = c->has_input || !c->awaits_log ? 0 : c->idle_ticks + 1;
        return c->idle_ticks >= PEER_PING_TICKS_MAX;
    }
    /* This connection's pings may be stuck behind a large frame, so rely on those of the urgent
     * connection. */
    if (c->is_dialled && !c->is_urgent && c->member->urgent &&
        c->member->urgent->state == PEER_CONN_UP)
        return false;
    if (c->is_dialled)
        return c->ping_sent && ++c->ping_ticks >= PEER_PING_TICKS_MAX;
    c->idle_ticks = c->has_input ? 0 : c->idle_ticks + 1;
    return c->idle_ticks >= PEER_IDLE_TICKS_MAX;
}

/* Marks the connection as having output for the next flush. */
static void conn_dirty(struct peer_conn *c)
{
    if (list_is_empty(&c->dirty))
        list_push_back(&c->net->dirty, &c->dirty);
}

/* The ping goes ahead of all queued frames, because its reply must show whether the peer is alive,
 * not how long our queue is. */
static void conn_ping(struct peer_conn *c)
{
    struct peer_out *ping = peer_encode_ping();
    if (!ping)
        return;
    c->ping_waiting = true;
    c->waiting_bytes += ping->size;
    list_push_back(c->waiting.next, &ping->link);
    conn_dirty(c);
}

static void conn_tick(struct peer_conn *c)
{
    if (conn_tick_timed_out(c)) {
        c->net->counters.connections_timed_out++;
        bool link_timed_out = c->is_urgent && c->is_dialled;
        peer_conn_fail(link_timed_out ? c->member->dial.conn : c, no_response);
        return;
    }
    bool is_link = c->is_dialled && !is_to_source(c);
    if (is_link && !c->is_urgent)
        peer_urgent_dial(c->member);
    c->has_input = false;
    if (is_link && !c->ping_waiting)
        conn_ping(c);
    conn_timer_set(c, PEER_TICK_MS);
}

static void conn_on_timer(void *owner)
{
    struct peer_conn *c = owner;
    struct peer_net *net = c->net;
    peer_net_enter(net);
    switch (c->state) {
    case PEER_CONN_HELLO:
        net->counters.connections_timed_out++;
        peer_conn_fail(c, "the member accepts connections, but the handshake timed out");
        break;
    case PEER_CONN_CLOSING:
        peer_conn_fail(c, rejected_by_us);
        break;
    case PEER_CONN_UP:
        conn_tick(c);
        break;
    case PEER_CONN_CLOSED:
        break;
    }
    peer_net_leave(net);
}

struct peer_conn *peer_conn_new(struct peer_net *net, int fd, struct wire_filter *filter,
                                struct peer_member *member, const char *host)
{
    struct io *io = net->options.io;
    struct peer_conn *c = calloc(1, sizeof *c);
    enum wire_side side = member ? WIRE_DIALLED : WIRE_ACCEPTED;
    if (!c || !wire_open(&c->stream, io, fd, filter, side, host)) {
        free(c);
        io->ops->close(io, fd);
        return NULL;
    }
    c->net = net;
    c->member = member;
    c->is_dialled = member != NULL;
    c->state = PEER_CONN_HELLO;
    list_init(&c->link);
    list_init(&c->waiting);
    list_init(&c->appends);
    list_init(&c->bulk);
    list_init(&c->dirty);
    timer_init(&c->timer, conn_on_timer, c);
    list_init(&c->deferred_link);
    list_init(&c->pool_link);
    list_init(&c->source_link);
    list_init(&c->done_link);
    c->stream.remote = &c->from;
    c->stream.on_ciphertext = peer_accept_on_ciphertext;
    if (wire_recv(&c->stream, conn_on_recv, c) < 0) {
        wire_close(&c->stream);
        free(c);
        return NULL;
    }
    conn_timer_set(c, net->options.handshake_timeout_ms);
    c->receiving = true;
    list_push_back(&net->conns, &c->link);
    return c;
}

static void out_free(struct peer_conn *c, struct peer_out *out)
{
    *(out->is_bulk ? &c->bulk_bytes : &c->waiting_bytes) -= out->size;
    list_remove(&out->link);
    list_remove(&out->append_link);
    free(out);
}

static void queue_clear(struct peer_conn *c)
{
    while (!list_is_empty(&c->waiting))
        out_free(c, LIST_ENTRY(c->waiting.next, struct peer_out, link));
    while (!list_is_empty(&c->bulk))
        out_free(c, LIST_ENTRY(c->bulk.next, struct peer_out, link));
    list_remove(&c->dirty);
}

static bool conn_is_done(const struct peer_conn *c)
{
    return c->state == PEER_CONN_CLOSED && !c->receiving && !c->sending;
}

static void conn_retire_if_done(struct peer_conn *c)
{
    if (conn_is_done(c) && list_is_empty(&c->done_link))
        list_push_back(&c->net->done, &c->done_link);
}

void peer_conn_close(struct peer_conn *c)
{
    if (c->state == PEER_CONN_CLOSED)
        return;
    struct io *io = c->net->options.io;
    c->state = PEER_CONN_CLOSED;
    io_timer_cancel(io, &c->timer);
    queue_clear(c);
    peer_accept_on_close(c);
    wire_shutdown(&c->stream);
    if (c->receiving)
        wire_recv_cancel(&c->stream);
    if (c->sending)
        wire_send_cancel(&c->stream);
    conn_retire_if_done(c);
    struct peer_member *m = c->member;
    c->member = NULL;
    if (!m)
        return;
    if (m->urgent == c)
        m->urgent = NULL;
    if (m->accepted_urgent == c)
        m->accepted_urgent = NULL;
    if (m->accepted == c) {
        m->accepted = NULL;
        if (m->accepted_urgent)
            peer_conn_close(m->accepted_urgent);
    }
    if (m->dial.conn == c) {
        m->dial.conn = NULL;
        if (m->urgent)
            peer_conn_close(m->urgent);
    }
}

void peer_conn_fail(struct peer_conn *c, const char *why)
{
    struct peer_member *m = c->member;
    bool was_up = c->state == PEER_CONN_UP;
    bool was_link = m && m->dial.conn == c;
    if (was_link)
        peer_link_set_why(m, why);
    peer_conn_close(c);
    if (was_link && m->is_log_source)
        peer_log_on_lost(m, m->dial.why_down);
    else if (was_link)
        peer_link_on_lost(m, was_up);
}

/* Handles the end of the stream (0) or a failed operation (-errno). */
static void conn_on_stream_error(struct peer_conn *c, int32_t result)
{
    const char *tls_error = wire_filter_error(&c->stream);
    bool is_closed = result >= 0 || result == -ECONNRESET || result == -EPIPE ||
                     result == -ECANCELED; /* a send that was waiting for the TLS handshake */
    char why[PEER_WHY_BYTES];
    if (tls_error)
        snprintf(why, sizeof why, "TLS failed: %s", tls_error);
    else if (!is_closed)
        snprintf(why, sizeof why, "%s", strerror(-result));
    else if (c->state == PEER_CONN_UP && !is_to_source(c))
        snprintf(why, sizeof why, "the member closed the connection");
    else
        snprintf(why, sizeof why, "%s",
                 c->state == PEER_CONN_CLOSING ? rejected_by_us : closed_by_peer);
    peer_conn_fail(c, why);
}

void peer_conn_free(struct peer_conn *c)
{
    ASSERT(conn_is_done(c));
    peer_accept_on_free(c);
    list_remove(&c->done_link);
    wire_close(&c->stream);
    list_remove(&c->link);
    block_unref(c->body);
    free(c->out_frame);
    free(c->gather);
    buffer_done(&c->request);
    free(c);
}

void peer_conn_up(struct peer_conn *c)
{
    c->state = PEER_CONN_UP;
    wire_prioritize(&c->stream);
    if (!c->is_dialled)
        peer_accept_on_up(c);
    conn_timer_set(c, PEER_TICK_MS);
}

/* ---- sending ---- */

/* Nothing is lost if the queue is full, since the snapshot sender retries the chunk. */
static bool bulk_queue(struct peer_conn *c, struct peer_out *out)
{
    if (c->bulk_bytes + out->size > PEER_BULK_BYTES_MAX) {
        free(out);
        return false;
    }
    c->bulk_bytes += out->size;
    list_push_back(&c->bulk, &out->link);
    conn_dirty(c);
    return true;
}

bool peer_conn_queue(struct peer_conn *c, struct peer_out *out)
{
    struct peer_net *net = c->net;
    uint64_t max = net->options.out_bytes_max;
    if (!out) {
        net->counters.frames_dropped++;
        return false;
    }
    if (out->is_bulk)
        return bulk_queue(c, out);
    while (c->waiting_bytes + out->size > max && !list_is_empty(&c->appends)) {
        out_free(c, LIST_ENTRY(c->appends.next, struct peer_out, append_link));
        net->counters.frames_dropped++;
    }
    if (c->waiting_bytes + out->size > max) {
        free(out);
        net->counters.frames_dropped++;
        return false;
    }
    c->waiting_bytes += out->size;
    list_push_back(&c->waiting, &out->link);
    if (out->is_append)
        list_push_back(&c->appends, &out->append_link);
    conn_dirty(c);
    return true;
}

/* Dequeues the next frame for sending. From here on, it is dropped only if the connection
 * closes. */
static struct peer_out *out_take(struct peer_conn *c)
{
    struct list *from = list_is_empty(&c->waiting) ? &c->bulk : &c->waiting;
    struct peer_out *out = LIST_ENTRY(list_pop_front(from), struct peer_out, link);
    list_remove(&out->append_link);
    *(out->is_bulk ? &c->bulk_bytes : &c->waiting_bytes) -= out->size;
    c->out_frames++;
    if (out->is_ping)
        c->ping_sent = true;
    return out;
}

static bool out_is_empty(const struct peer_conn *c)
{
    return list_is_empty(&c->waiting) && list_is_empty(&c->bulk);
}

static bool out_fits(const struct peer_conn *c, size_t gathered_bytes)
{
    if (list_is_empty(&c->waiting))
        return false;
    const struct peer_out *next = LIST_ENTRY(c->waiting.next, struct peer_out, link);
    return next->size <= PEER_GATHER_BYTES - gathered_bytes;
}

/* Prepares the next send. A single frame is sent as is; several small ones are coalesced, since
 * each send costs a system call. */
static void out_load(struct peer_conn *c)
{
    c->out_frames = 0;
    bool is_alone = c->waiting.next->next == &c->waiting || !out_fits(c, 0);
    if (!is_alone && !c->gather)
        c->gather = malloc(PEER_GATHER_BYTES);
    if (is_alone || !c->gather) {
        c->out_frame = out_take(c);
        c->out = slice_of(c->out_frame->bytes, c->out_frame->size);
        return;
    }
    size_t gathered_bytes = 0;
    while (out_fits(c, gathered_bytes)) {
        struct peer_out *out = out_take(c);
        memcpy(c->gather + gathered_bytes, out->bytes, out->size);
        gathered_bytes += out->size;
        free(out);
    }
    c->out = slice_of(c->gather, gathered_bytes);
}

/* Closing discards unacknowledged data, so linger to let TCP retransmit the final frame. */
static void final_frame_sent(struct peer_conn *c)
{
    enum { LINGER_MS = 500 };
    struct io *io = c->net->options.io;
    bool is_queued =
        io->ops->unacknowledged_bytes && io->ops->unacknowledged_bytes(io, c->stream.fd) > 0;
    if (is_queued)
        conn_timer_set(c, LINGER_MS);
    else
        peer_conn_fail(c, rejected_by_us);
}

/* Continues with any backlog now, since client load determines how late the turn ends. */
static void out_sent(struct peer_conn *c, size_t size)
{
    c->net->counters.sent_bytes += size;
    c->send_ticks = 0;
    c->has_input |= c->reader != 0; /* a reader is silent while it receives a response */
    if (size < c->out.size) {
        c->out = slice_of(c->out.data + size, c->out.size - size);
        peer_conn_flush(c);
        return;
    }
    c->net->counters.frames_sent += c->out_frames;
    c->out = (struct slice){ 0 };
    free(c->out_frame);
    c->out_frame = NULL;
    if (!out_is_empty(c))
        peer_conn_flush(c);
    else if (c->state == PEER_CONN_CLOSING)
        final_frame_sent(c);
}

static void conn_on_sent(void *owner, int32_t result)
{
    struct peer_conn *c = owner;
    struct peer_net *net = c->net;
    peer_net_enter(net);
    c->sending = false;
    if (c->state != PEER_CONN_CLOSED) {
        if (result < 0)
            conn_on_stream_error(c, result);
        else
            out_sent(c, (size_t)result);
    }
    conn_retire_if_done(c);
    peer_net_leave(net);
}

void peer_conn_flush(struct peer_conn *c)
{
    list_remove(&c->dirty);
    if (c->sending || c->state == PEER_CONN_CLOSED)
        return; /* the send's completion flushes again */
    if (c->out.size == 0) {
        if (out_is_empty(c))
            return;
        out_load(c);
    }
    size_t size = c->out.size < PEER_SEND_BYTES_MAX ? c->out.size : PEER_SEND_BYTES_MAX;
    struct slice part = slice_of(c->out.data, size);
    int rc = wire_send(&c->stream, part, conn_on_sent, c);
    if (rc == 0)
        c->sending = true;
    else if (rc == -EAGAIN)
        conn_dirty(c); /* no free operation slot: retry at the next flush */
    else
        conn_on_stream_error(c, rc);
}

static struct peer_out *hello_to(const struct peer_conn *c, uint64_t to, const char *text,
                                 enum peer_rejection why)
{
    const struct peer_handlers *h = &c->net->options.handlers;
    struct peer_hello hello = c->net->options.self;
    hello.to_member_id = to;
    if (h->fill_hello)
        h->fill_hello(h->owner, &hello);
    hello.priority = c->is_urgent ? PEER_PRIORITY_URGENT : PEER_PRIORITY_NORMAL;
    return peer_encode_hello(&hello, text, why);
}

void peer_conn_send_hello(struct peer_conn *c, uint64_t to)
{
    if (!peer_conn_queue(c, hello_to(c, to, NULL, PEER_REJECTION_TEMPORARY)))
        peer_conn_fail(c, no_memory);
}

void peer_conn_refuse(struct peer_conn *c, uint64_t to, const char *text, enum peer_rejection why)
{
    peer_report_error(c, to, text);
    c->net->counters.hellos_refused++;
    /* Only a final refusal needs to identify us, and only an authenticated sender gets one. */
    static const struct peer_hello anonymous = { .priority = PEER_PRIORITY_NORMAL };
    peer_conn_send_final(c, why == PEER_REJECTION_TEMPORARY
                                ? peer_encode_hello(&anonymous, text, why)
                                : hello_to(c, to, text, why));
}

void peer_conn_send_final(struct peer_conn *c, struct peer_out *out)
{
    c->state = PEER_CONN_CLOSING;
    conn_timer_set(c, c->net->options.handshake_timeout_ms);
    if (!peer_conn_queue(c, out))
        peer_conn_fail(c, no_memory);
}

/* ---- receiving ---- */

/* Handles a ping, or the reply to ours. */
static bool on_ping(struct peer_conn *c)
{
    if (c->state != PEER_CONN_UP || c->reader != 0 || is_to_source(c))
        return false;
    if (!c->is_dialled) {
        IGNORE(peer_conn_queue(c, peer_encode_ping()),
               "if the queue is full, the next ping will do");
        return true;
    }
    c->ping_waiting = false;
    c->ping_sent = false;
    c->ping_ticks = 0;
    return true;
}

static bool on_message(struct peer_conn *c, const Holdfastpb__PeerMessage *message,
                       struct block *block, struct slice attachment)
{
    bool is_hello = message->message_case == HOLDFASTPB__PEER_MESSAGE__MESSAGE_HELLO;
    if (is_hello && attachment.size > 0)
        return false;
    if (is_to_source(c))
        return message->message_case == HOLDFASTPB__PEER_MESSAGE__MESSAGE_LOG_RESPONSE &&
               peer_log_on_response(c, message->log_response, block, attachment);
    if (c->is_dialled)
        return is_hello && c->state == PEER_CONN_HELLO && peer_link_on_hello(c, message->hello);
    if (!c->member)
        return attachment.size == 0 && peer_handshake_on_message(c, message);
    return peer_dispatch(c, message, block, attachment);
}

/* Handles a complete frame. Returns false if it is invalid. */
static bool on_frame(struct peer_conn *c, struct block *body)
{
    size_t body_bytes = (size_t)c->frame.head_bytes + c->frame.attachment_bytes;
    const uint8_t *data = body ? body->data : NULL;
    c->error_text = NULL;
    if (!peer_frame_body_is_intact(&c->frame, slice_of(data, body_bytes))) {
        c->error_text = peer_frame_strerror(PEER_FRAME_E_CHECKSUM);
        return false;
    }
    c->net->counters.frames_received++;
    if (body_bytes == 0)
        return on_ping(c);
    struct slice attachment = slice_of(data + c->frame.head_bytes, c->frame.attachment_bytes);
    arena_reset(&c->net->arena);
    const Holdfastpb__PeerMessage *message =
        peer_decode(slice_of(data, c->frame.head_bytes), &c->net->arena);
    return message && on_message(c, message, body, attachment);
}

/* Until its Hello arrives, the peer may not make us allocate more than a Hello needs. */
static uint32_t frame_cap(const struct peer_conn *c)
{
    bool is_not_member = c->state == PEER_CONN_HELLO || c->reader != 0;
    return is_not_member ? PEER_FIRST_FRAME_BYTES_MAX : c->net->options.frame_bytes_max;
}

/* Consumes the rest of the header from *bytes. Returns false if it is invalid or memory runs
 * out. */
static bool conn_take_header(struct peer_conn *c, struct slice *bytes)
{
    size_t want = PEER_FRAME_HEADER_BYTES - c->header_have_bytes;
    size_t take = bytes->size < want ? bytes->size : want;
    memcpy(c->header + c->header_have_bytes, bytes->data, take);
    c->header_have_bytes += take;
    *bytes = slice_of(bytes->data + take, bytes->size - take);
    if (peer_get_has_begun(c)) {
        struct slice rest = *bytes;
        *bytes = (struct slice){ 0 };
        return peer_get_feed(c, rest);
    }
    if (take < want)
        return true;
    enum peer_frame_err err = peer_frame_decode(c->header, frame_cap(c), &c->frame);
    if (err != PEER_FRAME_OK) {
        c->error_text = peer_frame_strerror(err);
        return false;
    }
    size_t body_bytes = (size_t)c->frame.head_bytes + c->frame.attachment_bytes;
    c->body_have_bytes = 0;
    if (body_bytes == 0)
        return true;
    c->body = block_new(body_bytes);
    c->error_text = c->body ? NULL : "out of memory for a frame";
    return c->body != NULL;
}

static void conn_take_body(struct peer_conn *c, struct slice *bytes)
{
    size_t want = c->body->capacity_bytes - c->body_have_bytes;
    size_t take = bytes->size < want ? bytes->size : want;
    memcpy(c->body->data + c->body_have_bytes, bytes->data, take);
    c->body_have_bytes += take;
    *bytes = slice_of(bytes->data + take, bytes->size - take);
}

static bool frame_is_complete(const struct peer_conn *c)
{
    return c->header_have_bytes == PEER_FRAME_HEADER_BYTES && c->request.size == 0 &&
           (!c->body || c->body_have_bytes == c->body->capacity_bytes);
}

/* Returns false on an invalid frame. */
static bool conn_feed(struct peer_conn *c, struct slice bytes)
{
    if (peer_get_has_begun(c))
        return peer_get_feed(c, bytes);
    while (bytes.size > 0 && (c->state == PEER_CONN_HELLO || c->state == PEER_CONN_UP)) {
        if (c->header_have_bytes < PEER_FRAME_HEADER_BYTES) {
            if (!conn_take_header(c, &bytes))
                return false;
        } else {
            conn_take_body(c, &bytes);
        }
        if (!frame_is_complete(c))
            continue;
        struct block *body = c->body;
        c->body = NULL;
        c->header_have_bytes = 0;
        bool is_valid = on_frame(c, body);
        block_unref(body);
        if (!is_valid)
            return false;
    }
    return true;
}

/* Handles invalid input from the peer. A handler may already have closed the connection. */
static void conn_on_protocol_error(struct peer_conn *c)
{
    struct peer_net *net = c->net;
    net->counters.frames_bad++;
    const char *why = c->error_text ? c->error_text : "malformed or unexpected message";
    /* a log request gets the error instead */
    if (c->state != PEER_CONN_CLOSED && !net->closing && !is_to_source(c))
        peer_report_error(c, c->member ? c->member->id : 0, why);
    /* Everything from this process is now suspect, so close both of its connections. */
    bool is_accepted_urgent = c->is_urgent && c->member && !c->is_dialled;
    peer_conn_fail(is_accepted_urgent ? c->member->accepted : c, why);
}

static void conn_on_recv(void *owner, struct slice bytes, int32_t result)
{
    struct peer_conn *c = owner;
    struct peer_net *net = c->net;
    peer_net_enter(net);
    if (bytes.size == 0) {
        c->receiving = false;
        if (c->state != PEER_CONN_CLOSED)
            conn_on_stream_error(c, result);
    } else if (c->state != PEER_CONN_CLOSED) {
        net->counters.received_bytes += bytes.size;
        c->has_input = true;
        if (!conn_feed(c, bytes))
            conn_on_protocol_error(c);
    }
    conn_retire_if_done(c);
    peer_net_leave(net);
}
