/* record.h: the node record, which says what a member directory is and what it may become.
 *
 * It is the file `identity`, and holds all of a node's state except the log, the store and the
 * repair marker. The file is replaced atomically. It has two identical copies, each padded to a
 * multiple of 4 KiB, so that one damaged sector loses nothing. A copy is little-endian:
 *   0 checksum of the next three fields and the payload (8) | 8 magic "HFIDENT" and a zero (8) |
 *   16 format, 4 (4) | 20 payload bytes (4) | 24 payload: holdfastpb.NodeRecord
 *
 * Owner:  the caller. Plain data of about 75 KiB, copied by assignment.
 * Thread: one at a time per directory. Blocking: call before the loop starts, or from a job.
 * Errors: -errno. -EBADMSG means damage, -EPROTO a newer format, and -EPROTONOSUPPORT an older one.
 */
#ifndef STATE_LIFECYCLE_RECORD_H
#define STATE_LIFECYCLE_RECORD_H

#include "proto/promotion_point.h"
#include "state/machine/lineage.h"
#include "state/machine/witness_terms.h"
#include "state/members/bootstrap.h"
#include "storage/disk/layout.h"

enum { RECORD_MEMBERS_BYTES_MAX = 64 << 10 }; /* 4 KiB of names and URLs for each member */

/* The numbers of these four enums are stored. */
enum node_state {
    STATE_EMPTY,     /* no cluster knows this directory */
    STATE_FORMING,   /* it has offered to form a new cluster with the other initial members */
    STATE_ADMITTED,  /* a cluster has assigned an ID, which the next start adopts */
    STATE_JOINING,   /* it awaits the entry that records its incarnation */
    STATE_RESTORED,  /* it has restored data, and awaits the other initial members */
    STATE_MEMBER,    /* it may vote */
    STATE_STANDBY,   /* it has a read-only copy of a cluster */
    STATE_PROMOTED,  /* a former standby that is forming a cluster with its group */
    STATE_REJOINING, /* a former standby that joins the cluster which its group has formed */
    STATE_COUNT
};

enum node_origin {
    ORIGIN_BOOTSTRAP,
    ORIGIN_RESTORE,           /* from a snapshot, or to a recovery target */
    ORIGIN_RESTORE_LATEST,    /* to the end of the archive */
    ORIGIN_RESTORE_AUTOMATIC, /* likewise, and with the archived members */
    /* From here on, the membership comes from the log, and never from the flags. */
    ORIGIN_JOIN,
    ORIGIN_ETCD,
    ORIGIN_STANDBY,
    ORIGIN_LATE_STANDBY, /* one that missed the promotion of its group */
    ORIGIN_COUNT
};

/* How far a new directory has come in replacing the old one (switch.h). */
enum node_staging { STAGING_DONE, STAGING_BUILT, STAGING_COMMITTED, STAGING_COUNT };

/* Whether the directory has had current users and roles (server/node/auth_state.h). */
enum node_caught_up {
    CAUGHT_UP_NEVER,
    CAUGHT_UP_INHERITED, /* only the standby's directory that this one replaced */
    CAUGHT_UP_AS_STANDBY,
    CAUGHT_UP_AS_MEMBER,
    CAUGHT_UP_COUNT
};

/* The identity that a cluster has given to a new member. */
struct assignment {
    uint64_t cluster_id;
    uint64_t member_id;
    uint64_t history; /* 0: unknown */
};

struct promotion_plan {
    uint64_t first_term; /* of the new cluster */
    bool bumps;          /* bump the revision */
    bool discards;       /* the data has yet to be set aside: it may differ from the point's */
    struct promotion_point point;
};

/* A timeline record that a standby may have sent for its promotion (server/standby/doubt.c). */
struct sent_record {
    uint32_t number; /* 0: none */
    uint64_t epoch;
    struct raft_pos fence; /* of a switchover; zero: none */
};

/* The cluster that a node has left. Its flags may name it as the only initial member, and that
 * cluster no longer dials it, so without this it would bootstrap a second one. */
struct former_cluster {
    bool exists;         /* even without URLs */
    uint64_t removed_id; /* 0: it has yielded, and was not removed */
    uint32_t count;
    char urls[RAFT_MEMBERS_MAX][MEMBERSHIP_URL_BYTES_MAX + 1];
};

/* The members whose state hash differs, and where (server/node/replica/integrity.h). */
struct disputes {
    size_t count;
    uint64_t members[RAFT_MEMBERS_MAX];
    uint64_t indexes[RAFT_MEMBERS_MAX];
};

