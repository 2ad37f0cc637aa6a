/* internal.h: the state shared by the timeline chain (chain.c), log shipping (ship.c) and base
 * backups (upload.c). */
#ifndef SERVER_ARCHIVER_INTERNAL_H
#define SERVER_ARCHIVER_INTERNAL_H

#include "backup/format/damage.h"
#include "backup/format/replay_cost.h"
#include "backup/restore/merge.h"
#include "base/error.h"
#include "server/archiver/appender.h"
#include "server/archiver/base_writer.h"
#include "server/archiver/chain.h"
#include "server/archiver/drain.h"
#include "server/archiver/repository_job.h"

enum {
    ARCHIVE_SEGMENT_MS = 1000,
    ARCHIVE_IDLE_MS = 12000,   /* longer than the usual pause between an application's writes */
    ARCHIVE_SCAN_MS = 60000,   /* between scans of the repository */
    ARCHIVE_REPAIR_MS = 60000, /* from a damaged base backup to its replacement; doubles */
    ARCHIVE_SEGMENT_BYTES = 1 << 20,
};

/* ---- upload.c: base backups ---- */

struct upload {
    struct repository_job job;
    struct base_writer writer;
    bool has_next;              /* another upload is queued */
    uint64_t requested_index;   /* see archive_request_base */
    uint64_t pace_ms;           /* earliest start of the next file */
    uint64_t paced_index;       /* the applied index when the last file was stored */
    uint64_t verified_ms;       /* 0: no verification record was found */
    uint32_t repairs;           /* base backups for failed verifications, since a quiet interval */
    uint32_t repairs_if_stored; /* decided at the start: a scan may see the manifest before us */
    bool is_repair;             /* likewise */
    uint64_t repaired_ms;       /* wall clock of the last one */
    uint32_t abandoned;         /* attempts since the last success */
    bool has_yielded;           /* one of them was abandoned for a request to reclaim space */
    uint64_t retry_ms;          /* earliest start of the next attempt */
    struct backup_bytes log_bytes; /* that this member has shipped since log_base_index */
    uint64_t log_base_index;
};

/* ---- ship.c: log shipping ---- */

enum ship_step {
    SHIP_IDLE,  /* this member is not the leader */
    SHIP_SCAN,  /* scanning the repository for the end of the timeline */
    SHIP_BEGIN, /* waiting for the snapshot after which the log resumes */
    SHIP_FORK,  /* waiting for a new timeline (chain.h) */
    SHIP_RUN,   /* uploading segments */
};

/* scan.c */
struct drill_record {
    uint64_t wall_ms; /* 0: none is known */
    uint64_t restore_ms;
};

struct scan_target {
    struct replication_slot slot; /* the position that the repository should have reached */
    uint64_t last_index;          /* of the log, to find scan_result.ahead; 0: it is not needed */
    struct segment since;         /* the newest segment at the last scan; last.index 0: none */
    uint64_t new_segments;        /* segments uploaded after `since`, by any writer */
    uint64_t scan_count;          /* scans that this leader has completed */
    bool updates_hold;            /* the scan stores incident_ms as META_INCIDENT */
    uint64_t incident_ms;
    uint64_t verified_ms; /* the last scan's, with which `drill` was read */
    struct drill_record drill;
};

struct scan_result {
    bool has_timeline; /* it exists and can be continued; otherwise see `why` */
    struct error why;
    struct segment last;  /* the newest segment up to the slot, or the timeline's start */
    struct segment ahead; /* a later one, near the end of the log or beyond; last.index 0: none */
    bool is_complete;     /* no segment has been lost since the last scan */
    bool has_base;        /* a base backup at least as recent as the slot's */
    struct base base;     /* the newest base backup; pos.index 0: none */
    uint64_t due_ms;      /* meta_prune_due_ms; 0: this scan did not look */
    bool lacks_verification;
    uint64_t verified_ms; /* time of the last verification, or else the timeline's start */
    struct drill_record drill;
    bool has_damage_record; /* it could be read, or there is none */
    struct damage_record damage;
};

/* What this leader has observed in the repository. Unlike scan_result, jobs never write it. */
struct observed_state {
    uint64_t until_ms;   /* the latest restorable time; 0: none, or no scan yet */
    uint64_t base_index; /* of the newest base backup */
    struct backup_bytes base_bytes;
    uint64_t due_index;  /* the log once reached this entry, but now ends earlier; 0: no loss */
    bool has_loss;       /* a loss that only a new base backup can repair */
};

void observed_update(struct observed_state *observed, const struct scan_target *expected,
                     const struct scan_result *found);
