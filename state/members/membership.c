#include "state/members/membership.h"

#include "base/bytes.h"
#include "base/checksum.h"
#include "proto/config.h"
#include "proto/pb_arena.h"
#include "proto/pb_value.h"
#include "state.pb-c.h"

enum { TEXTS_BYTES_MAX = 1 << 20 };

_Static_assert((size_t)RAFT_MEMBERS_MAX *(MEMBERSHIP_NAME_BYTES_MAX + MEMBERSHIP_ZONE_BYTES_MAX +
                                          2 * MEMBERSHIP_URLS_MAX *
                                              (MEMBERSHIP_URL_BYTES_MAX + 16)) <
                   TEXTS_BYTES_MAX / 2,
               "the strings of a full membership must fit");

DEFINE_STRERROR(membership_strerror, enum membership_err, MEMBERSHIP_ERRORS)

void membership_init(struct membership *m)
{
    *m = (struct membership){ 0 };
    arena_init(&m->texts, TEXTS_BYTES_MAX);
}

void membership_done(struct membership *m)
{
    arena_done(&m->texts);
    membership_init(m);
}

/* ---- copying, which enforces the bounds ---- */

static enum membership_err text_copy(struct arena *a, const char *text, size_t max,
                                     const char **ret_copy)
{
    size_t size = strlen(text);
    if (size > max)
        return MEMBERSHIP_E_BOUNDS;
    struct slice copy;
    if (!arena_copy(a, slice_of(text, size + 1), &copy))
        return MEMBERSHIP_E_NOMEM;
    *ret_copy = (const char *)copy.data;
    return MEMBERSHIP_OK;
}

static enum membership_err urls_copy(struct arena *a, const struct membership_urls *from,
                                     struct membership_urls *to)
{
    if (from->count > MEMBERSHIP_URLS_MAX)
        return MEMBERSHIP_E_BOUNDS;
    to->count = from->count;
    for (uint32_t i = 0; i < from->count; i++) {
        enum membership_err err =
            text_copy(a, from->urls[i], MEMBERSHIP_URL_BYTES_MAX, &to->urls[i]);
        if (err != MEMBERSHIP_OK)
            return err;
    }
    return MEMBERSHIP_OK;
}

static enum membership_err member_copy(struct arena *a, const struct membership_member *from,
                                       struct membership_member *to)
{
    *to = *from;
    enum membership_err err = text_copy(a, from->name, MEMBERSHIP_NAME_BYTES_MAX, &to->name);
    if (err == MEMBERSHIP_OK)
        err = text_copy(a, from->zone ? from->zone : "", MEMBERSHIP_ZONE_BYTES_MAX, &to->zone);
    if (err == MEMBERSHIP_OK)
        err = urls_copy(a, &from->peer, &to->peer);
    if (err == MEMBERSHIP_OK)
        err = urls_copy(a, &from->client, &to->client);
    return err;
}

/* Appends a copy of the member; IDs must be ascending. */
static enum membership_err member_push(struct membership *m, const struct membership_member *from)
{
    if (m->member_count == RAFT_MEMBERS_MAX)
        return MEMBERSHIP_E_BOUNDS;
    enum membership_err err = member_copy(&m->texts, from, &m->members[m->member_count]);
    if (err == MEMBERSHIP_OK)
        m->member_count++;
    return err;
}

/* Replaces the contents with a membership that was prepared separately. */
static enum membership_err membership_replace(struct membership *m, struct membership *result,
                                              enum membership_err err)
{
    if (err != MEMBERSHIP_OK) {
        membership_done(result);
        return err;
    }
    membership_done(m);
    *m = *result;
    return MEMBERSHIP_OK;
}

static struct membership without_members(const struct membership *m)
{
    struct membership result;
    membership_init(&result);
    result.config_index = m->config_index;
    result.witness = m->witness;
    result.wants_witness = m->wants_witness;
    result.former_witness = m->former_witness;
    result.bans = m->bans;
    result.removed_count = m->removed_count;
    memcpy(result.removed_ids, m->removed_ids, sizeof result.removed_ids);
    return result;
}