/* All zeros describes a directory that has nothing in it. */
struct node_record {
    enum node_state state; /* only rule.h changes it */
    enum node_origin origin;
    enum node_staging staging;
    uint64_t cluster_id;
    uint64_t member_id;
    uint8_t incarnation[INCARNATION_BYTES];
    uint32_t generation; /* of the incarnation (server/cluster/move.h) */
    uint32_t keys_id;    /* keyring_id; 0: the directory is not encrypted */
    uint64_t location;   /* a hash of the confirmed name and peer URLs; 0: any are accepted */

    struct assignment assigned;      /* STATE_ADMITTED and STATE_REJOINING */
    struct promotion_plan promotion; /* STATE_PROMOTED */
    struct sent_record sent;         /* STATE_STANDBY */
    struct former_cluster former;
    struct lineage_pos min_point; /* server/node/min_point.h */
    /* The index that a restore of this directory took, which has no log entry, and the revision
     * after it. Zero: it was not restored, or its cluster has yet to form. */
    uint64_t restore_index;
    int64_t restore_revision;
    enum node_caught_up caught_up;
    struct disputes disputes;
    /* The proof that has stopped this member (server/cluster/split_brain.h); empty: none. */
    struct witness_terms split_brain;
    bool requires_signatures; /* of the sources that it follows */
    bool has_used_force;      /* --force-new-cluster is ignored until a start without it */
    bool has_seen_twin;       /* another installation owns the archive, so never restore it */
    bool has_yielded;         /* the directory must not be used again */
    bool is_archived;         /* it is being replaced, and the archive has all of its writes */
    bool is_sole_copy;        /* the operator says so, and the cluster has yet to record the move */
    bool is_copy;             /* a standby built it from the archive, and no member has used it */
    bool needs_rewrite;       /* not stored: a copy is damaged */

    size_t bootstrap_bytes;
    uint8_t bootstrap[BOOTSTRAP_BYTES_MAX]; /* state/members/bootstrap.h */
    /* The membership that the directory was created with. The log does not contain it, and the
     * store has it only after the first flush. */
    size_t initial_members_bytes;
    uint8_t initial_members[RECORD_MEMBERS_BYTES_MAX];
};

/* Whether the node has no data and has never been allowed to vote, so that nothing is lost if its
 * files are deleted. */
static inline bool record_is_blank(const struct node_record *r)
{
    return r->state <= STATE_JOINING;
}

/* Whether the bootstrap record is complete, so that the node may have voted. */
static inline bool record_is_formed(const struct node_record *r)
{
    return r->state == STATE_MEMBER || r->state == STATE_STANDBY || r->state == STATE_PROMOTED;
}

/* Whether the node has left its cluster as a removed member, and no cluster has added it since. */
static inline bool record_is_removed(const struct node_record *r)
{
    return r->state == STATE_EMPTY && r->former.removed_id != 0;
}

static inline bool record_has_joined(const struct node_record *r)
{
    return r->origin >= ORIGIN_JOIN;
}

static inline bool record_was_restored_to_latest(const struct node_record *r)
{
    return r->origin == ORIGIN_RESTORE_LATEST || r->origin == ORIGIN_RESTORE_AUTOMATIC;
}

const char *record_state_name(enum node_state state);
const char *record_strerror(int err);

/* Returns an ID that no member can have, for a standby. */
uint64_t record_standby_id(const struct node_record *r);

/* Adopts a member ID that needs no bootstrap, because no other disk can have voted under it. */
void record_form_alone(struct node_record *r, uint64_t member_id);

/* Returns 0, or -E2BIG. */
int record_set_initial_members(struct node_record *r, const struct membership *m) MUST_USE;

/* Copies the URL, unless it is empty or the list is full. */
void former_cluster_add(struct former_cluster *former, const char *url);

/* Syncs the record before it is relied on (I6). If there is none, zeroes *ret_record and returns
 * -ENOENT. */
int record_load(struct io *io, int dir_fd, struct node_record *ret_record) MUST_USE;

/* Returns 0 once the record is durable. */
int record_save(struct io *io, int dir_fd, const struct node_record *r) MUST_USE;

/* The same for the directory `name`, which is relative to parent_fd as in openat. */
int record_load_in(struct io *io, int parent_fd, const char *name, struct node_record *ret_record)
    MUST_USE;
int record_save_in(struct io *io, int parent_fd, const char *name, const struct node_record *r)
    MUST_USE;

#endif
