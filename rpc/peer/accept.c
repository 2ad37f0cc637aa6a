/* The listeners, and the limits on accepted connections that do not belong to a member. */
#include <errno.h>

#include "base/assert.h"
#include "rpc/peer/internal.h"

static bool is_stranger(const struct peer_conn *c)
{
    return !c->is_dialled && !c->member && c->state != PEER_CONN_CLOSED;
}

static bool is_same_host(const struct io_addr *a, const struct io_addr *b)
{
    if (a->sa.ss_family != b->sa.ss_family)
        return false;
    if (a->sa.ss_family == AF_INET)
        return ((const struct sockaddr_in *)&a->sa)->sin_addr.s_addr ==
               ((const struct sockaddr_in *)&b->sa)->sin_addr.s_addr;
    return a->sa.ss_family != AF_INET6 ||
           memcmp(&((const struct sockaddr_in6 *)&a->sa)->sin6_addr,
                  &((const struct sockaddr_in6 *)&b->sa)->sin6_addr, sizeof(struct in6_addr)) == 0;
}

static struct peer_conn *next_stranger(const struct peer_net *net, const struct peer_conn *after)
{
    const struct list *at = after ? after->link.next : net->conns.next;
    for (; at != &net->conns; at = at->next) {
        struct peer_conn *c = LIST_ENTRY(at, struct peer_conn, link);
        if (is_stranger(c))
            return c;
    }
    return NULL;
}

static uint32_t strangers_from(const struct peer_net *net, const struct io_addr *host)
{
    uint32_t count = 0;
    for (const struct peer_conn *c = NULL; (c = next_stranger(net, c)) != NULL;)
        count += is_same_host(&c->from, host);
    return count;
}

/* Makes room for one more stranger by closing the oldest one of the host that has the most. A
 * member sends its Hello at once. So neither silent connections nor many quick ones keep members
 * out, as long as these come from other hosts. */
static void strangers_limit(struct peer_net *net)
{
    struct peer_conn *oldest = NULL;
    uint32_t count = 0;
    uint32_t most = 0;
    for (struct peer_conn *c = NULL; (c = next_stranger(net, c)) != NULL; count++) {
        uint32_t beside = strangers_from(net, &c->from);
        if (beside > most) {
            most = beside;
            oldest = c;
        }
    }
    if (count < PEER_STRANGERS_MAX)
        return;
    net->counters.accepts_refused++;
    peer_conn_close(oldest);
}

/* False: the connection was closed instead. */
static bool accept_stranger(struct peer_net *net, int fd, struct wire_filter *filter)
{
    struct io *io = net->options.io;
    struct io_remote remote;
    io->ops->remote(io, fd, &remote);
    struct peer_conn *c = peer_conn_new(net, fd, filter, NULL, NULL);
    if (c)
        c->from = remote.addr;
    return c;
}

static void accept_on_fd(void *owner, int fd)
{
    struct peer_listener *listener = owner;
    struct peer_net *net = listener->net;
    struct io *io = net->options.io;
    uint32_t conns_max = net->options.members_max * PEER_CONNS_PER_MEMBER + PEER_STRANGERS_MAX;
    peer_net_enter(net);
    if (fd >= 0 && !net->closing)
        strangers_limit(net);
    if (fd < 0) {
        listener->accepting = false;
    } else if (net->closing || net->conn_count >= conns_max) {
        net->counters.accepts_refused++;
        io->ops->close(io, fd);
    } else if (!accept_stranger(net, fd, listener->filter)) {
        net->counters.accepts_refused++;
    }
    peer_net_leave(net);
}

int peer_net_listen(struct peer_net *net, const struct io_addr *addr, bool is_tls,
                    struct io_addr *ret_bound)
{
    struct io *io = net->options.io;
    if (net->listener_count == PEER_LISTENERS_MAX)
        return -ENOSPC;
    ASSERT(!is_tls || net->options.filter);
    struct peer_listener *listener = &net->listeners[net->listener_count];
    int fd = io->ops->listen(io, addr, ret_bound);
    if (fd < 0)
        return fd;
    *listener = (struct peer_listener){ .net = net, .fd = fd };
    listener->filter = is_tls ? net->options.filter : NULL;
    int rc = io->ops->accept(io, fd, accept_on_fd, listener, &listener->ref);
    if (rc < 0) {
        io->ops->close(io, fd);
        return rc;
    }
    listener->accepting = true;
    net->listener_count++;
    return 0;
}

void peer_accept_stop(struct peer_net *net)
{
    for (uint32_t i = 0; i < net->listener_count; i++) {
        if (net->listeners[i].accepting)
            io_cancel(net->options.io, net->listeners[i].ref);
    }
}

bool peer_accept_is_idle(const struct peer_net *net)
{
    for (uint32_t i = 0; i < net->listener_count; i++) {
        if (net->listeners[i].accepting)
            return false;
    }
    return true;
}
