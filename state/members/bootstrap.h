/* bootstrap.h: bootstraps a cluster from blank disks, exactly once (I7a).
 *
 * A blank disk must never vote under an existing member's identity: the old disk may have granted a
 * vote or stored an entry that the blank one lacks. The initial members therefore first agree on
 * the set S = { member -> incarnation of its disk }. Each makes S durable and announces it to the
 * others, and may vote only after it has received the same S from every disk in S. A disk that is
 * wiped later returns with an incarnation that is not in S, and is rejected.
 *
 * After that, the log defines the members and their disks, and bootstrap_on_members copies them
 * into the record. An added member starts on a blank disk with `joins`. It may vote once a formed
 * member sends it a record that names this disk.
 *
 * The record also keeps the cluster's origin, which the handshake needs before the log is replayed.
 *
 * Pure: events in, effects out; no clock, no I/O. The proof is in bootstrap.c. The caller must
 * ensure that:
 *   - its own incarnation is durable before the first Hello;
 *   - on_hello is called for every received Hello that passes all other checks, and a connection is
 *     ignored once a later Hello from the same member has arrived (rpc/peer/peer.h closes it);
 *   - announcements are sent only on connections whose Hello the peer has acknowledged, and are
 *     accepted only from connections whose Hello on_hello has accepted (rpc/peer/peer.h does both).
 *
 * Owner:    the caller (embedded); nothing to free. Returned slices and strings, including those in
 *           effects, are valid until the next call.
 * Thread:   the event loop.
 * Bounds:   RAFT_MEMBERS_MAX members; fixed size.
 * Errors:   malformed input from a peer is rejected (I9). */
#ifndef STATE_MEMBERS_BOOTSTRAP_H
#define STATE_MEMBERS_BOOTSTRAP_H

#include "base/assert.h"
#include "base/error.h"
#include "state/members/membership.h"

enum { BOOTSTRAP_BYTES_MAX = 1024, BOOTSTRAP_TEXT_BYTES = 512 };

#define BOOTSTRAP_ERRORS(X)                                                                   \
    X(BOOTSTRAP_OK, "ok")                                                                     \
    X(BOOTSTRAP_E_RECORD, "the bootstrap record in the data directory is damaged")            \
    X(BOOTSTRAP_E_DISK, "the bootstrap record in the data directory belongs to another disk") \
    X(BOOTSTRAP_E_MEMBERS,                                                                    \
      "--initial-cluster lists different members than when this data directory was created")  \
    X(BOOTSTRAP_E_OWN, "this member is not in the initial cluster")

enum bootstrap_err { BOOTSTRAP_ERRORS(ERROR_CONSTANT) };

const char *bootstrap_strerror(enum bootstrap_err err);

struct bootstrap_disk {
    uint64_t member;
    bool is_known;   /* false: its incarnation is not known yet */
    bool is_learner; /* from the log, once formed; a learner alone cannot restore lost data */
    uint8_t incarnation[MEMBERSHIP_INCARNATION_BYTES];
};

/* How the cluster began. A member that adopts another's record inherits it. */
struct bootstrap_origin {
    uint64_t history;  /* 0: not known yet */
    uint64_t began_ms; /* Unix time, on the clock of one initial member */
    uint64_t gives_up; /* the history that --start-over named; 0: none */
};

/* holdfastpb.Bootstrap */
struct bootstrap_record {
    bool formed;
    uint64_t index;                                /* log index, once formed; 0: initial */
    uint32_t count;                                /* 0: none */
    struct bootstrap_disk disks[RAFT_MEMBERS_MAX]; /* sorted by member, ascending */
    struct bootstrap_origin origin;
};

/* What a member last announced. */
struct bootstrap_announcement {
    bool any;
    struct bootstrap_record record;
};

struct bootstrap {
    uint64_t own_id;
    bool joins;
    bool is_held; /* until bootstrap_release */
    bool allows_majority;
    uint8_t initial_cluster_hash[MEMBERSHIP_HASH_BYTES];
    char names[RAFT_MEMBERS_MAX][MEMBERSHIP_NAME_BYTES_MAX + 1]; /* parallel to wanted.disks */
    struct bootstrap_record wanted;                              /* the newest known record */
    struct bootstrap_record saving;                              /* being written to disk */
    struct bootstrap_record durable;
    bool save_in_flight;
    struct bootstrap_announcement heard[RAFT_MEMBERS_MAX]; /* parallel to wanted.disks */
    uint8_t save_bytes[BOOTSTRAP_BYTES_MAX];
    uint8_t announce_bytes[BOOTSTRAP_BYTES_MAX];
    char text[BOOTSTRAP_TEXT_BYTES];
};

