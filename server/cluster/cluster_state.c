#include "server/cluster/cluster_state.h"

#include "operations.pb-c.h"
#include "proto/pb_arena.h"
#include "server/cluster/feature_level.h"
#include "server/cluster/measure.h"
#include "server/cluster/spare.h"
#include "server/node/replica/state.h"

static char **urls_to_pb(const struct membership_urls *urls, struct arena *a)
{
    char **texts = arena_alloc(a, (urls->count + 1) * sizeof *texts);
    for (uint32_t i = 0; texts && i < urls->count; i++)
        texts[i] = (char *)(uintptr_t)urls->urls[i]; /* packing only reads them */
    return texts;
}

static void progress_to_pb(const struct node *node, Holdfastpb__MemberState *pb)
{
    struct raft_member_progress progress = { 0 };
    uint64_t last = raft_last_pos(node->raft).index;
    bool is_self = pb->id == node->record.member_id;
    bool is_known = raft_member_progress(node->raft, pb->id, &progress);
    pb->is_up = is_self || (is_known && progress.active && peer_net_is_up(node->peers, pb->id));
    pb->entries_behind = is_self || progress.match >= last ? 0 : last - progress.match;
    pb->is_caught_up = is_self || (pb->is_up && !progress.repairing && !progress.needs_snapshot &&
                                   pb->entries_behind <= NODE_BATCH_ENTRIES_MAX);
}

static bool identity_to_pb(const struct membership_member *member, struct arena *a,
                           Holdfastpb__MemberState *pb)
{
    holdfastpb__member_state__init(pb);
    pb->name = (char *)(uintptr_t)member->name;
    pb->n_peer_urls = member->peer.count;
    pb->peer_urls = urls_to_pb(&member->peer, a);
    pb->n_client_urls = member->client.count;
    pb->client_urls = urls_to_pb(&member->client, a);
    pb->zone = (char *)(uintptr_t)member->zone;
    return pb->peer_urls && pb->client_urls;
}

static bool member_to_pb(const struct node *node, const struct membership_member *member,
                         struct arena *a, Holdfastpb__MemberState *pb)
{
    if (!identity_to_pb(member, a, pb))
        return false;
    pb->id = member->id;
    pb->leader_priority = member->leader_priority;
    pb->votes = member->roles & RAFT_VOTER;
    pb->is_started = member->has_incarnation;
    pb->replaces = member->replaces;
    pb->is_in_maintenance = member->is_in_maintenance;
    pb->auto_promote = member->auto_promote != AUTO_PROMOTE_NO;
    if (node->status.role == RAFT_LEADER) {
        pb->level_max = node_level_supported_by(node, member->id);
        progress_to_pb(node, pb);
    }
    return true;
}

/* The matrix follows the latest configuration, which may not have the member any more. */
static bool measurements_to_pb(const struct placement_matrix *m, struct arena *a,
                               Holdfastpb__MemberState *pb)
{
    uint32_t own = 0;
    while (own < m->count && m->members[own].id != pb->id)
        own++;
    if (own == m->count)
        return true;
    enum placement_cause cause = placement_degradation(m, own);
    if (cause != PLACEMENT_NONE)
        pb->degradation = (char *)(uintptr_t)placement_cause_name(cause);
    pb->disk_us = m->members[own].disk_us;
    pb->is_disk_idle = m->members[own].is_idle;
    Holdfastpb__LinkState *links = arena_alloc(a, m->count * sizeof *links);
    pb->links = arena_alloc(a, m->count * sizeof *pb->links);
    if (!links || !pb->links)
        return false;
    for (uint32_t i = 0; i < m->count; i++) {
        uint32_t us = m->rtt_us[own][i];
        if (i == own || us == PLACEMENT_UNKNOWN)
            continue;
        holdfastpb__link_state__init(&links[i]);
        links[i].to = m->members[i].id;
        links[i].is_broken = us == PLACEMENT_BROKEN;
        links[i].rtt_us = links[i].is_broken ? 0 : us;
        pb->links[pb->n_links++] = &links[i];
    }
    return true;
}

