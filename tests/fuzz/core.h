/* core.h: a Raft core that receives the fuzzed messages, as member 1 of up to five. The harness
 * keeps the contract of raft.h whatever the peers send, and checks invariants after each step. */
#ifndef TESTS_FUZZ_CORE_H
#define TESTS_FUZZ_CORE_H

#include "tests/support/raft_rig.h"

/* The core's initial state: one of the configurations, combined with the flags that follow them. */
enum core_start {
    CORE_START_VOTERS = 0,     /* {1,2,3} */
    CORE_START_JOINT = 1,      /* {1,2,3}, changing to {1,2,4} */
    CORE_START_LEARNERS = 2,   /* {1,2}; 3 and 4 are learners */
    CORE_START_AS_LEARNER = 3, /* {2,3}; 1 is a learner */
    CORE_START_REMOVED = 4,    /* {2,3}; 1 is not a member */
    CORE_START_ALONE = 5,      /* {1} */
    CORE_START_JOINING = 6,    /* no members: the node is joining */
    CORE_START_CONFIGS = 7,

    CORE_START_REPAIR = 8,     /* the node is awaiting repair */
    CORE_START_COMPACTED = 16, /* the log starts at 3, which is in the log store */
    CORE_START_NO_PRE_VOTE = 32,
};

struct core {
    struct rig rig;
    uint64_t applied;
    uint64_t flushed;
    struct raft_fetch fetches[RAFT_MEMBERS_MAX]; /* outstanding; at most one per member */
    uint32_t fetch_count;
    bool noop_is_due;
};

/* `start` may be any byte; see enum core_start. */
void core_open(struct core *c, uint8_t start);
void core_close(struct core *c);

enum core_event_kind {
    CORE_TIME,
    CORE_DURABLE,
    CORE_APPLIED,
    CORE_FLUSHED,
    CORE_PROPOSE,
    CORE_FETCHED,
    CORE_LINK,
    CORE_STARTED,
    CORE_READ,
    CORE_TICK,
    CORE_TRANSFER,
    CORE_SNAPSHOT_SENT,
    CORE_SNAPSHOT_INSTALLED,
    CORE_PROPOSE_CONFIG,
    CORE_EVENTS,
};

/* Delivers a local event: time, disk, client or link. Any kind and argument is valid. */
void core_event(struct core *c, uint8_t kind, uint8_t argument);

/* Returns false if the core rejects the message as impossible. */
bool core_message(struct core *c, const struct raft_msg *msg);

/* Returns a configuration that is close to the current one, far from it, or invalid, depending on
 * `pick`. */
struct raft_config core_config(const struct core *c, uint8_t pick);

#endif
