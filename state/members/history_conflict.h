/* history_conflict.h: what a member does about a peer that has its cluster ID, but other data.
 *
 * Cluster and member IDs are derived from the flags, so members that are started with blank disks
 * and their original flags form a second cluster under the same IDs. Two things tell them apart:
 * the random history ID, and the incarnation that each cluster has recorded for a member (I7a).
 *
 * Such peers always refuse each other. In addition, a member yields (stops, and sets its data
 * aside) if all of the following hold:
 *  1. The peer's cluster has recorded another disk for this member, or has replaced the member. One
 *     whose disk has been in place all along therefore never yields, whatever the clocks say.
 *  2. Our history was bootstrapped empty, and not with a --start-over that named the peer's.
 *  3. The peer has a leader, so a forgotten machine of an abandoned cluster cannot stop its
 *     successor. We need not have one: the first member to yield may take our quorum with it.
 *  4. The peer's cluster was bootstrapped before ours. Nothing else distinguishes a disk that
 *     returns from the blank one that stood in for it, once both clusters have grown.
 *
 * With --if-empty=restore, a member without a leader also yields to a later timeline of its own
 * history that does not know its disk. It had left the cluster before that was restored, and the
 * restore has listed it again. A restore of the latest state is provisional until it has superseded
 * its timeline, since it cannot have acknowledged a write before. It yields to the cluster that it
 * was restored from, if that has a leader again, and to a restore that is more recent.
 *
 * Pure. */
#ifndef STATE_MEMBERS_HISTORY_CONFLICT_H
#define STATE_MEMBERS_HISTORY_CONFLICT_H

#include "rpc/peer/peer.h"
#include "state/members/bootstrap.h"
#include "state/members/start_over.h"

struct history_conflict_self {
    struct bootstrap_origin origin;
    struct start_over start_over; /* of this process */
    bool is_replaced;  /* the peer has dialled a member that its cluster has added in our place */
    bool is_addressee; /* the peer has dialled our member ID */
    struct slice incarnation;
    uint64_t epoch;
    uint32_t timeline;
    bool follows_restores;   /* it has --if-empty=restore, and no leader */
    bool is_provisional;     /* it has --if-empty=restore, and such a restore */
    uint64_t restored_epoch; /* of the cluster that a provisional restore came from */
    uint64_t restored_index; /* as in peer_hello */
    bool is_formed;
    bool was_converted; /* from etcd */
    bool began_empty;   /* it was not restored, promoted or forced */
};

enum history_conflict {
    HISTORY_CONFLICT_NONE,
    HISTORY_CONFLICT_REFUSE,
    HISTORY_CONFLICT_BLANK, /* this blank disk must not bootstrap a cluster */
    HISTORY_CONFLICT_YIELD,
};

/* A node without a history has no data that could mix with another's. */
static inline bool histories_differ(uint64_t a, uint64_t b)
{
    return a != 0 && b != 0 && a != b;
}

/* `peer` must be authenticated, and sent to this member's peer URL. */
enum history_conflict history_conflict_of(const struct history_conflict_self *self,
                                          const struct peer_hello *peer);

#endif
