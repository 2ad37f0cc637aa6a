#include <stdlib.h>
#include <string.h>

#include "base/utf8.h"
#include "tools/ctl/cluster/state.h"
#include "tools/ctl/cluster/top.h"

#include "cluster.pb-c.h"

enum { HISTORY_MS = 10 * 60 * 1000 };
enum { CAUGHT_UP_ENTRIES = 4096 }; /* as for the leader: NODE_BATCH_ENTRIES_MAX */

static void free_stats(Holdfastpb__MemberStatsResponse *stats)
{
    if (stats)
        protobuf_c_message_free_unpacked(&stats->base, NULL);
}

/* Fetches a member's statistics; ID 0 means the endpoint itself. Returns NULL on failure. */
static Holdfastpb__MemberStatsResponse *stats_fetch(struct top *t, uint64_t id, uint64_t after_ms,
                                                    struct client_error *ret_error)
{
    Holdfastpb__MemberStatsRequest request = HOLDFASTPB__MEMBER_STATS_REQUEST__INIT;
    ProtobufCMessage *response = NULL;
    request.id = id;
    request.after_ms = after_ms;
    if (!client_call(t->client, &ctl_member_stats, &request.base, &response, ret_error))
        return NULL;
    return (Holdfastpb__MemberStatsResponse *)response;
}

/* ---- membership ---- */

/* Moves the member with this ID to position i, keeping its earlier responses, or adds it there. */
static struct top_member *member_move(struct top *t, size_t i, uint64_t id)
{
    size_t at = i;
    while (at < t->count && t->members[at].id != id)
        at++;
    if (at >= t->count) {
        at = t->count++;
        t->members[at] = (struct top_member){ .id = id };
    }
    struct top_member found = t->members[at];
    t->members[at] = t->members[i];
    t->members[i] = found;
    return &t->members[i];
}

static void members_truncate(struct top *t, size_t count)
{
    while (t->count > count) {
        struct top_member *m = &t->members[--t->count];
        free_stats(m->now);
        free_stats(m->before);
    }
}

static void copy_name(char to[TOP_NAME_BYTES], const char *from)
{
    snprintf(to, TOP_NAME_BYTES, "%s", from);
    utf8_sanitize(to);
}

static void update_state(struct top *t, const Holdfastpb__ClusterStateResponse *state)
{
    size_t count = 0;
    t->leader = state->leader;
    t->has_witness = state->witness && state->witness->id != 0;
    t->is_witness_healthy =
        t->has_witness && (state->witness->is_usable || state->witness->n_half > 0);
    for (; count < state->n_members && count < QUORUM_MEMBERS_MAX; count++) {
        const Holdfastpb__MemberState *from = state->members[count];
        if (t->count == QUORUM_MEMBERS_MAX)
            members_truncate(t, count);
        struct top_member *m = member_move(t, count, from->id);
        copy_name(m->name, ctl_state_name(from));
        copy_name(m->zone, from->zone);
        m->votes = from->votes;
        m->is_started = from->is_started;
        m->is_up = from->is_up;
        m->is_caught_up = from->is_caught_up;
        m->is_in_maintenance = from->is_in_maintenance;
        m->entries_behind = from->entries_behind;
    }
    members_truncate(t, count);
}

static const char *name_in_list(const Etcdserverpb__Member *m)
{
    return m->name[0] == '\0' && m->n_peerurls > 0 ? m->peerurls[0] : m->name;
}

static int compare_in_list(const void *a, const void *b)
{
    const Etcdserverpb__Member *const *one = a;
    const Etcdserverpb__Member *const *other = b;
    return strcmp(name_in_list(*one), name_in_list(*other));
}

/* Reads the local member list, which works without a leader or the root role. infer_state then
 * determines which members are up. */
static bool read_list(struct top *t, struct client_error *ret_error)
{
    Etcdserverpb__MemberListRequest request = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;
    ProtobufCMessage *response = NULL;
    if (!client_call(t->client, &client_cluster_member_list, &request.base, &response, ret_error))
        return false;
    const Etcdserverpb__MemberListResponse *list = (Etcdserverpb__MemberListResponse *)response;
    size_t count = 0;
    if (list->n_members > 0)
        qsort(list->members, list->n_members, sizeof *list->members, compare_in_list);
    for (; count < list->n_members && count < QUORUM_MEMBERS_MAX; count++) {
        const Etcdserverpb__Member *from = list->members[count];
        if (t->count == QUORUM_MEMBERS_MAX)
            members_truncate(t, count);
        struct top_member *m = member_move(t, count, from->id);
        copy_name(m->name, name_in_list(from));
        m->votes = !from->islearner;
        m->is_started = true;
    }
    members_truncate(t, count);
    protobuf_c_message_free_unpacked(response, NULL);
    return true;
}

