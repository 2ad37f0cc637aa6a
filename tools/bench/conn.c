/* The connection's life cycle and its socket. The session (session.h) handles the bytes. */
#include "tools/bench/conn.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/clock.h"

enum {
    PUMP_BYTES_MAX = 256 << 10,
    OUT_BYTES_MAX = 1 << 20, /* drop a server that causes more unsent PING acks than this */
    BUFFER_BYTES = 256 << 10,
};

/* ---- shared state ---- */

bool bench_conn_env_open(struct bench_conn_env *env)
{
    list_init(&env->dirty);
    env->buffer_bytes = BUFFER_BYTES;
    env->buffer = malloc(BUFFER_BYTES);
    env->memory.pool = http2_pool_new();
    if (!env->buffer || !env->memory.pool)
        return false;
    env->mem = http2_pool_mem(&env->memory);
    return true;
}

void bench_conn_env_close(struct bench_conn_env *env)
{
    http2_pool_free(env->memory.pool);
    free(env->buffer);
}

/* ---- the connection ---- */

static void epoll_set(struct bench_conn *c, uint32_t events, int operation)
{
    struct epoll_event event = { .events = events, .data.ptr = c };
    ASSERT(epoll_ctl(c->env->epoll_fd, operation, c->socket.fd, &event) == 0);
}

static void mark_dirty(struct bench_conn *c)
{
    if (list_is_empty(&c->dirty))
        list_push_back(&c->env->dirty, &c->dirty);
}

void bench_conn_init(struct bench_conn *c)
{
    list_init(&c->dirty);
    for (size_t i = 0; i < c->call_count; i++) {
        list_init(&c->calls[i].link);
        list_init(&c->calls[i].unsent);
        c->calls[i].conn = c;
    }
    c->out = buffer_growable(OUT_BYTES_MAX);
}

void bench_conn_close(struct bench_conn *c)
{
    list_remove(&c->dirty);
    bench_session_close(&c->session);
    if (c->state != BENCH_CONN_DOWN)
        client_socket_close(&c->socket);
    c->state = BENCH_CONN_DOWN;
    c->in_size = 0;
    buffer_truncate(&c->out, 0);
    c->out_sent = 0;
}

void bench_conn_done(struct bench_conn *c)
{
    bench_conn_close(c);
    free(c->in);
    buffer_done(&c->out);
}

void bench_conn_fail(struct bench_conn *c, const char *why)
{
    IGNORE(snprintf(c->why, sizeof c->why, "%s", why) < 0, "truncation is harmless");
    bool was_up = c->state == BENCH_CONN_UP;
    bench_conn_close(c);
    for (size_t i = 0; i < c->call_count; i++) {
        struct bench_call *call = &c->calls[i];
        if (!call->in_flight)
            continue;
        call->in_flight = false;
        call->stream_id = 0;
        list_init(&call->unsent); /* the session that held its list is closed */
        c->env->on_end(c->env->owner, call, c->why);
    }
    c->env->on_down(c->env->owner, c, was_up);
}

static void fail_errno(struct bench_conn *c, const char *what, int error)
{
    char why[BENCH_CALL_TEXT_BYTES];
    IGNORE(snprintf(why, sizeof why, "%s: %s", what, strerror(error)) < 0,
           "formatting cannot fail");
    bench_conn_fail(c, why);
}

/* ---- connecting ---- */

static void on_handshake_done(struct bench_conn *c)
{
    if (!bench_session_open(&c->session, c)) {
        bench_conn_fail(c, "connection lost: out of memory");
        return;
    }
    c->state = BENCH_CONN_UP;
    c->is_draining = false;
    c->wants_out = false;
    epoll_set(c, EPOLLIN, EPOLL_CTL_MOD);
    mark_dirty(c);
    c->env->on_up(c->env->owner, c);
}

static void handshake(struct bench_conn *c)
{
    enum wire_handshake status = client_socket_handshake(&c->socket);
    if (status == WIRE_HANDSHAKE_DONE)
        on_handshake_done(c);
    else if (status == WIRE_HANDSHAKE_FAILED)
        bench_conn_fail(c, "cannot connect: the TLS handshake failed");
}

static void connected(struct bench_conn *c)
{
    struct wire_filter *filter = c->endpoint->is_tls ? c->env->filter : NULL;
    if (!client_socket_open(&c->socket, c->socket.fd, filter, c->endpoint->host)) {
        bench_conn_fail(c, "cannot connect: out of memory");
        return;
    }
    c->state = BENCH_CONN_HANDSHAKE;
    epoll_set(c, EPOLLIN, EPOLL_CTL_MOD);
    handshake(c);
}

void bench_conn_dial(struct bench_conn *c, const struct bench_endpoint *endpoint)
{
    ASSERT(c->state == BENCH_CONN_DOWN);
    c->endpoint = endpoint;
    c->dialled_ns = clock_now_ns();
    int fd = socket(endpoint->addr.sa.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    c->socket = (struct client_socket){ .fd = fd };
    if (fd < 0) {
        fail_errno(c, "cannot connect", errno);
        return;
    }
    c->state = BENCH_CONN_CONNECTING;
    int on = 1;
    IGNORE(setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) != 0, "only costs latency");
    epoll_set(c, EPOLLOUT, EPOLL_CTL_ADD);
    if (connect(fd, (const struct sockaddr *)&endpoint->addr.sa, endpoint->addr.sa_size) == 0)
        connected(c);
    else if (errno != EINPROGRESS)
        fail_errno(c, "cannot connect", errno);
}