enum membership_err membership_copy(struct membership *to, const struct membership *from)
{
    struct membership result = without_members(from);
    enum membership_err err = MEMBERSHIP_OK;
    for (uint32_t i = 0; i < from->member_count && err == MEMBERSHIP_OK; i++)
        err = member_push(&result, &from->members[i]);
    return membership_replace(to, &result, err);
}

enum membership_err membership_put(struct membership *m, const struct membership_member *member)
{
    ASSERT(member->id != 0);
    ASSERT(member->roles != 0);
    struct membership result = without_members(m);
    enum membership_err err = MEMBERSHIP_OK;
    bool placed = false;
    for (uint32_t i = 0; i < m->member_count && err == MEMBERSHIP_OK; i++) {
        const struct membership_member *old = &m->members[i];
        if (!placed && old->id >= member->id) {
            err = member_push(&result, member);
            placed = true;
        }
        if (err == MEMBERSHIP_OK && old->id != member->id)
            err = member_push(&result, old);
    }
    if (err == MEMBERSHIP_OK && !placed)
        err = member_push(&result, member);
    return membership_replace(m, &result, err);
}

static void remember_removed(struct membership *m, uint64_t id)
{
    if (m->removed_count == MEMBERSHIP_REMOVED_MAX) {
        m->removed_count--;
        memmove(m->removed_ids, m->removed_ids + 1, m->removed_count * sizeof m->removed_ids[0]);
    }
    m->removed_ids[m->removed_count++] = id;
}

bool membership_remove(struct membership *m, uint64_t id)
{
    for (uint32_t i = 0; i < m->member_count; i++) {
        if (m->members[i].id != id)
            continue;
        m->member_count--;
        memmove(&m->members[i], &m->members[i + 1], (m->member_count - i) * sizeof m->members[0]);
        remember_removed(m, id);
        return true;
    }
    return false;
}

void membership_forget_removed(struct membership *m, uint64_t id)
{
    for (uint32_t i = 0; i < m->removed_count; i++) {
        if (m->removed_ids[i] != id)
            continue;
        m->removed_count--;
        memmove(&m->removed_ids[i], &m->removed_ids[i + 1],
                (m->removed_count - i) * sizeof m->removed_ids[0]);
        return;
    }
}

bool membership_is_removed(const struct membership *m, uint64_t id)
{
    for (uint32_t i = 0; i < m->removed_count; i++) {
        if (m->removed_ids[i] == id)
            return true;
    }
    return false;
}

/* ---- queries ---- */

const struct membership_member *membership_by_id(const struct membership *m, uint64_t id)
{
    for (uint32_t i = 0; i < m->member_count; i++) {
        if (m->members[i].id == id)
            return &m->members[i];
    }
    return NULL;
}

const struct membership_member *membership_by_name(const struct membership *m, const char *name)
{
    for (uint32_t i = 0; i < m->member_count; i++) {
        if (strcmp(m->members[i].name, name) == 0)
            return &m->members[i];
    }
    return NULL;
}

bool membership_urls_overlap(const struct membership_urls *x, const struct membership_urls *y)
{
    for (uint32_t i = 0; i < x->count; i++)
        for (uint32_t k = 0; k < y->count; k++)
            if (strcmp(x->urls[i], y->urls[k]) == 0)
                return true;
    return false;
}

const struct membership_member *membership_by_peer_urls(const struct membership *m,
                                                        const struct membership_urls *any_of)
{
    for (uint32_t i = 0; i < m->member_count; i++) {
        if (membership_urls_overlap(&m->members[i].peer, any_of))
            return &m->members[i];
    }
    return NULL;
}

bool membership_is_joint(const struct membership *m)
{
    for (uint32_t i = 0; i < m->member_count; i++) {
        if (m->members[i].roles & RAFT_VOTER_OUTGOING)
            return true;
    }
    return false;
}

/* A member without a name has almost certainly never started, but it may have voted before it could
 * publish one. A blank disk can still take its ID if the entry that records the disk needs all
 * other voters: they then have every committed entry, and none is a candidate that holds an old
 * vote. */
