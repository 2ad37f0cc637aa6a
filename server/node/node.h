/* node.h: one member: Raft, journal, store, state machine and peers, driven by the event loop.
 *
 * Completions, messages and requests arrive as events. At the end of each turn, node_turn_end
 * submits the accumulated work: one batch of proposals, one journal write and one frame per peer.
 * The services (server/services) are built on this interface.
 *
 * Owner:    main, or the simulator. Lifetime: from node_open to the callback of node_close.
 * Thread:   the event loop; only node_open blocks.
 * Bounds:   see node_options.
 * Errors:   a fatal error is reported once, through on_fatal. After that the node sends and writes
 *           nothing: it is fail-stop (I6). After EXIT_CODE_RESTART, the process should be restarted
 *           immediately. */
#ifndef SERVER_NODE_NODE_H
#define SERVER_NODE_NODE_H

#include "base/error.h"
#include "base/exit_code.h"
#include "base/histogram.h"
#include "rpc/peer/peer.h"
#include "rpc/wire/addr.h"
#include "server/node/flow/reads.h"
#include "server/node/flow/requests.h"
#include "server/node/start_mode.h"
#include "state/lifecycle/rule.h"
#include "state/members/membership_change.h"
#include "state/members/placement.h"
#include "state/members/start_over.h"
#include "storage/snapshot/export.h"
#include "storage/snapshot/source.h"

struct node;
struct node_module;

struct node_options {
    struct io *io;
    const struct node_module *const *modules; /* NULL-terminated; borrowed (replica/module.h) */
    const char *data_dir;                     /* created if missing */
    const char *store_path;                   /* directory of the store, created if missing */
    const struct operator_keys *encryption;   /* only used by node_open; NULL: no encryption */
    const char *name;
    const char *server_version;
    const struct membership
        *initial; /* from --initial-cluster; ignored once the directory exists */
    uint64_t initial_cluster_id;
    uint64_t initial_member_id; /* this member's ID in it */
    uint64_t initial_history;   /* of the cluster that has added this member; 0: unknown */
    struct start_mode start;
    struct start_over start_over;
    bool has_repository; /* a bootstrap waits for node_blank_on_repository (cluster/blank.h) */
    bool has_witness;    /* and for node_blank_on_witness */
    const char *const *peer_urls; /* advertised to other members until the log has them */
    size_t peer_url_count;
    const struct membership_urls *own_peer; /* those, and how --initial-cluster spells them */
    const char *zone;                       /* "": none */
    uint32_t leader_priority;
    uint64_t token_hash;            /* of --initial-cluster-token */
    bool may_restore;               /* --if-empty=restore applies to this node */
    bool only_joins;                /* blank, under a provisional identity; it never bootstraps */
    bool bootstraps_with_majority;  /* of the initial members, instead of all */
    bool requires_auth;             /* as a member, it enables that (cluster/root_user.h) */
    const char *root_password_hash; /* which root then gets; borrowed; "": none */
    const char *alert_prefixes;     /* comma-separated, for server/incident; borrowed */
    struct lifecycle_flags lifecycle;
    bool has_source; /* --standby-of */
    bool has_backup_keys;
    uint64_t replace_after_ms;      /* a spare replaces a voter silent for this long; 0: never */
    uint64_t scrub_interval_ms;     /* between the starts of two passes over the store; 0: never */
    uint64_t prewarm_bytes_max;     /* the largest store to read after a start; 0: none */
    uint32_t learners_max;          /* limit on the number of learners */
    const char *const *client_urls; /* advertised to other members and clients */
    size_t client_url_count;
    const struct addr_listen *peer_addrs;
    struct wire_filter *peer_filter; /* peer TLS; NULL: no peer URL uses https */
    size_t peer_addr_count;
    const char *const *listen_peer_urls; /* parallel to peer_addrs */
    bool has_default_peer_url;           /* --initial-advertise-peer-urls is not set */
    uint32_t peer_unidentified_max;      /* peer_options.unidentified_max */
    bool is_new_cluster; /* the operator has listed `initial` as the members of a new cluster */
    uint32_t heartbeat_ms;
    uint32_t election_timeout_ms;
    uint64_t quota_bytes;         /* limit for the store; 0: none */
    uint32_t lease_checkpoint_ms; /* interval between checkpoints of a long-lived lease */
    bool pre_vote;
    uint32_t request_bytes_max;
    uint32_t requests_max;          /* limit on pending writes, and on pending reads */
    uint32_t window_entries_max;    /* power of two, >= 8192; flush at a quarter full */
    uint64_t window_bytes_keep;     /* flushed entries kept for slightly lagging members */
    uint64_t store_dirty_bytes_max; /* limit per flush transaction */
    uint32_t compact_rows_max;      /* rows that one flush scans for compaction */
    uint32_t compress_bytes_max;    /* of the writes that wait to be compressed */
    uint64_t sweep_bytes_max;       /* memory for compaction */
    uint64_t memtable_bytes_max;    /* size that triggers a flush */
    uint64_t memtable_growth_bytes; /* the most that is added to that for a large key tree */
    uint64_t unflushed_bytes_max;   /* size of the applied entries that triggers a flush */
    struct keyspace_slices slices;
    uint64_t log_keep_entries;       /* entries kept beyond what members need */
    uint64_t log_retain_entries_max; /* hard limit; members further behind get a snapshot */
    uint64_t log_retain_bytes_max;
    const char *const *repl_slots; /* replication slots (machine/slot.h); borrowed */
    size_t repl_slot_count;
    uint64_t repl_slot_bytes_max;  /* retention limit for those slots */
    uint64_t snapshot_bytes_per_s; /* per member */
    uint32_t snapshot_chunk_bytes; /* [512, 1 MiB] */
    uint64_t journal_segment_bytes;
    uint32_t journal_segment_count_max;
    uint64_t map_bytes;
    uint32_t views_max;
    void (*on_fatal)(void *owner, enum exit_code code, const char *text);
    void (*on_serving)(void *owner); /* called once, when ready for clients */
    void *owner;
};

