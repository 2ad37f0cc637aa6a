#include "state/members/membership_change.h"

#include "base/assert.h"
#include "rpc/wire/addr.h"

/* ---- individual changes ---- */

static enum etcd_error error_of(enum membership_err err)
{
    switch (err) {
    case MEMBERSHIP_OK:
        return ETCD_OK;
    case MEMBERSHIP_E_BOUNDS:
        return ETCD_E_TOO_MANY_MEMBERS;
    case MEMBERSHIP_E_NOMEM:
    case MEMBERSHIP_E_TEXT:
    case MEMBERSHIP_E_MISMATCH:
    case MEMBERSHIP_E_MALFORMED:
        break;
    }
    return ETCD_E_TOO_MANY_REQUESTS;
}

static bool url_is_used(const struct membership *m, const char *url, uint64_t except_id)
{
    for (uint32_t i = 0; i < m->member_count; i++) {
        const struct membership_member *member = &m->members[i];
        for (uint32_t k = 0; k < member->peer.count && member->id != except_id; k++) {
            if (strcmp(member->peer.urls[k], url) == 0)
                return true;
        }
    }
    return false;
}

static enum etcd_error urls_check(const struct membership *m, const struct member_change *change)
{
    const struct membership_urls *urls = &change->peer;
    if (urls->count == 0 || urls->count > MEMBERSHIP_URLS_MAX)
        return ETCD_E_MEMBER_BAD_URLS;
    for (uint32_t i = 0; i < urls->count; i++) {
        struct addr_url parsed;
        const char *why = NULL;
        struct slice text = slice_of_text(urls->urls[i]);
        if (text.size > MEMBERSHIP_URL_BYTES_MAX || !addr_parse_url(text, &parsed, &why) ||
            !addr_suits_peers(&parsed))
            return ETCD_E_MEMBER_BAD_URLS;
    }
    for (uint32_t i = 0; i < urls->count; i++) {
        if (url_is_used(m, urls->urls[i], change->id))
            return ETCD_E_PEER_URL_EXIST;
    }
    return ETCD_OK;
}

/* Each replacement adds a voter and removes one, which fails if another has removed it first. */
static bool is_being_replaced(const struct membership *m, uint64_t id)
{
    for (uint32_t i = 0; i < m->member_count; i++)
        if (m->members[i].replaces == id || (m->members[i].id == id && m->members[i].replaces != 0))
            return true;
    return false;
}

static bool is_banned(const struct membership *m, const struct member_change *change)
{
    const struct membership_member *old = membership_by_id(m, change->replaces);
    return bans_exclude(&m->bans, (struct applicant){ .peer = &change->peer,
                                                      .replaces = old ? old->name : NULL,
                                                      .added_ms = change->added_ms });
}

static enum etcd_error member_add(struct membership *m, const struct member_change *change,
                                  unsigned role)
{
    if (membership_by_id(m, change->id) || membership_is_removed(m, change->id))
        return ETCD_E_MEMBER_EXIST;
    enum etcd_error error = urls_check(m, change);
    if (error != ETCD_OK)
        return error;
    /* Another change may have replaced it while this one was queued. */
    if (change->replaces != 0 && change->succeeds == 0 && !membership_by_id(m, change->replaces))
        return ETCD_E_MEMBER_NOT_FOUND;
    if (change->replaces != 0 && is_being_replaced(m, change->replaces))
        return ETCD_E_REPLACEMENT_PENDING;
    /* The member that the node has asked may not have applied the removal. */
    if (change->is_self_joined && is_banned(m, change))
        return ETCD_E_MEMBER_BANNED;
    bans_lift(&m->bans, &change->peer);
    struct membership_member member = {
        .id = change->id,
        .name = change->name ? change->name : "",
        .peer = change->peer,
        .roles = role,
        .auto_promote = change->auto_promote,
        .replaces = change->replaces,
        .is_self_joined = change->is_self_joined,
        .was_spare = change->is_by_spare,
    };
    for (uint32_t i = 0; i < m->member_count && change->succeeds != 0; i++)
        if (m->members[i].replaces == change->succeeds)
            m->members[i].replaces = change->id;
    return error_of(membership_put(m, &member));
}

