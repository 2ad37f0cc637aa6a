/* raft_cluster.h: a simulated cluster of Raft cores, with in-memory disks and links, running in
 * virtual time. The same seed always gives the same run.
 *
 * Writes reach a disk in order, after a delay. A crash loses the writes in flight, except for a
 * random prefix. Links delay, drop, duplicate and reorder messages, and can be cut in one
 * direction. Disks can stall or lose durable data. After each step, raft_check_invariants runs and
 * every effect is checked against the disks (raft_cluster_check.c, raft_cluster_members.c). */
#ifndef TESTS_SUPPORT_RAFT_CLUSTER_H
#define TESTS_SUPPORT_RAFT_CLUSTER_H

#include <stdio.h>

#include "base/prng.h"
#include "raft/raft.h"

enum {
    CLUSTER_NODES_MAX = 7,
    CLUSTER_LOG_MAX = 8192,
    CLUSTER_TERMS_MAX = 8192,
    CLUSTER_READS_MAX = 16384,
    CLUSTER_WITNESSES_MAX = 256,                  /* their IDs start at 1 */
    CLUSTER_WITNESS_BIT = 1 << CLUSTER_NODES_MAX, /* in a set of nodes */
};

struct cluster_options {
    uint32_t node_count;
    uint32_t spare_count;   /* the last so many nodes are not members yet */
    uint32_t learner_count; /* how many nodes before the spares are learners */
    uint64_t seed;
    uint32_t link_min_ms;
    uint32_t link_max_ms;
    uint32_t disk_min_ms;
    uint32_t disk_max_ms;
    uint32_t drop_permille;
    uint32_t duplicate_permille;
    uint32_t late_permille; /* messages delayed by up to an extra late_max_ms */
    uint32_t late_max_ms;
    uint32_t flush_permille; /* readies with applied entries that trigger a flush */
    uint32_t trim_permille;  /* flushes that discard all flushed entries, even needed ones */
    uint32_t snapshot_fail_permille;
    bool has_witness;        /* in the initial configuration */
    uint32_t witness_max_ms; /* each way */
    bool stays_joint;        /* leaders do not leave a joint configuration automatically */
    unsigned distant;        /* the set of nodes that get commit offers */
    bool traces_heartbeats;
    struct raft_options core; /* id and seed are filled in */
};

/* Defaults for a small cluster, with a 100 ms election timeout and 20 ms heartbeats. */
struct cluster_options cluster_defaults(uint32_t node_count, uint64_t seed);

/* The data that survives a crash. Entry i is log[i]; log[0] is unused. */
struct cluster_disk {
    struct raft_hard_state hard;
    struct raft_entry *log;
    uint64_t last;
    uint64_t flushed;
    uint64_t log_start; /* the log store has dropped the entries up to here */
    bool awaits_repair; /* it has lost some durable data */

    /* The entries that the last overwrite replaced. Corruption may bring them back. */
    struct raft_entry *overwritten;
    uint64_t overwritten_count;

    struct raft_pos *lost; /* the entries it held when it lost data */
    uint64_t lost_count;
};

struct cluster_write {
    uint64_t seq;
    struct raft_hard_state hard;
    struct raft_entry *entries;
    uint32_t entry_count;
    struct cluster_write *next;
};

struct cluster_node {
    uint64_t id;
    bool is_up;
    uint32_t boot_count; /* number of starts */
    struct raft *raft;
    void *memory;
    struct cluster_disk disk;
    struct cluster_write *writes; /* in flight, oldest first */
    uint64_t disk_busy_ms;        /* when the newest of them completes */
    uint64_t stalled_until_ms;    /* no write completes before this */
    uint64_t hold_index;          /* the log store keeps the entries after this; 0: no such limit */
    uint64_t deadline_ms;
    uint64_t applied;
    uint64_t state_hash;
    uint64_t commit_seen;
    bool noop_due;
    bool is_flush_waiting;     /* for the disk */
    uint64_t refused_messages; /* count of RAFT_E_MESSAGE; stays 0 among honest nodes */
    uint64_t window_full_count;
    uint64_t fetch_count;
    uint64_t snapshot_count; /* installed here */
    uint64_t repair_count;
    uint64_t config_count; /* configurations proposed here and accepted */
    uint64_t timeout_now_count;
    uint64_t witness_ask_count;
    bool is_cut_from_witness;
    bool loses_entries; /* as on a link that drops large packets, only empty appends reach it */
};

