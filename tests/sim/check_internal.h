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
    CHECK_VOTES = 16,        /* the newest votes of a member */
    CHECK_TIMELINES_MAX = 8, /* of histories */
};

/* One index of a log that its members share. */
struct applied {
    uint64_t term;
    uint64_t sum;   /* of the entry's bytes */
    uint64_t hash;  /* the state after the entry; 0: no member's was seen */
    uint64_t by;    /* the term in which it was first applied: committed in that term or before */
    uint64_t at_us; /* when that was */
};

/* One history. The next one forks off it where another cluster takes over: up to there it is a
 * copy. Terms tell whose an entry is (server/members/era.h). */
struct check_timeline {
    uint64_t era;
    struct applied *log;
    uint64_t log_count;
    uint64_t log_capacity;
    struct raft_config config; /* as of log_count; without members: not seen yet */
};

struct node_view {
    bool is_known;
    enum raft_role role;
    uint64_t term;
    uint64_t commit;
    uint64_t applied;
    int64_t revision;
    uint32_t turns;
};

/* What a member has promised, over all its lives. */
struct check_member {
    uint64_t id;
    uint64_t *terms; /* of the entries that it held durably while it was whole; 0: none seen */
    uint64_t terms_capacity;
    uint64_t base;  /* everything up to it is held, by a snapshot */
    uint64_t up_to; /* in this life */
    struct {
        uint64_t term;
        uint64_t vote;
    } votes[CHECK_VOTES];
    uint32_t vote_count;
};

/* The oldest users and roles that a host may authorise with. */
struct check_auth_floor {
    uint64_t member_id; /* as which it last did; 0: never */
    uint64_t epoch;
    bool was_standby;
};

struct sim_check {
    struct sim *sim;
    struct map leaders;                                   /* term -> host index + 1 */
    struct check_timeline timelines[CHECK_TIMELINES_MAX]; /* oldest first */
    uint32_t timeline_count;                              /* > 0 */
    uint64_t kept_index; /* a cluster that takes over has to have the log up to here */
    struct node_view nodes[SIM_DAEMONS_MAX];
    struct sim_promise promises[SIM_DAEMONS_MAX];
    struct sim_changes changes;
    struct check_member members[CHECK_MEMBERS_MAX];
    uint32_t member_count;
    uint64_t auth_epoch; /* the highest that any member has enforced */
    struct check_auth_floor auth_floors[SIM_DAEMONS_MAX];
};

/* check_auth.c; is_first: the first turn of a process */
void check_auth_state(struct sim_host *h, const struct node_window *node, bool is_first);

/* check_timeline.c */
struct check_timeline *check_timeline_newest(struct sim_check *check);
struct check_timeline *check_timeline_of(struct sim_check *check, uint64_t term);
struct applied *check_timeline_at(struct check_timeline *timeline, uint64_t index);
/* An entry of this term is the first one in its era. */
struct check_timeline *check_timeline_fork(struct sim_host *h, struct raft_pos first);
void check_timelines_done(struct sim_check *check);

/* check_changes.c */
void check_changes(struct sim_host *h, const struct node_window *node);
void check_changes_done(struct sim_check *check);

/* check_quorum.c */
void check_config_learn(struct sim_check *check, struct check_timeline *timeline,
                        const struct raft_config *config);
void check_promises(struct sim_host *h, const struct node_window *node, bool is_first);
void check_commit(struct sim_host *h, const struct check_timeline *timeline, struct raft_pos pos);
void check_election(struct sim_host *h, const struct node_window *node);
void check_quorum_done(struct sim_check *check);

#endif