static enum etcd_error member_remove(struct membership *m, const struct member_change *change)
{
    const struct membership_member *known = membership_by_id(m, change->id);
    if (known && change->type == MEMBER_REMOVE)
        bans_add(&m->bans, known, change->removed_ms, change->is_by_spare);
    return membership_remove(m, change->id) ? ETCD_OK : ETCD_E_MEMBER_NOT_FOUND;
}

static enum etcd_error role_set(struct membership *m, uint64_t id, unsigned from, unsigned to,
                                enum etcd_error otherwise)
{
    const struct membership_member *known = membership_by_id(m, id);
    if (!known)
        return ETCD_E_MEMBER_NOT_FOUND;
    if (known->roles != from)
        return otherwise;
    struct membership_member member = *known;
    member.roles = to;
    member.auto_promote = AUTO_PROMOTE_NO;
    member.replaces = 0;
    member.is_self_joined = member.was_spare = false;
    return error_of(membership_put(m, &member));
}

static enum etcd_error urls_set(struct membership *m, const struct member_change *change)
{
    const struct membership_member *known = membership_by_id(m, change->id);
    if (!known)
        return ETCD_E_MEMBER_NOT_FOUND;
    enum etcd_error error = urls_check(m, change);
    if (error != ETCD_OK)
        return error;
    struct membership_member member = *known;
    member.peer = change->peer;
    bans_lift(&m->bans, &change->peer);
    return error_of(membership_put(m, &member));
}

/* Of two copies that ask to move, only the first succeeds. */
static enum etcd_error member_move(struct membership *m, const struct member_change *change)
{
    enum etcd_error error = urls_set(m, change);
    if (error != ETCD_OK)
        return error;
    struct membership_member member = *membership_by_id(m, change->id);
    if (member.generation >= change->generation)
        return ETCD_E_MEMBER_NOT_FOUND;
    member.generation = change->generation;
    if (member.roles == RAFT_VOTER && !change->keeps_role) {
        member.auto_promote = AUTO_PROMOTE_HIDDEN;
        member.roles = RAFT_LEARNER;
    }
    return error_of(membership_put(m, &member));
}

static enum etcd_error maintenance_set(struct membership *m, const struct member_change *change)
{
    const struct membership_member *known = membership_by_id(m, change->id);
    if (!known)
        return ETCD_E_MEMBER_NOT_FOUND;
    struct membership_member member = *known;
    member.is_in_maintenance = change->is_in_maintenance;
    return error_of(membership_put(m, &member));
}

static enum etcd_error witness_want(struct membership *m)
{
    if (!m->wants_witness && !membership_can_tie(m))
        return ETCD_E_WITNESS_VOTERS;
    m->wants_witness = true;
    return ETCD_OK;
}

static enum etcd_error witness_remove(struct membership *m)
{
    m->witness = (struct raft_member){ 0 };
    m->wants_witness = false;
    m->former_witness = 0;
    return ETCD_OK;
}

static enum etcd_error witness_add(struct membership *m, uint64_t id)
{
    if (!membership_needs_witness(m))
        return ETCD_E_WITNESS_UNWANTED;
    m->witness = (struct raft_member){ id, RAFT_VOTER };
    return ETCD_OK;
}

