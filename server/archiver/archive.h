/* archive.h: continuously archives the cluster's log to a repository, with about a second of lag.
 * archive.c has the steps.
 *
 * Owner:    the daemon.
 * Lifetime: archive_open; archive_stop before the node closes; archive_free afterwards.
 * Thread:   the loop's. The repository is used only in jobs, on a separate pool.
 * Bounds:   memory: one segment and one base backup file, each twice during compression.
 * Errors:   never fatal. Failed operations are retried, and reported by archive_status. */
#ifndef SERVER_ARCHIVER_ARCHIVE_H
#define SERVER_ARCHIVER_ARCHIVE_H

#include "backup/repository/repository.h"
#include "base/error.h"
#include "server/archiver/silence_note.h"
#include "server/node/node.h"

#define ARCHIVE_SLOT "archive"

struct contact;

struct archive_options {
    struct io *io;
    struct node *node;
    const char *url;                /* borrowed */
    const char *slot;               /* name of the replication slot; borrowed */
    uint32_t position;              /* among the cluster's archives, from 0 */
    const struct archive *first;    /* of the first repository, which decides; NULL: this one */
    struct contact *contact;        /* borrowed; with no peers on a standby */
    const struct backup_keys *keys; /* borrowed; NULL: nothing is encrypted or signed */
    bool needs_keys;                /* it has none, and may only continue an existing archive */
    uint64_t base_interval_ms;      /* between base backups */
    size_t bundle_fanout;           /* 0: MERGE_FANOUT; the simulator's is smaller */
    uint32_t heartbeat_timeout_ms;  /* backup/format/heartbeat.h */
    bool has_lease;                 /* clients wait while heartbeats fail */
    uint32_t supersedes;            /* a timeline that a new epoch may supersede; 0: none */
    const char *supersedes_name;    /* the same, by name (chain_rule.h); NULL: none */
    struct start_over start_over;   /* likewise, a history */
    struct silence_note silence;    /* left by an automatic restore */
    uint64_t drain_timeout_ms;      /* at shutdown */
    bool is_standby;                /* its log belongs to another cluster */
    repository_open_fn *open;       /* repository_open, or the simulator's */
};

struct archive_counters {
    uint64_t segments;
    uint64_t segment_bytes; /* as they are stored */
    uint64_t bases;
    uint64_t base_bytes;
    uint64_t bases_abandoned; /* to unpin the store */
    uint64_t conflicts;       /* segments that another leader had already uploaded */
    uint64_t gaps;            /* times that the log was trimmed before it was archived */
    uint64_t handovers;       /* leadership transfers (handover.h); set by archives_status */
    uint64_t failures;        /* failed repository operations */
};

struct archive_status {
    struct archive_counters counters;    /* of this member */
    uint64_t index;                      /* the repository has the log up to this entry */
    uint64_t waiting_bytes;              /* leader only: committed but not yet archived */
    uint64_t restorable_ms;              /* the latest time that can be restored; 0: none yet */
    uint64_t behind_ms;                  /* since restorable_ms, or since startup if that is 0 */
    uint64_t seen_ms;                    /* leader only: restorable_ms according to its last scan */
    uint64_t base_age_ms;                /* of the newest base backup; 0: none */
    uint64_t verification_age_ms;        /* leader only: since the last verification */
    bool lacks_verification;             /* there is none, so that is the age of the timeline */
    uint64_t failed_verification_age_ms; /* leader only: of the latest state (damage.h); 0: none */
    uint64_t damage_age_ms; /* leader only: of damage anywhere in the history; 0: none */
    uint64_t restore_ms;    /* leader only: the duration of the last drill; 0: unknown */
    uint64_t drill_age_ms;  /* likewise, the time since then */
    uint64_t unpruned_s;    /* leader only: for how long expired files have accumulated */
    /* of the last operation; "": it succeeded, or this member is not the leader */
    const char *last_error;
    bool lacks_keys; /* leader only: the archive is encrypted, but it has no --backup-keys */
    uint64_t failing_fence_checks; /* leader only: at most one per repository */
    const char *fence_error;       /* of the first failing check; "": none */
};

struct archive;

/* Returns NULL if out of memory. The repository need not be reachable yet. */
struct archive *archive_open(const struct archive_options *options);

void archive_turn_end(struct archive *a); /* after node_turn_end */

void archive_check_invariants(const struct archive *a); /* between turns; for the simulator */

/* On the leader, requests a base backup that includes entry `index`, which may be the next one.
 * Returns whether the repository has one. Repeat the call until then. */
bool archive_request_base(struct archive *a, uint64_t index);

/* Starts archiving what this member has applied, up to a time limit (drain.h). Call it at shutdown,
 * once clients are no longer served. */
void archive_drain(struct archive *a);
bool archive_is_drained(const struct archive *a); /* also after the limit, or archive_stop */

void archive_stop(struct archive *a);          /* may be repeated until the node closes */
bool archive_is_idle(const struct archive *a); /* no job is running */
void archive_free(struct archive *a);          /* it must be stopped and idle */

struct archive_status archive_status(const struct archive *a);

#endif
