/* raft.h: consensus as a pure function: one event in, all effects out.
 *
 * Sources:  Raft: "In Search of an Understandable Consensus Algorithm" (extended version); thesis:
 *           Ongaro, "Consensus: Bridging Theory and Practice".
 * Owner:    the caller owns the memory it hands to raft_open and everything it passes in; the core
 *           takes its own block references on entries that it keeps.
 * Lifetime: a ready's arrays stay valid until the next raft_step. The entries of RAFT_EV_FETCHED
 *           may be part of its messages: they must stay until the caller has sent those.
 * Thread:   one at a time. No clock, no I/O, no allocation; all randomness comes from options.seed.
 * Bounds:   raft_memory_bytes(options), fixed at open. window_entries_max and window_bytes_max
 *           bound the entries in memory: past them a proposal gets RAFT_E_FULL, and an append from
 *           a leader is answered "no room" and sent again later. At most RAFT_READS_WAITING_MAX
 *           reads wait; more are refused.
 * Order:    everything in ready.messages may be sent at once. The core itself keeps granted votes
 *           and append acknowledgements until RAFT_EV_DURABLE covers them (I1, thesis §3.8), and
 *           asks for votes only when its own vote is durable. */
#ifndef RAFT_RAFT_H
#define RAFT_RAFT_H

#include "base/assert.h"
#include "raft/types.h"

struct raft;

/* Reads that may wait at one node, its own and forwarded ones. More are refused. */
enum { RAFT_READS_WAITING_MAX = 1024 };

#define RAFT_ERRORS(X)                                                            \
    X(RAFT_OK, "ok")                                                              \
    X(RAFT_E_NOT_LEADER, "not the leader")                                        \
    X(RAFT_E_FULL, "too many entries wait to be committed or applied; try again") \
    X(RAFT_E_OPTIONS, "options out of bounds")                                    \
    X(RAFT_E_STATE, "persisted state contradicts itself")                         \
    X(RAFT_E_MESSAGE, "message with impossible contents")                         \
    X(RAFT_E_CONFIG, "not a configuration that may follow the present one")       \
    X(RAFT_E_TRANSFEREE, "no member that leadership could be transferred to")

#define RAFT_ENUM_ENTRY(name, text) name,
enum raft_err { RAFT_ERRORS(RAFT_ENUM_ENTRY) };
#undef RAFT_ENUM_ENTRY

const char *raft_strerror(enum raft_err err);

/* ---- messages between members ---- */

enum raft_msg_type {
    RAFT_MSG_VOTE = 1, /* RequestVote (Raft §5.2), or its pre-vote form (thesis §9.6) */
    RAFT_MSG_VOTE_RESULT = 2,
    RAFT_MSG_APPEND = 3, /* AppendEntries with entries, or a probe without (Raft §5.3) */
    RAFT_MSG_APPEND_RESULT = 4,
    RAFT_MSG_HEARTBEAT = 5, /* keeps leadership, carries ReadIndex rounds (thesis §6.4) */
    RAFT_MSG_HEARTBEAT_RESULT = 6,
    RAFT_MSG_READ_INDEX = 7, /* a follower asks for a read index (thesis §6.4.1) */
    RAFT_MSG_READ_INDEX_RESULT = 8,
    RAFT_MSG_TIMEOUT_NOW = 9, /* the leader hands over: campaign at once (thesis §3.10); no body */
};

struct raft_msg_vote {
    bool pre_vote;        /* only asks whether a vote would be granted; `term` is the next term */
    bool leader_is_dead;  /* overrides leader stickiness: the leader's process is known to be
                           * dead */
    bool transfer;        /* overrides leader stickiness: the leader itself asked for this
                           * election */
    struct raft_pos last; /* of the candidate's log */
};

struct raft_msg_vote_result {
    bool pre_vote;
    bool granted;
};

struct raft_msg_append {
    struct raft_pos prev;
    uint64_t commit;
    const struct raft_entry *entries; /* consecutive, starting at prev.index + 1; may be NULL */
    uint32_t entry_count;
    /* The configurations in these entries, in their order. The receiver of a message decodes them.
     * The core's own messages carry none, because the entries' bytes contain them. */
    const struct raft_config_at *configs;
    uint32_t config_count;
};