static enum etcd_error change_one(struct membership *m, const struct member_change *change)
{
    switch (change->type) {
    case MEMBER_ADD_LEARNER:
        return member_add(m, change, RAFT_LEARNER);
    case MEMBER_ADD_VOTER:
        return member_add(m, change, RAFT_VOTER);
    case MEMBER_PROMOTE:
        return role_set(m, change->id, RAFT_LEARNER, RAFT_VOTER, ETCD_E_MEMBER_NOT_LEARNER);
    case MEMBER_DEMOTE:
        return role_set(m, change->id, RAFT_VOTER, RAFT_LEARNER, ETCD_E_MEMBER_NOT_FOUND);
    case MEMBER_REMOVE:
    case MEMBER_DROP:
        return member_remove(m, change);
    case MEMBER_SET_PEER_URLS:
        return urls_set(m, change);
    case MEMBER_MOVE:
        return member_move(m, change);
    case MEMBER_SET_MAINTENANCE:
        return maintenance_set(m, change);
    case MEMBER_WANT_WITNESS:
        return witness_want(m);
    case MEMBER_REMOVE_WITNESS:
        return witness_remove(m);
    case MEMBER_ADD_WITNESS:
        return witness_add(m, change->id);
    case MEMBER_FORGET_WITNESS:
        m->former_witness = 0;
        return ETCD_OK;
    }
    return ETCD_E_MEMBER_NOT_FOUND;
}

/* ---- joint consensus ---- */

static unsigned roles_of(const struct membership *m, uint64_t id)
{
    const struct membership_member *member = membership_by_id(m, id);
    return member ? member->roles : 0;
}

/* Counts the voters of `a`, including its witness, that are not voters in `b`. */
static uint32_t voters_not_in(const struct membership *a, const struct membership *b)
{
    bool has_same_witness = a->witness.id == b->witness.id && (b->witness.roles & RAFT_VOTER);
    uint32_t count = (a->witness.roles & RAFT_VOTER) && !has_same_witness;
    for (uint32_t i = 0; i < a->member_count; i++)
        count +=
            (a->members[i].roles & RAFT_VOTER) && !(roles_of(b, a->members[i].id) & RAFT_VOTER);
    return count;
}

static uint32_t count_of(const struct membership *m, unsigned roles)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < m->member_count; i++)
        count += (m->members[i].roles & roles) != 0;
    return count;
}

bool membership_shows_as_voter(const struct membership_member *member)
{
    return (member->roles & RAFT_VOTER) || member->auto_promote == AUTO_PROMOTE_HIDDEN;
}

/* --max-learners must not keep a failed member from being replaced. */
static uint32_t learners_shown(const struct membership *m)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < m->member_count; i++)
        count += membership_is_shown_as_learner(&m->members[i]) && m->members[i].replaces == 0;
    return count;
}

/* Makes the target the new half of a joint membership. Current voters keep their vote until the
 * joint membership is left. */
static enum etcd_error make_joint(const struct membership *current, struct membership *target)
{
    if (current->witness.id != 0) {
        if (target->witness.id != 0 && target->witness.id != current->witness.id)
            return ETCD_E_WITNESS_UNWANTED;
        target->witness.id = current->witness.id;
        target->witness.roles |= RAFT_VOTER_OUTGOING;
    }
    for (uint32_t i = 0; i < current->member_count; i++) {
        const struct membership_member *old = &current->members[i];
        if (!(old->roles & RAFT_VOTER))
            continue;
        const struct membership_member *kept = membership_by_id(target, old->id);
        struct membership_member member = kept ? *kept : *old;
        member.roles = kept ? kept->roles | RAFT_VOTER_OUTGOING : (unsigned)RAFT_VOTER_OUTGOING;
        membership_forget_removed(target, old->id); /* not removed until then */
        enum etcd_error error = error_of(membership_put(target, &member));
        if (error != ETCD_OK)
            return error;
    }
    return ETCD_OK;
}

