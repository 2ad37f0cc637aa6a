/* formation.h: how blank disks become a cluster once, and only once (I7a).
 *
 * A blank disk must never vote under an old member's name: the old disk may have granted a vote or
 * stored an entry that the blank one does not know. So the initial members first meet and settle on
 * the set S = { member -> incarnation of its disk }. Each makes S durable and announces it to the
 * others. A member may vote only after it has heard the same S from every one of those disks. A
 * disk that is wiped afterwards comes back with an incarnation that is not in S, and is told so.
 *
 * Later the log says who is a member and which disk belongs to which member; formation_on_members
 * copies that into the record. An added member starts on a blank disk with `joins`. It may vote
 * once a member that has formed sends it a record that contains this very disk.
 *
 * Pure: events in, effects out; no clock, no I/O. The proof is in formation.c.
 * The caller must ensure that:
 *   - its own incarnation is durable before the first Hello;
 *   - on_hello is called for every received Hello that passes all other checks, and a connection no
 *     longer counts once a later Hello of that member has come (rpc/peer/peer.h closes it);
 *   - announcements are sent only on connections whose Hello the other side has answered, and are
 *     accepted only from connections whose Hello on_hello has accepted (rpc/peer/peer.h does both).
 * Owner:    the caller, in place; nothing to free. Slices and texts in effects and answers live
 *           until the next call.
 * Thread:   the loop's.
 * Bounds:   RAFT_MEMBERS_MAX members; fixed size.
 * Errors:   malformed bytes from a member are refused, never believed (I9). */
#ifndef SERVER_MEMBERS_FORMATION_H
#define SERVER_MEMBERS_FORMATION_H

#include "base/assert.h"
#include "server/members/membership.h"

enum { FORMATION_BYTES_MAX = 1024, FORMATION_TEXT_BYTES = 512 };

#define FORMATION_ERRORS(X)                                                               \
    X(FORMATION_OK, "ok")                                                                 \
    X(FORMATION_E_RECORD, "the formation record in the data directory is damaged")        \
    X(FORMATION_E_DISK, "the formation record in the data directory is of another disk")  \
    X(FORMATION_E_MEMBERS,                                                                \
      "--initial-cluster has other members than when this data directory was first used") \
    X(FORMATION_E_OWN, "this member is not in the initial cluster")

#define FORMATION_ENUM_ENTRY(name, text) name,
enum formation_err { FORMATION_ERRORS(FORMATION_ENUM_ENTRY) };
#undef FORMATION_ENUM_ENTRY

const char *formation_strerror(enum formation_err err);

struct formation_disk {
    uint64_t member;
    bool met;        /* false: its incarnation is not known yet */
    bool is_learner; /* from the log, once formed; a learner alone cannot restore lost data */
    uint8_t incarnation[MEMBERSHIP_INCARNATION_BYTES];
};

/* holdfastpb.Formation */
struct formation_record {
    bool formed;
    uint64_t index;                                /* of the log, once formed; 0: initial */
    uint32_t count;                                /* 0: none */
    struct formation_disk disks[RAFT_MEMBERS_MAX]; /* sorted by member, ascending */
};

/* What a member last announced. */
struct formation_heard {
    bool any;
    struct formation_record record;
};

struct formation {
    uint64_t own_id;
    bool joins;
    uint8_t initial_cluster_hash[MEMBERSHIP_HASH_BYTES];
    char names[RAFT_MEMBERS_MAX][MEMBERSHIP_NAME_BYTES_MAX + 1]; /* parallel to wanted.disks */
    struct formation_record wanted;                              /* the newest that we know */
    struct formation_record saving;                              /* being written to the disk */
    struct formation_record durable;
    bool save_in_flight;
    struct formation_heard heard[RAFT_MEMBERS_MAX]; /* parallel to wanted.disks */
    uint8_t save_bytes[FORMATION_BYTES_MAX];
    uint8_t announce_bytes[FORMATION_BYTES_MAX];
    char text[FORMATION_TEXT_BYTES];
};

/* What the caller must do now. */
struct formation_effects {
    bool save;        /* write save_bytes into the identity, then formation_on_saved */
    bool save_formed; /* with identity.formed set to this */
    struct slice save_bytes;
    bool announce_all;    /* send `announce` to every member whose link is up */
    uint64_t announce_to; /* send `announce` to this member only; 0: to none */
    struct slice announce;
    bool formed_now;   /* the node may vote from now on: call raft_set_may_vote */
    const char *fatal; /* not NULL: log it and stop; a restart would end the same way */
};

struct formation_options {
    uint64_t own_id;
    const uint8_t *incarnation;       /* of our disk, MEMBERSHIP_INCARNATION_BYTES; copied */
    const struct membership *initial; /* copied; may be empty if `saved` is not, or with `joins` */
    bool joins;                       /* this member was added to an existing cluster */
    struct slice saved;               /* identity.formation; empty: none */
    /* Hash of the initial state of a blank member whose store was restored from a snapshot; else 0.
     * Only members with equal hashes form a cluster. Otherwise a blank majority would elect one of
     * its own, and the others would lose their restored data. */
    uint64_t restored_hash;
};

/* *ret_effects may already ask for a save (a cluster of one), or say formed_now (a restart). */
enum formation_err formation_open(struct formation *f, const struct formation_options *options,
                                  struct formation_effects *ret_effects) MUST_USE;

/* Whether this disk has formed, durably. */
bool formation_is_formed(const struct formation *f);

/* For a start that has nothing but the identity: if this disk has formed, counts this member and
 * the voters beside it. 0: the disk has not formed, or the record is damaged. */
uint32_t formation_saved_count(struct slice saved, uint64_t own_id);

/* The record of a disk that formed without others: a copy of a cluster (node/follow.h), which may
 * become a cluster of its own. */
struct slice formation_of_one(uint64_t member,
                              const uint8_t incarnation[MEMBERSHIP_INCARNATION_BYTES],
                              uint8_t bytes[FORMATION_BYTES_MAX]);

/* Takes over what the log up to `index` says about members and their disks. Does nothing before
 * this disk has formed, or when `index` is older than in an earlier call. */
void formation_on_members(struct formation *f, const struct membership *members, uint64_t index,
                          struct formation_effects *ret_effects);

/* The hash to send in our own Hello; empty once formed. */
struct slice formation_hello_hash(const struct formation *f);

/* Checks the Hello of a member. Returns NULL when formation has no objection; otherwise the reason,
 * and whether the refusal is final for that disk. Once formed, members that are not in the record
 * are not judged. A member that joins judges nobody. */
const char *formation_on_hello(struct formation *f, uint64_t member, const uint8_t *incarnation,
                               struct slice initial_cluster_hash, bool *ret_final,
                               struct formation_effects *ret_effects);

/* Call when our own connection to a member has completed the handshake. */
void formation_on_link_up(struct formation *f, uint64_t member,
                          struct formation_effects *ret_effects);

/* Takes an encoded holdfastpb.Formation. False: malformed, or of another cluster. */
bool formation_on_announce(struct formation *f, uint64_t member, struct slice bytes,
                           struct formation_effects *ret_effects);

/* Call when a member refused our Hello; is_final is what its formation_on_hello returned. */
void formation_on_refused(struct formation *f, uint64_t member, bool is_final,
                          struct formation_effects *ret_effects);

/* Call when the save that effects.save asked for is durable. At most one save is in flight. */
void formation_on_saved(struct formation *f, struct formation_effects *ret_effects);

#endif