/* Recovers, then connects to the peers. Blocks. Returns EXIT_CODE_OK, or an exit code with a
 * one-line message in `error`. A node that fails to start may be partly initialised, and must be
 * closed with node_close like any failed node. *ret_node is NULL if there is nothing to close. */
enum exit_code node_open(struct node **ret_node, const struct node_options *options,
                         struct error *error) MUST_USE;

void node_turn_end(struct node *node);

/* Stops all output from the node, as after on_fatal. For an owner whose process is about to die or
 * restart. The log and the state in memory stay readable, and no longer change. */
void node_halt(struct node *node);

/* Closes the node. A leader first spends up to one election timeout transferring leadership. `fn`
 * runs once nothing is in flight and the node has been freed. A failed node neither flushes nor
 * writes. */
void node_close(struct node *node, void (*fn)(void *owner), void *owner);

/* ---- for services ---- */

/* Whether the applied users and roles may be used to authorise requests (auth_state.h). While this
 * is false, do not trust a state in which authentication is disabled. Once true, it stays true. */
bool node_auth_is_known(const struct node *node);

/* Returns ETCD_OK if clients may be served now, or else the error to send them. Unlike
 * node_auth_is_known, this can revert at any time. */
enum etcd_error node_auth_refusal(const struct node *node);

/* Whether this is a standby or fork that rejects clients while authentication is disabled. */
bool node_requires_auth(const struct node *node);

/* Whether this member rejects clients until it has enabled authentication (auth_state.h). */
bool node_auth_awaits_enabling(const struct node *node);

/* Runs read->done once node_auth_is_known, or with ETCD_E_TIMEOUT after the request timeout. If
 * requests_max calls are already waiting, `done` runs immediately with an error. */
void node_await_auth(struct node *node, struct read *read);
void node_cancel_await_auth(struct node *node, struct read *read);

/* The identity on whose behalf an administrative request runs. A zeroed struct stands for the
 * member itself or the operator on the control socket, neither of which needs permission. */
struct node_caller {
    bool is_client;
    struct slice user;          /* borrowed; empty: anonymous, or authentication was disabled */
    uint64_t password_revision; /* as in struct access_identity */
};

/* Returns ETCD_OK if the locally applied state allows the caller to administer the cluster. */
enum etcd_error node_authorise_admin(struct node *node, const struct node_caller *caller);

/* Submits a write. request->done always runs, immediately and with an error if a limit is
 * reached. */
void node_submit(struct node *node, struct request *request);