struct raft_msg_append_result {
    bool rejected;
    bool no_room;           /* rejected only because the window is full: send it again later */
    uint64_t match;         /* accepted: the log equals the leader's up to here, durably */
    uint64_t rejected_prev; /* rejected: the prev.index that did not match */
    struct raft_pos hint;   /* rejected: the receiver's last position that could match (Raft §5.3,
                             * end) */
    uint64_t room_bytes;    /* how many bytes this member can still take; the leader admits
                             * proposals by it */
    uint64_t repair_id;     /* not 0: the member awaits repair, so its answer counts for nothing
                             * (I7) */
};

struct raft_msg_heartbeat {
    uint64_t commit;     /* already limited to what the receiver is known to hold */
    uint64_t round;      /* echoed by the receiver; an echo of round n confirms the leader for all
                          * rounds up to n */
    uint64_t keep_index; /* log entries from here on may still be needed by a member */
    struct raft_state_hash state; /* the leader's state hash at some applied index (I5) */
    uint64_t last_index;          /* last index of the leader's log */
    uint64_t repair_id;           /* the receiver's repair_id when the leader last heard from it */
};

struct raft_msg_heartbeat_result {
    uint64_t round;
    struct raft_state_hash state; /* the follower's state hash */
    uint64_t room_bytes;
    uint64_t repair_id; /* not 0: the sender awaits repair; this number identifies its start */
};

struct raft_msg_read_index {
    uint64_t context; /* a number that the asking member chose */
};

struct raft_msg_read_index_result {
    uint64_t context;
    uint64_t index;
    bool refused; /* the receiver does not lead, or lost leadership meanwhile: ask again */
};

struct raft_msg {
    enum raft_msg_type type;
    uint64_t from;
    uint64_t to;
    uint64_t term;
    union {
        struct raft_msg_vote vote;
        struct raft_msg_vote_result vote_result;
        struct raft_msg_append append;
        struct raft_msg_append_result append_result;
        struct raft_msg_heartbeat heartbeat;
        struct raft_msg_heartbeat_result heartbeat_result;
        struct raft_msg_read_index read_index;
        struct raft_msg_read_index_result read_index_result;
    };
};

/* ---- events: what may happen to the core ---- */

enum raft_event_type {
    RAFT_EV_TICK,        /* ready.deadline_ms has come, or time has simply passed */
    RAFT_EV_MESSAGE,     /* a message from a member; RAFT_E_MESSAGE when it is impossible, and then
                          * nothing changed */
    RAFT_EV_PROPOSE,     /* New entries at raft_next_pos(); leader only. When a ready says that this
                          * node has become leader, the caller first proposes a single
                          * RAFT_ENTRY_NOOP in the same turn: until an entry of its own term is
                          * committed, a leader commits nothing (Raft §5.4.2) and answers no read
                          * (thesis §6.4). No limit in bytes applies to the NOOP. If the window has
                          * no free entry, the result is RAFT_E_FULL; propose again after the next
                          * RAFT_EV_FLUSHED. The same applies to a RAFT_ENTRY_CONFIG; the result is
                          * RAFT_E_CONFIG when it may not follow the configuration in force, or not
                          * yet (raft/membership.c has the rules). While leadership is being
                          * transferred, everything but the NOOP gets RAFT_E_FULL. */
    RAFT_EV_DURABLE,     /* everything that readies up to persist_seq asked to persist is durable on
                          * this node */
    RAFT_EV_APPLIED,     /* the state machine has applied up to applied.index */
    RAFT_EV_FLUSHED,     /* the log store holds entries up to flushed_index: memory may drop them */
    RAFT_EV_READ,        /* this node wants a linearizable read point (I11) */
    RAFT_EV_FETCHED,     /* answers ready.fetches with entries that had left memory. RAFT_E_MESSAGE:
                          * they do not belong to this log, so the log store is damaged */
    RAFT_EV_LINK,        /* the link to a member came up or went down */
    RAFT_EV_STARTED,     /* this member has just started and has met a quorum: it need not wait out
                          * an election timeout. Ignored without pre-vote, or once this node has
                          * heard of a leader. Members that have a leader refuse the pre-vote, so it
                          * disturbs nobody. */
    RAFT_EV_LEADER_DEAD, /* the leader's process has died: its port refuses connections, or another
                          * incarnation answers. A connection reset is not enough. Clears
                          * stickiness. */
    RAFT_EV_TRANSFER,    /* leader only: hand leadership over (thesis §3.10). This ends with
                          * another leader, or with this one continuing after an election
                          * timeout. RAFT_E_TRANSFEREE: the target is not another voter, or no
                          * voter is fit. */
    RAFT_EV_REPAIRED,    /* after ready.whole: the caller has durably let go of what it had set
                          * aside. This node counts and votes from now on. */
    RAFT_EV_SNAPSHOT_SENT,      /* answers ready.snapshots; ignored when the snapshot is no longer
                                 * needed */
    RAFT_EV_SNAPSHOT_INSTALLED, /* The state machine now holds a snapshot's state, durably. The log
                                 * on disk begins anew after pos: with the entries that
                                 * raft_entry_at gives after pos if raft_term_at says that pos is in
                                 * the log, otherwise empty. The log must not change in between, so
                                 * feed no event between that disk write and this event. What
                                 * earlier readies asked to persist still gets its RAFT_EV_DURABLE.
                                 * A leader steps down. RAFT_E_STATE: see raft_snapshot_check. If
                                 * pos is already applied, nothing happens. */
};

