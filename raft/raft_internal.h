/* raft_internal.h: the core's state, shared by the files in this directory and their tests.
 *
 * Each file implements one mechanism and owns one section of the fields below. Handlers update the
 * state and queue responses. What a leader broadcasts is decided once, at the end of the step. */
#ifndef RAFT_RAFT_INTERNAL_H
#define RAFT_RAFT_INTERNAL_H

#include "base/prng.h"
#include "raft/log.h"
#include "raft/raft.h"

#define RAFT_TERM_MAX  (UINT64_MAX / 2)
#define RAFT_INDEX_MAX (UINT64_MAX / 2)
#define RAFT_NEVER_MS  UINT64_MAX

enum {
    RAFT_APPENDS_PER_STEP_MAX = 16, /* per member; its next response triggers more */
    RAFT_MESSAGES_MAX =
        RAFT_MEMBERS_MAX * (RAFT_APPENDS_PER_STEP_MAX + 5) + RAFT_READS_WAITING_MAX + 8,
};

/* ---- progress.c: a leader's view of one member ---- */

enum raft_progress_state {
    RAFT_PROGRESS_PROBE,     /* one append at a time, until one is accepted */
    RAFT_PROGRESS_REPLICATE, /* pipelined: `next` runs ahead of `match` */
    RAFT_PROGRESS_SNAPSHOT,  /* needs entries that the log store has discarded */
};

enum raft_ballot { RAFT_BALLOT_NONE, RAFT_BALLOT_GRANTED, RAFT_BALLOT_REJECTED };

/* An unacknowledged append that carries entries. */
struct raft_inflight {
    uint64_t last_index;
    uint64_t bytes;
};

struct raft_progress {
    uint64_t id;
    unsigned roles;

    enum raft_progress_state state;
    uint64_t match; /* durable on the member, and known to match our log */
    uint64_t next;  /* the next index to send */
    bool probe_sent;
    struct raft_inflight probe; /* the last probe; empty if it ends at next - 1 */
    bool gap_check_due;         /* send an empty append at next - 1 to detect a lost one */
    uint64_t retry_ms;       /* after window_full: paused until then, or until it reports space */
    uint64_t append_ms;      /* last append that expects a response, or last response */
    uint64_t commit_sent;    /* the highest commit index that was sent to the member */
    uint64_t offer_sent;     /* the last commit offer */
    uint64_t read_index;     /* of its last read */
    bool is_distant;         /* raft_set_distant */
    uint64_t acked_second;   /* in which a distant member last acknowledged entries */
    uint64_t acked_bytes[2]; /* in that second, and in the one before */

    bool heard; /* heard from in this term, at heard_ms */
    uint64_t heard_ms;
    uint64_t contact_ms;     /* last contact, for check-quorum; may be a grace period */
    uint64_t round;          /* the last heartbeat round that it acknowledged */
    uint64_t advanced_ms;    /* when it was last seen to be caught up, or to have advanced */
    uint64_t advanced_match; /* `match` at that time */
    uint64_t window_free_bytes;
    uint64_t repairing; /* the repair_id that it last reported; 0: healthy */
    bool is_damaged;    /* as it last reported */

    bool snapshot_requested; /* the caller is sending a snapshot */
    uint64_t snapshot_retry_ms;
    uint64_t snapshot_backoff_ms;

    /* A fetch may outlive a term or role. At most one per member is in flight. */
    bool fetching;
    uint64_t fetch_first;

    enum raft_ballot ballot; /* its vote in our election */
    uint64_t vote_term;      /* the last term in which it voted for us */
    bool is_absent;          /* in our election: not waited for before the witness is asked */
    bool is_ignored;         /* in our election: its vote would elect a leader that cannot commit */

    struct raft_inflight *inflights; /* ring of options.inflight_max */
    uint32_t inflight_head;
    uint32_t inflight_count;
    uint64_t inflight_bytes;
};

/* ---- read_index.c ---- */

