/* node.h: one member: Raft, journal, store, state machine and peers, driven by the loop.
 *
 * Events come in (completions, messages, requests). At the end of each turn of the loop,
 * node_turn_end sends on what has gathered: the proposals as one batch, one journal write, one
 * frame per peer. Services (server/service*.h) are built on top of it.
 *
 * Owner:    main, or the simulator. Lifetime: from node_open to the callback of node_close.
 * Thread:   the loop's; only node_open blocks.
 * Bounds:   node_options; node_memory_bytes_max sums the caps.
 * Errors:   an error that the node cannot survive is reported once, by on_fatal. From then on
 *           nothing leaves the node: fail-stop (I6). EXIT_CODE_REPAIR: the process is to be started
 *           again at once. */
#ifndef SERVER_NODE_NODE_H
#define SERVER_NODE_NODE_H

#include "base/error.h"
#include "base/histogram.h"
#include "rpc/peer/peer.h"
#include "rpc/wire/addr.h"
#include "server/members/membership_change.h"
#include "server/node/exit_code.h"
#include "server/node/flow/reads.h"
#include "server/node/flow/requests.h"
#include "server/node/start_mode.h"
#include "storage/snapshot/export.h"
#include "storage/snapshot/source.h"

struct node;
struct node_module;

struct node_options {
    struct io *io;
    const struct node_module *const *modules; /* ended by NULL; borrowed (replica/module.h) */
    const char *data_dir;                     /* created if missing */
    const char *store_path;                   /* directory of the store, created if missing */
    const struct keyring_owner *encryption;   /* only for node_open; NULL: nothing is encrypted */
    const char *name;
    const char *server_version;
    const struct membership *initial; /* the cluster that --initial-cluster describes */
    uint64_t initial_cluster_id;
    uint64_t initial_member_id; /* this member's id in it */
    struct start_mode start;
    const char *const *peer_urls; /* where other members dial us, until the log says so */
    size_t peer_url_count;
    const char *zone; /* "": none */
    uint32_t leader_priority;
    uint64_t replace_after_ms;      /* a spare replaces a voter silent for this long; 0: never */
    uint32_t learners_max;          /* no more are added */
    const char *const *client_urls; /* announced to other members and clients */
    size_t client_url_count;
    const struct addr_listen *peer_addrs;
    struct wire_filter *peer_filter; /* TLS between members; NULL: none has an https URL */
    size_t peer_addr_count;
    uint32_t peer_strangers_max; /* peer_options.strangers_max */
    bool must_match_initial;     /* refuse a data directory of another cluster */
    uint32_t heartbeat_ms;
    uint32_t election_timeout_ms;
    uint64_t quota_bytes;         /* limit for the store; 0: none */
    uint32_t lease_checkpoint_ms; /* how often the log gets a long lease's remaining time */
    bool pre_vote;
    uint32_t request_bytes_max;
    uint32_t requests_max;          /* limit for waiting writes, and for waiting reads */
    uint32_t window_entries_max;    /* a power of two, from 8192 on; a flush is due at a quarter */
    uint64_t window_bytes_keep;     /* flushed entries kept for members a little behind */
    uint64_t store_dirty_bytes_max; /* limit for one transaction of a flush */
    uint32_t compact_rows_max;      /* rows that one flush looks at */
    uint64_t memtable_bytes_max;    /* size at which it is flushed */
    uint64_t unflushed_bytes_max;   /* the same for applied entries, which may outweigh it */
    struct keyspace_slices slices;
    uint64_t log_keep_entries;       /* entries kept beyond what members need */
    uint64_t log_retain_entries_max; /* limit, whatever members need: they get a snapshot */
    uint64_t log_retain_bytes_max;
    const char *const
        *log_slots; /* the log is kept for these, too (machine/log_slot.h); borrowed */
    size_t log_slot_count;
    uint64_t log_slot_bytes_max;   /* the same limit for them */
    uint64_t snapshot_bytes_per_s; /* to one member */
    uint32_t snapshot_chunk_bytes; /* [512, 1 MiB] */
    uint64_t journal_segment_bytes;
    uint32_t journal_segment_count_max;
    uint64_t map_bytes;
    uint32_t views_max;
    void (*on_fatal)(void *owner, enum exit_code code, const char *text);
    void (*on_serving)(void *owner); /* called once: a leader and this member's name are known */
    void *owner;
};

/* Blocking: recovers, then dials the peers. Returns EXIT_CODE_OK, or why the node cannot start,
 * with one line for the operator in `error`. A node that cannot start may exist in part: then
 * node_close ends it like a node that has failed. *ret_node is NULL if there is nothing to
 * close. */
enum exit_code node_open(struct node **ret_node, const struct node_options *options,
                         struct error *error) MUST_USE;

void node_turn_end(struct node *node);

/* Nothing leaves the node any more, as after on_fatal: for an owner whose process is as good as
 * dead. */
