#include "tools/ctl/cli/region.h"

#include "cluster.pb-c.h"
#include "tools/ctl/cli/probe.h"

/* A lost region delays every command by this much. It allows four round trips between continents.
 */
enum { PROBE_MS = 700 };

static struct slice without_scheme(struct slice url)
{
    const uint8_t *at = memmem(url.data, url.size, "://", 3);
    return at ? slice_of(at + 3, url.size - (size_t)(at + 3 - url.data)) : url;
}

bool region_has(struct slice list, struct slice endpoint)
{
    for (struct slice item; flag_list_next(&list, &item);)
        if (slice_equal(without_scheme(slice_trim(item)), without_scheme(endpoint)))
            return true;
    return false;
}

bool ctl_region_swap(struct ctl *ctl, struct ctl_error *ret_error)
{
    struct ctl_args *args = &ctl->args;
    struct slice standbys = ctl_flag_slice(args, &ctl_standby_endpoints_flag);
    if (standbys.size == 0)
        return true;
    ctl_flag_copy(args, &ctl_standby_endpoints_flag, &ctl_endpoints_flag);
    return ctl_endpoints_set(args, standbys, ret_error);
}

static bool has_member(struct slice list, const Etcdserverpb__MemberListResponse *r)
{
    for (size_t i = 0; i < r->n_members; i++)
        for (size_t k = 0; k < r->members[i]->n_clienturls; k++)
            if (region_has(list, slice_of_text(r->members[i]->clienturls[k])))
                return true;
    return false;
}

/* A standby lists the members of the cluster that it follows, and a promotion raises the term.
 * Returns false if no node responded. */
static bool regions_probe(const struct ctl *ctl, uint64_t timeout_ms, bool *ret_is_swapped)
{
    static const Etcdserverpb__MemberListRequest request = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;
    const struct ctl_probe spec = { .method = &client_cluster_member_list,
                                    .request = &request.base };
    const struct slice standbys = ctl_flag_slice(&ctl->args, &ctl_standby_endpoints_flag);
    struct ctl all = *ctl;
    struct ctl_args *args = &all.args;
    struct slice rest = standbys;
    while (args->endpoint_count < CTL_ENDPOINT_COUNT_MAX &&
           flag_list_next(&rest, &args->endpoints[args->endpoint_count]))
        args->endpoint_count++;
    ctl_flag_override(args, &ctl_command_timeout_flag)->ms = timeout_ms;
    ctl_flag_override(args, &ctl_dial_timeout_flag)->ms = timeout_ms;
    struct ctl_probes probes = ctl_probes_run(&all, args->endpoints, args->endpoint_count, &spec);
    uint64_t term = 0;
    for (size_t i = 0; i < probes.count; i++) {
        const Etcdserverpb__MemberListResponse *r = (const void *)probes.items[i].response;
        if (r == NULL || r->header == NULL || r->header->raft_term <= term)
            continue;
        bool is_swapped = has_member(standbys, r);
        if (!is_swapped && !has_member(ctl_flag_slice(args, &ctl_endpoints_flag), r))
            continue; /* a new cluster has not published its client URLs yet */
        term = r->header->raft_term;
        *ret_is_swapped = is_swapped;
    }
    ctl_probes_done(&probes);
    return term > 0;
}

bool ctl_region_choose(struct ctl *ctl, struct ctl_error *ret_error)
{
    bool is_swapped = false;
    if (ctl_flag_slice(&ctl->args, &ctl_standby_endpoints_flag).size > 0 &&
        !regions_probe(ctl, PROBE_MS, &is_swapped))
        regions_probe(ctl, ctl_flag_ms(&ctl->args, &ctl_dial_timeout_flag), &is_swapped);
    return !is_swapped || ctl_region_swap(ctl, ret_error);
}
