/* types.h: plain value types shared by raft/, storage/ and rpc/. */
#ifndef RAFT_TYPES_H
#define RAFT_TYPES_H

#include "base/block.h"
#include "base/slice.h"

enum {
    RAFT_MEMBERS_MAX = 16, /* voters and learners, counting both halves of a joint configuration */
};

/* Identifies a log entry: entries with the same term and index are identical (Raft §5.3). */
struct raft_pos {
    uint64_t term;
    uint64_t index; /* 1-based; 0: before the first */
};

/* Must be durable before a node acts on it (Raft figure 2). `commit` is a hint that saves work
 * after a restart; it may lag. */
struct raft_hard_state {
    uint64_t term;
    uint64_t vote; /* the member voted for in this term; 0: none */
    uint64_t commit;
};

/* The type in an entry's envelope (proto/entry.h). A node stops if it sees an unknown type. */
enum raft_entry_type {
    RAFT_ENTRY_NOOP = 1,    /* first entry of a new leader (Raft §8) */
    RAFT_ENTRY_COMMAND = 2, /* for the state machine: holdfastpb.Command */
    RAFT_ENTRY_CONFIG = 3,  /* a membership; takes effect when appended (Raft §6) */
};

/* A log entry in memory. `bytes` is its canonical encoding (proto/entry.h), which is the same in
 * the journal, on the wire and in the log store. The bytes live in `block`, and each holder of the
 * entry has a reference to it. */
struct raft_entry {
    struct raft_pos pos;
    enum raft_entry_type type;
    struct slice bytes;
    struct block *block;
};

/* Indexes [first, last]; empty when first > last. */
struct raft_range {
    uint64_t first;
    uint64_t last;
};

/* The state machine's rolling hash after the entry at `index`. All replicas agree on it (I5). */
struct raft_state_hash {
    uint64_t index; /* 0: unknown */
    uint64_t hash;
};

/* A configuration is joint while some member is RAFT_VOTER_OUTGOING. Decisions then need a majority
 * of the voters and a majority of the outgoing voters. When the joint configuration is left, an
 * outgoing voter that is also a voter or a learner keeps that role; the others are removed. */
enum raft_member_role {
    RAFT_VOTER = 1,          /* votes in the configuration, or in the new half of a joint one */
    RAFT_VOTER_OUTGOING = 2, /* votes in the old half of a joint configuration */
    RAFT_LEARNER = 4,        /* replicates but does not vote; may also be an outgoing voter */
};

struct raft_member {
    uint64_t id;    /* nonzero */
    unsigned roles; /* a mask of enum raft_member_role */
};

struct raft_config {
    uint32_t member_count;
    struct raft_member members[RAFT_MEMBERS_MAX]; /* sorted by ID */
    /* A voter without a log (raft/witness.c), never a learner; all zero: none. Each half of the
     * configuration in which it votes has at least two other voters. An ID is never reused. */
    struct raft_member witness;
};

/* The members that a vote of the witness names: the candidate first, and then its voters. Unrelated
 * to the halves of a joint configuration. */
struct raft_half {
    uint32_t count;
    uint64_t ids[RAFT_MEMBERS_MAX];
};

/* A vote of the witness. Before its first vote, the term is 0 and the half is empty. */
struct raft_witness_vote {
    uint64_t term;
    struct raft_half half;
};

/* A configuration and the index of its entry. It takes effect when that is appended (Raft §6). */
struct raft_config_at {
    uint64_t index; /* 0: the entry is older than the known part of the log */
    struct raft_config config;
};

/* The first index of a term. A list of these gives the term of any index without the entries. */
struct raft_term_start {
    uint64_t term;
    uint64_t first_index;
};

#endif