void node_halt(struct node *node);

/* A leader first hands over leadership, for an election time-out at most. `fn` runs when nothing
 * is in flight any more; the node is freed by then. A node that has failed flushes and writes
 * nothing. */
void node_close(struct node *node, void (*fn)(void *owner), void *owner);

/* ---- for services ---- */

/* Whether the applied users and roles may be used to authorise requests (auth_state.h). While this
 * is false, "authentication is disabled" means nothing. Once true, it stays true. */
bool node_auth_is_known(const struct node *node);

/* ETCD_OK if clients may be served now, and otherwise the error that they get. Unlike
 * node_auth_is_known, this can change back at any time. */
enum etcd_error node_auth_refusal(const struct node *node);

/* Whether this is a standby or fork that refuses clients while authentication is disabled. */
bool node_requires_auth(const struct node *node);

/* Runs read->done in a turn in which node_auth_is_known, or with ETCD_E_TIMEOUT after the request
 * timeout. Over the limit of requests_max it fails at once, through done. */
void node_await_auth(struct node *node, struct read *read);
void node_cancel_await_auth(struct node *node, struct read *read);

/* On whose behalf an administrative request runs. Zeroed: a member's own, or the operator's on the
 * control socket, which need no permission. */
struct node_caller {
    bool is_client;
    struct slice user;          /* borrowed; empty: anonymous, or authentication was disabled */
    uint64_t password_revision; /* as in struct access_identity */
};

/* ETCD_OK if the caller may administer the cluster, according to the state applied here. */
enum etcd_error node_authorise_admin(struct node *node, const struct node_caller *caller);

/* Accepts the request: request->done will run. Over a limit the request fails at once, through
 * done. */
void node_submit(struct node *node, struct request *request);

/* How many writes and reads wait, and the limit for each of the two. */
struct node_waiting {
    uint32_t writes;
    uint32_t reads;
    uint32_t max;
};
struct node_waiting node_waiting(const struct node *node);

void node_cancel(struct node *node, struct request *request);

/* Runs read->done when a linearizable read may be served. */
void node_read(struct node *node, struct read *read);
/* Runs read->done when the long delete that is under way has taken effect. */
void node_read_after_delete(struct node *node, struct read *read);
void node_cancel_read(struct node *node, struct read *read);

/* Runs `done` once the store has dropped what a compaction at the revision superseded. */
struct node_wait {
    int64_t revision;
    void (*done)(struct node_wait *wait);
    struct list link; /* list_init it first; list_remove ends the waiting */
};
void node_wait_compacted(struct node *node, struct node_wait *wait);

/* Runs `done` once the store has given its free pages back to the filesystem, with those that
 * compactions so far leave. Reads and writes go on meanwhile. wait->revision is set here. */
void node_reclaim(struct node *node, struct node_wait *wait);

/* A snapshot of everything that is applied here at this moment, whether there is a quorum or not.
 * The data is flushed first. `ready` runs once, in a turn, unless node_export_end was called
 * before. */
struct node_export {
    void (*ready)(struct node_export *x);
    uint32_t chunk_bytes; /* 0: a file in etcd's format (storage/snapshot/export.h); otherwise
                           * chunks of this size (storage/snapshot/source.h) */
    /* Set when ready. After an error both pointers are NULL. Otherwise one of them can be read
     * until node_export_end, whatever happens to the store. */
    enum snapshot_err err;
    struct snapshot_export *file;
    struct snapshot_source *source;
    uint64_t source_id;         /* in each chunk */
    struct machine_state state; /* that it holds */
    /* Internal. */
    uint64_t index;
    struct kv *kv; /* keeps the store open */
    struct list link;
};
void node_export_begin(struct node *node, struct node_export *x);
void node_export_end(struct node_export *x); /* only when no read of it runs */

/* ---- the log, for those that follow it (server/node/log_reader.h) ---- */

/* NULL when the entry is not applied here yet, or is no longer in memory. Valid until the node does
 * something else; take a reference to its block to keep it. */
const struct raft_entry *node_log_entry(const struct node *node, uint64_t index);

/* The same for an entry that may not be applied, nor committed. */
const struct raft_entry *node_log_tail(const struct node *node, uint64_t index);

/* What has been applied here, without the entries that only move a log slot: a consumer that took
 * those in a hurry would never come to rest. */
struct node_log_news {
    uint64_t index; /* of the newest such entry; after a start the last one at all */
    uint64_t bytes; /* of all of them since the start */
};
struct node_log_news node_log_news(const struct node *node);

/* Reads older entries from the log store in a job. The caller keeps the struct and `entries` until
 * done. */
struct node_log_read {
    uint64_t first_index;
    uint32_t bytes_max;
    uint32_t count_max;
    struct raft_entry *entries;               /* filled; each has a reference to its block */
    void (*done)(struct node_log_read *read); /* called on the loop, never inside the call */
    /* Set when done. 0 without an error: the log does not have first_index any more. */
    size_t count;
    /* Internal. */
    struct node *node;
    struct io_job job;
    struct block *block;
    enum store_err err;
};
/* False: not now, since a snapshot is replacing the store. */
bool node_log_read(struct node *node, struct node_log_read *read);