struct raft_event {
    enum raft_event_type type;
    uint64_t now_ms; /* never lower than an earlier event's */
    union {
        struct raft_msg message;
        struct {
            const struct raft_entry *entries; /* at the positions that raft_next_pos gave */
            uint32_t entry_count;
            const struct raft_config_at *configs; /* of the RAFT_ENTRY_CONFIGs among them, in their
                                                   * order */
            uint32_t config_count;
        } propose;
        uint64_t persist_seq;
        struct raft_state_hash applied;
        uint64_t flushed_index;
        struct {
            uint64_t context; /* the caller's number, returned with the result */
        } read;
        struct {
            uint64_t member;
            uint64_t first_index;             /* as the ready asked */
            const struct raft_entry *entries; /* NULL with count 0: the log store no longer has
                                               * them */
            uint32_t entry_count;
        } fetched;
        struct {
            uint64_t member;
            bool up;
        } link;
        struct {
            uint64_t to; /* member to hand over to; 0: the most advanced voter */
        } transfer;
        struct {
            uint64_t member;
            struct raft_pos pos; /* position of the snapshot, which is applied here */
            bool ok;             /* installed there; otherwise the core asks again after a
                                  * back-off */
        } snapshot_sent;
        struct {
            struct raft_pos pos;
            struct raft_config_at config; /* the configuration in force at pos */
            uint64_t hash;                /* state hash at pos (I5) */
        } snapshot_installed;
    };
};

/* ---- effects: what the caller does now, in any order but for what is said ---- */

enum raft_role { RAFT_FOLLOWER, RAFT_PRE_CANDIDATE, RAFT_CANDIDATE, RAFT_LEADER };

struct raft_status {
    enum raft_role role;
    uint64_t term;
    uint64_t leader; /* 0: unknown */
};

/* The result of a read request: serve the read once applied >= index. A refused request had no
 * leader that could confirm it within an election timeout, or the leader changed: ask again or give
 * up. */
struct raft_read_result {
    uint64_t context;
    uint64_t index;
    bool refused;
};

/* Entries that a member needs and that have left memory: read them from the log store in a job,
 * then feed RAFT_EV_FETCHED. At most one fetch per member is under way. */
struct raft_fetch {
    uint64_t member;
    uint64_t first_index;
    uint32_t bytes_max; /* at least one entry, whatever its size */
};

/* A member needs entries that the log store no longer has: send it a snapshot, then feed
 * RAFT_EV_SNAPSHOT_SENT. The core asks once; the request is void as soon as this node does not lead
 * this term. Heartbeats continue meanwhile, and one empty append per election timeout, because the
 * member may have been restored by other means. */
struct raft_snapshot_need {
    uint64_t member;
};

