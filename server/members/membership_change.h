/* membership_change.h: from one membership to the next: which changes are allowed, and in which
 * steps.
 *
 * A change consists of any number of adds, removes, promotions and demotions. When the voters
 * differ by at most one, it takes one step (thesis §4.1). Otherwise it takes two: a joint
 * membership, in which both sets of voters decide, and then the membership that leaves it (Raft §6,
 * thesis §4.3).
 *
 * Pure.
 * Owner:    the caller; results are init'ed memberships of their own.
 * Thread:   any.
 * Bounds:   RAFT_MEMBERS_MAX members, both halves of a joint membership counted.
 * Errors:   etcd's, with its texts (etcd: server/etcdserver/server.go, api/membership/cluster.go).
 */
#ifndef SERVER_MEMBERS_MEMBERSHIP_CHANGE_H
#define SERVER_MEMBERS_MEMBERSHIP_CHANGE_H

#include "proto/etcd_error.h"
#include "server/members/membership.h"

enum member_change_type {
    MEMBER_ADD_LEARNER,
    MEMBER_ADD_VOTER,
    MEMBER_PROMOTE, /* a learner to a voter */
    MEMBER_DEMOTE,  /* a voter to a learner */
    MEMBER_REMOVE,
    MEMBER_SET_PEER_URLS,
    MEMBER_SET_MAINTENANCE,
};

struct member_change {
    enum member_change_type type;
    uint64_t id;                 /* not 0 */
    struct membership_urls peer; /* for adds and MEMBER_SET_PEER_URLS */
    enum member_aim aim;         /* for MEMBER_ADD_LEARNER */
    uint64_t replaces;           /* for MEMBER_ADD_LEARNER with an aim; 0: none */
    bool is_in_maintenance;      /* for MEMBER_SET_MAINTENANCE */
};

/* Applies the changes, one after the other, to `present`, which must not be joint. *ret_next is
 * init'ed, and unchanged on error. */
enum etcd_error membership_change(const struct membership *present,
                                  const struct member_change *changes, size_t change_count,
                                  uint32_t learners_max, struct membership *ret_next) MUST_USE;

/* Makes the membership that follows a joint one: members that were only in the old half are
 * gone. */
enum membership_err membership_leave_joint(const struct membership *joint,
                                           struct membership *ret_next) MUST_USE;

/* Checks that a majority of the future voters has been started and can be reached: a change that
 * leaves the cluster without such a majority stops it for good. Members that will be promoted
 * automatically count as voters, so that the answers are etcd's. is_active is called for each
 * future voter. */
enum etcd_error membership_change_is_safe(const struct membership *present,
                                          const struct membership *next,
                                          bool (*is_active)(void *owner, uint64_t id), void *owner)
    MUST_USE;

/* Applies a RAFT_ENTRY_CONFIG, which is an encoded membership, to the membership that the entries
 * before it made. The entry decides who is a member, in which role and at which URLs. What members
 * have reported about themselves (name, client URLs, disk) is kept when it is known here. */
enum membership_err membership_apply(struct membership *m, struct slice payload, uint64_t index)
    MUST_USE;

#endif