bool membership_awaits_conversion(const struct membership *m, uint64_t id)
{
    const unsigned voting = RAFT_VOTER | RAFT_VOTER_OUTGOING;
    const struct membership_member *member = membership_by_id(m, id);
    if (!member || !member->is_from_etcd || member->has_incarnation || !(member->roles & voting))
        return false;
    uint32_t voters = 0;
    for (uint32_t i = 0; i < m->member_count; i++)
        voters += (m->members[i].roles & voting) != 0;
    bool needs_all_others = voters / 2 + 1 >= voters - 1 && m->witness.id == 0;
    return member->name[0] != '\0' || !needs_all_others || membership_is_joint(m);
}

bool membership_can_tie(const struct membership *m)
{
    uint32_t voters = 0;
    for (uint32_t i = 0; i < m->member_count; i++)
        voters += (m->members[i].roles & RAFT_VOTER) != 0;
    return voters > 0 && voters % 2 == 0;
}

bool membership_needs_witness(const struct membership *m)
{
    return m->wants_witness && m->witness.id == 0 && membership_can_tie(m) &&
           !membership_is_joint(m);
}

void membership_inherit(struct membership *m, const struct membership *before)
{
    m->bans = before->bans;
    for (uint32_t i = 0; i < m->member_count; i++)
        bans_lift(&m->bans, &m->members[i].peer);
    m->wants_witness = before->wants_witness;
    m->former_witness = before->witness.id != 0 ? before->witness.id : before->former_witness;
    m->witness = (struct raft_member){ 0 };
}

bool membership_is_shown_as_learner(const struct membership_member *member)
{
    return (member->roles & RAFT_LEARNER) && member->auto_promote != AUTO_PROMOTE_HIDDEN;
}

struct raft_config membership_to_raft_config(const struct membership *m)
{
    struct raft_config config = { .member_count = m->member_count, .witness = m->witness };
    for (uint32_t i = 0; i < m->member_count; i++)
        config.members[i] = (struct raft_member){ m->members[i].id, m->members[i].roles };
    return config;
}

void membership_initial_hash(const struct membership *m, uint8_t ret_hash[MEMBERSHIP_HASH_BYTES])
{
    uint64_t hash = 0;
    for (uint32_t i = 0; i < m->member_count; i++) {
        const struct membership_member *member = &m->members[i];
        hash = checksum_u64(hash, member->id);
        hash = checksum_u64(hash, member->peer.count);
        for (uint32_t k = 0; k < member->peer.count; k++)
            hash = checksum(slice_of_text(member->peer.urls[k]), hash);
    }
    put_le64(ret_hash, hash);
}

uint64_t membership_member_id(const struct membership_urls *peer, const char *token, uint64_t salt)
{
    uint64_t hash = salt;
    for (uint32_t i = 0; i < peer->count; i++)
        hash = checksum(slice_of_text(peer->urls[i]), hash);
    hash = checksum(slice_of_text(token), hash);
    return hash != 0 ? hash : 1;
}

/* Once removed IDs may have been forgotten, the latest one serves as a salt that never repeats. */
uint64_t membership_joiner_id(const struct membership *m, const struct membership_urls *peer,
                              const char *name, uint64_t cluster_id)
{
    bool has_forgotten =
        m->removed_count >= MEMBERSHIP_REMOVED_MAX - RAFT_MEMBERS_MAX; /* see make_joint */
    uint64_t salt = cluster_id + (has_forgotten ? m->removed_ids[m->removed_count - 1] : 0);
    uint64_t id;
    do
        id = membership_member_id(peer, name, salt++);
    while (membership_is_removed(m, id) || membership_by_id(m, id));
    return id;
}

/* ---- holdfastpb.Membership ---- */

static char **pb_urls(const struct membership_urls *from, struct arena *a)
{
    char **urls = arena_alloc(a, (from->count + 1) * sizeof *urls);
    for (uint32_t i = 0; urls && i < from->count; i++)
        urls[i] = pb_string(from->urls[i]);
    return urls;
}

