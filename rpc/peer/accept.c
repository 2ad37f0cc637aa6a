/* The listeners, and the limits on accepted connections that do not belong to a member.
 *
 * Such connections are in one of three pools (enum peer_pool), which do not compete. So a flood
 * from other sources can displace neither a member that reconnects nor a standby that reads the
 * log. A source is an IPv4 address or an IPv6 /64 (addr_source_of).
 */
#include <errno.h>

#include "base/assert.h"
#include "rpc/peer/internal.h"

/* ---- sources ---- */

static bool is_same_source(struct addr_source a, struct addr_source b)
{
    return memcmp(a.bytes, b.bytes, sizeof a.bytes) == 0;
}

static bool is_member_source(const struct peer_net *net, struct addr_source source)
{
    for (const struct list *at = net->members.next; at != &net->members; at = at->next) {
        const struct peer_member *m = LIST_ENTRY(at, struct peer_member, link);
        struct addr_source dialled = addr_source_of(&(struct io_remote){ .addr = m->dial.addr });
        if (is_same_source(dialled, source) || is_same_source(m->source, source))
            return true;
    }
    return false;
}

/* ---- pools ---- */

/* The highest is evicted first: silent connections, then those of the sources whose handshakes have
 * used the most CPU time. */
static unsigned eviction_rank(struct peer_conn *c)
{
    if (c->state == PEER_CONN_HELLO && !c->heard && !wire_has_begun(&c->stream))
        return RECENT_TIME_LEVEL_COUNT;
    return handshake_queue_level(&c->net->pool_time[c->pool].handshakes, c->source);
}

/* If `max` connections of the pool are open, closes one of the source that has the most: by rank,
 * and then the oldest. Only the older half of the pool is ranked. Every connection is silent at
 * first, and no rank may let the very next arrival evict it. */
static void pool_make_space(struct peer_net *net, enum peer_pool pool, uint32_t max)
{
    struct peer_conn *open[PEER_HANDSHAKES_MAX];
    uint32_t count = 0;
    ASSERT(max <= PEER_HANDSHAKES_MAX);
    for (struct list *at = net->conns.next; at != &net->conns && count < max; at = at->next) {
        struct peer_conn *c = LIST_ENTRY(at, struct peer_conn, link);
        if (c->pool == pool && c->state != PEER_CONN_CLOSED)
            open[count++] = c;
    }
    if (count < max)
        return;
    struct peer_conn *victim = NULL;
    uint32_t most = 0;
    unsigned highest = 0;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t same = 0;
        for (uint32_t k = 0; k < count; k++)
            same += is_same_source(open[i]->source, open[k]->source);
        unsigned rank = i < count / 2 ? eviction_rank(open[i]) : 0;
        if (same > most || (same == most && rank > highest)) {
            highest = rank;
            most = same;
            victim = open[i];
        }
    }
    net->counters.accepts_refused++;
    wire_refund(&victim->stream);
    peer_conn_close(victim);
}

/* A closed connection keeps its memory and descriptor until its operations and its TLS job have
 * ended, so those count too. One source may take only half. */
static bool pool_admits(const struct peer_net *net, enum peer_pool pool, struct addr_source source)
{
    uint32_t all = 0;
    uint32_t of_source = 0;
    for (const struct list *at = net->conns.next; at != &net->conns; at = at->next) {
        const struct peer_conn *c = LIST_ENTRY(at, struct peer_conn, link);
        all += c->pool == pool;
        of_source += c->pool == pool && is_same_source(c->source, source);
    }
    return all < PEER_POOL_CONNS_MAX && of_source < PEER_POOL_CONNS_MAX / 2;
}

void peer_accept_on_up(struct peer_conn *c)
{
    c->pool = PEER_POOL_NONE;
    if (c->member) {
        c->member->source = c->source;
        return;
    }
    pool_make_space(c->net, PEER_POOL_READERS, PEER_READERS_MAX);
    c->pool = PEER_POOL_READERS;
}

/* ---- time for decryption ---- */

static bool is_trusted(const struct peer_conn *c)
{
    return c->state == PEER_CONN_UP && c->pool == PEER_POOL_NONE;
}

static void decrypt_all(struct peer_conn *c)
{
    while (wire_has_ciphertext(&c->stream))
        wire_decrypt(&c->stream);
}

static void defer(struct peer_conn *c)
{
    if (wire_has_ciphertext(&c->stream) && list_is_empty(&c->deferred_link))
        list_push_back(&c->net->pool_time[c->pool].deferred, &c->deferred_link);
}