static void witness_to_pb(const struct node_witness_status *status, Holdfastpb__WitnessState *pb)
{
    pb->id = status->id;
    pb->is_usable = status->is_usable;
    pb->problem = (char *)(uintptr_t)status->problem;
    pb->is_in_use = status->is_in_use;
    if (!status->half)
        return;
    pb->half = (uint64_t *)(uintptr_t)status->half->ids;
    pb->n_half = status->half->count;
}

static bool has_links(const struct node *node)
{
    return node->peers && !node_is_read_only(node);
}

bool node_cluster_state_pack(const struct node *node, struct arena *a, struct slice *ret_bytes)
{
    Holdfastpb__MemberState members[RAFT_MEMBERS_MAX];
    Holdfastpb__MemberState *pointers[RAFT_MEMBERS_MAX];
    Holdfastpb__ClusterStateResponse response = HOLDFASTPB__CLUSTER_STATE_RESPONSE__INIT;
    const struct membership *m = &node->membership;
    response.leader = node->status.role == RAFT_LEADER ? node->status.leader : 0;
    response.level = machine_state(node->machine)->feature_level;
    Holdfastpb__WitnessState witness = HOLDFASTPB__WITNESS_STATE__INIT;
    struct node_witness_status status = node_witness_status(node);
    witness_to_pb(&status, &witness);
    response.witness = status.is_wanted ? &witness : NULL;
    struct placement_matrix matrix = { .count = 0 };
    if (has_links(node))
        node_measure_matrix(node, &matrix);
    response.members = pointers;
    response.n_members = m->member_count;
    for (uint32_t i = 0; i < m->member_count; i++) {
        pointers[i] = &members[i];
        if (!member_to_pb(node, &m->members[i], a, &members[i]) ||
            !measurements_to_pb(&matrix, a, &members[i]))
            return false;
    }
    const struct membership *offered = node_spares(node);
    Holdfastpb__MemberState spares[RAFT_MEMBERS_MAX];
    Holdfastpb__MemberState *spare_pointers[RAFT_MEMBERS_MAX];
    response.spares = spare_pointers;
    response.n_spares = offered->member_count;
    for (uint32_t i = 0; i < offered->member_count; i++) {
        spare_pointers[i] = &spares[i];
        if (!identity_to_pb(&offered->members[i], a, &spares[i]))
            return false;
    }
    return pb_arena_pack(a, &response.base, ret_bytes);
}

static bool links_to_pb(const struct node *node, struct arena *a, Holdfastpb__NodeView *view)
{
    view->heard = arena_alloc(a, RAFT_MEMBERS_MAX * sizeof *view->heard);
    view->silent = arena_alloc(a, RAFT_MEMBERS_MAX * sizeof *view->silent);
    view->refusing = arena_alloc(a, RAFT_MEMBERS_MAX * sizeof *view->refusing);
    if (!view->heard || !view->silent || !view->refusing)
        return false;
    for (uint32_t i = 0; has_links(node) && i < node->membership.member_count; i++) {
        uint64_t id = node->membership.members[i].id;
        if (id == node->record.member_id)
            continue;
        if (node_measure_hears(node, id))
            view->heard[view->n_heard++] = id;
        else
            view->silent[view->n_silent++] = id;
        if (peer_net_is_refused(node->peers, id))
            view->refusing[view->n_refusing++] = id;
    }
    return true;
}

Holdfastpb__NodeView *node_view(const struct node *node, struct arena *a)
{
    Holdfastpb__NodeView *view = arena_alloc(a, sizeof *view);
    struct slice state;
    if (!view || !node_cluster_state_pack(node, a, &state))
        return NULL;
    holdfastpb__node_view__init(view);
    view->state = (Holdfastpb__ClusterStateResponse *)pb_arena_unpack(
        a, &holdfastpb__cluster_state_response__descriptor, state);
    view->cluster_id = node_status(node).cluster_id;
    view->term = node->status.term;
    view->leader = node->status.leader;
    if (node->peers)
        view->peer_url = (char *)(uintptr_t)peer_net_own_url(node->peers);
    view->election_timeout_ms = node->options.election_timeout_ms;
    view->is_read_only = node_is_read_only(node);
    view->refuses_clients = node_auth_refusal(node) != ETCD_OK;
    view->is_witness_excluded = node_witness_status(node).is_excluded;
    return view->state && links_to_pb(node, a, view) ? view : NULL;
}
