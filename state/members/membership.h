/* membership.h: the cluster's membership, and parsing of --initial-cluster.
 *
 * A value type. Encoded as holdfastpb.Membership, it is the payload of a RAFT_ENTRY_CONFIG and is
 * kept in the store. The initial IDs are the ones that etcd derives from the same flags: a member's
 * ID is the SHA-1 of its sorted peer URLs and the cluster token, and the cluster's ID is the SHA-1
 * of the sorted member IDs. *Native* member IDs follow the same scheme with XXH3. Added members and
 * promoted standbys get those.
 *
 * Owner:    the caller; strings are valid until the membership is changed or freed.
 * Thread:   the owner's. membership_check_own may resolve names, so never call it on the loop.
 * Bounds:   RAFT_MEMBERS_MAX members, MEMBERSHIP_URLS_MAX URLs of each kind, and the lengths below.
 * Errors:   as listed; `error` names the member or URL, using etcd's wording where it exists. */
#ifndef STATE_MEMBERS_MEMBERSHIP_H
#define STATE_MEMBERS_MEMBERSHIP_H

#include "base/arena.h"
#include "base/assert.h"
#include "base/error.h"
#include "raft/types.h"
#include "state/members/ban.h"

enum {
    MEMBERSHIP_URLS_MAX = 16,
    MEMBERSHIP_NAME_BYTES_MAX = 1024,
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
    X(MEMBERSHIP_E_TEXT, "invalid member list")                            \
    X(MEMBERSHIP_E_MISMATCH, "conflicting flags")                          \
    X(MEMBERSHIP_E_MALFORMED, "malformed membership encoding")

enum membership_err { MEMBERSHIP_ERRORS(ERROR_CONSTANT) };

const char *membership_strerror(enum membership_err err);

struct membership_urls {
    uint32_t count;
    const char *urls[MEMBERSHIP_URLS_MAX]; /* sorted by strcmp if built by this module */
};

/* What happens to a learner once it has caught up. */
enum auto_promote {
    AUTO_PROMOTE_NO,
    AUTO_PROMOTE_YES,    /* the leader promotes it */
    AUTO_PROMOTE_HIDDEN, /* as above, but it was added as a voter and is shown as one */
};

struct membership_member {
    uint64_t id; /* not 0 */
    const char *name;
    struct membership_urls peer;
    struct membership_urls client;
    bool has_incarnation;
    uint8_t incarnation[MEMBERSHIP_INCARNATION_BYTES]; /* incarnation of its data directory (I7a) */
    uint32_t generation;                               /* of it; MEMBER_MOVE begins the next */
    unsigned roles;                                    /* bits of enum raft_member_role; not 0 */
    enum auto_promote auto_promote;                    /* for a learner */
    uint64_t replaces;   /* removed in the step that promotes this member; 0: none */
    bool is_self_joined; /* a learner that was added at its own request, and not by an operator */
    bool was_spare;      /* a learner that the leader has chosen among the spares */
    const char *zone;    /* NULL and "": none */
    uint32_t leader_priority;
    bool is_in_maintenance;    /* under maintenance: must not lead or be replaced */
    bool is_from_etcd;         /* it was a member when the cluster was converted */
    uint64_t unarchived_index; /* see membership_change_is_archived; 0: none */
};

struct membership {
    uint64_t config_index; /* index of the entry that created it; 0: initial cluster */
    bool begins_cluster;   /* that entry promoted a standby; not preserved by copying */
    uint32_t member_count;
    struct membership_member members[RAFT_MEMBERS_MAX]; /* sorted by id, ascending */
    uint32_t removed_count;
    uint64_t removed_ids[MEMBERSHIP_REMOVED_MAX]; /* oldest first; none of them is a member */
    struct bans bans;
    struct raft_member witness; /* as in raft_config; clients never see it as a member */
    bool wants_witness;         /* the leader adds one whenever membership_needs_witness */
    uint64_t former_witness;    /* of the cluster's predecessor, to be closed; 0: none */
    struct arena texts;
};

/* Initialises an empty membership. */
void membership_init(struct membership *m);
void membership_done(struct membership *m);

/* Adds a member, or replaces the one with the same ID. Everything is copied, and `member` may point
 * into `m`. On error, `m` is unchanged. */
enum membership_err membership_put(struct membership *m, const struct membership_member *member)
    MUST_USE;

bool membership_urls_overlap(const struct membership_urls *x, const struct membership_urls *y);

/* Removes a member, or returns false if there is none with this ID. The last MEMBERSHIP_REMOVED_MAX
 * removed IDs are remembered. */
bool membership_remove(struct membership *m, uint64_t id);
bool membership_is_removed(const struct membership *m, uint64_t id);
void membership_forget_removed(struct membership *m, uint64_t id);

/* `to` must be initialised, and is unchanged on error. */
enum membership_err membership_copy(struct membership *to, const struct membership *from) MUST_USE;

/* Return NULL if there is no such member. */
const struct membership_member *membership_by_id(const struct membership *m, uint64_t id);
const struct membership_member *membership_by_name(const struct membership *m, const char *name);
const struct membership_member *membership_by_peer_urls(const struct membership *m,
                                                        const struct membership_urls *any_of);

bool membership_is_joint(const struct membership *m);

/* Whether the member has no recorded disk, but may have voted with one that comes from etcd. No
 * other disk may then take its ID (I7a). */
bool membership_awaits_conversion(const struct membership *m, uint64_t id);

/* Whether the number of voters is even, which is when a witness adds fault tolerance. */
bool membership_can_tie(const struct membership *m);

/* Whether a witness should be added now. */
bool membership_needs_witness(const struct membership *m);

/* For a cluster that succeeds the one of `before`, which may be `m` itself. It must not share the
 * witness with the old members, so its leader closes that one and adds another. It keeps the bans,
 * except those on its own members. */
void membership_inherit(struct membership *m, const struct membership *before);

/* Whether clients see the member as a learner. A learner that was added as a voter is shown as a
 * voter, although it votes only once it has caught up. */
bool membership_is_shown_as_learner(const struct membership_member *member);

struct raft_config membership_to_raft_config(const struct membership *m);

/* Encodes the membership in the arena. Returns false if the arena is full. */
bool membership_encode(const struct membership *m, struct arena *a, struct slice *ret_bytes);

/* `m` must be initialised, and is unchanged on error. */
enum membership_err membership_decode(struct membership *m, struct slice bytes) MUST_USE;

/* ---- the initial cluster ---- */

/* Parses --initial-cluster ("n1=http://a:1,n2=http://b:2"; repeat a name to give it more URLs) and
 * --initial-cluster-token. All members are voters without an incarnation. `m` is treated as in
 * membership_decode. */
enum membership_err membership_parse_initial(struct membership *m, const char *text,
                                             const char *token, struct error *error) MUST_USE;

/* Like etcd, treats a name and its address as equal. Blocks while it resolves them. */
bool membership_url_is_same(const char *a, const char *b);

/* Checks that --initial-cluster names this member with the URLs of
 * --initial-advertise-peer-urls. */
enum membership_err membership_check_own(const struct membership *m, const char *name,
                                         const char *advertise_peer_urls, struct error *error)
    MUST_USE;

/* Copies the result of membership_parse_initial, and gives the members native IDs. `to` must be
 * initialised and empty. */
enum membership_err membership_copy_native(struct membership *to, const struct membership *from,
                                           const char *token) MUST_USE;

/* Computes a native member ID, which is never 0. Members added after bootstrap use a salt. The URLs
 * must be sorted by strcmp. */
uint64_t membership_member_id(const struct membership_urls *peer, const char *token, uint64_t salt);

/* Computes an ID that no member of the cluster has ever had. It is the same on all members, so a
 * node is added only once, however often it asks. */
uint64_t membership_joiner_id(const struct membership *m, const struct membership_urls *peer,
                              const char *name, uint64_t cluster_id);

/* Computes the cluster ID from the member IDs; never 0. */
uint64_t membership_cluster_id(const struct membership *m);

/* Hashes the IDs and peer URLs, for initial members to compare when they connect. Names are
 * excluded: with --discovery-srv, a member learns its peers' names only from them. */
void membership_initial_hash(const struct membership *m, uint8_t ret_hash[MEMBERSHIP_HASH_BYTES]);

#endif