/* A pending read. On a leader, it is local or forwarded and waits for a heartbeat round. On other
 * members, it is local and waits for a leader or for the leader's response. */
struct raft_read {
    uint64_t member;
    uint64_t context; /* the caller's for local reads, otherwise the requesting member's */
    uint64_t seq;     /* local reads: the sequence number sent to the leader */
    uint64_t arrived_ms;
    uint64_t index; /* leader: the acknowledged index when the read arrived */
    uint64_t round; /* leader: the first round started after the read arrived */
};

/* ---- witness.c ---- */

struct raft_witness {
    struct raft_witness_ask ask; /* the last request */
    bool asks_now;               /* it was made in this step */
    enum raft_ballot ballot;     /* in our election, or in the one that made us leader */
    uint64_t wait_until_ms;      /* for members that have not responded */
    uint64_t asked_ms;
    uint64_t pre_vote_retry_ms;
    uint64_t round_index; /* leader: the end of the round in which the members are catching up */
    uint64_t round_began_ms;
    uint64_t last_round_ms; /* how long the round before took */
    uint64_t vote_ms;       /* candidate: how long a member may need for its vote, if known */
    uint64_t stall_commit;  /* the commit index when this node last stepped down for a stall */
    uint32_t stall_count;   /* how often it has done so at that index */
};

struct raft {
    struct raft_options options;
    uint64_t now_ms;
    bool is_started;
    bool may_vote;
    bool is_passive;
    bool is_damaged;
    struct raft_pos campaign_floor;
    struct prng prng;

    /* The term and vote, and the write that persists them (I1, I2). */
    uint64_t term;
    uint64_t vote;
    uint64_t hard_seq;
    uint64_t seq_last;        /* the last persist_seq issued */
    uint64_t seq_durable;     /* the last persist_seq that is durable */
    uint64_t disk_ms;         /* when the pending writes last made progress */
    uint64_t write_ms;        /* how long the last write took */
    uint64_t restored_commit; /* the persisted commit index; only a hint */
    struct raft_log log;

    /* election.c */
    enum raft_role role;
    uint64_t leader;      /* the leader that this node currently follows; 0: unknown */
    uint64_t term_leader; /* the only leader of this term, once known (Raft §5.2) */
    uint64_t leader_heard_ms;
    uint64_t resigned_until_ms; /* the earliest deadline, until there is a new leader */
    uint64_t election_deadline_ms;
    bool election_restart;     /* may_vote was just set: reset the timer in the next step */
    uint64_t dead_leader;      /* a leader whose process died, until it has a successor; 0: none */
    uint64_t dead_term;        /* the term in which it was leader */
    uint64_t dead_grace_ms;    /* until then, assume that its messages predate its death */
    uint64_t pending_vote;     /* recipient of a vote that is not durable yet; 0: none */
    uint64_t vote_sent_ms;     /* when it was sent, in this term; 0: none was */
    uint64_t yielded_term;     /* the term whose election this node has left to another */
    uint64_t campaign_ms;      /* when it last became a pre-candidate */
    bool has_requested_votes;  /* its vote for itself is durable, and it accepts others' votes */
    bool is_transfer_election; /* candidate: the previous leader requested this election */

    /* append.c: the follower's acknowledgement state */
    uint64_t verified; /* our log matches this term's leader's up to here */
    uint64_t acked;    /* the highest match index reported to the leader */
    uint64_t pending_match;
    bool is_ack_pending;
    bool sent_window_full;

    /* offer.c */
    uint64_t offered; /* the highest offer sent or received in this term */

    /* membership.c */
    struct raft_config_at config;        /* in force */
    struct raft_config_at config_before; /* takes effect again if that entry is truncated */

    /* progress.c: members of the configuration in force */
    uint32_t member_count;
    struct raft_progress members[RAFT_MEMBERS_MAX]; /* sorted by ID */