enum cluster_event_kind {
    CLUSTER_MESSAGE,
    CLUSTER_DURABLE,
    CLUSTER_FETCHED,
    CLUSTER_SNAPSHOT,      /* arrives in full at the receiver */
    CLUSTER_SNAPSHOT_SENT, /* its sender learns the outcome */
    CLUSTER_REPAIRED,      /* the repair marker has been removed from the disk */
    CLUSTER_WITNESS_REQUEST,
    CLUSTER_WITNESS_RESPONSE,
};

struct cluster_snapshot {
    uint64_t from;
    uint32_t from_boot_count;
    uint64_t to;
    uint64_t term; /* the term in which the sender leads */
    struct raft_pos pos;
    bool ok;
};

/* An event that fires at due_ms, unless its node has crashed by then. */
struct cluster_event {
    uint64_t due_ms;
    uint64_t order; /* events due at the same time fire in creation order */
    enum cluster_event_kind kind;
    uint32_t node; /* index in nodes */
    uint32_t boot_count;
    struct raft_msg msg; /* owns its entries */
    uint64_t seq;
    struct raft_fetch fetch;
    struct cluster_snapshot snapshot;
    struct raft_witness_ask ask;
    bool is_granted;
};

struct cluster_read {
    uint64_t node;
    uint32_t boot_count;
    uint64_t index_min; /* the highest commit index of any node when the read was requested */
    bool done;
    bool refused;
    uint64_t index;
};

/* The identity of an entry. Two entries with the same index and term must agree in all fields. */
struct cluster_seen {
    uint64_t term;
    uint64_t prev_term;
    uint64_t value;
    struct cluster_seen *next;
};

struct cluster {
    struct cluster_options options;
    struct prng prng;
    uint64_t now_ms;
    struct cluster_node nodes[CLUSTER_NODES_MAX];
    bool cut[CLUSTER_NODES_MAX][CLUSTER_NODES_MAX]; /* [from][to] */

    struct cluster_event *events; /* a heap */
    size_t event_count;
    size_t event_capacity;
    uint64_t order_last;

    struct raft_witness_vote witnesses[CLUSTER_WITNESSES_MAX]; /* the newest votes, by ID */
    uint64_t witnesses_added;
    uint64_t witness_vote_count;

    uint64_t value_last;
    uint64_t steps;
    char *trace;
    size_t trace_size;
    FILE *trace_file; /* NULL: no trace is written */

    /* The state of the checkers. */
    struct cluster_seen *seen[CLUSTER_LOG_MAX];
    struct raft_entry committed_log[CLUSTER_LOG_MAX]; /* the committed entries */
    uint64_t committed_count;
    uint64_t commit_max;
    uint64_t leader_of_term[CLUSTER_TERMS_MAX];
    unsigned half_of_term[CLUSTER_TERMS_MAX];  /* the nodes that a witness's vote names; 0: none */
    uint64_t applied_in_term[CLUSTER_LOG_MAX]; /* the term of the first node to apply each entry */
    uint64_t elections;
    struct cluster_read reads[CLUSTER_READS_MAX];
    uint64_t read_count;
};

struct cluster *cluster_new(const struct cluster_options *options);
void cluster_free(struct cluster *c);

/* Sets a node's term and log (one term digit per entry) before it starts. */
void cluster_preload(struct cluster *c, uint64_t id, uint64_t term, const char *terms);

void cluster_start(struct cluster *c, uint64_t id);
void cluster_start_all(struct cluster *c);

/* Crashes the node. Some of the writes in flight may still reach the disk. */
void cluster_crash(struct cluster *c, uint64_t id);

struct cluster_node *cluster_node(struct cluster *c, uint64_t id);

