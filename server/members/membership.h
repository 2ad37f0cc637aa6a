/* membership.h: the members of the cluster, and the first list of them from --initial-cluster.
 *
 * A value. Encoded as holdfastpb.Membership, it is the payload of a RAFT_ENTRY_CONFIG and is kept
 * in the store. Ids follow etcd's scheme with another hash: a member's id is the hash of its sorted
 * peer URLs and the cluster's token; the cluster's id is the hash of the sorted member ids.
 *
 * Owner:    the caller; texts live in the membership until it is changed or done.
 * Thread:   the owner's. membership_check_own may resolve names, so call it before the loop runs.
 * Bounds:   RAFT_MEMBERS_MAX members, MEMBERSHIP_URLS_MAX URLs of each kind, lengths below.
 * Errors:   as listed; `error` names the member or URL, in etcd's words where etcd has them. */
#ifndef SERVER_MEMBERS_MEMBERSHIP_H
#define SERVER_MEMBERS_MEMBERSHIP_H

#include "base/arena.h"
#include "base/assert.h"
#include "base/error.h"
#include "raft/types.h"

enum {
    MEMBERSHIP_URLS_MAX = 16,
    MEMBERSHIP_NAME_BYTES_MAX = 128,
    MEMBERSHIP_ZONE_BYTES_MAX = 64,
    MEMBERSHIP_PRIORITY_MAX = 1000,
    MEMBERSHIP_URL_BYTES_MAX = 300,
    MEMBERSHIP_INCARNATION_BYTES = 16,
    MEMBERSHIP_HASH_BYTES = 8,
    MEMBERSHIP_REMOVED_MAX = 64, /* removed ids that are remembered */
};

#define MEMBERSHIP_ERRORS(X)                                               \
    X(MEMBERSHIP_OK, "ok")                                                 \
    X(MEMBERSHIP_E_NOMEM, "out of memory")                                 \
    X(MEMBERSHIP_E_BOUNDS, "too many members or URLs, or one is too long") \
    X(MEMBERSHIP_E_TEXT, "not a list of members")                          \
    X(MEMBERSHIP_E_MISMATCH, "the flags contradict each other")            \
    X(MEMBERSHIP_E_MALFORMED, "an encoded membership that is none")

#define MEMBERSHIP_ENUM_ENTRY(name, text) name,
enum membership_err { MEMBERSHIP_ERRORS(MEMBERSHIP_ENUM_ENTRY) };
#undef MEMBERSHIP_ENUM_ENTRY

const char *membership_strerror(enum membership_err err);

struct membership_urls {
    uint32_t count;
    const char *urls[MEMBERSHIP_URLS_MAX]; /* sorted by strcmp when made by this module */
};

/* What happens to a learner once it has caught up. */
enum member_aim {
    MEMBER_AIM_NONE,
    MEMBER_AIM_VOTER,    /* the leader promotes it */
    MEMBER_AIM_AS_VOTER, /* the leader promotes it; clients added it as a voter and see one */
};

struct membership_member {
    uint64_t id; /* not 0 */
    const char *name;
    struct membership_urls peer;
    struct membership_urls client;
    bool has_incarnation;
    uint8_t incarnation[MEMBERSHIP_INCARNATION_BYTES]; /* incarnation of its data directory (I7a) */
    unsigned roles;                                    /* bits of enum raft_member_role; not 0 */
    enum member_aim aim;                               /* for a learner */
    uint64_t replaces; /* removed in the step that promotes this member; 0: none */
    const char *zone;  /* NULL and "": none */
    uint32_t leader_priority;
    bool is_in_maintenance; /* an operator works on it: it must not lead and is not replaced */
};

struct membership {
    uint64_t config_index; /* index of the entry that made this membership; 0: initial cluster */
    bool begins_cluster;   /* that entry: a standby has taken over. A copy does not say so */
    uint32_t member_count;
    struct membership_member members[RAFT_MEMBERS_MAX]; /* sorted by id, ascending */
    uint32_t removed_count;
    uint64_t removed_ids[MEMBERSHIP_REMOVED_MAX]; /* oldest first; none of them is a member */
    struct arena texts;
};

/* Makes an empty membership. */
void membership_init(struct membership *m);
void membership_done(struct membership *m);

/* Adds a member, or replaces the one with its id. Everything is copied; `member` may be one of m's
 * own. Unchanged on error. */
enum membership_err membership_put(struct membership *m, const struct membership_member *member)
    MUST_USE;

/* False when there is no such member. The id is remembered as removed; when too many are
 * remembered, the oldest one is forgotten. */
bool membership_remove(struct membership *m, uint64_t id);
bool membership_is_removed(const struct membership *m, uint64_t id);

/* `to` must be initialised, and is unchanged on error. */
enum membership_err membership_copy(struct membership *to, const struct membership *from) MUST_USE;

/* NULL when there is none. */
const struct membership_member *membership_by_id(const struct membership *m, uint64_t id);
const struct membership_member *membership_by_name(const struct membership *m, const char *name);

bool membership_is_joint(const struct membership *m);

/* Whether clients see the member as a learner. A learner that was added as a voter is shown as a
 * voter, although it gets its vote only when it has caught up. */
bool membership_is_shown_as_learner(const struct membership_member *member);

struct raft_config membership_to_raft_config(const struct membership *m);

/* The encoding lives in the arena. False when the arena is full. */
bool membership_encode(const struct membership *m, struct arena *a, struct slice *ret_bytes);

/* `m` must be initialised, and is unchanged on error. */
enum membership_err membership_decode(struct membership *m, struct slice bytes) MUST_USE;

/* ---- the initial cluster ---- */

/* Parses --initial-cluster ("n1=http://a:1,n2=http://b:2"; a name may repeat for more URLs) and
 * --initial-cluster-token. All members are voters without an incarnation. `m` as in
 * membership_decode. */
enum membership_err membership_parse_initial(struct membership *m, const char *text,
                                             const char *token, struct error *error) MUST_USE;

/* Checks that --initial-cluster names this member with the URLs of
 * --initial-advertise-peer-urls. */
enum membership_err membership_check_own(const struct membership *m, const char *name,
                                         const char *advertise_peer_urls, struct error *error)
    MUST_USE;

/* The id of a new member, never 0. A member that is added later uses a salt as well. The URLs must
 * be in strcmp's order. */
uint64_t membership_member_id(const struct membership_urls *peer, const char *token, uint64_t salt);

/* Computed from the members' ids; never 0. */
uint64_t membership_cluster_id(const struct membership *m);

/* Equal exactly when ids and URLs are equal; initial members compare this hash when they meet.
 * Names may differ: with --discovery-srv, a member learns the others' names only from them. */
void membership_initial_hash(const struct membership *m, uint8_t ret_hash[MEMBERSHIP_HASH_BYTES]);

#endif