struct raft_ready {
    /* Write this to the journal in one write, then feed RAFT_EV_DURABLE with persist_seq. 0:
     * nothing to persist. Entries that start at or below earlier ones replace these and all after
     * them. */
    uint64_t persist_seq;
    bool hard_changed;           /* term or vote changed: they must be in the same write (I2) */
    struct raft_hard_state hard; /* copied as of this event */
    struct raft_range persist;   /* raft_entry_at gives these entries */

    const struct raft_msg *messages; /* may be sent at once */
    uint32_t message_count;

    struct raft_range committed; /* entries to apply now: committed, and durable on this node
                                  * (I3) */

    const struct raft_read_result *reads;
    uint32_t read_count;

    const struct raft_fetch *fetches;
    uint32_t fetch_count;

    const struct raft_snapshot_need *snapshots;
    uint32_t snapshot_count;

    /* The configuration in force has changed: an entry was appended or dropped, a snapshot was
     * installed, or raft_restore_entry brought one (with the first ready). */
    bool config_changed;
    struct raft_config_at config; /* set when config_changed */

    /* On a leader: the joint configuration in force is committed; propose the configuration that
     *              leaves it. Repeated until that is done. */
    bool leave_joint_due;

    /* The data that this disk had lost is back and durable; told once. The node still has no say
     * until RAFT_EV_REPAIRED. */
    bool whole;

    bool status_changed; /* when the new role is RAFT_LEADER, propose the NOOP now (see
                          * RAFT_EV_PROPOSE) */
    struct raft_status status;

    uint64_t deadline_ms; /* feed RAFT_EV_TICK at this time at the latest; UINT64_MAX: never */
};

/* ---- life ---- */

struct raft_options {
    uint64_t id;
    uint64_t seed;                  /* different at each start: gives election jitter, and tells
                                     * answers to this process's reads from answers to an earlier
                                     * one's */
    uint32_t election_timeout_ms;   /* [50, 50000]; actual timeouts are 1 to 1.5 times this, spread
                                     * over the members */
    uint32_t heartbeat_ms;          /* > 0, election_timeout_ms at least 5 times this */
    uint32_t window_entries_max;    /* power of two, [4, 2^22]; half of it may be uncommitted */
    uint64_t window_bytes_max;      /* limit for entries in memory that cannot be dropped */
    uint64_t window_bytes_keep;     /* limit for older entries kept for slow followers; <=
                                     * window_bytes_max */
    uint64_t uncommitted_bytes_max; /* past this a leader's proposals wait; <= window_bytes_max */
    uint32_t append_bytes_max;      /* entries in one message (a single entry may exceed it) */
    uint32_t inflight_max;          /* unanswered appends to one member, [1, 1024] */
    uint64_t inflight_bytes_max;    /* bytes of the entries in them */
    bool pre_vote;
};

/* The persisted state. Entries above `flushed` follow through raft_restore_entry. At most
 * window_entries_max + 1024 term starts are kept; the oldest beyond that are forgotten, and the log
 * then begins later. */
struct raft_start {
    struct raft_hard_state hard;
    struct raft_config config; /* configuration as of `flushed`; a joining member has none yet */
    struct raft_pos log_start; /* the log store begins after it; {0, 0}: from the beginning */
    struct raft_pos flushed;   /* applied and in the log store: these entries need not be in memory,
                                * and term_starts has their terms */
    const struct raft_term_start *term_starts; /* of (log_start, flushed], ascending */
    uint32_t term_start_count;
    bool awaits_repair; /* some durable data is lost, but not term and vote (I7): until it is
                         * `repaired`, this node grants no votes and confirms nothing */
    struct raft_pos campaign_floor; /* it does not campaign with a log that is less up to date */
    uint64_t now_ms;
};

/* 0 bytes or RAFT_E_OPTIONS when an option is out of bounds. */
size_t raft_memory_bytes(const struct raft_options *options);

/* In the caller's memory of raft_memory_bytes, aligned as malloc aligns. No effects. */
enum raft_err raft_open(struct raft **ret_r, void *memory, const struct raft_options *options,
                        const struct raft_start *start) MUST_USE;

/* Call after raft_open and before the first step: entries after start.flushed, in order, all
 * durable. config is what a RAFT_ENTRY_CONFIG says, NULL for other entries. RAFT_E_FULL: more than
 * window_entries_max. */
enum raft_err raft_restore_entry(struct raft *r, const struct raft_entry *entry,
                                 const struct raft_config *config) MUST_USE;

