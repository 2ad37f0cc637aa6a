/* raft.h: the Raft core, as a pure state machine: one event in, all of its effects out.
 *
 * Sources:  "Raft" is "In Search of an Understandable Consensus Algorithm" (extended version), and
 *           "thesis" is Ongaro's "Consensus: Bridging Theory and Practice".
 * Owner:    the caller owns the memory given to raft_open and everything it passes in. The core
 *           takes its own block references on the entries that it keeps.
 * Lifetime: a ready's arrays are valid until the next raft_step. Its messages may point to the
 *           entries of RAFT_EV_FETCHED, which must therefore stay valid until they are sent.
 * Thread:   one at a time. No clock, no I/O, no allocation; all randomness comes from options.seed.
 * Bounds:   raft_memory_bytes(options), fixed at open. window_entries_max and window_bytes_max
 *           bound the entries in memory (the window). Beyond them, proposals get RAFT_E_FULL and
 *           appends window_full. At most RAFT_READS_WAITING_MAX reads can be pending.
 * Order:    everything in ready.messages may be sent immediately. The core itself holds back
 *           granted votes and append acknowledgements until RAFT_EV_DURABLE covers them (I1,
 *           thesis §3.8), and requests votes only after its own vote is durable. */
#ifndef RAFT_RAFT_H
#define RAFT_RAFT_H

#include "base/assert.h"
#include "base/error.h"
#include "raft/types.h"

struct raft;

/* The limit on pending reads at one node, both local and forwarded. Further reads are refused. */
enum { RAFT_READS_WAITING_MAX = 1024 };
enum { RAFT_UNCOMMITTED_ENTRIES_MAX = 1 << 17 }; /* proposals beyond this must wait */

/* A candidate waits this many election timeouts for the witness's vote, and up to the maximum
 * while too few members respond to do without it. */
enum { RAFT_WITNESS_TIMEOUTS = 5, RAFT_WITNESS_TIMEOUTS_MAX = 120 };

/* A member is stalled if it lacks entries, and has acknowledged none for this many election
 * timeouts. Heartbeats do not show that: they also cross a link that drops large packets. A disk is
 * stalled if it completes no write for as long. */
enum { RAFT_STALL_TIMEOUTS = 5 };

#define RAFT_ERRORS(X)                                                                     \
    X(RAFT_OK, "ok")                                                                       \
    X(RAFT_E_NOT_LEADER, "not the leader")                                                 \
    X(RAFT_E_FULL, "too many entries are waiting to be committed or applied; retry later") \
    X(RAFT_E_OPTIONS, "option out of range")                                               \
    X(RAFT_E_STATE, "persisted state is inconsistent")                                     \
    X(RAFT_E_MESSAGE, "invalid message")                                                   \
    X(RAFT_E_CONFIG, "invalid configuration change")                                       \
    X(RAFT_E_TRANSFEREE, "no eligible target for leadership transfer")

enum raft_err { RAFT_ERRORS(ERROR_CONSTANT) };

const char *raft_strerror(enum raft_err err);

/* ---- messages between members ---- */

enum raft_msg_type {
    RAFT_MSG_VOTE = 1, /* RequestVote (Raft §5.2), or its pre-vote form (thesis §9.6) */
    RAFT_MSG_VOTE_RESULT = 2,
    RAFT_MSG_APPEND = 3, /* AppendEntries; may be an empty probe (Raft §5.3) */
    RAFT_MSG_APPEND_RESULT = 4,
    RAFT_MSG_HEARTBEAT = 5, /* also carries ReadIndex rounds (thesis §6.4) */
    RAFT_MSG_HEARTBEAT_RESULT = 6,
    RAFT_MSG_READ_INDEX = 7, /* a follower requests a read index (thesis §6.4.1) */
    RAFT_MSG_READ_INDEX_RESULT = 8,
    RAFT_MSG_TIMEOUT_NOW = 9, /* start an election now (thesis §3.10); no body */
};