    /* replication.c, heartbeat.c: mostly leader state */
    uint64_t term_first_index; /* index of the NOOP, the first entry of this term */
    uint64_t round;            /* the last heartbeat round started in this term */
    uint64_t round_ms;         /* when it started */
    uint64_t heartbeat_due_ms;
    uint64_t heartbeats_late; /* since open */
    uint64_t keep_index;      /* followers: as last reported by the leader */
    struct raft_state_hash state;

    /* transfer.c: leader state */
    uint64_t transferee; /* 0: no transfer is in progress */
    bool transfer_is_sent;
    uint64_t transfer_deadline_ms;
    bool resigns;            /* as in RAFT_EV_TRANSFER */
    uint64_t timeout_now_to; /* the last recipient of TIMEOUT_NOW in this term; 0: none */

    /* repair.c */
    bool is_halted;               /* as in raft_start */
    bool has_refused_shorter_log; /* since it last had a leader */
    bool awaits_repair;
    struct raft_pos discarded; /* as in raft_start */
    uint64_t repair_id;
    uint64_t repair_start_term;
    bool repair_has_target; /* a target was set in this term */
    uint64_t repair_target;
    bool repair_is_caught_up; /* reported to the caller; waiting for RAFT_EV_REPAIRED */

    struct raft_witness witness;

    /* read_index.c */
    struct raft_read *reads; /* RAFT_READS_WAITING_MAX; oldest first */
    uint32_t read_count;
    bool wants_round;       /* leader: something is waiting for the next heartbeat round */
    uint64_t read_seq_base; /* different at each start */
    uint64_t read_seq_last;
    uint64_t read_seq_sent; /* requests up to this number were sent to reads_sent_to */
    uint64_t reads_sent_to;
    uint64_t reads_sent_ms;

    /* raft.c: the ready being built */
    bool hard_changed;
    bool config_changed;
    bool repair_caught_up_now;
    struct raft_range persist;
    struct raft_status reported; /* the status last reported */
    struct raft_msg *messages;
    uint32_t message_count;
    struct raft_read_result *results;
    uint32_t result_count;
    struct raft_fetch fetches[RAFT_MEMBERS_MAX];
    uint32_t fetch_count;
    struct raft_snapshot_req snapshots[RAFT_MEMBERS_MAX];
    uint32_t snapshot_count;
};

/* raft.c */
void raft_push_message(struct raft *r, const struct raft_msg *msg);
uint64_t raft_step_seq(const struct raft *r); /* the persist_seq of this step's write */
void raft_set_hard(struct raft *r, uint64_t term, uint64_t vote);
void raft_append_entries(struct raft *r, const struct raft_entry *entries, uint32_t count);

/* message.c */
enum raft_err raft_message_check(const struct raft *r, const struct raft_msg *msg);
void raft_on_message(struct raft *r, const struct raft_msg *msg);

/* election.c */
void raft_become_follower(struct raft *r, uint64_t term, uint64_t leader);
uint64_t raft_election_deadline_ms(const struct raft *r);
void raft_on_election_tick(struct raft *r);
void raft_on_raise_term(struct raft *r, uint64_t term);
void raft_on_started(struct raft *r);
void raft_on_leader_dead(struct raft *r);
void raft_election_on_durable(struct raft *r);
void raft_election_on_vote(struct raft *r, struct raft_progress *voter);
void raft_election_yield_to(struct raft *r, const struct raft_msg *pre_vote);
bool raft_is_voting(const struct raft *r);
uint64_t raft_peer_write_ms(const struct raft *r);
void raft_election_on_link_up(struct raft *r, struct raft_progress *member);
void raft_election_reset(struct raft *r);
void raft_on_leader_heard(struct raft *r, uint64_t from);
void raft_campaign_for_transfer(struct raft *r);
bool raft_disk_is_stalled(const struct raft *r);
bool raft_is_promotable(const struct raft *r);

/* vote.c */
bool raft_vote_is_ignored(const struct raft *r, const struct raft_msg *msg);
void raft_on_vote(struct raft *r, const struct raft_msg *msg);
void raft_on_vote_result(struct raft *r, const struct raft_msg *msg);
void raft_vote_reject(struct raft *r, const struct raft_msg *msg);
void raft_vote_on_durable(struct raft *r);
void raft_tally_votes(struct raft *r); /* acts on the outcome, if the election is decided */

