/* A member stops for a split brain only if the witness has really voted twice in one term. */
#include "server/cluster/split_brain.h"
#include "server/node/inspect.h"
#include "tests/sim/check.h"
#include "tests/sim/fake_witness.h"
#include "tests/sim/host.h"

void sim_check_split_brain(struct sim_host *h)
{
    const struct node_debug_state *node = h->is_node ? sim_host_inspect(h) : NULL;
    if (node && node_split_brain(node->node) && !fake_witness_has_voted_twice(h->sim->fake_witness))
        sim_fail(h->sim, "%s has stopped without cause: %s", h->name, node_split_brain(node->node));
}
