#include "tests/sim/release.h"

#include "tests/sim/host.h"
#include "tests/support/next_release.h"

static bool tools_are_next;

void sim_release_set(struct sim *sim, bool is_next)
{
    tools_are_next = is_next;
    for (uint32_t i = 0; i < sim->host_count; i++)
        sim->hosts[i].runs_next_release = is_next;
}

bool next_release_is_active(void)
{
    const struct sim_proc *p = sim_proc_current();
    return p ? p->host->runs_next_release : tools_are_next;
}