/* append.c: the follower's side */
enum raft_err raft_append_check(const struct raft *r, const struct raft_msg *msg);
void raft_on_append(struct raft *r, const struct raft_msg *msg);
void raft_append_ack_if_due(struct raft *r);
void raft_append_ack_again(struct raft *r);
void raft_append_on_flushed(struct raft *r);

/* replication.c: the leader's side */
void raft_on_append_result(struct raft *r, const struct raft_msg *msg);
enum raft_err raft_propose_check(const struct raft *r, const struct raft_event *event);
enum raft_err raft_fetched_check(const struct raft *r, const struct raft_event *event);
void raft_on_fetched(struct raft *r, const struct raft_event *event);
void raft_replication_on_link(struct raft *r, struct raft_progress *p, bool is_up);
void raft_commit_advance(struct raft *r);
void raft_replicate(struct raft *r);

/* offer.c */
/* Returns the offer for a member that has been sent the log up to sent_index, or 0. */
uint64_t raft_offer_for(const struct raft *r, const struct raft_progress *p, uint64_t sent_index);
void raft_offer_on_acked(const struct raft *r, struct raft_progress *p, uint64_t bytes);
void raft_offer_accept(struct raft *r); /* after each event on a member that does not lead */

/* heartbeat.c */
void raft_on_heartbeat(struct raft *r, const struct raft_msg *msg);
void raft_on_heartbeat_result(struct raft *r, const struct raft_msg *msg);
void raft_heartbeat_round(struct raft *r);
void raft_heartbeat_send(struct raft *r, const struct raft_progress *member);
void raft_on_leader_tick(struct raft *r);
uint64_t raft_quorum_contact_ms(const struct raft *r);

/* read_index.c */
void raft_on_read(struct raft *r, uint64_t context);
void raft_on_read_index(struct raft *r, const struct raft_msg *msg);
void raft_on_read_index_result(struct raft *r, const struct raft_msg *msg);
void raft_reads_on_tick(struct raft *r);
void raft_reads_on_leader(struct raft *r);  /* another member has become the known leader */
void raft_reads_on_elected(struct raft *r); /* this node has become leader */
void raft_reads_on_deposed(struct raft *r); /* this node has stepped down */
void raft_reads_send(struct raft *r);
uint64_t raft_round_due_ms(const struct raft *r); /* when a leader starts its next round */
void raft_reads_confirm(struct raft *r);
uint64_t raft_reads_deadline_ms(const struct raft *r);

/* progress.c */
struct raft_progress *raft_member(const struct raft *r,
                                  uint64_t id); /* NULL if there is no such member */
void raft_members_install(struct raft *r, const struct raft_config *config);
void raft_progress_reset(struct raft *r, struct raft_progress *p, uint64_t next);
void raft_progress_probe(struct raft_progress *p, uint64_t next);
void raft_progress_replicate(const struct raft *r, struct raft_progress *p);
void raft_progress_snapshot(struct raft_progress *p);
void raft_progress_reset_match(const struct raft *r, struct raft_progress *p);
uint64_t raft_progress_quorum_index(const struct raft_progress *p); /* match; 0 during repair */
void raft_progress_mark_active(const struct raft *r, struct raft_progress *p);
bool raft_progress_is_active(const struct raft *r, const struct raft_progress *p);
/* Whether it has been stalled for `periods` times RAFT_STALL_TIMEOUTS. */
bool raft_progress_is_stalled(const struct raft *r, const struct raft_progress *p,
                              uint64_t periods);
bool raft_progress_is_full(const struct raft *r, const struct raft_progress *p);
void raft_inflights_add(const struct raft *r, struct raft_progress *p,
                        struct raft_inflight inflight);
void raft_inflights_free(const struct raft *r, struct raft_progress *p, uint64_t match);