/* The number of pending writes and reads, and the limit for each. */
struct node_pending {
    uint32_t writes;
    uint32_t reads;
    uint32_t max;
};
struct node_pending node_pending(const struct node *node);

void node_cancel(struct node *node, struct request *request);

/* Runs read->done when a linearizable read may be served. */
void node_read(struct node *node, struct read *read);
/* Runs read->done when the background delete in progress has completed. */
void node_read_after_delete(struct node *node, struct read *read);
void node_cancel_read(struct node *node, struct read *read);

/* Runs `done` once the store has dropped the versions that a compaction at `revision` made
 * obsolete. */
struct node_wait {
    int64_t revision;
    void (*done)(struct node_wait *wait);
    struct list link; /* list_init it first; list_remove cancels the wait */
};
void node_wait_compacted(struct node *node, struct node_wait *wait);

/* Runs `done` once the store has returned its free pages to the filesystem, including those freed
 * by pending compactions. Reads and writes continue meanwhile. Sets wait->revision. */
void node_reclaim(struct node *node, struct node_wait *wait);

/* Exports a snapshot of everything applied locally so far, with or without a quorum. The data is
 * flushed first, and then confirmed (node_confirm). `ready` runs once, during a turn, unless
 * node_export_end is called before that. */
struct node_export {
    void (*ready)(struct node_export *x);
    uint32_t chunk_bytes; /* 0: a file in etcd's format (storage/snapshot/export.h); otherwise
                           * chunks of this size (storage/snapshot/source.h) */
    /* Set when ready. After an error, both pointers are NULL. Otherwise one of them stays readable
     * until node_export_end, whatever happens to the store. */
    enum snapshot_err err;
    struct snapshot_export *file;
    struct snapshot_source *source;
    uint64_t source_id;         /* in each chunk */
    struct machine_state state; /* of the snapshot */
    /* Internal. */
    uint64_t index;
    uint64_t offered_index; /* `index` is final once this is applied; 0: it is */
    uint64_t began_ms;
    uint64_t flushed_ms; /* when `index` was first seen flushed; 0: not yet */
    struct kv *kv;       /* keeps the store open */
    struct list link;
};
void node_export_begin(struct node *node, struct node_export *x);
void node_export_end(struct node_export *x); /* no read may be in progress */

/* ---- log access for consumers (server/node/log_reader.h) ---- */

/* Returns NULL if the entry is not applied yet or is no longer in memory. The entry is valid only
 * until the node next runs; take a reference to its block to keep it. */
const struct raft_entry *node_log_entry(const struct node *node, uint64_t index);

/* Like node_log_entry, but also returns unapplied and uncommitted entries. */
const struct raft_entry *node_log_any_entry(const struct node *node, uint64_t index);

/* Progress of the applied log, excluding entries that only advance a replication slot: archiving
 * those promptly would produce more of them, forever. */
struct node_log_progress {
    uint64_t index; /* of the newest counted entry; at startup, the last applied one */
    uint64_t bytes; /* total size of the counted entries since startup */
};
struct node_log_progress node_log_progress(const struct node *node);
/* Also counts the entries that have overtaken a background delete. */
struct node_log_progress node_log_progress_newest(const struct node *node);

/* Reads older entries from the log store in a job. The caller keeps the struct and `entries` alive
 * until `done` runs. */
struct node_log_read {
    uint64_t first_index;
    uint32_t bytes_max;
    uint32_t count_max;
    struct raft_entry *entries;               /* output; each holds a reference to its block */
    void (*done)(struct node_log_read *read); /* called on the event loop, never synchronously */
    /* Set when done. 0 without an error means that first_index has been trimmed. */
    size_t count;
    /* Internal. */
    struct node *node;
    struct io_job job;
    struct block *block;
    enum store_err err;
};
/* Returns false while a snapshot is replacing the store; try again later. */
bool node_log_read(struct node *node, struct node_log_read *read);

/* Returns 0 if the entry is no longer in the log. */
uint64_t node_log_term(const struct node *node, uint64_t index);

/* Stores the starts of the last terms that have been applied, and returns their number. */
uint32_t node_log_term_starts(const struct node *node, struct raft_term_start *ret_starts,
                              uint32_t count_max);

/* Whether the log has diverged from an archive that ends at `end` (state/members/epoch.h). */
bool node_log_contradicts(const struct node *node, struct raft_pos end);