/* What the caller must do now. */
struct bootstrap_effects {
    bool save;        /* write save_bytes to the identity, then call bootstrap_on_saved */
    bool save_formed; /* the disk has then formed */
    struct slice save_bytes;
    bool announce_all;    /* send `announce` to every member whose link is up */
    uint64_t announce_to; /* send `announce` to this member only; 0: to none */
    struct slice announce;
    bool formed_now;   /* the node may vote from now on: call raft_set_may_vote */
    const char *fatal; /* if set, why this disk can never be this member */
};

struct bootstrap_options {
    uint64_t own_id;
    const uint8_t *incarnation;       /* of our disk, MEMBERSHIP_INCARNATION_BYTES; copied */
    const struct membership *initial; /* copied; may be empty if `saved` is not, or with `joins` */
    bool joins;                       /* this member was added to an existing cluster */
    struct slice saved;               /* identity.bootstrap; empty: none */
    /* Hash of the initial state if this blank member's store was restored from a snapshot, else 0.
     * Only members with equal hashes form a cluster. Otherwise a majority with empty stores could
     * elect a leader, and the others would lose their restored data. */
    uint64_t restored_hash;
    struct bootstrap_origin origin; /* unless `saved` has one */
    /* Save and announce nothing until bootstrap_release, so that no cluster can form with this
     * disk. Ignored if `saved` is not empty. */
    bool is_held;
};

/* *ret_effects may already request a save (single-member cluster) or set formed_now (restart). */
enum bootstrap_err bootstrap_open(struct bootstrap *f, const struct bootstrap_options *options,
                                  struct bootstrap_effects *ret_effects) MUST_USE;

void bootstrap_release(struct bootstrap *f, struct bootstrap_effects *ret_effects);

/* From now on, a majority of the initial members is enough to form the cluster. That is unsafe if
 * they may have lost the disks with which they formed one before. */
void bootstrap_allow_majority(struct bootstrap *f, struct bootstrap_effects *ret_effects);

/* Takes no further part in forming a cluster. The disk still adopts a formed record that names it.
 */
void bootstrap_hold(struct bootstrap *f);

/* Whether this disk has durably formed. */
bool bootstrap_is_formed(const struct bootstrap *f);

/* Counts this member and the other voters in a saved record, for a start that has only the identity
 * file. Returns 0 if the disk has not formed or the record is damaged. */
uint32_t bootstrap_voter_count(struct slice saved, uint64_t own_id);

/* Encodes the record of a disk that formed on its own: a standby (node/follow.h), which may later
 * be promoted. */
struct slice bootstrap_single(uint64_t member,
                              const uint8_t incarnation[MEMBERSHIP_INCARNATION_BYTES],
                              uint8_t bytes[BOOTSTRAP_BYTES_MAX]);

/* Updates the record from the membership as of `index`. Does nothing if this disk has not formed or
 * the record is already that recent. */
void bootstrap_on_members(struct bootstrap *f, const struct membership *members, uint64_t index,
                          struct bootstrap_effects *ret_effects);

/* Records the applied history ID. Does nothing if it is 0, or if this disk has not formed. */
void bootstrap_on_history(struct bootstrap *f, uint64_t history,
                          struct bootstrap_effects *ret_effects);

/* Returns the member's incarnation, or an empty slice unless a formed record names one. */
struct slice bootstrap_incarnation(const struct bootstrap *f, uint64_t member);

/* Returns the hash to send in our own Hello; empty once formed. */
struct slice bootstrap_hello_hash(const struct bootstrap *f);

/* Checks a member's Hello. Returns NULL if it is acceptable, and otherwise the reason, with
 * *ret_final set if the rejection is permanent for that disk. Once formed, members that are not in
 * the record are not checked. A joining member checks none. */
const char *bootstrap_on_hello(struct bootstrap *f, uint64_t member, const uint8_t *incarnation,
                               struct slice initial_cluster_hash, bool *ret_final,
                               struct bootstrap_effects *ret_effects);

/* Call when our own connection to a member has completed the handshake. */
void bootstrap_on_link_up(struct bootstrap *f, uint64_t member,
                          struct bootstrap_effects *ret_effects);

/* Processes an encoded holdfastpb.Bootstrap. Returns false if it is malformed or from another
 * cluster. */
bool bootstrap_on_announce(struct bootstrap *f, uint64_t member, struct slice bytes,
                           struct bootstrap_effects *ret_effects);

/* Call when a member has rejected our Hello; is_final is what its bootstrap_on_hello returned. */
void bootstrap_on_refused(struct bootstrap *f, uint64_t member, bool is_final,
                          struct bootstrap_effects *ret_effects);

/* Call when the save requested by effects.save is durable. At most one save is in flight. */
void bootstrap_on_saved(struct bootstrap *f, struct bootstrap_effects *ret_effects);

#endif