static Holdfastpb__MemberRecord *member_to_pb(const struct membership_member *from, struct arena *a)
{
    Holdfastpb__MemberRecord *pb = arena_alloc(a, sizeof *pb);
    uint8_t *incarnation = arena_alloc(a, MEMBERSHIP_INCARNATION_BYTES);
    if (!pb || !incarnation)
        return NULL;
    holdfastpb__member_record__init(pb);
    pb->id = from->id;
    pb->name = pb_string(from->name);
    pb->n_peer_urls = from->peer.count;
    pb->peer_urls = pb_urls(&from->peer, a);
    pb->n_client_urls = from->client.count;
    pb->client_urls = pb_urls(&from->client, a);
    pb->roles = from->roles;
    pb->auto_promote = from->auto_promote;
    pb->replaces = from->replaces;
    pb->self_joined = from->is_self_joined;
    pb->was_spare = from->was_spare;
    pb->zone = pb_string(from->zone);
    pb->leader_priority = from->leader_priority;
    pb->in_maintenance = from->is_in_maintenance;
    pb->generation = from->generation;
    pb->from_etcd = from->is_from_etcd;
    pb->unarchived_index = from->unarchived_index;
    if (from->has_incarnation) {
        memcpy(incarnation, from->incarnation, MEMBERSHIP_INCARNATION_BYTES);
        pb->incarnation = (ProtobufCBinaryData){ MEMBERSHIP_INCARNATION_BYTES, incarnation };
    }
    return pb->peer_urls && pb->client_urls ? pb : NULL;
}

static bool bans_to_pb(const struct bans *from, struct arena *a, Holdfastpb__Membership *pb)
{
    pb->n_bans = from->count;
    pb->bans = arena_alloc(a, (from->count + 1) * sizeof *pb->bans);
    for (uint32_t i = 0; pb->bans && i < from->count; i++) {
        Holdfastpb__Ban *ban = pb->bans[i] = arena_alloc(a, sizeof *ban);
        if (!ban)
            return false;
        holdfastpb__ban__init(ban);
        ban->url_hash = from->list[i].url_hash;
        ban->name_hash = from->list[i].name_hash;
        ban->since_ms = from->list[i].since_ms;
        ban->allows_spare = from->list[i].allows_spare;
    }
    return pb->bans != NULL;
}

bool membership_encode(const struct membership *m, struct arena *a, struct slice *ret_bytes)
{
    Holdfastpb__MemberRecord *members[RAFT_MEMBERS_MAX];
    uint64_t removed[MEMBERSHIP_REMOVED_MAX];
    memcpy(removed, m->removed_ids, sizeof removed);
    Holdfastpb__Membership pb = HOLDFASTPB__MEMBERSHIP__INIT;
    pb.config_index = m->config_index;
    pb.begins_cluster = m->begins_cluster;
    pb.witness_id = m->witness.id;
    pb.witness_roles = m->witness.roles;
    pb.wants_witness = m->wants_witness;
    pb.former_witness = m->former_witness;
    pb.n_removed_ids = m->removed_count;
    pb.removed_ids = removed;
    pb.n_members = m->member_count;
    pb.members = members;
    for (uint32_t i = 0; i < m->member_count; i++) {
        members[i] = member_to_pb(&m->members[i], a);
        if (!members[i])
            return false;
    }
    return bans_to_pb(&m->bans, a, &pb) && pb_arena_pack(a, &pb.base, ret_bytes);
}

static bool urls_of_pb(char **urls, size_t count, struct membership_urls *ret_urls)
{
    if (count > MEMBERSHIP_URLS_MAX)
        return false;
    ret_urls->count = (uint32_t)count;
    for (size_t i = 0; i < count; i++)
        ret_urls->urls[i] = urls[i];
    return true;
}