/* 0: the log does not have the entry any more. */
uint64_t node_log_term(const struct node *node, uint64_t index);

/* The last entry that this cluster has from the one before it (server/members/era.h). `index` if
 * the entry there is this cluster's own, or if the log does not say. */
uint64_t node_log_fork(const struct node *node, uint64_t index);

/* The state right after an entry. False: not known any more; only the newest entries' are. */
struct node_digest {
    int64_t revision;
    uint64_t state_hash; /* machine_state_hash */
};
bool node_digest_at(const struct node *node, uint64_t index, struct node_digest *ret_mark);

/* This member leads, and has applied all that was committed before its term. */
bool node_leads(const struct node *node);

struct kv *node_kv(struct node *node);
/* How long the slowest journal write took that was under way after that moment (now_us). Others may
 * have been as slow, but not slower. */
uint64_t node_slowest_write_us(const struct node *node, uint64_t since_us);
/* How often the loop had waited for pages of the store at the end of the last turn
 * (server/node/flow/cold.h). */
uint64_t node_page_waits(const struct node *node);
const struct machine_state *node_machine_state(const struct node *node);
struct keyspace *node_keyspace(const struct node *node); /* lives as long as the node */
/* The member whose state a majority contradicts, as far as this node can tell as the leader; 0:
 * none. */
uint64_t node_odd_member(const struct node *node);
/* This member has the alarm CORRUPT: its keys cannot be trusted. */
bool node_is_out(const struct node *node);
/* Bytes that the store holds, and that memory will add to it. */
uint64_t node_used_bytes(const struct node *node);
const struct machine_alarms *node_alarms(const struct node *node);
const struct machine_log_slots *node_log_slots(const struct node *node);
const struct membership *node_membership(const struct node *node); /* the applied one */

/* Reading `kv` has failed: stops the node. If a snapshot has replaced `kv` in the meantime, the
 * node goes on: the old store is about to be closed, and the new one is sound. NULL stands
 * for the current store. */
void node_fail_store(struct node *node, const struct kv *kv, enum kv_err err);

/* Turns the result of a read on behalf of a request into the request's error. A lack of memory or
 * views refuses the request; only an I/O error or damage goes on to node_fail_store. */
enum etcd_error node_read_error(struct node *node, const struct kv *kv, enum kv_err err) MUST_USE;

struct node_status {
    uint64_t cluster_id;
    uint64_t member_id;
    struct raft_status raft;
    uint64_t commit_index;
    uint64_t applied_index;
    uint64_t last_index;
    uint64_t db_bytes;
    uint64_t db_in_use_bytes;
    uint64_t quota_bytes; /* 0: none */
    bool is_corrupt;      /* a state hash differed from another member's (I5) */
    bool is_serving;
    bool is_forced; /* --force-new-cluster is being carried out */
};
struct node_status node_status(const struct node *node);

struct node_counters {
    uint64_t proposals_committed;
    uint64_t proposals_failed;
    uint64_t leader_changes;
    uint64_t reads_served; /* linearizable ones */
    uint64_t flushes;
    uint64_t journal_writes;
    uint64_t journal_written_bytes;
    uint64_t journal_segments; /* in use, of journal_segment_count_max */
    uint64_t requests_refused;
    uint64_t requests_timed_out; /* writes and reads */
    uint64_t reads_timed_out;
    uint64_t forwards_refused;   /* refusals sent to members: not the leader, or no room */
    uint64_t deletes_passed;     /* long ones: later writes went on meanwhile */
    uint64_t entries_read_ahead; /* whose pages a job read before they were applied */
    uint64_t heartbeats_late;    /* by a whole interval or more, while this member led */
    uint64_t raft_refused;       /* refused events: proposals without room, impossible messages */
    uint64_t configs_applied;    /* changes of the membership, both steps of a joint one */
    uint64_t transfers;          /* transfers of leadership asked for here that succeeded */
    uint64_t removed_refused;    /* Hellos of members that were removed */
    uint64_t repairs_started;    /* by this start: 0 or 1 */
    uint64_t repairs_finished;
    uint64_t leases_expired; /* found by this member */
    uint64_t snapshots_sent;
    uint64_t snapshots_received;    /* received and installed */
    uint64_t snapshots_failed;      /* sent or received, for whatever reason */
    struct histogram journal_times; /* of a write, until it is durable */
    struct histogram flush_times;   /* flushes set their own pace */
    struct histogram commit_times;  /* of the store's transactions, without their rests */
    struct histogram apply_times;   /* what one turn applied */
    struct peer_counters peers;
};
struct node_counters node_counters(const struct node *node);

#endif