/* Returns the configuration in force at the end of the log, which may be uncommitted. */
struct raft_config_at node_log_config(const struct node *node);

/* Whether the log may lack entries that this member has acknowledged (I7). */
bool node_log_awaits_repair(const struct node *node);

/* The state just after an entry. It is kept only for the newest entries; node_digest_at returns
 * false for older ones. */
struct node_digest {
    int64_t revision;
    uint64_t state_hash; /* machine_state_hash */
};
bool node_digest_at(const struct node *node, uint64_t index, struct node_digest *ret_digest);

/* Whether this member is the leader and has applied everything committed before its term. */
bool node_leads(const struct node *node);

/* Moves this member to `term`, if that is higher, so that the cluster begins an epoch. A leader
 * steps down and campaigns again. */
void node_raise_term(struct node *node, uint64_t term);

/* On the leader, appends a revision bump, which is never forwarded to another leader. Returns false
 * if the log has no capacity for it. */
bool node_bump_revision(struct node *node, uint64_t by) MUST_USE;

struct kv *node_kv(struct node *node);
/* Returns the duration of the slowest journal write that was in progress at any time between
 * since_us and now_us, which is the current time. */
uint64_t node_slowest_write_us(const struct node *node, uint64_t since_us, uint64_t now_us);
/* Returns how many times the event loop had blocked on a page of the store, as of the end of the
 * last turn (server/node/flow/cold.h). */
uint64_t node_page_faults(const struct node *node);
const struct machine_state *node_machine_state(const struct node *node);
struct keyspace *node_keyspace(const struct node *node); /* lives as long as the node */
/* Whether this member has the CORRUPT alarm, so that its keys cannot be trusted. */
bool node_has_corrupt_alarm(const struct node *node);
/* Whether this member has applied the MOVED alarm. A standby or fork is never fenced, although it
 * applies the alarms of the cluster that it copies. */
bool node_is_fenced(const struct node *node);
/* Returns the bytes in use in the store, plus the unflushed bytes in memory. */
uint64_t node_used_bytes(const struct node *node);
const struct machine_alarms *node_alarms(const struct node *node);
const struct replication_slots *node_repl_slots(const struct node *node);
const struct incidents *node_incidents(const struct node *node);
const struct repairs *node_repairs(const struct node *node); /* state/machine/repair.h */
const struct succession *node_succession(const struct node *node);
const struct lineage *node_lineage(const struct node *node);
bool node_was_restored_to_latest(const struct node *node); /* state/lifecycle/record.h */
/* Whether a restored state, if the node has one, may come from --if-empty=restore. A member that
 * has joined since cannot tell, but holds only a copy. */
bool node_restores_itself(const struct node *node);
const struct membership *node_membership(const struct node *node); /* as applied */

/* ---- integrity (server/node/replica/integrity.h) ---- */

/* What the comparison of state hashes says about this member's state (I5). */
enum node_trust {
    NODE_TRUSTED,
    /* This leader differs from a member, and neither has a majority on its side. It serves clients,
     * since no other member has a better claim, but its state must not be copied. */
    NODE_DISPUTED,
    /* It has the CORRUPT alarm, differs from its leader, or leads and differs from a majority. It
     * serves no clients either, and must hand over leadership. */
    NODE_SUSPECT,
};
enum node_trust node_trust(const struct node *node);

/* Whether the store has failed verification. The rows that pass it can still be used. */
bool node_is_damaged(const struct node *node);

/* Returns the highest index at which a majority has this leader's state hash, or at which its
 * leader has this follower's. */
uint64_t node_agreed_index(const struct node *node);

/* On the leader, returns a member without the CORRUPT alarm whose hash differs from the one that a
 * majority shares with the leader. Returns 0 if there is none. */
uint64_t node_outvoted_member(const struct node *node);

/* Decides whether the state at an applied index may leave this member, in a snapshot, a base backup
 * or a segment. It may once a majority has the same hash, or all voters that can reach that index
 * have reported theirs. `since_ms` is when the caller first asked: the wait ends after two election
 * timeouts, whereas NODE_REFUTED lasts for as long as the member is not NODE_TRUSTED. */
enum node_confirmation { NODE_CONFIRMED, NODE_UNCONFIRMED, NODE_REFUTED };
enum node_confirmation node_confirm(const struct node *node, uint64_t index, uint64_t since_ms);

