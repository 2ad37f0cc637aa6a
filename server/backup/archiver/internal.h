/* internal.h: the archive's two halves and what they share. */
#ifndef SERVER_BACKUP_ARCHIVER_INTERNAL_H
#define SERVER_BACKUP_ARCHIVER_INTERNAL_H

#include "base/buffer.h"
#include "base/error.h"
#include "server/backup/archiver/anomaly.h"
#include "server/backup/archiver/claim.h"
#include "server/backup/archiver/fence_check.h"
#include "server/backup/archiver/repository_job.h"
#include "server/node/log_reader.h"

enum {
    ARCHIVE_SEGMENT_MS = 1000,
    ARCHIVE_REST_MS = 12000, /* longer than many programs pause between two writes */
    ARCHIVE_LOOK_MS = 60000, /* between looks at what the repository has */
    ARCHIVE_CLAIM_MS = 3000, /* between looks for a claim, while segments are put */
    ARCHIVE_SEGMENT_BYTES = 1 << 20,
    ARCHIVE_SEGMENT_BYTES_MAX = 4 << 20, /* when a lot waits: fewer and larger ones catch up */
};

/* ---- upload.c: a complete state ---- */

enum upload_step {
    UPLOAD_REST,
    UPLOAD_EXPORT,   /* waits for a snapshot of this member */
    UPLOAD_TIMELINE, /* writes down which line begins */
    UPLOAD_READ,     /* reads chunks until they fill a file */
    UPLOAD_FILE,     /* puts the file */
    UPLOAD_END,      /* puts the manifest */
};

struct upload {
    struct repository_job job;
    enum upload_step step;
    bool is_dropped; /* nobody wants it any more: it ends at the next step */
    struct timeline_record timeline;
    bool begins_timeline;
    bool is_superseded; /* the line was not begun, because this cluster is fenced */
    bool is_name_taken; /* by something that this upload did not write */
    uint8_t *object;    /* packed, and not yet known to be stored; owned */
    size_t object_bytes;
    struct claim claim; /* its own, if it takes over */
    bool has_next;      /* another one follows, with this line */
    struct timeline_record next_timeline;
    bool next_begins_timeline;
    struct base base;
    struct node_export export;
    struct snapshot_read read;
    bool is_reading;
    uint64_t next_seq;
    bool has_last;
    struct buffer chunks; /* of the next file */
    uint64_t pace_ms;     /* the next file is not begun before */
    struct anomaly anomaly;
    uint64_t proved_ms;  /* 0: no proof was found */
    bool has_lost_files; /* the repository has: another state has to follow */
    uint64_t exported_ms;
    uint32_t abandoned; /* attempts since the last complete one */
    bool has_yielded;   /* one of them to a request to reclaim space */
    uint64_t retry_ms;  /* no base backup is due before */
};

/* ---- ship.c: the log ---- */

enum ship_step {
    SHIP_REST,    /* another member leads */
    SHIP_FIND,    /* asks the repository for the end of the line */
    SHIP_BEGIN,   /* waits for a snapshot, behind which the log goes on */
    SHIP_GO,      /* puts segments */
    SHIP_COMPARE, /* compares a segment that somebody else has put with the log */
};

/* find.c */
struct sought {
    struct machine_log_slot slot; /* how far the repository should be */
    struct segment since;         /* the newest segment at the last look; last.index 0: none */
    uint64_t later;               /* segments behind it, whoever has put them */
    uint64_t looks;               /* that this leader has completed */
};

struct found {
    bool has_timeline; /* and it can be continued; otherwise `why` not */
    struct error why;
    struct history_id history; /* in the timeline's record */
    struct segment last;       /* the newest one, up to the wanted index; or the line's beginning */
    bool has_all;              /* segments that it had at the last look, and that came since */
    bool has_base;             /* a complete state, as new as the wanted one */
    struct base base;          /* the newest one, if so */
    uint64_t proved_ms;        /* when somebody last opened the backup, or the line began */
    bool is_superseded;        /* valid even if the job has failed */
    bool is_checked;           /* likewise: the fence check has completed */
    bool knows_alarm;          /* the guard's marks could be read */
    struct anomaly_alarm alarm;
    struct error why_not_current; /* unset: readers choose this timeline */
};

