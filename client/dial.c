#include "client/dial.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/number.h"
#include "client/h2_internal.h"

enum { STAGGERS_PER_TIMEOUT = 20, TLS_PROBE_MS = 1000 };

enum step { STEP_FAILED, STEP_CONNECT, STEP_TLS, STEP_PREFACE, STEP_READY };

struct attempt {
    enum step step;
    const struct client_h2_target *target;
    struct client_h2 *h2;
    struct addr_list addresses;
    uint32_t address_i; /* the next to try */
    uint64_t deadline_ms;
};

/* ---- one attempt ---- */

static enum step fail(struct client_error *ret_error, const char *why)
{
    client_error_set(ret_error, GRPC_UNAVAILABLE, why);
    return STEP_FAILED;
}

/* Returns a socket that is connecting to h2->address, or -1 with errno set. */
static int socket_connect(const struct client_h2 *h2)
{
    int fd = socket(h2->address.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -1;
    int one = 1;
    IGNORE(setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one) != 0, "only costs latency");
    if (connect(fd, (const struct sockaddr *)&h2->address, h2->address_bytes) == 0 ||
        errno == EINPROGRESS)
        return fd;
    int failed = errno;
    close(fd);
    errno = failed;
    return -1;
}

static enum step address_connect(struct client_h2 *h2, const void *address, socklen_t size,
                                 struct client_error *ret_error)
{
    client_socket_close(&h2->socket);
    memcpy(&h2->address, address, size);
    h2->address_bytes = size;
    h2->socket.fd = socket_connect(h2);
    return h2->socket.fd >= 0 ? STEP_CONNECT : fail(ret_error, strerror(errno));
}

/* Leaves *error unchanged if no address is left. One that fails immediately may be of a family that
 * this machine lacks, so it does not hide an earlier error either. */
static enum step address_next(struct attempt *a, struct client_error *error)
{
    struct client_error later;
    enum step step = STEP_FAILED;
    for (; a->address_i < a->addresses.count && step == STEP_FAILED; a->address_i++) {
        const struct io_addr *address = &a->addresses.addrs[a->address_i];
        step = address_connect(a->h2, &address->sa, address->sa_size,
                               a->address_i == 0 ? error : &later);
    }
    return step;
}

static enum step attempt_begin(struct attempt *a, client_resolve_fn *resolve,
                               struct client_error *ret_error)
{
    const char *host = a->target->host;
    a->h2 = client_h2_new(a->target, ret_error);
    if (!a->h2)
        return STEP_FAILED;
    if (!a->target->port) {
        struct sockaddr_un local = { .sun_family = AF_UNIX };
        if (strlen(host) >= sizeof local.sun_path)
            return fail(ret_error, strerror(ENAMETOOLONG));
        memcpy(local.sun_path, host, strlen(host));
        return address_connect(a->h2, &local, sizeof local, ret_error);
    }
    struct addr_url url = { .port = (uint16_t)strtoul(a->target->port, NULL, 10) };
    if (snprintf(url.host, sizeof url.host, "%s", host) >= (int)sizeof url.host)
        return fail(ret_error, strerror(ENAMETOOLONG));
    int resolved = resolve(&url, &a->addresses);
    if (resolved != 0)
        return fail(ret_error, gai_strerror(resolved));
    return address_next(a, ret_error);
}

static enum step tls_fail(const struct attempt *a, struct client_error *ret_error)
{
    const char *why = client_socket_error(&a->h2->socket);
    char text[CLIENT_ERROR_BYTES_MAX];
    IGNORE(snprintf(text, sizeof text, "TLS handshake: %s",
                    why[0] ? why : "the server did not respond with TLS") < 0,
           "a truncated message is acceptable");
    return fail(ret_error, text);
}

static enum step tls_advance(struct attempt *a, struct client_error *ret_error)
{
    enum wire_handshake handshake = client_socket_handshake(&a->h2->socket);
    if (handshake == WIRE_HANDSHAKE_PENDING)
        return STEP_TLS;
    return handshake == WIRE_HANDSHAKE_DONE ? STEP_READY : tls_fail(a, ret_error);
}

/* Called when the socket is ready. */
static enum step attempt_advance(struct attempt *a, bool awaits_server,
                                 struct client_error *ret_error)
{
    if (a->step != STEP_CONNECT)
        return a->step == STEP_TLS ? tls_advance(a, ret_error) : STEP_READY;
    struct client_socket *s = &a->h2->socket;
    int failed;
    socklen_t size = sizeof failed;
    if (getsockopt(s->fd, SOL_SOCKET, SO_ERROR, &failed, &size) != 0)
        failed = errno;
    if (failed != 0) {
        fail(ret_error, strerror(failed));
        return address_next(a, ret_error);
    }
    if (!client_socket_open(s, s->fd, a->target->filter,
                            a->target->port ? a->target->host : "localhost"))
        return fail(ret_error, "out of memory");
    if (a->h2->is_secure)
        return tls_advance(a, ret_error);
    if (!awaits_server)
        return STEP_READY;
    client_h2_flush(a->h2);
    return STEP_PREFACE;
}

