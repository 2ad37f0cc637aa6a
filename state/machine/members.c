/* The cluster's membership and feature level. Both are kept in the metadata of the store and of
 * snapshots, because they are needed before any row can be read. */
#include "base/checksum.h"
#include "state/machine/internal.h"
#include "state/members/membership_change.h"

/* Hashes the log entry rather than the resulting membership, which can differ between members: a
 * joining member starts with an empty one, and each member learns outside the log which disks the
 * cluster formed with. */
static void cluster_hash_extend(struct machine_write *w)
{
    struct machine_state *state = &w->m->state;
    if (state->cluster_hash != MACHINE_CLUSTER_HASH_PAUSED)
        state->cluster_hash = checksum(w->entry.payload, state->cluster_hash);
}

static enum machine_err member_change(struct machine *m, const struct membership_member *member)
{
    m->membership_changes++;
    return membership_put(m->membership, member) == MEMBERSHIP_E_NOMEM ? MACHINE_E_NOMEM
                                                                       : MACHINE_OK;
}

/* Records the disk incarnation of an added member, only once (I7a; bootstrap.c, step 8). */
static enum machine_err record_incarnation(struct machine *m, const struct membership_member *known,
                                           ProtobufCBinaryData incarnation)
{
    if (known->has_incarnation || incarnation.len != MEMBERSHIP_INCARNATION_BYTES)
        return MACHINE_OK;
    struct membership_member member = *known;
    member.has_incarnation = true;
    memcpy(member.incarnation, incarnation.data, MEMBERSHIP_INCARNATION_BYTES);
    return member_change(m, &member);
}

/* Attributes that exceed the membership's limits are ignored, identically on every replica. */
enum machine_err machine_apply_member_attributes(struct machine_write *w,
                                                 const Holdfastpb__Command *command,
                                                 struct command_reply *reply)
{
    const Holdfastpb__MemberAttributes *r = command->member_attributes;
    const struct membership_member *known = membership_by_id(w->m->membership, r->member_id);
    (void)reply;
    cluster_hash_extend(w);
    if (!known || r->n_client_urls > MEMBERSHIP_URLS_MAX)
        return MACHINE_OK;
    if (r->incarnation.len > 0)
        return record_incarnation(w->m, known, r->incarnation);
    struct membership_member member = *known;
    member.name = r->name;
    member.client.count = (uint32_t)r->n_client_urls;
    for (size_t i = 0; i < r->n_client_urls; i++)
        member.client.urls[i] = r->client_urls[i];
    member.zone = r->zone;
    member.leader_priority = r->leader_priority;
    return member_change(w->m, &member);
}

enum machine_err machine_apply_feature_level(struct machine_write *w,
                                             const Holdfastpb__Command *command,
                                             struct command_reply *reply)
{
    uint32_t level = command->feature_level->level;
    struct machine_state *state = &w->m->state;
    (void)reply;
    if (level > machine_level_max())
        return MACHINE_E_UNKNOWN;
    if (level > state->feature_level)
        state->feature_level = level;
    state->cluster_hash =
        level == 0 ? MACHINE_CLUSTER_HASH_PAUSED : checksum(w->entry.payload, state->cluster_hash);
    return MACHINE_OK;
}

enum machine_err machine_apply_config(struct machine_write *w, uint64_t index)
{
    struct machine *m = w->m;
    enum membership_err err = membership_apply(m->membership, w->entry.payload, index);
    if (err != MEMBERSHIP_OK)
        return err == MEMBERSHIP_E_NOMEM ? MACHINE_E_NOMEM : MACHINE_E_UNKNOWN;
    m->membership_changes++;
    cluster_hash_extend(w);
    /* The entry carries this flag because members that joined later do not know the previous
     * membership. */
    bool is_new_cluster = m->membership->begins_cluster;
    enum machine_err failed = machine_alarms_prune(w, is_new_cluster);
    /* A fence was meant for the old cluster. */
    return failed == MACHINE_OK && is_new_cluster ? succession_fence_lift(w) : failed;
}