/* Drops the references it holds; the memory stays the caller's. NULL is fine. */
void raft_close(struct raft *r);

/* While false, which it is at first, this node answers nothing and starts no election: a blank disk
 * has no vote (I7a). */
void raft_set_may_vote(struct raft *r, bool may_vote);

/* Handles one event. Any result but RAFT_OK means that the event was refused and nothing changed;
 * *ret_ready then has only the deadline. */
enum raft_err raft_step(struct raft *r, const struct raft_event *event,
                        struct raft_ready *ret_ready) MUST_USE;

/* ---- queries: no effects ---- */

/* NULL when the entry is not in memory. Valid until the next raft_step. */
const struct raft_entry *raft_entry_at(const struct raft *r, uint64_t index);

/* The persist_seq of the ready that handed out the entry at index, which must be in memory. A
 * caller that persists in parts reports a part that ends before this entry by RAFT_EV_DURABLE with
 * persist_seq - 1. */
uint64_t raft_persist_seq_at(const struct raft *r, uint64_t index);

/* Where the next proposal goes: {own term, last + 1}. Meaningful on a leader. */
struct raft_pos raft_next_pos(const struct raft *r);

/* Whether a proposal of this many commands, with this many bytes in all, would fit now. */
bool raft_has_room(const struct raft *r, uint32_t count, uint64_t bytes);

struct raft_status raft_status(const struct raft *r);
struct raft_pos raft_last_pos(const struct raft *r);
uint64_t raft_commit_index(const struct raft *r);

/* 0 when unknown: before log_start or after the last. */
uint64_t raft_term_at(const struct raft *r, uint64_t index);

/* The terms of (log_start, up_to], which a flush writes beside the log. Returns how many; at most
 * count_max, the newest ones. */
uint32_t raft_term_starts(const struct raft *r, uint64_t up_to, struct raft_term_start *ret_starts,
                          uint32_t count_max);

/* Some member may still need entries from this index on, so the log store keeps them. On a follower
 * it is what the leader last said. A member that receives a snapshot does not count: its sender
 * keeps the entries after the snapshot's position. */
uint64_t raft_keep_index(const struct raft *r);

/* How many heartbeats this node has sent as leader a whole interval late or more: it was held up.
 */
uint64_t raft_heartbeats_late(const struct raft *r);

/* The configuration in force and the last committed one. They are the same, or the committed one is
 * the one before. */
struct raft_config_at raft_config_in_force(const struct raft *r);
struct raft_config_at raft_config_committed(const struct raft *r);

/* Whether `next` may follow `present`, as far as these two alone decide: RAFT_OK or RAFT_E_CONFIG.
 * For checking a configuration before it is proposed. */
enum raft_err raft_config_may_follow(const struct raft_config *present,
                                     const struct raft_config *next);

/* The configuration that follows when a joint one is left. For a simple one, the same
 * configuration. */
struct raft_config raft_config_left(const struct raft_config *joint);
bool raft_config_is_joint(const struct raft_config *config);

/* On a leader: the member that leadership is being transferred to; 0: none. */
uint64_t raft_transferee(const struct raft *r);

/* Whether a snapshot may be installed. Ask before installing begins. RAFT_E_STATE: the snapshot
 * contradicts itself, an entry committed here or this term's leader, or is of a later term than
 * ours. */
enum raft_err raft_snapshot_check(const struct raft *r, struct raft_pos pos,
                                  const struct raft_config_at *config);

bool raft_awaits_repair(const struct raft *r);

/* Leader only: how far a member is, for status and metrics. False when it is not a member. */
struct raft_member_progress {
    uint64_t match;
    bool active;       /* heard from within an election timeout */
    uint64_t heard_ms; /* when; 0: not in this term */
    bool repairing;    /* counts for nothing while it is repaired */
    bool needs_snapshot;
    uint64_t room_bytes; /* room that it last reported; 0: not heard yet, or full */
};
bool raft_member_progress(const struct raft *r, uint64_t member,
                          struct raft_member_progress *ret_progress);

/* Walks the whole state and ASSERTs. For tests and the simulator, after each step. */
void raft_check_invariants(const struct raft *r);

#endif