static void on_connected(struct bench_conn *c)
{
    int error = 0;
    socklen_t size = sizeof error;
    if (getsockopt(c->socket.fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0)
        error = errno;
    if (error != 0)
        fail_errno(c, "cannot connect", error);
    else
        connected(c);
}

/* ---- sending ---- */

uint8_t *bench_conn_out_extend(struct bench_conn *c, size_t size)
{
    return buffer_extend(&c->out, size);
}

/* Sends the output buffer. Returns false if the connection is broken. */
static bool send_out(struct bench_conn *c)
{
    while (c->out_sent < c->out.size) {
        ssize_t sent =
            client_socket_send(&c->socket, c->out.data + c->out_sent, c->out.size - c->out_sent);
        if (sent < 0 && errno == EINTR)
            continue;
        if (sent < 0 && errno != EAGAIN) {
            fail_errno(c, "connection lost", errno);
            return false;
        }
        if (sent < 0) {
            if (!c->wants_out)
                epoll_set(c, EPOLLIN | EPOLLOUT, EPOLL_CTL_MOD);
            c->wants_out = true;
            return true;
        }
        c->env->sent_bytes += (uint64_t)sent;
        c->out_sent += (size_t)sent;
    }
    buffer_truncate(&c->out, 0);
    c->out_sent = 0;
    if (c->wants_out)
        epoll_set(c, EPOLLIN, EPOLL_CTL_MOD);
    c->wants_out = false;
    return true;
}

void bench_conn_flush(struct bench_conn *c)
{
    list_remove(&c->dirty);
    bool more = true;
    while (more && !(c->wants_out && c->out.size >= PUMP_BYTES_MAX)) {
        if (!bench_session_pump(&c->session, PUMP_BYTES_MAX, &more)) {
            bench_conn_fail(c, "connection lost: out of memory");
            return;
        }
        if (!send_out(c))
            return;
    }
}

/* ---- receiving ---- */

/* Saves an incomplete frame. The next receive prepends it to the new bytes. */
static bool save_partial(struct bench_conn *c, const uint8_t *rest, size_t size)
{
    c->in_size = size;
    if (size == 0)
        return true;
    if (!c->in)
        c->in = malloc(BENCH_FRAME_BYTES_MAX);
    if (!c->in)
        return false;
    memcpy(c->in, rest, size);
    return true;
}

static void on_bytes(struct bench_conn *c, size_t size)
{
    char text[BENCH_CALL_TEXT_BYTES];
    size_t taken = 0;
    const char *why = bench_session_receive(&c->session, slice_of(c->env->buffer, size), &taken);
    if (!why && !save_partial(c, c->env->buffer + taken, size - taken))
        why = "out of memory";
    if (why) {
        IGNORE(snprintf(text, sizeof text, "connection lost: %s", why) < 0, "it fits");
        bench_conn_fail(c, text);
    } else if (c->out.size > 0 || !list_is_empty(&c->session.unsent)) {
        mark_dirty(c);
    }
}

/* Receives once. Returns false if nothing was received or the connection is closed. */
static bool receive(struct bench_conn *c)
{
    struct bench_conn_env *env = c->env;
    if (c->in_size > 0)
        memcpy(env->buffer, c->in, c->in_size);
    ssize_t size =
        client_socket_recv(&c->socket, env->buffer + c->in_size, env->buffer_bytes - c->in_size);
    if (size < 0 && (errno == EAGAIN || errno == EINTR))
        return false;
    if (size < 0) {
        fail_errno(c, "connection lost", errno);
        return false;
    }
    env->now_ns = clock_now_ns();
    if (size == 0) {
        bench_conn_fail(c, "connection lost: closed by the server");
        return false;
    }
    env->received_bytes += (uint64_t)size;
    on_bytes(c, c->in_size + (size_t)size);
    return c->state == BENCH_CONN_UP;
}

void bench_conn_on_events(struct bench_conn *c, uint32_t events)
{
    if (c->state == BENCH_CONN_CONNECTING) {
        on_connected(c);
        return;
    }
    if (c->state == BENCH_CONN_HANDSHAKE) {
        handshake(c);
        return;
    }
    if (c->state == BENCH_CONN_UP && (events & (EPOLLIN | EPOLLHUP | EPOLLERR)))
        while (receive(c) && client_socket_has_more(&c->socket))
            ;
    /* A flush does not send while the buffer is full and the socket is thought to be blocked. */
    if (c->state == BENCH_CONN_UP && (events & EPOLLOUT) && send_out(c))
        mark_dirty(c);
}

void bench_conn_begin(struct bench_conn *c, struct bench_call *call)
{
    ASSERT(c->state == BENCH_CONN_UP && !c->is_draining);
    mark_dirty(c);
    bench_session_submit(&c->session, call);
}

void bench_conn_cancel(struct bench_conn *c, struct bench_call *call, const char *error)
{
    ASSERT(call->in_flight);
    bool ok = bench_session_cancel(&c->session, call);
    mark_dirty(c);
    c->env->on_end(c->env->owner, call, error);
    if (!ok)
        bench_conn_fail(c, "connection lost: the server is not reading");
}