static enum etcd_error change_all(const struct membership *current,
                                  const struct member_change *changes, size_t change_count,
                                  uint32_t learners_max, struct membership *target)
{
    enum etcd_error error = ETCD_OK;
    for (size_t i = 0; i < change_count && error == ETCD_OK; i++)
        error = change_one(target, &changes[i]);
    if (error != ETCD_OK)
        return error;
    uint32_t learners = learners_shown(target);
    if (learners > learners_max && learners > learners_shown(current))
        return ETCD_E_TOO_MANY_LEARNERS;
    if (count_of(target, RAFT_VOTER) == 0)
        return ETCD_E_NOT_ENOUGH_STARTED;
    if (!membership_can_tie(target)) /* it would only raise the quorum */
        target->witness = (struct raft_member){ 0 };
    if (voters_not_in(current, target) + voters_not_in(target, current) <= 1)
        return ETCD_OK;
    return make_joint(current, target);
}

enum etcd_error membership_change(const struct membership *current,
                                  const struct member_change *changes, size_t change_count,
                                  uint32_t learners_max, struct membership *ret_next)
{
    ASSERT(!membership_is_joint(current));
    struct membership target;
    membership_init(&target);
    enum etcd_error error = error_of(membership_copy(&target, current));
    if (error == ETCD_OK)
        error = change_all(current, changes, change_count, learners_max, &target);
    if (error != ETCD_OK) {
        membership_done(&target);
        return error;
    }
    membership_done(ret_next);
    *ret_next = target;
    return ETCD_OK;
}

enum membership_err membership_leave_joint(const struct membership *joint,
                                           struct membership *ret_next)
{
    struct membership result;
    membership_init(&result);
    enum membership_err err = membership_copy(&result, joint);
    result.witness.roles &= RAFT_VOTER;
    if (result.witness.roles == 0)
        result.witness.id = 0;
    for (uint32_t i = 0; err == MEMBERSHIP_OK && i < joint->member_count; i++) {
        unsigned roles = joint->members[i].roles & ~(unsigned)RAFT_VOTER_OUTGOING;
        struct membership_member member = joint->members[i];
        member.roles = roles;
        if (roles == 0)
            membership_remove(&result, member.id);
        else
            err = membership_put(&result, &member);
    }
    if (err != MEMBERSHIP_OK) {
        membership_done(&result);
        return err;
    }
    membership_done(ret_next);
    *ret_next = result;
    return MEMBERSHIP_OK;
}

enum membership_err membership_restored(const struct membership *archived,
                                        struct membership *ret_next)
{
    enum membership_err err = membership_leave_joint(archived, ret_next);
    if (err != MEMBERSHIP_OK)
        return err;
    ret_next->config_index = 0;
    for (uint32_t i = 0; i < ret_next->member_count; i++) {
        ret_next->members[i].has_incarnation = ret_next->members[i].is_from_etcd = false;
        ret_next->members[i].generation = 0;
        ret_next->members[i].unarchived_index = 0;
    }
    return MEMBERSHIP_OK;
}

/* ---- safety checks ---- */

static bool is_voter_to_etcd(const struct membership_member *member)
{
    return membership_shows_as_voter(member) && !member->is_self_joined;
}

static uint32_t shown_not_in(const struct membership *a, const struct membership *b)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < a->member_count; i++) {
        const struct membership_member *other = membership_by_id(b, a->members[i].id);
        count += is_voter_to_etcd(&a->members[i]) && !(other && membership_shows_as_voter(other));
    }
    return count;
}

static uint32_t voters_shown(const struct membership *m)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < m->member_count; i++)
        count += is_voter_to_etcd(&m->members[i]);
    return count;
}

static bool is_voter(const struct membership_member *member)
{
    return member->roles & RAFT_VOTER;
}

/* Checks that a majority of the members that `counts` selects has started and is reachable. */
static enum etcd_error majority_check(const struct membership *m,
                                      bool (*counts)(const struct membership_member *),
                                      bool (*is_active)(void *owner, uint64_t id), void *owner)
{
    uint32_t voters = (m->witness.roles & RAFT_VOTER) != 0;
    uint32_t started = voters;
    uint32_t active = voters > 0 && is_active(owner, m->witness.id);
    for (uint32_t i = 0; i < m->member_count; i++) {
        const struct membership_member *member = &m->members[i];
        if (!counts(member))
            continue;
        voters++;
        started += member->has_incarnation;
        active += member->has_incarnation && is_active(owner, member->id);
    }
    if (started < voters / 2 + 1)
        return ETCD_E_NOT_ENOUGH_STARTED;
    return active < voters / 2 + 1 ? ETCD_E_UNHEALTHY : ETCD_OK;
}