/* Stops the node after a failed read from `kv` (NULL for the current store). If a snapshot has
 * since replaced `kv`, the node keeps running: the old store is about to be closed, and the new one
 * is intact. */
void node_fail_store(struct node *node, const struct kv *kv, enum kv_err err);

/* Converts the result of a read made for a request into that request's error. Running out of memory
 * or views only fails the request, and damage also marks the store. An I/O error, or damage on a
 * standby, calls node_fail_store. */
enum etcd_error node_read_error(struct node *node, const struct kv *kv, enum kv_err err);

struct node_status {
    uint64_t cluster_id;
    uint64_t member_id;
    struct raft_status raft;
    uint64_t commit_index;
    uint64_t acknowledged_index; /* raft_acknowledged_index */
    uint64_t applied_index;
    uint64_t last_index;
    uint64_t quota_bytes; /* 0: none */
    bool is_read_only;    /* a standby or fork */
    bool new_cluster_due; /* --force-new-cluster or a promotion is in progress */
};
/* Every request calls this, so it must only copy fields. */
struct node_status node_status(const struct node *node);

/* Whether the node has announced that it is ready, and accepts clients. */
bool node_is_serving(const struct node *node);

struct node_db_size {
    uint64_t bytes;
    uint64_t in_use_bytes;
    uint64_t log_bytes; /* of the Raft log in the same file */
};
struct node_db_size node_db_size(const struct node *node);

struct node_counters {
    uint64_t proposals_failed;
    uint64_t leader_changes;
    uint64_t reads_served; /* linearizable reads only */
    uint64_t flushes;
    uint64_t cleanups; /* jobs between flushes that compact or reclaim */
    uint64_t journal_writes;
    uint64_t journal_written_bytes;
    uint64_t compaction_backlog; /* revisions that are compacted, but not yet removed */
    uint64_t journal_segments;   /* in use, of journal_segment_count_max */
    uint64_t requests_refused;
    uint64_t requests_timed_out; /* writes and reads */
    uint64_t reads_timed_out;
    uint64_t forwards_refused;        /* by this member: not the leader, or no capacity */
    uint64_t background_deletes;      /* background deletes, which later writes may overtake */
    uint64_t compression_saved_bytes; /* in the writes that this member received */
    uint64_t compression_skipped;     /* writes, because its queue was full */
    uint64_t entries_read_ahead;      /* whose pages a job read before they were applied */
    uint64_t prewarm_bytes;           /* of the store, read after the start */
    uint64_t prewarm_skipped;         /* 1 if the store was too large for that */
    uint64_t heartbeats_late;         /* by a full interval or more, as the leader */
    uint64_t raft_refused;            /* rejected events: no capacity, or invalid messages */
    uint64_t configs_applied;         /* membership changes; a joint one counts twice */
    uint64_t scrub_completed_s;       /* Unix time of the last complete pass; 0: none yet */
    uint64_t incident_steps;          /* jobs of the detector */
    uint64_t incident_skipped;        /* revisions that the detector could not examine */
    uint64_t store_is_damaged;        /* 1 if node_is_damaged */
    uint64_t members_replaced;        /* by this leader, because they had lost their disks */
    uint64_t replacements_deferred;   /* times that it could not do so yet */
    uint64_t transfers;               /* successful leadership transfers from this member */
    uint64_t removed_refused;         /* Hellos from removed members */
    uint64_t repairs_started;         /* by this process: 0 or 1 */
    uint64_t repairs_finished;
    uint64_t leases_expired; /* detected by this member */
    uint64_t snapshots_sent;
    uint64_t snapshots_received;    /* received and installed */
    uint64_t snapshots_failed;      /* sending or receiving, for any reason */
    struct histogram journal_times; /* per write, until it is durable */
    struct histogram round_trips;   /* of pings, to all members */
    struct histogram flush_times;   /* includes pauses for pacing */
    struct histogram commit_times;  /* per store transaction, excluding pauses */
    struct histogram apply_times;   /* apply time per turn */
    struct peer_counters peers;
    uint64_t automatic_transfers[PLACEMENT_CAUSES]; /* begun by this member, by cause */
};
struct node_counters node_counters(const struct node *node);

#endif
