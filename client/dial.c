#include "client/dial.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/number.h"
#include "client/h2_internal.h"

enum {
    STAGGERS_PER_TIMEOUT = 20,
    TLS_PROBE_MS = 1000,
    TCP_KEEPALIVE_S = 15, /* as in Go; NATs and firewalls forget a connection that is idle */
    ATTEMPT_COUNT_MAX = CLIENT_ENDPOINT_COUNT_MAX * ADDR_LIST_MAX,
};

enum step { STEP_FAILED, STEP_NEW, STEP_CONNECT, STEP_TLS, STEP_PREFACE, STEP_FRAME, STEP_READY };

struct attempt {
    enum step step;
    uint32_t address_i;
    size_t host_i;
    struct client_host *host;
    struct client_h2 *h2;
    uint64_t deadline_ms;
};

/* ---- hosts ---- */

void client_host_begin_round(struct client_host *host)
{
    host->is_resolved = false;
    memset(host->has_failed, 0, sizeof host->has_failed);
}

static bool is_other_member(const struct client_host *host, uint32_t i)
{
    const struct io_addr *all = host->addresses.addrs;
    return i != host->current && all[i].sa.ss_family == all[host->current].sa.ss_family;
}

void client_host_fail_member(struct client_host *host)
{
    host->is_resolved = true; /* a lookup would move the addresses */
    for (uint32_t i = 0; i < host->addresses.count; i++)
        host->has_failed[i] |= !is_other_member(host, i);
}

bool client_host_is_exhausted(const struct client_host *host)
{
    for (uint32_t i = 0; i < host->addresses.count; i++)
        if (!host->has_failed[i])
            return false;
    return host->is_resolved;
}

uint32_t client_host_next_member(const struct client_host *host)
{
    for (uint32_t k = 1; k < host->addresses.count; k++) {
        uint32_t i = (host->current + k) % host->addresses.count;
        if (is_other_member(host, i))
            return i;
    }
    return host->current;
}

static bool has_address(const struct addr_list *list, const struct io_addr *address)
{
    for (uint32_t i = 0; i < list->count; i++)
        if (list->addrs[i].sa_size == address->sa_size &&
            memcmp(&list->addrs[i].sa, &address->sa, address->sa_size) == 0)
            return true;
    return false;
}

/* Returns NULL, or the reason for the failure. */
static const char *target_resolve(const struct client_h2_target *target, client_resolve_fn *resolve,
                                  struct addr_list *ret_list)
{
    if (!target->port) {
        ret_list->count = 1;
        return addr_of_path(target->host, &ret_list->addrs[0]) ? NULL : strerror(ENAMETOOLONG);
    }
    struct addr_url url = { .port = (uint16_t)strtoul(target->port, NULL, 10) };
    if (snprintf(url.host, sizeof url.host, "%s", target->host) >= (int)sizeof url.host)
        return strerror(ENAMETOOLONG);
    int resolved = resolve(&url, ret_list);
    return resolved == 0 ? NULL : gai_strerror(resolved);
}

/* Name servers shuffle their responses, which must not lead back to a member that was skipped. */
static void host_update(struct client_host *host, const struct addr_list *found)
{
    bool is_same = found->count == host->addresses.count;
    for (uint32_t i = 0; i < found->count; i++)
        is_same = is_same && has_address(&host->addresses, &found->addrs[i]);
    if (!is_same) {
        host->addresses = *found;
        host->current = 0;
    }
    host->is_resolved = true;
}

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
    int one = 1, idle_s = TCP_KEEPALIVE_S;
    IGNORE(setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one) != 0, "only costs latency");
    IGNORE(setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof idle_s) != 0 ||
               setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &idle_s, sizeof idle_s) != 0 ||
               setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &one, sizeof one) != 0,
           "a Unix socket needs none");
    if (connect(fd, (const struct sockaddr *)&h2->address, h2->address_bytes) == 0 ||
        errno == EINPROGRESS)
        return fd;
    int failed = errno;
    close(fd);
    errno = failed;
    return -1;
}