enum etcd_error membership_change_is_safe(const struct membership *current,
                                          const struct membership *next, size_t change_count,
                                          bool (*is_active)(void *owner, uint64_t id), void *owner)
{
    enum etcd_error error = ETCD_OK;
    /* etcd allows a single-member cluster to add a second voter. Here that is safe, because the new
     * member votes only once it has caught up. */
    bool is_second = voters_shown(current) == 1 && voters_shown(next) == 2;
    /* etcd has no witness, and makes one change at a time. */
    bool etcd_has_result = !current->wants_witness && change_count == 1;
    if (!is_second && etcd_has_result &&
        shown_not_in(next, current) + shown_not_in(current, next) > 0)
        error = majority_check(next, is_voter_to_etcd, is_active, owner);
    if (error == ETCD_OK && voters_not_in(next, current) + voters_not_in(current, next) > 0)
        error = majority_check(next, is_voter, is_active, owner);
    return error;
}

/* ---- waiting for the archive ---- */

/* Returns the entry that the archive needs to list exactly these URLs, or 0 if it has it. */
static uint64_t needed_index(const struct membership *current, const struct membership_urls *peer,
                             uint64_t index)
{
    const struct membership_member *known = membership_by_peer_urls(current, peer);
    if (!known || known->peer.count != peer->count)
        return index;
    for (uint32_t i = 0; i < peer->count; i++)
        if (strcmp(known->peer.urls[i], peer->urls[i]) != 0)
            return index;
    return known->unarchived_index;
}

enum etcd_error membership_change_is_archived(const struct membership *current,
                                              struct membership *next, uint64_t index,
                                              uint64_t archived_index)
{
    uint32_t moved_count = 0;
    for (uint32_t i = 0; i < next->member_count; i++) {
        struct membership_member *member = &next->members[i];
        uint64_t needed = needed_index(current, &member->peer, index);
        bool was_voter = (roles_of(current, member->id) & RAFT_VOTER) || member->generation > 0;
        member->unarchived_index = needed > archived_index ? needed : 0;
        if (member->unarchived_index != 0 && (member->roles & RAFT_VOTER) &&
            (!was_voter || ++moved_count > 1))
            return ETCD_E_MEMBER_UNARCHIVED;
    }
    return ETCD_OK;
}

/* ---- applying a configuration entry ---- */

static void attributes_preserve(struct membership_member *member,
                                const struct membership_member *known)
{
    if (known->name[0] != '\0')
        member->name = known->name;
    if (known->client.count > 0)
        member->client = known->client;
    if (!known->has_incarnation)
        return;
    member->has_incarnation = true;
    memcpy(member->incarnation, known->incarnation, sizeof member->incarnation);
}

enum membership_err membership_apply(struct membership *m, struct slice payload, uint64_t index)
{
    struct membership result;
    membership_init(&result);
    enum membership_err err = membership_decode(&result, payload);
    bool begins_cluster = result.begins_cluster;
    for (uint32_t i = 0; err == MEMBERSHIP_OK && i < result.member_count; i++) {
        struct membership_member member = result.members[i];
        const struct membership_member *known = membership_by_id(m, member.id);
        if (!known)
            continue;
        attributes_preserve(&member, known);
        err = membership_put(&result, &member);
    }
    if (err != MEMBERSHIP_OK) {
        membership_done(&result);
        return err;
    }
    result.config_index = index;
    result.begins_cluster = begins_cluster;
    membership_done(m);
    *m = result;
    return MEMBERSHIP_OK;
}
