/* Join queries, which block their sender and so bypass the simulated network. */
#include "server/cluster/admit.h"
#include "tests/sim/host.h"

/* Returns the running host that this peer URL leads to, or NULL. */
static struct sim_host *host_at(struct sim *sim, const char *url)
{
    for (uint32_t i = 0; i < sim->host_count; i++) {
        struct sim_host *h = &sim->hosts[i];
        if (sim_host_is_up(h) && h->stale_url && strcmp(h->stale_url, url) == 0)
            return h;
    }
    for (uint32_t i = 0; i < sim->host_count; i++) {
        struct sim_host *h = &sim->hosts[i];
        if (sim_host_is_up(h) && strcmp(h->peer_urls[0], url) == 0)
            return h;
    }
    return NULL;
}

bool sim_join_request(const char *url, struct wire_filter *filter,
                      const struct peer_join_query *query, uint32_t timeout_ms,
                      struct peer_join_response *ret_answer, struct error *error)
{
    const struct sim_proc *caller = sim_proc_current();
    struct sim_host *h = host_at(caller->host->sim, url);
    (void)filter, (void)timeout_ms;
    error_clear(error);
    *ret_answer = (struct peer_join_response){ .cluster_id = 0 };
    if (!h || caller->is_dead || h->proc->is_paused || !sim_host_inspect(h) ||
        h->drops_join_queries)
        return false;
    if (caller->host->restore && sim_net_link(&h->sim->net, caller->host->index, h->index)->blocked)
        return false;
    struct sim_proc *before = sim_proc_enter(h->proc);
    node_on_join(sim_host_node(h), query, ret_answer);
    sim_proc_enter(before);
    return true;
}

bool __wrap_peer_join_request(const char *url, struct wire_filter *filter,
                              const struct peer_join_query *query, uint32_t timeout_ms,
                              struct peer_join_response *ret_answer, struct error *error);

/* Replaces the probe of --force-new-cluster at link time, which would use the real network. */
bool __wrap_peer_join_request(const char *url, struct wire_filter *filter,
                              const struct peer_join_query *query, uint32_t timeout_ms,
                              struct peer_join_response *ret_answer, struct error *error)
{
    const struct sim_host *from = sim_proc_current()->host;
    const struct sim_host *to = host_at(from->sim, url);
    return to && to != from && !sim_net_link(&from->sim->net, from->index, to->index)->blocked &&
           sim_join_request(url, filter, query, timeout_ms, ret_answer, error);
}