struct raft_msg_vote {
    bool pre_vote;        /* only checks whether a vote would be granted; `term` is the next term */
    bool leader_is_dead;  /* overrides leader stickiness: the leader's process has died */
    bool transfer;        /* overrides leader stickiness: the leader requested this election */
    struct raft_pos last; /* of the candidate's log */
};

struct raft_msg_vote_result {
    bool pre_vote;
    bool granted;
};

struct raft_msg_append {
    struct raft_pos prev;
    uint64_t commit;
    uint64_t offer; /* entries up to here lack only the receiver's disk for a quorum; 0: none */
    const struct raft_entry *entries; /* consecutive, starting at prev.index + 1; may be NULL */
    uint32_t entry_count;
    uint32_t config_count;
    /* The configurations in these entries, in order, as decoded by the receiving caller. Outgoing
     * messages leave this empty, because the encoded entries already contain them. */
    const struct raft_config_at *configs;
};

struct raft_msg_append_result {
    bool rejected;
    bool window_full;       /* rejected only because the window is full; retry later */
    uint64_t match;         /* accepted: the log durably matches the leader's up to here */
    uint64_t rejected_prev; /* rejected: the prev.index that did not match */
    struct raft_pos hint;   /* rejected: the last position that could match (end of Raft §5.3) */
    uint64_t window_free_bytes; /* free space in the window */
    uint64_t repair_id;         /* nonzero: awaiting repair, so excluded from quorums (I7) */
};

struct raft_msg_heartbeat {
    uint64_t commit;     /* already capped at the receiver's match index */
    uint64_t round;      /* echoed by the receiver, which confirms all rounds up to this one */
    uint64_t keep_index; /* some member may still need the entries from here on */
    struct raft_state_hash state; /* the leader's state hash at some applied index (I5) */
    uint64_t last_index;          /* last index of the leader's log */
    uint64_t repair_id;           /* the repair_id that the receiver last reported */
};

struct raft_msg_heartbeat_result {
    uint64_t round;
    struct raft_state_hash state; /* the follower's state hash */
    uint64_t window_free_bytes;
    uint64_t repair_id; /* nonzero: the sender is awaiting repair; unique per process start */
    bool is_damaged;    /* raft_set_damaged, or awaiting repair */
};

struct raft_msg_read_index {
    uint64_t context; /* chosen by the requesting member */
};

