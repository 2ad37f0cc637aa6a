/* The accepting side: connections are strangers until their Hello says which member they are. */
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

/* With TLS, the certificate must be for a host where the claimed member is dialled: one member's
 * key must not let it pose as another one. */
static bool proves_member(const struct peer_conn *c, const struct peer_member *m)
{
    for (uint32_t i = 0; i < m->url_count; i++) {
        if (wire_proves_host(&c->stream, m->urls[i].host))
            return true;
    }
    return false;
}

/* Accepts the second connection of a member, beside the first one from the same process. */
static void accept_urgent(struct peer_conn *c, const struct peer_hello *hello)
{
    const struct peer_hello *self = &c->net->options.self;
    struct peer_member *m = peer_net_find(c->net, hello->member_id);
    bool is_known = m && m->accepted && hello->cluster_id == self->cluster_id &&
                    hello->to_member_id == self->member_id &&
                    memcmp(hello->process, m->accepted->process, PEER_INCARNATION_BYTES) == 0 &&
                    proves_member(c, m);
    if (!is_known) {
        peer_conn_close(c);
        return;
    }
    if (m->accepted_urgent)
        peer_conn_close(m->accepted_urgent);
    c->is_urgent = true;
    c->member = m;
    m->accepted_urgent = c;
    memcpy(c->process, hello->process, PEER_INCARNATION_BYTES);
    peer_conn_say_hello(c, m->id);
    if (c->state == PEER_CONN_HELLO)
        peer_conn_up(c);
}

bool peer_accept_on_hello(struct peer_conn *c, const Holdfastpb__Hello *pb)
{
    struct peer_net *net = c->net;
    struct peer_hello hello;
    enum peer_unwelcome why = PEER_UNWELCOME_NOW;
    if (pb->refusal[0] != '\0')
        return false;
    if (pb->lane == HOLDFASTPB__LANE__LANE_URGENT) {
        bool is_good = peer_decode_hello(pb, &hello);
        if (is_good)
            accept_urgent(c, &hello);
        return is_good;
    }
    const char *text = peer_hello_judge(net, pb, 0, &hello, &why);
    if (c->state != PEER_CONN_HELLO)
        return true; /* the handler has closed the net */
    struct peer_member *m = peer_net_find(net, pb->member_id);
    if (!text && !m)
        text = "this member does not know you, or not yet";
    if (!text && !proves_member(c, m))
        text = "the certificate is not for this member's host";
    if (text) {
        peer_conn_refuse(c, pb->member_id, text, why);
        return true;
    }
    /* Only the newest connection counts: the member may have lost the older one without our
     * noticing (see also peer.h, Disks). */
    if (m->accepted)
        peer_conn_close(m->accepted);
    c->member = m;
    m->accepted = c;
    memcpy(c->process, hello.process, PEER_INCARNATION_BYTES);
    peer_conn_say_hello(c, m->id);
    if (c->state == PEER_CONN_HELLO)
        peer_conn_up(c);
    if (c->state == PEER_CONN_UP)
        peer_member_met(m, c);
    return true;
}

bool peer_proves_url(const struct peer_conn *c, const char *text)
{
    struct addr_url url;
    const char *why;
    return addr_parse_url(slice_of_text(text), &url, &why) &&
           wire_proves_host(&c->stream, url.host);
}

/* Otherwise a client with a certificate of the same authority could have members added. Without
 * TLS, URLs that are wrong are the owner's to refuse. */
static bool proves_joiner(const struct peer_conn *c, const struct peer_join_query *query)
{
    for (uint32_t i = 0; i < query->peer_url_count; i++) {
        if (peer_proves_url(c, query->peer_urls[i]))
            return true;
    }
    return !c->stream.filtered;
}

bool peer_accept_on_join(struct peer_conn *c, const Holdfastpb__JoinQuery *pb)
{
    const struct peer_handlers *h = &c->net->options.handlers;
    struct peer_join_query query;
    struct peer_join_answer answer = { .member_id = 0 };
    if (!peer_decode_join_query(pb, &query))
        return false;
    if (proves_joiner(c, &query))
        h->on_join(h->owner, &query, &answer);
    else
        answer = (struct peer_join_answer){ .cluster_id = c->net->options.self.cluster_id,
                                            .refusal = PEER_NOT_FOR_HOST_TEXT };
    if (c->state == PEER_CONN_HELLO)
        peer_conn_end_with(c, peer_encode_join_answer(&answer));
    return true;
}
