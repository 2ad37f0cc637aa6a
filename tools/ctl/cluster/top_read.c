#include <stdlib.h>
#include <string.h>

#include "tools/ctl/cluster/state.h"
#include "tools/ctl/cluster/top.h"

#include "cluster.pb-c.h"

enum { HISTORY_MS = 10 * 60 * 1000 };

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
    for (char *c = to; *c != '\0'; c++) {
        if ((unsigned char)*c < ' ' || *c == 0x7f)
            *c = '?'; /* prevent terminal escape injection */
    }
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

/* Reads the local member list, which works without a leader. read_stats then determines which
 * members are up. */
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
    t->leader = 0;
    for (; count < list->n_members && count < QUORUM_MEMBERS_MAX; count++) {
        const Etcdserverpb__Member *from = list->members[count];
        if (t->count == QUORUM_MEMBERS_MAX)
            members_truncate(t, count);
        struct top_member *m = member_move(t, count, from->id);
        copy_name(m->name, name_in_list(from));
        m->votes = !from->islearner;
        m->is_started = true;
        m->entries_behind = 0;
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
        if (t->leader == 0)
            m->is_up = m->is_caught_up = m->now != NULL;
    }
}

bool top_read(struct top *t, struct ctl_error *ret_error)
{
    struct client_error error;
    Holdfastpb__ClusterStateResponse *state = NULL;
    Holdfastpb__MemberStatsResponse *local = stats_fetch(t, 0, UINT64_MAX, &error);
    if (!local) {
        ctl_error_of_call(&error, ret_error);
        return false;
    }
    t->term = local->header->raft_term;
    t->revision = (uint64_t)local->header->revision;
    bool has_leader = local->n_leader_changes > 0 &&
                      local->leader_changes[local->n_leader_changes - 1]->leader != 0;
    free_stats(local);
    if (has_leader && ctl_state_read(t->client, &state, &error)) {
        update_state(t, state);
        protobuf_c_message_free_unpacked(&state->base, NULL);
    } else if (!read_list(t, &error)) {
        ctl_error_of_call(&error, ret_error);
        return false;
    }
    read_stats(t);
    return true;
}

void top_done(struct top *t)
{
    members_truncate(t, 0);
}