static enum step attempt_begin(struct attempt *a, struct client_error *ret_error)
{
    const struct io_addr *address = &a->host->addresses.addrs[a->address_i];
    a->h2 = client_h2_new(&a->host->target, ret_error);
    if (!a->h2)
        return STEP_FAILED;
    a->h2->address = address->sa;
    a->h2->address_bytes = address->sa_size;
    a->h2->socket.fd = socket_connect(a->h2);
    return a->h2->socket.fd >= 0 ? STEP_CONNECT : fail(ret_error, strerror(errno));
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

static enum step frame_advance(struct attempt *a, struct client_error *ret_error)
{
    client_h2_flush(a->h2);
    client_h2_read(a->h2);
    if (!a->h2->has_ended)
        return a->h2->has_frame ? STEP_READY : STEP_FRAME;
    struct client_h2_result result;
    a->h2->call.deadline_ms = a->deadline_ms;
    client_h2_finish(a->h2, &result);
    return fail(ret_error, result.error.message);
}

/* Without TLS, the handshake is empty. */
static enum step handshake_advance(struct attempt *a, const struct client_dial_options *options,
                                   struct client_error *ret_error)
{
    a->step = STEP_TLS;
    enum wire_handshake handshake = client_socket_handshake(&a->h2->socket);
    if (handshake != WIRE_HANDSHAKE_DONE)
        return handshake == WIRE_HANDSHAKE_PENDING ? STEP_TLS : tls_fail(a, ret_error);
    if (options->awaits_frame)
        return frame_advance(a, ret_error);
    bool has_others = client_host_next_member(a->host) != a->host->current;
    if (a->h2->is_secure || !(options->awaits_server || has_others))
        return STEP_READY;
    client_h2_flush(a->h2);
    return STEP_PREFACE;
}

/* Called when the socket is ready. */
static enum step attempt_advance(struct attempt *a, const struct client_dial_options *options,
                                 struct client_error *ret_error)
{
    if (a->step == STEP_FRAME)
        return frame_advance(a, ret_error);
    if (a->step != STEP_CONNECT)
        return a->step == STEP_TLS ? handshake_advance(a, options, ret_error) : STEP_READY;
    const struct client_h2_target *target = &a->host->target;
    struct client_socket *s = &a->h2->socket;
    int failed;
    socklen_t size = sizeof failed;
    if (getsockopt(s->fd, SOL_SOCKET, SO_ERROR, &failed, &size) != 0)
        failed = errno;
    if (failed != 0)
        return fail(ret_error, strerror(failed));
    if (!client_socket_open(s, s->fd, target->filter, target->port ? target->host : "localhost"))
        return fail(ret_error, "out of memory");
    return handshake_advance(a, options, ret_error);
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
    struct attempt attempts[ATTEMPT_COUNT_MAX];
    enum step reported[CLIENT_ENDPOINT_COUNT_MAX]; /* the latest step at which a host has failed */
    size_t hosts_planned;
    size_t planned;
    size_t started;
    size_t failed;
    uint64_t next_ms;          /* when the next attempt starts */
    struct client_error error; /* of the attempt that has just failed */
};

/* An address that this machine cannot reach must not hide a certificate error at another. */
static void step_set(struct race *r, size_t i, enum step step)
{
    struct attempt *a = &r->attempts[i];
    enum step reached = a->step;
    a->step = step;
    if (step != STEP_FAILED)
        return;
    r->failed++;
    r->next_ms = 0;
    a->host->has_failed[a->address_i] = true;
    if (reached > r->reported[a->host_i]) {
        r->reported[a->host_i] = reached;
        r->options->on_failure(r->options->owner, a->host_i, &r->error);
    }
}

static void race_resolve(struct race *r, size_t host_i)
{
    struct client_host *host = r->options->hosts[host_i];
    struct addr_list found = { 0 };
    uint64_t began_ms = clock_now_ms();
    const char *why = target_resolve(&host->target, r->options->resolve, &found);
    if (r->options->excludes_lookups) {
        uint64_t took_ms = clock_now_ms() - began_ms;
        *r->options->deadline_ms += took_ms;
        for (size_t i = 0; i < r->started; i++)
            r->attempts[i].deadline_ms += took_ms;
    }
    if (why) {
        found.count = 0;
        fail(&r->error, why);
        r->options->on_failure(r->options->owner, host_i, &r->error);
    }
    host_update(host, &found);
}

/* Adds an attempt for each remaining address of the next host. */
static void race_plan(struct race *r)
{
    size_t host_i = r->hosts_planned++;
    struct client_host *host = r->options->hosts[host_i];
    if (!host->is_resolved)
        race_resolve(r, host_i);
    for (uint32_t k = 0; k < host->addresses.count; k++) {
        uint32_t i = (host->current + k) % host->addresses.count;
        if (!host->has_failed[i])
            r->attempts[r->planned++] = (struct attempt){
                .step = STEP_NEW, .address_i = i, .host_i = host_i, .host = host
            };
    }
}

static void race_extend(struct race *r)
{
    if (r->started == r->planned)
        race_plan(r);
    if (r->started == r->planned)
        return; /* the lookup has failed */
    size_t i = r->started++;
    struct attempt *a = &r->attempts[i];
    uint64_t now_ms = clock_now_ms();
    a->deadline_ms = min_u64(now_ms + r->options->timeout_ms, *r->options->deadline_ms);
    r->next_ms = now_ms + r->options->timeout_ms / STAGGERS_PER_TIMEOUT;
    step_set(r, i, attempt_begin(a, &r->error));
}

/* Waits for an event, at most until wake_ms. Returns the winner, or NULL if there is none yet. */
static struct attempt *race_poll(struct race *r, uint64_t wake_ms)
{
    struct pollfd fds[ATTEMPT_COUNT_MAX];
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
            step_set(r, i, attempt_advance(a, r->options, &r->error));
        if (a->step == STEP_READY)
            return a;
        if (a->step != STEP_FAILED && clock_now_ms() >= a->deadline_ms)
            step_set(r, i, attempt_expire(a, &r->error));
    }
    return NULL;
}

struct client_h2 *client_dial(const struct client_dial_options *options, size_t *ret_host)
{
    struct race r = { .options = options };
    struct attempt *winner = NULL;
    race_extend(&r);
    while (!winner) {
        uint64_t now_ms = clock_now_ms();
        bool has_next = (r.started < r.planned || r.hosts_planned < options->count) &&
                        now_ms < *options->deadline_ms;
        if (has_next && now_ms >= r.next_ms)
            race_extend(&r);
        else if (r.failed < r.started)
            winner = race_poll(&r, has_next ? r.next_ms : UINT64_MAX);
        else
            break;
    }
    for (size_t i = 0; i < r.started; i++)
        if (&r.attempts[i] != winner)
            client_h2_close(r.attempts[i].h2);
    if (!winner)
        return NULL;
    winner->host->current = winner->address_i;
    *ret_host = winner->host_i;
    return winner->h2;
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