/* ---- statistics ---- */

static void update_stats(struct top_member *m, Holdfastpb__MemberStatsResponse *stats)
{
    if (stats && stats->is_unreachable) {
        free_stats(stats);
        stats = NULL;
    }
    free_stats(m->before);
    m->before = m->now;
    m->now = stats;
}

static void read_stats(struct top *t)
{
    struct client_error ignored;
    for (size_t i = 0; i < t->count; i++) {
        struct top_member *m = &t->members[i];
        uint64_t after_ms = m->now ? m->now->unix_ms - HISTORY_MS : 0;
        update_stats(m, m->is_started ? stats_fetch(t, m->id, after_ms, &ignored) : NULL);
    }
}

/* ---- without the leader's view; server/monitor/console/cluster.js has the same rules ---- */

/* Returns the leader that a member follows, or 0 if it has none or did not respond. */
static uint64_t followed_by(const Holdfastpb__MemberStatsResponse *stats)
{
    size_t count = stats ? stats->n_leader_changes : 0;
    return count > 0 ? stats->leader_changes[count - 1]->leader : 0;
}

static uint64_t statistic_of(const Holdfastpb__MemberStatsResponse *stats, const char *name)
{
    return stats ? ctl_state_statistic(stats, name) : 0;
}

/* `followed` counts as the leader only if it says so itself. Lag is measured against its previous
 * commit index, or a member that was queried a moment earlier would appear to lag. */
static void infer_state(struct top *t, uint64_t followed)
{
    uint64_t committed = 0;
    t->leader = 0;
    t->has_witness = t->is_witness_healthy = false;
    for (size_t i = 0; i < t->count; i++) {
        const struct top_member *m = &t->members[i];
        t->has_witness |= statistic_of(m->now, "holdfast_witness_wanted") != 0;
        if (m->id != followed || followed_by(m->now) != followed)
            continue;
        t->leader = followed;
        committed = statistic_of(m->before, "etcd_server_proposals_committed_total");
        t->is_witness_healthy = statistic_of(m->now, "holdfast_witness_wanted") != 0 &&
                                (statistic_of(m->now, "holdfast_witness_usable") != 0 ||
                                 statistic_of(m->now, "holdfast_witness_in_use") != 0);
    }
    for (size_t i = 0; i < t->count; i++) {
        struct top_member *m = &t->members[i];
        uint64_t applied = statistic_of(m->now, "etcd_server_proposals_applied_total");
        m->is_up = m->now != NULL;
        m->entries_behind = m->is_up && committed > applied ? committed - applied : 0;
        m->is_caught_up = m->is_up && m->entries_behind <= CAUGHT_UP_ENTRIES &&
                          (t->leader == 0 || followed_by(m->now) == t->leader);
    }
}

/* A denied request is not repeated, because every denial is written to the audit log. */
static bool read_state(struct top *t)
{
    struct client_error error;
    Holdfastpb__ClusterStateResponse *state = NULL;
    if (t->is_restricted)
        return false;
    if (!ctl_state_read(t->client, &state, &error)) {
        t->is_restricted = error.code == GRPC_PERMISSION_DENIED;
        return false;
    }
    update_state(t, state);
    protobuf_c_message_free_unpacked(&state->base, NULL);
    return true;
}

bool top_read(struct top *t, struct ctl_error *ret_error)
{
    struct client_error error;
    Holdfastpb__MemberStatsResponse *local = stats_fetch(t, 0, UINT64_MAX, &error);
    if (!local) {
        ctl_error_of_call(&error, ret_error);
        return false;
    }
    t->term = local->header->raft_term;
    t->revision = (uint64_t)local->header->revision;
    uint64_t followed = followed_by(local);
    free_stats(local);
    t->has_state = followed != 0 && read_state(t);
    if (!t->has_state && !read_list(t, &error)) {
        ctl_error_of_call(&error, ret_error);
        return false;
    }
    read_stats(t);
    if (!t->has_state)
        infer_state(t, t->is_restricted ? followed : 0);
    return true;
}

void top_done(struct top *t)
{
    members_truncate(t, 0);
}
