/* Hosts that die without closing their connections. Timers run twenty times faster here to keep the
 * tests short, and nothing is asserted about elapsed time. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "rpc/peer/codec.h"
#include "tests/support/peer_rig.h"

enum { FASTER = 20 };

static struct peer_rig rig;
static struct peer_rig_node *const a = &rig.nodes[0];
static struct peer_rig_node *const b = &rig.nodes[1];

static const struct io_ops *real_ops;
static struct io_ops fast_ops;

static void fast_timer_set(struct io *io, struct timer *t, uint64_t deadline_ms)
{
    uint64_t now_ms = io_now_ms(io);
    bool is_rig_timeout = t == &rig.timeout;
    uint64_t after_ms = deadline_ms > now_ms ? deadline_ms - now_ms : 0;
    real_ops->timer_set(io, t, now_ms + (is_rig_timeout ? after_ms : after_ms / FASTER));
}

static void fast_open(void)
{
    peer_rig_open(&rig);
    real_ops = rig.io->ops;
    fast_ops = *real_ops;
    fast_ops.timer_set = fast_timer_set;
    rig.io->ops = &fast_ops;
    for (size_t i = 0; i < 2; i++) {
        rig.nodes[i].options.handshake_timeout_ms = 500 * FASTER;
        rig.nodes[i].options.backoff_min_ms = FASTER;
        rig.nodes[i].options.backoff_max_ms = 10 * FASTER;
    }
}

static void fast_done(void)
{
    rig.io->ops = real_ops;
    peer_rig_close(&rig);
}

static uint64_t silent(const struct peer_rig_node *n)
{
    return peer_net_counters(n->net)->connections_timed_out;
}

static bool b_saw_timeout(struct peer_rig *r)
{
    (void)r;
    return silent(b) > 0;
}

Test(peer_silence, silent_accepted_connection_is_closed, .init = fast_open, .fini = fast_done)
{
    peer_rig_node_open(b, 2);
    const char *nowhere = "http://127.0.0.1:1";
    cr_assert_eq(peer_net_add(b->net, a->id, &nowhere, 1), PEER_OK);
    struct peer_rig_raw raw;
    peer_rig_raw_open(&raw, b);
    struct peer_hello hello = a->options.self;
    hello.to_member_id = b->id;
    struct peer_out *out = peer_encode_hello(&hello, NULL, PEER_REJECTION_TEMPORARY);
    peer_rig_raw_send(&raw, slice_of(out->bytes, out->size));
    free(out);
    peer_rig_run(&rig, b_saw_timeout);
    peer_rig_raw_wait_end(&raw);
    peer_rig_raw_close(&raw);
}

/* A member that accepts a connection, sends its Hello, and then stays silent. */
struct hung_peer {
    int listen_fd;
    struct io_ref accept_ref;
    bool accepting;
    int fd;
    struct io_ref recv_ref;
    bool receiving;
    bool sending;
    size_t received_bytes;
    struct peer_out *hello;
};

static struct hung_peer hung_peer;

static void hung_on_sent(void *owner, int32_t result)
{
    (void)owner;
    (void)result;
    hung_peer.sending = false;
}

static void hung_on_recv(void *owner, struct slice bytes, int32_t result)
{
    (void)owner;
    (void)result;
    if (bytes.size == 0)
        hung_peer.receiving = false;
    hung_peer.received_bytes += bytes.size;
}

static void hung_on_accept(void *owner, int fd)
{
    struct io *io = owner;
    if (fd < 0) {
        hung_peer.accepting = false;
        return;
    }
    if (hung_peer.fd >= 0) { /* accept only one connection */
        io->ops->close(io, fd);
        return;
    }
    hung_peer.fd = fd;
    hung_peer.receiving = true;
    hung_peer.sending = true;
    cr_assert_eq(io->ops->recv(io, fd, hung_on_recv, NULL, &hung_peer.recv_ref), 0);
    cr_assert_eq(io->ops->send(io, fd, slice_of(hung_peer.hello->bytes, hung_peer.hello->size),
                               hung_on_sent, NULL, NULL),
                 0);
}

static bool hung_is_done(struct peer_rig *r)
{
    (void)r;
    return !hung_peer.accepting && !hung_peer.receiving && !hung_peer.sending;
}

static bool a_saw_timeout(struct peer_rig *r)
{
    (void)r;
    return silent(a) > 0;
}

Test(peer_silence, silent_dialled_connection_is_closed, .init = fast_open, .fini = fast_done)
{
    struct io *io = rig.io;
    struct peer_hello hello = b->options.self;
    hello.to_member_id = a->id;
    hung_peer =
        (struct hung_peer){ .fd = -1,
                            .hello = peer_encode_hello(&hello, NULL, PEER_REJECTION_TEMPORARY) };
    hung_peer.listen_fd = io->ops->listen(io, &b->addr, &b->addr);
    cr_assert_geq(hung_peer.listen_fd, 0);
    hung_peer.accepting = true;
    cr_assert_eq(
        io->ops->accept(io, hung_peer.listen_fd, hung_on_accept, io, &hung_peer.accept_ref), 0);
    peer_rig_node_open(a, 1);
    peer_rig_add(a, b);
    peer_rig_run(&rig, a_saw_timeout);
    cr_assert_eq(a->links_up, 1);
    cr_assert_eq(a->links_down, 1, "the link does not stay up");
    cr_assert_eq(a->deaths, 0, "silence does not prove that the process died");
    io_cancel(io, hung_peer.accept_ref);
    peer_rig_node_close(a);
    peer_rig_run(&rig, hung_is_done);
    io->ops->close(io, hung_peer.fd);
    io->ops->close(io, hung_peer.listen_fd);
    free(hung_peer.hello);
}

static uint64_t frames_wanted;

static bool pings_were_sent(struct peer_rig *r)
{
    (void)r;
    return peer_net_is_up(a->net, b->id) && peer_net_is_up(b->net, a->id) &&
           peer_net_counters(a->net)->frames_sent >= frames_wanted;
}

Test(peer_silence, idle_members_stay_connected, .init = fast_open, .fini = fast_done)
{
    peer_rig_node_open(a, 1);
    peer_rig_node_open(b, 2);
    peer_rig_add(a, b);
    peer_rig_add(b, a);
    frames_wanted = 24; /* enough pings and replies to outlast every timeout */
    peer_rig_run(&rig, pings_were_sent);
    cr_assert_eq(a->links_down + b->links_down, 0);
    cr_assert_eq(silent(a) + silent(b), 0);
}