/* A token bucket: a piece costs four times as long as it took. The cap is for a paused machine. */
static void decrypt_charged(struct peer_pool_time *t, struct peer_conn *c)
{
    enum { FACTOR = 4, SPENT_US_MAX = 10 * 1000 };
    struct io *io = t->net->options.io;
    uint64_t began_us = io->ops->now_us(io);
    wire_decrypt(&c->stream);
    uint64_t spent_us = io->ops->now_us(io) - began_us;
    if (t->resume_us + FACTOR * PEER_DECRYPT_BURST_US < began_us)
        t->resume_us = began_us - FACTOR * PEER_DECRYPT_BURST_US;
    t->resume_us += FACTOR * (spent_us < SPENT_US_MAX ? spent_us : SPENT_US_MAX);
}

static void decrypt_deferred(struct peer_pool_time *t)
{
    struct io *io = t->net->options.io;
    uint64_t now_us = io->ops->now_us(io);
    while (!list_is_empty(&t->deferred) && t->resume_us <= now_us) {
        struct peer_conn *c =
            LIST_ENTRY(list_pop_front(&t->deferred), struct peer_conn, deferred_link);
        if (wire_has_ciphertext(&c->stream))
            decrypt_charged(t, c);
        if (is_trusted(c))
            decrypt_all(c);
        defer(c);
    }
}

/* A connection that has become a reader may have moved to the list of another pool. */
static void timers_set(struct peer_net *net)
{
    struct io *io = net->options.io;
    for (struct peer_pool_time *t = net->pool_time; t < net->pool_time + PEER_POOL_COUNT; t++) {
        if (!list_is_empty(&t->deferred) && t->timer.heap_i == 0)
            IGNORE(io_timer_set(io, &t->timer, io_now_ms(io) + 1), "the connections time out");
    }
}

static void on_decrypt_timer(void *owner)
{
    struct peer_pool_time *t = owner;
    struct peer_net *net = t->net;
    peer_net_enter(net);
    decrypt_deferred(t);
    timers_set(net);
    peer_net_leave(net);
}

void peer_accept_on_ciphertext(struct wire_stream *s)
{
    struct peer_conn *c = LIST_ENTRY(s, struct peer_conn, stream);
    struct peer_net *net = c->net;
    if (is_trusted(c)) {
        decrypt_all(c);
        return;
    }
    peer_net_enter(net);
    defer(c);
    decrypt_deferred(&net->pool_time[c->pool]);
    timers_set(net);
    peer_net_leave(net);
}

void peer_accept_init(struct peer_net *net)
{
    struct io *io = net->options.io;
    for (struct peer_pool_time *t = net->pool_time; t < net->pool_time + PEER_POOL_COUNT; t++) {
        t->net = net;
        handshake_queue_init(&t->handshakes, io, net->by_id.seed);
        list_init(&t->deferred);
        timer_init(&t->timer, on_decrypt_timer, t);
    }
}

void peer_accept_done(struct peer_net *net)
{
    for (struct peer_pool_time *t = net->pool_time; t < net->pool_time + PEER_POOL_COUNT; t++) {
        io_timer_cancel(net->options.io, &t->timer);
        handshake_queue_done(&t->handshakes);
    }
}

/* ---- listeners ---- */

/* False: the connection was closed instead. */
static bool accept_conn(struct peer_net *net, int fd, struct wire_filter *filter)
{
    struct io *io = net->options.io;
    struct io_remote remote;
    io->ops->remote(io, fd, &remote);
    struct addr_source source = addr_source_of(&remote);
    enum peer_pool pool =
        is_member_source(net, source) ? PEER_POOL_MEMBER_HOSTS : PEER_POOL_OTHER_HOSTS;
    if (net->closing || !pool_admits(net, pool, source)) {
        io->ops->close(io, fd);
        return false;
    }
    pool_make_space(net, pool, PEER_HANDSHAKES_MAX);
    struct peer_conn *c = peer_conn_new(net, fd, filter, NULL, NULL);
    if (!c)
        return false;
    c->from = remote.addr;
    c->pool = pool;
    c->source = source;
    wire_schedule(&c->stream, &net->pool_time[pool].handshakes, c->source);
    return true;
}

static void accept_on_fd(void *owner, int fd)
{
    struct peer_listener *listener = owner;
    struct peer_net *net = listener->net;
    peer_net_enter(net);
    if (fd < 0)
        listener->accepting = false;
    else if (!accept_conn(net, fd, listener->filter))
        net->counters.accepts_refused++;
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
