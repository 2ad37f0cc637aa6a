/* What the owner learns about a member that cannot be reached. */
#include <criterion/criterion.h>
#include <errno.h>

#include "tests/support/peer_rig.h"

static struct peer_rig rig;
static struct peer_rig_node *const a = &rig.nodes[0];
static struct peer_rig_node *const b = &rig.nodes[1];
static uint32_t refusals_reported;
static uint64_t dials_wanted;

static void on_dial_failed(void *owner, uint64_t member)
{
    cr_assert(owner == a && member == b->id);
    refusals_reported += strcmp(peer_net_why_down(a->net, member), strerror(ECONNREFUSED)) == 0;
}

static bool is_up(struct peer_rig *r)
{
    (void)r;
    return peer_net_is_up(a->net, b->id);
}

static bool dials_have_failed(struct peer_rig *r)
{
    (void)r;
    return peer_net_counters(a->net)->dials_failed >= dials_wanted;
}

Test(peer_unreachable, a_repeated_failure_is_reported_once_per_outage)
{
    peer_rig_open(&rig);
    a->options.handlers.on_dial_failed = on_dial_failed;
    peer_rig_node_open(a, 1);
    for (uint8_t outage = 1; outage <= 2; outage++) {
        peer_rig_node_open(b, outage);
        peer_rig_add(a, b);
        peer_rig_add(b, a);
        peer_rig_run(&rig, is_up);
        cr_assert_str_empty(peer_net_why_down(a->net, b->id));
        peer_rig_node_close(b);
        dials_wanted = peer_net_counters(a->net)->dials_failed + 4;
        peer_rig_run(&rig, dials_have_failed);
        cr_assert_eq(refusals_reported, outage);
    }
    peer_rig_close(&rig);
}