/* membership.c */
bool raft_config_is_valid(const struct raft_config *config);
bool raft_config_has_voter(const struct raft_config *config, uint64_t id); /* in either half */
bool raft_configs_match(const struct raft_entry *entries, uint32_t entry_count,
                        const struct raft_config_at *configs, uint32_t config_count);
enum raft_err raft_config_check(const struct raft *r, const struct raft_config *next);
void raft_config_append(struct raft *r, const struct raft_config_at *config);
void raft_config_on_truncate(struct raft *r, uint64_t index);
void raft_config_on_snapshot(struct raft *r, const struct raft_config_at *config,
                             uint64_t pos_index, bool is_kept);
bool raft_is_leave_joint_due(const struct raft *r);
bool raft_is_voter(const struct raft *r);

/* transfer.c */
enum raft_err raft_transfer_check(const struct raft *r, const struct raft_event *event);
void raft_on_transfer(struct raft *r, const struct raft_event *event);
void raft_on_timeout_now(struct raft *r);
void raft_transfer_advance(struct raft *r);
void raft_transfer_end(struct raft *r);
uint64_t raft_transfer_deadline_ms(const struct raft *r);

/* snapshot.c */
void raft_snapshot_request(struct raft *r, struct raft_progress *p);
void raft_on_snapshot_sent(struct raft *r, uint64_t member, struct raft_pos pos, bool ok);
uint64_t raft_snapshot_check_next(const struct raft *r, const struct raft_progress *p);
void raft_on_snapshot_installed(struct raft *r, struct raft_pos pos,
                                const struct raft_config_at *config, uint64_t hash);

/* repair.c */
void raft_repair_begin(struct raft *r, struct raft_pos discarded);
bool raft_repair_abstains(const struct raft *r); /* it does not know what it has lost */
uint64_t raft_repair_id(const struct raft *r);   /* 0: this node counts toward quorums */
bool raft_repair_may_campaign(const struct raft *r);
void raft_repair_hand_over(struct raft *r); /* after each event on a leader */
void raft_repair_on_heartbeat(struct raft *r, const struct raft_msg_heartbeat *heartbeat);
void raft_repair_advance(struct raft *r);
void raft_on_repaired(struct raft *r);
bool raft_repair_on_response(struct raft *r, struct raft_progress *p, uint64_t repair_id);

/* witness.c */
void raft_witness_on_pre_vote(struct raft *r);
void raft_witness_on_campaign(struct raft *r); /* before the pre-votes are cleared */
void raft_witness_on_elected(struct raft *r);
void raft_witness_on_quorum_lost(struct raft *r); /* after this leader has stepped down */
void raft_on_witness(struct raft *r, uint64_t term, bool is_pre, bool granted);
void raft_on_member_dead(struct raft *r, uint64_t id);
void raft_witness_advance(struct raft *r);               /* at the end of each step */
uint64_t raft_witness_deadline_ms(const struct raft *r); /* when to ask the witness */
bool raft_witness_is_awaited(const struct raft *r);      /* the candidacy must not time out */
void raft_witness_on_leader_tick(struct raft *r);
bool raft_witness_mutes(const struct raft *r, uint64_t from); /* its messages must be ignored */

/* quorum.c */
/* Returns the highest value that a majority of each half has reached. values[i] belongs to
 * members[i]. */
uint64_t raft_quorum_value(const struct raft *r, const uint64_t values[RAFT_MEMBERS_MAX]);
/* The same, with a given value for the witness. */
uint64_t raft_quorum_value_with(const struct raft *r, const uint64_t values[RAFT_MEMBERS_MAX],
                                uint64_t witness_value);
bool raft_quorum_needs_witness(const struct raft *r); /* its vote would decide our election */
enum raft_quorum_vote { RAFT_QUORUM_PENDING, RAFT_QUORUM_WON, RAFT_QUORUM_LOST };
enum raft_quorum_vote raft_quorum_vote(const struct raft *r);
bool raft_quorum_is_self(const struct raft *r); /* this node alone is a quorum */

#endif
