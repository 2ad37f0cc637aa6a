/* The owner can go back on a Hello that it has accepted. */
#include <criterion/criterion.h>

#include "tests/support/peer_rig.h"

static struct peer_rig rig;
static struct peer_rig_node *const a = &rig.nodes[0];
static struct peer_rig_node *const b = &rig.nodes[1];

static bool both_are_up(struct peer_rig *r)
{
    (void)r;
    return peer_net_is_up(a->net, b->id) && peer_net_is_up(b->net, a->id);
}

static bool both_have_reconnected(struct peer_rig *r)
{
    return a->links_up == 2 && b->links_up == 2 && both_are_up(r);
}

static void pair_open(void)
{
    peer_rig_open(&rig);
    memset(b->options.self.incarnation, 7, PEER_INCARNATION_BYTES);
    b->options.self.was_converted = true;
    peer_rig_node_open(a, 1);
    peer_rig_node_open(b, 2);
    peer_rig_add(a, b);
    peer_rig_add(b, a);
}

static void rig_done(void)
{
    peer_rig_close(&rig);
}

Test(peer_disconnect, the_disk_is_known_while_connected, .init = pair_open, .fini = rig_done)
{
    cr_assert_null(peer_net_disk(a->net, b->id));
    peer_rig_run(&rig, both_are_up);
    const struct peer_disk *disk = peer_net_disk(a->net, b->id);
    cr_assert(disk && disk->was_converted);
    cr_assert_arr_eq(disk->incarnation, b->options.self.incarnation, PEER_INCARNATION_BYTES);
    peer_net_disconnect(a->net, b->id, "wrong disk");
    cr_assert_null(peer_net_disk(a->net, b->id));
}

Test(peer_disconnect, both_sides_repeat_the_handshake, .init = pair_open, .fini = rig_done)
{
    peer_rig_run(&rig, both_are_up);
    peer_net_disconnect(a->net, b->id, "wrong disk");
    cr_assert_eq(a->links_down, 1);
    cr_assert_str_eq(peer_net_why_down(a->net, b->id), "wrong disk");
    peer_rig_run(&rig, both_have_reconnected);
    cr_assert_eq(a->deaths + b->deaths, 0);
}