/* String lengths are checked later, when they are copied. */
static bool member_of_pb(const Holdfastpb__MemberRecord *pb, uint64_t id_before,
                         struct membership_member *ret_member)
{
    unsigned roles_known = RAFT_VOTER | RAFT_VOTER_OUTGOING | RAFT_LEARNER;
    if (pb->id <= id_before || pb->roles == 0 || (pb->roles & ~roles_known) != 0)
        return false;
    if (pb->incarnation.len != 0 && pb->incarnation.len != MEMBERSHIP_INCARNATION_BYTES)
        return false;
    if (pb->auto_promote > AUTO_PROMOTE_HIDDEN || pb->leader_priority > MEMBERSHIP_PRIORITY_MAX)
        return false;
    *ret_member = (struct membership_member){
        .id = pb->id,
        .name = pb->name,
        .roles = pb->roles,
        .auto_promote = (enum auto_promote)pb->auto_promote,
        .replaces = pb->replaces,
        .is_self_joined = pb->self_joined,
        .was_spare = pb->was_spare,
        .zone = pb->zone,
        .leader_priority = pb->leader_priority,
        .is_in_maintenance = pb->in_maintenance,
        .generation = pb->generation,
        .is_from_etcd = pb->from_etcd,
        .unarchived_index = pb->unarchived_index,
    };
    ret_member->has_incarnation = pb->incarnation.len != 0;
    if (ret_member->has_incarnation)
        memcpy(ret_member->incarnation, pb->incarnation.data, MEMBERSHIP_INCARNATION_BYTES);
    return urls_of_pb(pb->peer_urls, pb->n_peer_urls, &ret_member->peer) &&
           urls_of_pb(pb->client_urls, pb->n_client_urls, &ret_member->client);
}

static bool removed_of_pb(struct membership *m, const Holdfastpb__Membership *pb)
{
    if (pb->n_removed_ids > MEMBERSHIP_REMOVED_MAX)
        return false;
    for (size_t i = 0; i < pb->n_removed_ids; i++) {
        if (pb->removed_ids[i] == 0)
            return false;
        m->removed_ids[m->removed_count++] = pb->removed_ids[i];
    }
    return true;
}

static bool bans_of_pb(struct bans *bans, const Holdfastpb__Membership *pb)
{
    if (pb->n_bans > BANS_MAX)
        return false;
    for (size_t i = 0; i < pb->n_bans; i++)
        bans->list[bans->count++] = (struct ban){ .url_hash = pb->bans[i]->url_hash,
                                                  .name_hash = pb->bans[i]->name_hash,
                                                  .since_ms = pb->bans[i]->since_ms,
                                                  .allows_spare = pb->bans[i]->allows_spare };
    return true;
}

static enum membership_err members_of_pb(struct membership *m, const Holdfastpb__Membership *pb)
{
    if (pb->n_members > RAFT_MEMBERS_MAX || !removed_of_pb(m, pb) || !bans_of_pb(&m->bans, pb) ||
        !config_witness_is_valid(pb->witness_id, pb->witness_roles))
        return MEMBERSHIP_E_MALFORMED;
    m->witness = (struct raft_member){ pb->witness_id, pb->witness_roles };
    m->wants_witness = pb->wants_witness;
    m->former_witness = pb->former_witness;
    m->config_index = pb->config_index;
    m->begins_cluster = pb->begins_cluster;
    uint64_t id_before = 0;
    for (size_t i = 0; i < pb->n_members; i++) {
        struct membership_member member;
        if (!member_of_pb(pb->members[i], id_before, &member) ||
            membership_is_removed(m, member.id))
            return MEMBERSHIP_E_MALFORMED;
        enum membership_err err = member_push(m, &member);
        if (err != MEMBERSHIP_OK)
            return err == MEMBERSHIP_E_BOUNDS ? MEMBERSHIP_E_MALFORMED : err;
        id_before = member.id;
    }
    return MEMBERSHIP_OK;
}

enum membership_err membership_decode(struct membership *m, struct slice bytes)
{
    struct arena a;
    arena_init(&a, 2 * (size_t)TEXTS_BYTES_MAX);
    ProtobufCMessage *pb;
    enum pb_err decoded =
        pb_arena_decode(&a, &holdfastpb__membership__descriptor, bytes, PB_DEPTH_MAX, &pb);
    struct membership result;
    membership_init(&result);
    enum membership_err err = decoded == PB_E_NOMEM ? MEMBERSHIP_E_NOMEM : MEMBERSHIP_E_MALFORMED;
    if (decoded == PB_OK)
        err = members_of_pb(&result, (const Holdfastpb__Membership *)pb);
    err = membership_replace(m, &result, err);
    arena_done(&a);
    return err;
}