struct raft_msg_read_index_result {
    uint64_t context;
    uint64_t index;
    bool refused; /* the responder is not, or is no longer, the leader; retry */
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

/* ---- events ---- */

enum raft_event_type {
    /* Time has passed, usually up to ready.deadline_ms. */
    RAFT_EV_TICK,
    /* A message from a member. An invalid one fails with RAFT_E_MESSAGE and has no effect. */
    RAFT_EV_MESSAGE,
    /* Appends entries at raft_next_pos(); leader only.
     *
     * When a ready reports that this node has become leader, the caller must first propose a single
     * RAFT_ENTRY_NOOP, in the same turn. Until an entry of its own term is committed, a leader can
     * neither commit (Raft §5.4.2) nor serve reads (thesis §6.4).
     *
     * The NOOP and RAFT_ENTRY_CONFIG are exempt from the byte limits. If the window has no free
     * slot they still fail with RAFT_E_FULL; retry after the next RAFT_EV_FLUSHED. A configuration
     * fails with RAFT_E_CONFIG if it may not follow the current one, or not yet (see
     * raft/membership.c). During a leadership transfer, everything but the NOOP fails with
     * RAFT_E_FULL. */
    RAFT_EV_PROPOSE,
    /* The writes of all readies up to persist_seq are durable on this node. */
    RAFT_EV_DURABLE,
    /* The state machine has applied the entries up to applied.index. */
    RAFT_EV_APPLIED,
    /* The log store holds the entries up to flushed_index, so they may be evicted from memory. */
    RAFT_EV_FLUSHED,
    /* This node requests a read index for a linearizable read (I11). */
    RAFT_EV_READ,
    /* The caller is waiting for raft_next_round, so a leader starts it as soon as it may. */
    RAFT_EV_CONFIRM,
    /* Completes one of ready.fetches. Fails with RAFT_E_MESSAGE if the entries do not belong to
     * this log, which means that the log store is corrupt. */
    RAFT_EV_FETCHED,
    /* Becomes a follower in `term`, if that is higher than the current term. This is always safe:
     * it is what a message from that term would do. A leader then campaigns for the next. */
    RAFT_EV_RAISE_TERM,
    /* The link to a member has come up or gone down. */
    RAFT_EV_LINK,
    /* This member has just started and is connected to a quorum, so it need not wait for an
     * election timeout. Ignored without pre-vote, or once this node has seen a leader. Members that
     * have a leader do not grant the pre-vote, so this is never disruptive. */
    RAFT_EV_STARTED,
    /* The leader's process has died: its port refuses connections, or a different process responds
     * there. A connection reset is not sufficient evidence. Overrides leader stickiness. */
    RAFT_EV_LEADER_DEAD,
    /* Transfers leadership (thesis §3.10); leader only. The leader resumes if the target takes
     * longer than an election timeout to catch up, or then to campaign. Fails with
     * RAFT_E_TRANSFEREE if the target is not another voter, or if no voter is eligible. */
    RAFT_EV_TRANSFER,
    /* Follows ready.repair_caught_up, once the caller has durably discarded the data that it had
     * set aside. From now on, this node is an ordinary member. */
    RAFT_EV_REPAIRED,
    /* Completes one of ready.snapshots. Ignored if the snapshot is no longer needed. */
    RAFT_EV_SNAPSHOT_SENT,
    /* A snapshot has been durably installed in the state machine, and the log on disk now starts
     * after pos. If raft_term_at shows that pos is in the log, the entries after it (raft_entry_at)
     * are retained; otherwise the log is empty. The log must not change between that disk write and
     * this event, so feed no other event in between. Writes of earlier readies still need their
     * RAFT_EV_DURABLE. A leader steps down. Does nothing if pos is already applied. For
     * RAFT_E_STATE, see raft_snapshot_check. */
    RAFT_EV_SNAPSHOT_INSTALLED,
    /* Completes a ready.witness_ask. Ignored if that election is over. */
    RAFT_EV_WITNESS,
    /* The process of link.member has died, by the same evidence as for RAFT_EV_LEADER_DEAD. A
     * leader that cannot do without it turns to the witness immediately. */
    RAFT_EV_MEMBER_DEAD,
};

struct raft_event {
    enum raft_event_type type;
    uint64_t now_ms; /* monotonic */
    union {
        struct raft_msg message;
        struct {
            const struct raft_entry *entries; /* starting at raft_next_pos */
            uint32_t entry_count;
            const struct raft_config_at *configs; /* one per RAFT_ENTRY_CONFIG, in order */
            uint32_t config_count;
        } propose;
        uint64_t term;
        uint64_t persist_seq;
        struct raft_state_hash applied;
        uint64_t flushed_index;
        struct {
            uint64_t context; /* opaque; returned with the result */
        } read;
        struct {
            uint64_t member;
            uint64_t first_index;             /* as in the raft_fetch */
            const struct raft_entry *entries; /* NULL with count 0: no longer in the log store */
            uint32_t entry_count;
        } fetched;
        struct {
            uint64_t member;
            bool up;
        } link;
        struct {
            uint64_t to;       /* the target; 0: the most up-to-date voter */
            uint32_t extra_ms; /* for a slow target to catch up, beyond the election timeout */
            bool resigns;      /* step down even if the transfer fails, or there is no target */
        } transfer;
        struct {
            uint64_t member;
            struct raft_pos pos; /* of the snapshot; already applied on this node */
            bool ok;             /* installed; otherwise the core retries with backoff */
        } snapshot_sent;
        struct {
            struct raft_pos pos;
            struct raft_config_at config; /* the configuration in force at pos */
            uint64_t hash;                /* state hash at pos (I5) */
        } snapshot_installed;
        struct {
            uint64_t term; /* vote.term of the request */
            bool pre_vote; /* as in the request */
            bool granted;  /* false: refused, or the outcome is unknown */
        } witness;
    };
};

/* ---- effects: the caller's work after a step, in any order unless noted ---- */

enum raft_role { RAFT_FOLLOWER, RAFT_PRE_CANDIDATE, RAFT_CANDIDATE, RAFT_LEADER };

struct raft_status {
    enum raft_role role;
    uint64_t term;
    uint64_t leader; /* 0: unknown */
};

/* The result of RAFT_EV_READ: serve the read once applied >= index. If the term ends before that
 * index is committed, the log may never reach it. A request is refused if no leader confirmed it
 * within an election timeout, or if the leader changed. The caller may retry in all these cases. */
struct raft_read_result {
    uint64_t context;
    uint64_t index;
    bool refused;
};

/* Entries that a member needs but that were evicted from memory. Read them from the log store in a
 * job, then feed RAFT_EV_FETCHED. At most one fetch per member is in flight. */
struct raft_fetch {
    uint64_t member;
    uint64_t first_index;
    uint32_t bytes_max; /* but at least one entry, regardless of size */
};

/* A member needs entries that the log store no longer has. Send it a snapshot, then feed
 * RAFT_EV_SNAPSHOT_SENT. The request is made once, and lapses when this node stops being the leader
 * of this term. Meanwhile, heartbeats continue, as does one empty append per election timeout, in
 * case the member is restored by other means. */
struct raft_snapshot_req {
    uint64_t member;
};

/* A request for the witness's vote. Read its newest vote and apply raft_witness_grants. If that
 * allows it, store `vote` as the next one, unless this is a pre-vote. The write must fail if
 * another vote was stored since the read. Then feed RAFT_EV_WITNESS. A request supersedes earlier
 * ones, and it is safe to lose, repeat or delay any of them. */
struct raft_witness_ask {
    uint64_t witness; /* its ID */
    bool pre_vote;
    uint64_t last_term; /* of the candidate's last entry */
    struct raft_witness_vote vote;
};

struct raft_ready {
    /* If nonzero, write the state below to the journal in a single write, then feed RAFT_EV_DURABLE
     * with this number. An entry at an existing index replaces that entry and all later ones. */
    uint64_t persist_seq;
    bool hard_changed;           /* term or vote changed: they must be in the same write (I2) */
    struct raft_hard_state hard; /* as of this event */
    struct raft_range persist;   /* available through raft_entry_at */

