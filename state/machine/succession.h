/* succession.h: what a cluster knows about its place in its history: how its epoch began, whether
 * the repository has a timeline record of it, and whether it is fenced.
 *
 * All of this is replicated, so that any leader can continue where the last one stopped. The leader
 * compares it with the repository and submits the commands below (server/archiver/chain.h).
 *
 * A fenced cluster has been superseded, or is about to be by a switchover. It has the MOVED alarm
 * (alarm.h), which cannot be disarmed: a standby may be storing its timeline record at this very
 * moment, so only a record of this cluster that was made after the fence proves that none will. For
 * the same reason, the operator may request such a record from a cluster that is not fenced.
 *
 * Raft assumes that there is one copy of each member. A majority that starts from old copies of its
 * data directories breaks that assumption, and writes a second log in the same epoch. A leader that
 * finds the other log in the archive fences its cluster and leaves the epoch, as if the cluster had
 * been forced at the last entry that both logs share.
 *
 * Thread:   the event loop. */
#ifndef STATE_MACHINE_SUCCESSION_H
#define STATE_MACHINE_SUCCESSION_H

#include "base/slice.h"
#include "state/machine/lineage.h"

enum { FENCE_REASON_BYTES = 640, SUCCESSION_COMMAND_BYTES_MAX = 768 };

/* What a restore, promotion or forced restart adds to the revision. It is more than the number of
 * lost revisions that clients can have seen. */
#define SUCCESSION_REVISION_BUMP ((uint64_t)1000000000)

struct fence {
    uint64_t index;     /* of the entry that last raised it; 0: the cluster is not fenced */
    uint64_t random;    /* from the leader, so that two copies choose different next epochs */
    uint32_t successor; /* the timeline that the leader raised it for; 0: the operator raised it */
    bool is_lift_requested; /* by the operator, since then */
    uint32_t supersedes;    /* the timeline that the request gives up; 0: none */
    bool has_lapsed;        /* the last request was not renewed in time */
    bool is_switchover;     /* the leader lifts the fence once the switchover is not renewed */
    uint64_t order_index;   /* of the last entry that made or renewed either order */
    uint32_t sent;          /* the record that a request may have sent, while in doubt; 0: none */
    char reason[FENCE_REASON_BYTES];
};

struct succession {
    struct lineage lineage;
    enum epoch_reason reason;
    struct raft_pos fork; /* the last entry before the epoch; zero: it began the history */
    /* The last entry of the newest ancestor that had a timeline in the first repository. It is
     * before `fork` if the epochs in between never got one, or the log had diverged from that
     * timeline. */
    struct raft_pos departure;
    int64_t restored_revision; /* of the last restore, before its revision bump */
    int64_t first_revision;    /* of the epoch, after its revision bump */
    bool is_restored;       /* and no leader has begun the new epoch yet; `fork` is already set */
    bool has_diverged;      /* likewise; `departure` is already set */
    struct epoch_set chain; /* of the newest record (timeline.h) */
    struct fence fence;
};

/* For tools that read an offline store: the key of the row that holds this state, with its table
 * number, and the history ID in such a row, which is 0 if the row is empty or invalid. */
struct slice succession_row_key(void);
uint64_t succession_row_history(struct slice row);

/* Whether clients have changed any key in this epoch. */
static inline bool succession_has_writes(const struct succession *s, int64_t revision)
{
    return revision > s->first_revision;
}

/* A timeline record that the cluster adopts. Strings are borrowed. */
struct timeline_adoption {
    const char *slot;
    const char *from_timeline; /* the slot's; "": there is no slot yet */
    const char *timeline;
    uint64_t epoch;
    uint64_t begin_index;
    uint64_t began_ms;
    uint32_t number;        /* of the record in the first repository; 0: it is not in that chain */
    uint64_t applied_index; /* of its writer, when it made the record */
    struct epoch_set chain;
};

/* Encodes the command that points a slot at the timeline, unless it names that one already. With a
 * number, it also records the epoch, and lifts a fence that is older than the record. It has no
 * effect once the epoch or the slot's timeline has changed. */
struct slice succession_adopt_command(const struct timeline_adoption *adoption,
                                      uint8_t bytes[SUCCESSION_COMMAND_BYTES_MAX]);

struct fence_order {
    struct lineage seen; /* what was compared with the repository */
    uint32_t successor;
    uint64_t member;
    const char *reason; /* borrowed; it must fit in struct fence */
    /* For a divergence, the term of the leader that found it; otherwise 0. A deposed leader also
     * finds entries that it lacks, but it can commit nothing more in its term. */
    uint64_t diverged_term;
    struct raft_pos shared; /* the last entry that is known to be in both logs */
    uint64_t random;
};

/* Encodes the command that fences the cluster, and refuses a pending request to lift the fence. It
 * has no effect once the lineage differs from order->seen. */
struct slice succession_fence_command(const struct fence_order *order,
                                      uint8_t bytes[SUCCESSION_COMMAND_BYTES_MAX]);

/* Encodes the command that sets fence.sent, if the request to lift the fence is still pending. */
struct slice succession_send_command(uint32_t number, uint8_t bytes[SUCCESSION_COMMAND_BYTES_MAX]);

/* Encodes the command that drops that request, unless it has been renewed after `order_index`.
 * `unsent` is a record that is known not to be in doubt after all, or 0. */
struct slice succession_lapse_command(uint64_t order_index, uint32_t unsent,
                                      uint8_t bytes[SUCCESSION_COMMAND_BYTES_MAX]);

/* The term in which a fenced cluster leaves its epoch. Every leader of the epoch gets the same one,
 * so that the cluster begins only one. */
uint64_t succession_next_term(const struct succession *s);

#endif