/* What this leader has seen in the repository. Unlike `found`, no job writes it. */
struct sight {
    uint64_t until_ms;   /* it could be restored up to this time; 0: not at all, or no look yet */
    uint64_t base_index; /* of its newest complete state */
    uint64_t due_index;  /* its log ended before this entry, which it once had; 0: it did not */
    bool has_loss;       /* that only a new complete state makes up for */
    bool has_alarm;      /* of anomaly detection (anomaly.h) */
};

void sight_take(struct sight *sight, const struct sought *sought, const struct found *found);
/* Whether the repository still has less than the slot says. The log was put up to this entry. */
bool sight_lacks(const struct sight *sight, uint64_t put_index);

/* In a job. */
bool find_timeline(struct repository_job *job, const struct timeline_id *id,
                   const struct sought *sought, struct found *ret_found) MUST_USE;

struct ship {
    struct repository_job job;
    enum ship_step step;
    uint64_t term; /* in which this member leads */
    struct log_reader *log;
    struct log_reader_batch batch; /* in the job */
    struct timeline_id timeline;
    struct sought sought;
    struct found found;
    struct sight sight;
    struct fence_check fence;
    uint64_t look_ms;        /* when the repository is looked at again */
    uint64_t claim_ms;       /* and when for a claim alone */
    bool asks_for_claim;     /* the job that puts a segment does */
    uint64_t resume_ms;      /* fenced and unable to continue: the next look is not before this */
    struct segment before;   /* the last one that is known to be ours; last.index 0: none */
    struct segment segment;  /* being put */
    bool is_rest;            /* it has only entries that move a slot */
    struct segment rest;     /* the last such one behind the slot; last.index 0: none */
    struct segment theirs;   /* what was there instead */
    bool is_taken;           /* there was something */
    uint64_t begin_index;    /* the log begins anew behind this entry; 0: it goes on */
    uint64_t known_index;    /* how far the slot was at the last look */
    bool is_behind_gap;      /* the one before is not there any more, so it was not put */
    uint64_t compared_sum;   /* of our entries up to the log's next index */
    struct read lead_read;   /* asks the others whether this member still leads */
    bool is_asking;          /* lead_read is under way */
    bool surely_leads;       /* it did, after `theirs` was read */
    uint64_t stored_bytes;   /* of the segment */
    uint64_t waits_since_ms; /* 0: nothing waits */
};

struct archive {
    struct archive_options options;
    struct archive_counters counters;
    struct ship ship;
    struct upload upload;
    /* What the slot is to say; it follows as fast as the log takes commands. */
    struct machine_log_slot wanted;
    struct request slot_request;
    uint8_t slot_command[LOG_SLOT_COMMAND_BYTES_MAX];
    bool slot_is_moving;
    bool slot_needs_entry; /* write it even if it is up to date, to advance the log */
    uint64_t opened_ms;    /* wall clock */
    struct request moved_request;
    uint8_t moved_command[MACHINE_ALARM_COMMAND_BYTES_MAX];
    bool is_moving;
    uint64_t proved_ms; /* when somebody last opened the backup, or when the line began */
    uint64_t wake_ms;   /* when the next turn is needed */
    bool is_stopped;
};

/* Call at the end of each job. If the archive is stopped, this releases what the job has used. */
void archive_on_job_end(struct archive *a);

/* A job of this archive, which backs off exponentially after failures. */
void archive_job_init(struct repository_job *job, struct archive *a);

static inline struct archive *archive_of(const struct repository_job *job)
{
    return job->options.owner;
}

/* The present slot; NULL: there is none yet. */
const struct machine_log_slot *archive_slot(const struct archive *a);

/* It does not say yet what it is to say. */
bool archive_slot_lags(const struct archive *a);

void ship_init(struct archive *a);
void ship_turn(struct archive *a, uint64_t now_ms);
/* Another cluster has taken over: this one refuses writes from now on. */
void ship_tell_moved(struct archive *a);
void ship_stop(struct archive *a);
void ship_close(struct archive *a);

void upload_init(struct archive *a);
/* Begins a base of the line, and drops one of another line that is under way. `begins_timeline`:
 * the line itself has to be written down first. */
void upload_begin(struct archive *a, const struct timeline_record *timeline, bool begins_timeline);
/* The snapshot is taken and the line is there, so the log can go on behind base.pos. */
bool upload_has_position(const struct upload *u);
bool upload_is_over(const struct upload *u);
void upload_turn(struct archive *a, uint64_t now_ms);
void upload_stop(struct archive *a);
void upload_close(struct archive *a);

#endif