    const struct raft_msg *messages; /* may be sent immediately */
    uint32_t message_count;

    struct raft_range committed; /* may be applied now, but flushed only once durable here (I3) */

    const struct raft_read_result *reads;
    uint32_t read_count;

    const struct raft_fetch *fetches;
    uint32_t fetch_count;

    const struct raft_snapshot_req *snapshots;
    uint32_t snapshot_count;

    const struct raft_witness_ask *witness_ask; /* NULL: none */

    /* The configuration in force has changed: an entry was appended or truncated, a snapshot was
     * installed, or (in the first ready) raft_restore_entry restored one. */
    bool config_changed;
    struct raft_config_at config; /* set when config_changed */

    /* Leader only: the joint configuration is committed, so propose its new half. Set in every
     * ready until that is done. */
    bool leave_joint_due;

    /* The data that this node had lost is durable again; reported once. The repair lasts until
     * RAFT_EV_REPAIRED. */
    bool repair_caught_up;

    bool status_changed; /* on becoming leader, propose the NOOP now (RAFT_EV_PROPOSE) */
    struct raft_status status;

    uint64_t deadline_ms; /* feed RAFT_EV_TICK no later than this; UINT64_MAX: never */
};

/* ---- life cycle ---- */

struct raft_options {
    uint64_t id;
    /* Must differ at each start. It provides the election jitter, and distinguishes responses to
     * this process's reads from those to an earlier process's. */
    uint64_t seed;
    uint32_t election_timeout_ms; /* [50, 50000]; actual timeouts are 1 to 1.5 times this */
    uint32_t heartbeat_ms;        /* > 0, and at most election_timeout_ms / 5 */
    uint32_t window_entries_max;  /* power of two, [4, 2^22]; half of it may be uncommitted */
    uint64_t window_bytes_max;    /* limit for unflushed entries, which cannot be evicted */
    uint64_t window_bytes_keep;   /* flushed entries kept for slow followers; <= window_bytes_max */
    uint64_t uncommitted_bytes_max; /* proposals beyond this must wait; <= window_bytes_max */
    uint32_t append_bytes_max;      /* per message (a single entry may exceed it) */
    uint32_t inflight_max;          /* unacknowledged appends per member, [1, 1024] */
    uint64_t inflight_bytes_max;    /* total size of their entries */
    bool pre_vote;
};

/* The persisted state. Entries after `flushed` are passed to raft_restore_entry. At most
 * window_entries_max + 1024 term starts are kept; beyond that, the oldest are discarded and the
 * start of the log advances. */
struct raft_start {
    struct raft_hard_state hard;
    struct raft_config config;    /* as of `flushed`; empty on a joining member */
    struct raft_pos log_start;    /* the log store starts after it; {0, 0}: at the beginning */
    struct raft_pos flushed;      /* applied, and in the log store rather than in memory */
    struct raft_state_hash state; /* reported until an entry is applied (I5); index 0: none */
    const struct raft_term_start *term_starts; /* of (log_start, flushed], ascending */
    uint32_t term_start_count;
    /* The state machine is damaged, but the log is intact (I7). No entries are applied, and this
     * node leads only to pass on its log: it then refuses reads and all proposals but the NOOP, and
     * requests no snapshots. Excludes awaits_repair. */
    bool is_halted;
    /* Durable data other than the term and vote was lost (I7). Until RAFT_EV_REPAIRED, this node
     * does not campaign. */
    bool awaits_repair;
    /* With awaits_repair: where the lost log ended. The node votes as if it still had that log, and
     * counts toward quorums. The restored entries must not include any that were overwritten.
     * {0, 0}: unknown, so it grants no votes and does not count. */
    struct raft_pos discarded;
    struct raft_pos campaign_floor; /* do not campaign with a log less up-to-date than this */
    uint64_t now_ms;
};

/* Returns 0 if an option is out of range, in which case raft_open fails with RAFT_E_OPTIONS. */
size_t raft_memory_bytes(const struct raft_options *options);

/* Initializes a core in `memory`, which must have raft_memory_bytes and malloc's alignment.
 * Produces no effects. */
enum raft_err raft_open(struct raft **ret_r, void *memory, const struct raft_options *options,
                        const struct raft_start *start) MUST_USE;

/* Restores one durable entry after start.flushed. Call it for each, in order, between raft_open and
 * the first step. config is the decoded RAFT_ENTRY_CONFIG, or NULL for other types. Returns
 * RAFT_E_FULL if there are more than window_entries_max entries. */
enum raft_err raft_restore_entry(struct raft *r, const struct raft_entry *entry,
                                 const struct raft_config *config) MUST_USE;

/* Drops the core's block references. The caller still owns the memory. Accepts NULL. */
void raft_close(struct raft *r);

/* While may_vote is false, as it is initially, this node sends no messages and starts no election.
 * A node with an empty data directory must not vote (I7a). */
void raft_set_may_vote(struct raft *r, bool may_vote);

/* While a follower is passive, it starts no election, not even as the only voter. Unlike one that
 * may not vote, it still accepts entries. */
void raft_set_passive(struct raft *r, bool is_passive);

/* Reports to the leader whether the caller has found damage in its state machine. The log is
 * intact, so this has no effect on votes or quorums. */
void raft_set_damaged(struct raft *r, bool is_damaged);

/* A leader makes commit offers only to distant members, because each offer costs a message and
 * makes reads wait for the entries that it covers. The setting never affects safety (R4). It is
 * initially false, outlasts terms, and is ignored for an unknown member. */
void raft_set_distant(struct raft *r, uint64_t member, bool is_distant);

/* Handles one event. Any result but RAFT_OK means that the event was rejected and nothing changed;
 * *ret_ready then contains only the deadline. */
enum raft_err raft_step(struct raft *r, const struct raft_event *event,
                        struct raft_ready *ret_ready) MUST_USE;

/* ---- queries: no effects ---- */

/* Returns NULL if the entry is not in memory. The pointer is valid until the next raft_step. */
const struct raft_entry *raft_entry_at(const struct raft *r, uint64_t index);

/* Returns the persist_seq of the ready that emitted the entry at index, which must be in memory. A
 * caller that splits a write reports a part that ends before this entry as RAFT_EV_DURABLE with
 * persist_seq - 1. */
uint64_t raft_persist_seq_at(const struct raft *r, uint64_t index);

/* Returns the position of the next proposal: {current term, last + 1}. Leader only. */
struct raft_pos raft_next_pos(const struct raft *r);

/* Returns whether a proposal of `count` commands, totalling `bytes`, would fit now. */
bool raft_has_capacity(const struct raft *r, uint32_t count, uint64_t bytes);

struct raft_status raft_status(const struct raft *r);
struct raft_pos raft_last_pos(const struct raft *r);
uint64_t raft_commit_index(const struct raft *r);

/* On a leader, returns an index that covers every write that any member has acknowledged up to this
 * term (R2). It may be ahead of the commit index. Other members return their commit index. */
uint64_t raft_acknowledged_index(const struct raft *r);

/* For requests other than reads that need a confirmed leader; leader only. Note raft_next_round
 * when one arrives. If raft_confirmed_round reaches it in the same term, no later leader existed
 * when the request began. `requester` is the member that forwarded it in this term, or 0. */
uint64_t raft_next_round(const struct raft *r);
uint64_t raft_confirmed_round(const struct raft *r, uint64_t requester);

/* Returns how long after the last heartbeat round, or batch of reads, the next may start while
 * `in_flight` are unanswered. Four start at once, which fills a local link. A longer link holds
 * more, and spaces them by at most a sixteenth of its round trip, or by the clock's resolution. */
static inline uint64_t raft_round_gap_ms(uint64_t in_flight)
{
    return (in_flight + 28) / 32;
}

/* The last entry that is durable on this node, and the total size of those after it. */
uint64_t raft_durable_index(const struct raft *r);
uint64_t raft_unsynced_bytes(const struct raft *r);

/* Returns 0 if the term is unknown: before log_start or after the last entry. */
uint64_t raft_term_at(const struct raft *r, uint64_t index);

/* Returns whether a log that contains `pos` provably differs from our committed entries, including
 * those before log_start. */
bool raft_contradicts_committed(const struct raft *r, struct raft_pos pos);

/* Copies the term starts of (log_start, up_to], which a flush stores with the log, and returns
 * their count. If there are more than count_max, it copies the newest. */
uint32_t raft_term_starts(const struct raft *r, uint64_t up_to, struct raft_term_start *ret_starts,
                          uint32_t count_max);

/* Returns the first index that some member may still need, which the log store must retain. A
 * follower returns the leader's last reported value. A member that is receiving a snapshot is
 * excluded, because the sender retains the entries after the snapshot itself. */
uint64_t raft_keep_index(const struct raft *r);

/* Counts the heartbeat rounds that were sent over an interval late because this leader stalled. */
uint64_t raft_heartbeats_late(const struct raft *r);

/* Return the configuration in force and the last committed one, which is either the same or its
 * predecessor. */
struct raft_config_at raft_config_in_force(const struct raft *r);
struct raft_config_at raft_config_committed(const struct raft *r);

/* Checks whether the transition from `current` to `next` is safe, ignoring the state of the log.
 * Returns RAFT_OK or RAFT_E_CONFIG. Use it to validate a configuration before proposing it. */
enum raft_err raft_config_may_follow(const struct raft_config *current,
                                     const struct raft_config *next);

/* Returns the new half of a joint configuration. Any other configuration is returned unchanged. */
struct raft_config raft_config_leave_joint(const struct raft_config *joint);
bool raft_config_is_joint(const struct raft_config *config);

/* Returns the target of this leader's leadership transfer, or 0 if none is in progress. */
uint64_t raft_transferee(const struct raft *r);

/* After RAFT_EV_TRANSFER, returns whether this leader gave up before the target had caught up, so
 * that no election will follow. */
bool raft_transfer_is_abandoned(const struct raft *r);

/* Checks whether a snapshot may be installed; call it before starting. Returns RAFT_E_STATE if the
 * snapshot is malformed, is from a later term than ours, or conflicts with an entry that is
 * committed or came from this term's leader. */
enum raft_err raft_snapshot_check(const struct raft *r, struct raft_pos pos,
                                  const struct raft_config_at *config);

bool raft_awaits_repair(const struct raft *r);

/* Returns whether their log is at least as up-to-date as ours (Raft §5.4.1). */
bool raft_pos_is_up_to_date(struct raft_pos ours, struct raft_pos theirs);

/* Returns the position that a candidate's log must have reached to get this node's vote, which is
 * what raft_start.discarded has to preserve. It is {0, 0} during a repair without that position. */
struct raft_pos raft_vote_pos(const struct raft *r);

/* Returns whether this node leads, and a quorum without `member` is active and has all committed
 * entries. */
bool raft_can_spare(const struct raft *r, uint64_t member);

/* Returns whether the message shows that this node has acknowledged entries that it no longer has.
 * raft_step rejects such a message. The node may have lost a term or vote too, so it cannot be
 * repaired, and must never take part again under its ID (I7a). */
bool raft_proves_lost_log(const struct raft *r, const struct raft_msg *msg);

/* Returns whether a witness whose newest vote is `newest` grants the request. Needs no core, so any
 * thread may call it. */
bool raft_witness_grants(const struct raft_witness_vote *newest,
                         const struct raft_witness_ask *ask);

bool raft_half_contains(const struct raft_half *half, uint64_t id);

/* Returns the half with which this leader has won the witness, or NULL if it was elected without.
 * The pointer is valid until the next raft_step. */
const struct raft_half *raft_witness_half(const struct raft *r);

/* Returns whether this leader has asked the witness in its term, whatever the outcome. Until its
 * next term, the cluster may not survive the loss of the leader's site. */
bool raft_witness_is_in_use(const struct raft *r);

/* A member's replication progress, for status and metrics. raft_member_progress returns false if
 * this node is not the leader or the member is unknown. */
struct raft_member_progress {
    uint64_t match;
    bool active;       /* heard from within an election timeout */
    uint64_t heard_ms; /* last heard from; 0: not in this term */
    bool repairing;    /* excluded from quorums, or damaged and in need of a snapshot */
    bool is_damaged;   /* as it last reported in this term (raft_set_damaged) */
    bool needs_snapshot;
    bool is_stalled;            /* RAFT_STALL_TIMEOUTS; also while it receives a large snapshot */
    uint64_t window_free_bytes; /* last reported free space; 0: unknown, or full */
};
bool raft_member_progress(const struct raft *r, uint64_t member,
                          struct raft_member_progress *ret_progress);

/* Asserts the invariants of the whole state. Tests and the simulator call it after each step. */
void raft_check_invariants(const struct raft *r);

#endif
