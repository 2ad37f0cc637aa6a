/* check_internal.h: shared by check*.c only. */
#ifndef TESTS_SIM_CHECK_INTERNAL_H
#define TESTS_SIM_CHECK_INTERNAL_H

#include "base/map.h"
#include "server/node/inspect.h"
#include "tests/sim/check.h"
#include "tests/sim/check_promise.h"
#include "tests/sim/host.h"

enum {
    CHECK_MEMBERS_MAX = 128, /* per run, removed members included */
    CHECK_VOTES = 16,        /* most recent votes kept per member */
    CHECK_TIMELINES_MAX = 8, /* per run */
};

/* The reference record for one log index. */
struct applied_entry {
    uint64_t term;
    uint64_t checksum; /* checksum of the entry's bytes */
    uint64_t hash;     /* state hash after the entry; 0: not seen yet */
    uint64_t by;       /* term in which it was first applied; it was committed no later */
    uint64_t at_us;    /* when it was first applied */
};

/* One history of the log. A failover forks a new timeline, which starts as a copy of its parent up
 * to the fork point. An entry's term identifies its timeline (state/members/epoch.h). */
struct check_timeline {
    uint64_t epoch;
    struct applied_entry *log;
    uint64_t log_count;
    uint64_t log_capacity;
    struct raft_config config; /* as of log_count; empty: not seen yet */
};

struct node_view {
    bool is_known;
    enum raft_role role;
    uint64_t term;
    uint64_t commit;
    uint64_t applied;
    int64_t revision;
    uint64_t read_seq; /* as the leader: of its newest read */
    uint64_t round;    /* and of its newest heartbeats */
    uint32_t turns;
};

/* A member's votes and durable entries, across restarts. */
struct check_member {
    uint64_t id;
    uint64_t *terms; /* terms of the entries that it held durably while intact; 0: none seen */
    uint64_t terms_capacity;
    uint64_t base;  /* entries up to here are covered by a snapshot */
    uint64_t up_to; /* last index recorded since the process started */
    struct {
        uint64_t term;
        uint64_t vote;
    } votes[CHECK_VOTES];
    uint32_t vote_count;
};

/* The oldest auth state with which a host may authorise requests. */
struct check_auth_floor {
    uint64_t member_id; /* the ID under which it last did so; 0: never */
    uint64_t epoch;
    bool was_standby;
};

/* The newest fence that a leader has applied. */
struct check_fence {
    bool is_on;
    uint64_t since_us;
    struct raft_pos pos; /* what that leader had applied by then */
    int64_t used;        /* revisions, in this epoch */
};

/* What the configurations of the newest epoch say about the member at a host's peer URL. */
struct check_removal {
    uint64_t voter_id; /* 0: there is none, or it is a learner */
    bool is_moving;    /* a self-joined learner replaces it */
    bool is_out;
};

struct sim_check {
    /* The first entry that no member has applied, once it is committed. */
    struct {
        uint64_t index;
        struct applied_entry entry;
    } partial;
    struct sim *sim;
    struct map leaders;                                   /* term -> host index + 1 */
    struct check_timeline timelines[CHECK_TIMELINES_MAX]; /* oldest first */
    uint32_t timeline_count;                              /* > 0 */
    uint64_t kept_index; /* a failover must preserve the log up to here */
    struct node_view nodes[SIM_DAEMONS_MAX];
    struct sim_promise promises[SIM_DAEMONS_MAX];
    struct sim_changes changes;
    struct check_member members[CHECK_MEMBERS_MAX];
    uint32_t member_count;
    uint64_t auth_epoch; /* the highest that any member has enforced */
    struct check_auth_floor auth_floors[SIM_DAEMONS_MAX];
    struct check_fence fence;
    uint64_t removals_epoch;
    struct check_removal removals[SIM_DAEMONS_MAX];
};

/* check_auth.c. `is_first` is true in the first turn of a process. */
void check_auth_state(struct sim_host *h, const struct node_debug_state *node, bool is_first);

/* check_fence.c */
void check_fence(struct sim_host *h, const struct node_debug_state *node);

/* check_removals.c. Takes each membership as it is first applied. */
void check_removals(struct sim_host *h, const struct membership *m, uint64_t epoch);
void check_removals_in_entry(struct sim_host *h, const struct raft_entry *entry);

/* check_timeline.c */
struct check_timeline *check_timeline_newest(struct sim_check *check);
struct check_timeline *check_timeline_of(struct sim_check *check, uint64_t term);
struct applied_entry *check_timeline_at(struct check_timeline *timeline, uint64_t index);
/* Forks a new timeline. `first` is the first entry of its epoch. */
struct check_timeline *check_timeline_fork(struct sim_host *h, struct raft_pos first);
void check_timelines_done(struct sim_check *check);

/* check_changes.c */
void check_changes(struct sim_host *h, const struct node_debug_state *node);
void check_changes_done(struct sim_check *check);

/* check_quorum.c */
void check_config_learn(struct sim_check *check, struct check_timeline *timeline,
                        const struct raft_config *config);
void check_promises(struct sim_host *h, const struct node_debug_state *node, bool is_first);
void check_commit(struct sim_host *h, const struct check_timeline *timeline, struct raft_pos pos);
void check_halted(struct sim_host *h, const struct node_debug_state *node);
void check_offers(struct sim_host *h, const struct node_debug_state *node);
void check_election(struct sim_host *h, const struct node_debug_state *node);
void check_quorum_done(struct sim_check *check);

#endif