static enum step attempt_expire(const struct attempt *a, struct client_error *ret_error)
{
    if (a->step == STEP_TLS)
        return tls_fail(a, ret_error);
    return fail(ret_error, a->step == STEP_CONNECT ? strerror(ETIMEDOUT)
                                                   : "connected, but the server does not respond");
}

/* ---- the race ---- */

struct race {
    const struct client_dial_options *options;
    struct attempt attempts[CLIENT_ENDPOINT_COUNT_MAX];
    size_t started;
    size_t failed;
    uint64_t next_ms;          /* when the next attempt starts */
    struct client_error error; /* of the attempt that has just failed */
};

static void step_set(struct race *r, size_t i, enum step step)
{
    r->attempts[i].step = step;
    if (step != STEP_FAILED)
        return;
    r->failed++;
    r->next_ms = 0;
    r->options->on_failure(r->options->owner, i, &r->error);
}

static void race_extend(struct race *r)
{
    size_t i = r->started++;
    struct attempt *a = &r->attempts[i];
    a->target = r->options->targets[i];
    uint64_t began_ms = clock_now_ms();
    enum step step = attempt_begin(a, r->options->resolve, &r->error);
    uint64_t now_ms = clock_now_ms(); /* after name resolution */
    if (r->options->excludes_lookups) {
        *r->options->deadline_ms += now_ms - began_ms;
        for (size_t k = 0; k < i; k++)
            r->attempts[k].deadline_ms += now_ms - began_ms;
    }
    a->deadline_ms = min_u64(now_ms + r->options->timeout_ms, *r->options->deadline_ms);
    r->next_ms = now_ms + r->options->timeout_ms / STAGGERS_PER_TIMEOUT;
    step_set(r, i, step);
}

/* Waits for an event, at most until wake_ms. Returns the winner, or NULL if there is none yet. */
static struct attempt *race_poll(struct race *r, uint64_t wake_ms)
{
    struct pollfd fds[CLIENT_ENDPOINT_COUNT_MAX];
    for (size_t i = 0; i < r->started; i++) {
        const struct attempt *a = &r->attempts[i];
        fds[i] = (struct pollfd){ .fd = -1, .events = a->step == STEP_CONNECT ? POLLOUT : POLLIN };
        if (a->step != STEP_FAILED) {
            fds[i].fd = a->h2->socket.fd;
            wake_ms = min_u64(wake_ms, a->deadline_ms);
        }
    }
    IGNORE(poll(fds, r->started, client_wait_ms(wake_ms)) < 0, "repeated until the deadline");
    for (size_t i = 0; i < r->started; i++) {
        struct attempt *a = &r->attempts[i];
        if (fds[i].revents != 0)
            step_set(r, i, attempt_advance(a, r->options->awaits_server, &r->error));
        if (a->step == STEP_READY)
            return a;
        if (a->step != STEP_FAILED && clock_now_ms() >= a->deadline_ms)
            step_set(r, i, attempt_expire(a, &r->error));
    }
    return NULL;
}

struct client_h2 *client_dial(const struct client_dial_options *options, size_t *ret_target)
{
    struct race r = { .options = options };
    struct attempt *winner = NULL;
    race_extend(&r);
    while (!winner) {
        uint64_t now_ms = clock_now_ms();
        bool has_next = r.started < options->count && now_ms < *options->deadline_ms;
        if (has_next && now_ms >= r.next_ms)
            race_extend(&r);
        else if (r.failed < r.started)
            winner = race_poll(&r, has_next ? r.next_ms : UINT64_MAX);
        else
            break;
    }
    for (size_t i = 0; i < r.started; i++) {
        struct attempt *a = &r.attempts[i];
        if (a == winner)
            *ret_target = i;
        else
            client_h2_close(a->h2);
    }
    return winner ? winner->h2 : NULL;
}

/* ---- detecting TLS ---- */

/* A TLS server answers an empty ClientHello with an alert. */
bool client_dial_finds_tls(const struct client_h2 *h2, uint64_t deadline_ms)
{
    enum { RECORD_ALERT = 21, RECORD_HANDSHAKE = 22 };
    static const uint8_t hello[] = { RECORD_HANDSHAKE, 3, 1, 0, 4, 1, 0, 0, 0 };
    uint8_t type;
    int fd = socket_connect(h2);
    if (fd < 0)
        return false;
    deadline_ms = min_u64(deadline_ms, clock_now_ms() + TLS_PROBE_MS);
    bool is_tls = client_socket_wait(fd, POLLOUT, deadline_ms) &&
                  send(fd, hello, sizeof hello, MSG_NOSIGNAL) == (ssize_t)sizeof hello &&
                  client_socket_wait(fd, POLLIN, deadline_ms) && recv(fd, &type, 1, 0) == 1 &&
                  type == RECORD_ALERT;
    close(fd);
    return is_tls;
}