/* Runs the next event. Returns false if there is none by until_ms. */
bool cluster_step(struct cluster *c, uint64_t until_ms);
void cluster_run(struct cluster *c, uint64_t for_ms);

/* Feeds one event, filling in now_ms, and executes all its effects. */
enum raft_err cluster_feed(struct cluster *c, uint64_t id, struct raft_event event);

/* Proposes a command of size_bytes, at least 8. */
enum raft_err cluster_propose(struct cluster *c, uint64_t id, uint32_t size_bytes);

/* Requests a read. Returns its number, an index into c->reads. */
uint64_t cluster_read(struct cluster *c, uint64_t id);

void cluster_flush(struct cluster *c, uint64_t id);
enum raft_err cluster_transfer(struct cluster *c, uint64_t id, uint64_t to);

/* No write of this node completes within the next for_ms. */
void cluster_stall(struct cluster *c, uint64_t id, uint64_t for_ms);
/* What a node does when it finds that its disk is hung. */
void cluster_resign(struct cluster *c, uint64_t id);

/* Corrupts the disk of a stopped node, which loses the entries after `kept`, or its whole log if
 * `kept` is below the flushed index. With `overwritten`, the entries that were last overwritten
 * come back instead. */
void cluster_lose_entries(struct cluster *c, uint64_t id, uint64_t kept, bool overwritten);
void cluster_cut(struct cluster *c, uint64_t from, uint64_t to, bool is_cut);
void cluster_isolate(struct cluster *c, uint64_t id, bool is_cut); /* from all nodes, both ways */
void cluster_link(struct cluster *c, uint64_t at, uint64_t member, bool is_up);
void cluster_set_may_vote(struct cluster *c, uint64_t at, bool may_vote);
void cluster_leader_dead(struct cluster *c, uint64_t at);
void cluster_member_dead(struct cluster *c, uint64_t at, uint64_t member);

/* Returns the running leader with the highest term, or 0. */
uint64_t cluster_leader(struct cluster *c);

/* Stops tracing and returns the trace, which the caller frees. */
char *cluster_take_trace(struct cluster *c);
void cluster_trace_begin(struct cluster *c);

/* ---- raft_cluster_members.c ---- */

/* Parses a configuration such as "123 L4 O5". Plain digits are voters. The prefix L marks learners,
 * O outgoing voters, B voters in both halves, and D outgoing voters that become learners. W
 * adds witness 1 as a voter. */
struct raft_config cluster_config(const char *text);
enum raft_err cluster_propose_config(struct cluster *c, uint64_t id,
                                     const struct raft_config *config);
/* Returns the next configuration on the way from `current` to `to`, joint if necessary. */
struct raft_config cluster_config_towards(const struct raft_config *current,
                                          const struct raft_config *to);
struct raft_config cluster_config_of_entry(const struct raft_entry *entry);
/* Returns the configuration in force at `index`. A node starts with the one at its flushed
 * index. */
struct raft_config_at cluster_config_at(const struct cluster *c, const struct raft_entry *log,
                                        uint64_t index);
bool cluster_is_quorum(const struct raft_config *config, unsigned nodes);
void cluster_check_config(struct cluster *c, struct cluster_node *n);

/* ---- raft_cluster_check.c ---- */

_Noreturn void cluster_fail(const struct cluster *c, const struct cluster_node *n,
                            const char *what);
bool cluster_disk_holds(const struct cluster_disk *disk, struct raft_pos pos);

void cluster_check_entry(struct cluster *c, const struct raft_entry *entry, uint64_t prev_term);
void cluster_check_ready(struct cluster *c, struct cluster_node *n, const struct raft_ready *ready);
void cluster_check_refusal(struct cluster *c, const struct cluster_node *n,
                           const struct raft_msg *msg);

/* ---- raft_cluster_trace.c ---- */

void cluster_trace(struct cluster *c, uint64_t id, const char *format, ...) PRINTF_FORMAT(3, 4);
void cluster_trace_message(struct cluster *c, const struct raft_msg *msg);
void cluster_trace_ready(struct cluster *c, const struct cluster_node *n,
                         const struct raft_ready *ready);

#endif
