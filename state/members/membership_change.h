/* membership_change.h: validates membership changes and computes their steps.
 *
 * A change consists of any number of additions, removals, promotions and demotions. If the voters
 * differ by at most one, it takes a single step (thesis §4.1). Otherwise it takes two: a joint
 * membership, which needs a quorum in both sets of voters, and then the final membership (Raft §6,
 * thesis §4.3).
 *
 * The witness counts as a voter. It needs two other voters (raft/types.h), so a change that leaves
 * only one also removes the witness, which is still wanted afterwards.
 *
 * Pure functions.
 *
 * Owner:    the caller, who initialises the memberships that receive results.
 * Thread:   any.
 * Bounds:   RAFT_MEMBERS_MAX members, counting both halves of a joint membership.
 * Errors:   etcd's codes and texts (etcd: server/etcdserver/server.go,
 *           api/membership/cluster.go). */
#ifndef STATE_MEMBERS_MEMBERSHIP_CHANGE_H
#define STATE_MEMBERS_MEMBERSHIP_CHANGE_H

#include "proto/etcd_error.h"
#include "state/members/membership.h"

enum member_change_type {
    MEMBER_ADD_LEARNER,
    MEMBER_ADD_VOTER,
    MEMBER_PROMOTE, /* a learner to a voter */
    MEMBER_DEMOTE,  /* a voter to a learner */
    MEMBER_REMOVE,  /* and ban its peer URLs (ban.h) */
    MEMBER_SET_PEER_URLS,
    MEMBER_SET_MAINTENANCE,
    MEMBER_WANT_WITNESS,   /* ignores `id`; the leader then creates and adds one */
    MEMBER_REMOVE_WITNESS, /* ignores `id`; it is no longer wanted either */
    MEMBER_ADD_WITNESS,    /* only by the leader itself, which has stored its record 0 */
    MEMBER_FORGET_WITNESS, /* only by the leader itself, which has closed the former witness */
    MEMBER_MOVE,           /* only by the leader itself: new URLs and generation */
    MEMBER_DROP, /* only by the leader itself: a removal after which the node may return */
};

struct member_change {
    enum member_change_type type;
    uint64_t id;                    /* not 0 */
    struct membership_urls peer;    /* for adds, MEMBER_SET_PEER_URLS and MEMBER_MOVE */
    enum auto_promote auto_promote; /* for MEMBER_ADD_LEARNER */
    uint64_t replaces;              /* for a learner with auto_promote; 0: none */
    uint64_t succeeds; /* for adds: a removed member whose pending replacement now replaces this */
    const char *name;  /* with `succeeds`: that member's, which this one keeps; NULL: none */
    uint32_t generation; /* for MEMBER_MOVE: the one that it begins */
    bool keeps_role;     /* for MEMBER_MOVE, which otherwise makes the member a learner */
    bool is_self_joined; /* for a learner with auto_promote */
    uint64_t added_ms;   /* with is_self_joined: the node's --added-at */
    uint64_t removed_ms; /* for MEMBER_REMOVE: the current Unix time */
    bool is_by_spare;    /* for the addition and the removal by which a spare replaces a member */
    bool is_in_maintenance; /* for MEMBER_SET_MAINTENANCE */
};

/* Applies the changes in order to `current`, which must not be joint. *ret_next must be
 * initialised, and is unchanged on error. */
enum etcd_error membership_change(const struct membership *current,
                                  const struct member_change *changes, size_t change_count,
                                  uint32_t learners_max, struct membership *ret_next) MUST_USE;

/* Computes the membership that follows a joint one, by removing the members that are only in the
 * old half. */
enum membership_err membership_leave_joint(const struct membership *joint,
                                           struct membership *ret_next) MUST_USE;

/* Computes the membership with which the same members resume after all have lost their disks. They
 * keep their IDs and roles, and a joint change is completed. *ret_next must be initialised, and is
 * unchanged on error. */
enum membership_err membership_restored(const struct membership *archived,
                                        struct membership *ret_next) MUST_USE;

/* Whether clients see the member as a voter. This includes members that do not vote yet. */
bool membership_shows_as_voter(const struct membership_member *member);

/* Checks that a majority of the future voters has started and is reachable; a change that leaves no
 * such majority makes the cluster permanently unavailable. A learner that will be promoted does not
 * help, because its promotion needs that majority too. So that it accepts nothing that etcd would
 * reject, it also checks the members that clients see as voters, if there is a single change.
 * Self-joined learners are exempt from that, since etcd has none. */
enum etcd_error membership_change_is_safe(const struct membership *current,
                                          const struct membership *next, size_t change_count,
                                          bool (*is_active)(void *owner, uint64_t id), void *owner)
    MUST_USE;

/* An automatic restore proceeds once every archived peer URL responds with a blank disk. That only
 * proves that no voter has data if the archive knows the URLs of all voters. So this rejects a
 * change that gives a vote to a member whose URLs are not archived yet, with
 * ETCD_E_MEMBER_UNARCHIVED. A member that replaces another at the same URLs need not wait. A voter
 * cannot announce its new URLs before it moves, so voters move one at a time instead.
 *
 * The change will be entry `index`, and the archive can restore entries up to `archived_index`,
 * which is UINT64_MAX to disable the rule. Updates `unarchived_index` in the members of `next`. */
enum etcd_error membership_change_is_archived(const struct membership *current,
                                              struct membership *next, uint64_t index,
                                              uint64_t archived_index) MUST_USE;

/* Applies a RAFT_ENTRY_CONFIG, which is an encoded membership, to the current membership. The entry
 * determines the members, their roles and their peer URLs. Attributes that members have already
 * published (name, client URLs, disk) are preserved. */
enum membership_err membership_apply(struct membership *m, struct slice payload, uint64_t index)
    MUST_USE;

#endif
