/* raft_rig.h: a test fixture with a single Raft core. The test feeds events and inspects the last
 * ready. The node is member 1, and the test plays the other members. raft_check_invariants runs
 * after each step. */
#ifndef TESTS_SUPPORT_RAFT_RIG_H
#define TESTS_SUPPORT_RAFT_RIG_H

#include "raft/raft.h"

enum { RIG_ENTRIES_MAX = 64 };

struct rig {
    struct raft *raft;
    void *memory;
    struct raft_options options;
    struct raft_start start;
    uint64_t now_ms;
    struct raft_ready ready;
    uint64_t seq;         /* seq of the newest write */
    uint64_t commit_seen; /* the last index emitted for apply */
};

/* Returns the default options, which a test may change before rig_open: 3 voters, a 100 ms election
 * timeout, 20 ms heartbeats and a window of 16 entries. */
struct rig rig_defaults(void);

/* Opens the core, restores entries whose terms are the digits of `terms`, and sets may_vote. */
void rig_open(struct rig *rig, const char *terms);
void rig_close(struct rig *rig);

enum raft_err rig_step(struct rig *rig, struct raft_event event);
void rig_tick(struct rig *rig, uint64_t after_ms);

/* Reports the newest write as durable. */
void rig_durable(struct rig *rig);

/* Delivers a message to the node. Fills in `to`, and defaults `from` to member 2. */
enum raft_err rig_receive(struct rig *rig, struct raft_msg msg);

/* Delivers an append of entries with these terms and of size_bytes each. Returns its outcome. */
enum raft_err rig_append(struct rig *rig, uint64_t term, struct raft_pos prev, const char *terms,
                         uint64_t commit, uint32_t size_bytes);

/* Apply all committed entries, or flush up to flushed_index. */
void rig_apply(struct rig *rig);
void rig_flush(struct rig *rig, uint64_t flushed_index);

/* Proposes at the next position. */
enum raft_err rig_propose(struct rig *rig, enum raft_entry_type type, uint32_t size_bytes);

/* Like rig_propose, for a configuration. */
enum raft_err rig_propose_config(struct rig *rig, const struct raft_config *config);

/* Delivers an append. Its entries at the indexes in `configs` are these configurations. */
enum raft_err rig_append_configs(struct rig *rig, uint64_t term, struct raft_pos prev,
                                 const char *terms, const struct raft_config_at *configs,
                                 uint32_t config_count);

/* Deliver a member's response: it accepts the log up to match, rejects the entries after prev, or
 * acknowledges a heartbeat round. */
enum raft_err rig_accept(struct rig *rig, uint64_t from, uint64_t match);
enum raft_err rig_reject(struct rig *rig, uint64_t from, uint64_t prev, struct raft_pos hint);
enum raft_err rig_heartbeat_ack(struct rig *rig, uint64_t from, uint64_t round);

/* Elects the node in its next term, and makes its NOOP durable. */
void rig_elect(struct rig *rig);

/* Returns the last ready's first message of this type to member `to` (0: any), or NULL. */
const struct raft_msg *rig_message(const struct rig *rig, enum raft_msg_type type, uint64_t to);
const struct raft_msg_append *rig_append_to(const struct rig *rig, uint64_t to);
uint32_t rig_message_count(const struct rig *rig, enum raft_msg_type type);

/* Creates entries with these terms, starting at index `first`. Release them with
 * rig_entries_done. */
void rig_entries(struct raft_entry *entries, uint64_t first, const char *terms,
                 uint32_t size_bytes);
void rig_entries_done(struct raft_entry *entries, const char *terms);

#endif