/* Whether the repository still has less than the slot claims, given that the log has been uploaded
 * up to put_index. */
bool observed_is_incomplete(const struct observed_state *observed, uint64_t put_index);

/* Runs in a job. Every upload follows a scan, so this fails if the timeline needs keys that this
 * member lacks. */
bool scan_timeline(struct repository_job *job, const struct timeline_id *id,
                   const struct scan_target *expected, struct scan_result *ret_found) MUST_USE;

struct ship {
    struct repository_job job;
    enum ship_step step;
    uint64_t term;            /* in which this member is the leader */
    uint64_t scanned_term;    /* of the last scan that found the timeline */
    struct appender appender; /* open in SHIP_RUN */
    struct timeline_id timeline;
    struct timeline_text
        adopted; /* a timeline that this leader has started, until its first scan */
    struct scan_target expected;
    struct scan_result found;
    struct observed_state observed;
    uint64_t scan_ms;         /* time of the next scan */
    bool is_slot_only;        /* the next segment has only slot updates */
    struct segment slot_only; /* the last such segment after the slot; last.index 0: none */
    uint64_t begin_index;     /* the log restarts after this entry; 0: it is contiguous */
    uint64_t ahead_index;     /* scan_result.ahead began here at the last scan; 0: there was none */
    uint64_t slot_index;      /* the slot's index at the last scan */
    uint64_t shipped_term;    /* in which this member last stored a segment */
    uint64_t waits_since_ms;  /* 0: nothing is waiting */
};

/* ---- bundler.c ---- */

struct bundler {
    struct repository_job job;
    uint64_t term;     /* in which `merge` began */
    uint64_t segments; /* archive_counters.segments at the last round */
    bool has_run;      /* in this term */
    /* Owned by the job while it runs. */
    struct merge merge;
    uint64_t bundle_before;
    uint64_t remove_before;
};

void bundler_turn(struct archive *a, uint64_t now_ms);

struct archive {
    struct archive_options options;
    struct archive_counters counters;
    struct chain chain;
    struct ship ship;
    struct upload upload;
    struct bundler bundler;
    struct drain drain;
    /* The slot's target value. The replicated slot catches up as its commands commit. */
    struct replication_slot wanted;
    struct request slot_request;
    uint8_t slot_command[REPL_SLOT_COMMAND_BYTES_MAX];
    bool slot_in_flight;
    bool slot_needs_entry;       /* write it even if it is up to date, to advance the log */
    uint64_t slot_held_ms; /* the slot is not updated before this; 0: no switchover has begun */
    uint64_t opened_ms;          /* wall clock */
    uint64_t verified_ms;        /* time of the last verification, or the timeline's start */
    bool lacks_verification;     /* it is the latter */
    struct damage_record damage; /* as last read */
    bool is_damage_current;      /* by the last scan */
    uint64_t prune_due_ms;       /* see meta_prune_due_ms */
    uint64_t wake_ms;            /* when the next turn is needed */
    bool is_stopped;
};

/* Initializes a job of this archive, which backs off exponentially after failures. */
void archive_job_init(struct repository_job *job, struct archive *a);

static inline struct archive *archive_of(const struct repository_job *job)
{
    return job->options.owner;
}

/* Returns the current slot, or NULL if there is none yet. */
const struct replication_slot *archive_slot(const struct archive *a);

/* Returns this member's term if it leads a cluster that has formed, or else 0. */
uint64_t archive_leader_term(const struct archive *a);

/* Whether the slot has yet to reach `wanted`. */
bool archive_slot_lags(const struct archive *a);

/* Whether the leader's log lacks this archived entry. `revision` is the one after it; 0: unknown.
 */
bool archive_log_lacks(const struct archive *a, struct raft_pos pos, int64_t revision);

void ship_init(struct archive *a);
void ship_turn(struct archive *a, uint64_t now_ms);
/* Whether this leader has yet to check that the archive has nothing that its log lacks. */
bool ship_awaits_scan(const struct archive *a);
void ship_stop(struct archive *a);
void ship_close(struct archive *a);

void upload_init(struct archive *a);
/* Queues a base backup of the timeline that is being shipped. */
void upload_begin(struct archive *a);
/* Counts a segment toward the cost of a replay, which may call for an early base backup. */
void upload_on_segment(struct archive *a, struct backup_bytes bytes);
/* Whether the snapshot is taken, so that shipping can resume after base.pos. */
bool upload_has_position(const struct upload *u);
bool upload_is_over(const struct upload *u);
void upload_turn(struct archive *a, uint64_t now_ms);
void upload_stop(struct archive *a);
void upload_close(struct archive *a);

#endif
