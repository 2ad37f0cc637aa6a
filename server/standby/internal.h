/* internal.h: the state of the standby role. read.c follows the archive, succeed.c stores the
 * record of a promotion, and standby.c chooses the next step and reports status. One job runs at a
 * time, apart from those of the log receiver, readiness.c and group_streams.c. A promotion may also
 * leave behind a job that hangs. */
#ifndef SERVER_STANDBY_INTERNAL_H
#define SERVER_STANDBY_INTERNAL_H

#include "proto/entry.h"
#include "server/archiver/appender.h"
#include "server/archiver/order.h"
#include "server/archiver/successor.h"
#include "server/standby/archive_cursor.h"
#include "server/standby/group_streams.h"
#include "server/standby/liveness.h"
#include "server/standby/log_receiver.h"
#include "server/standby/promotion.h"
#include "server/standby/readiness.h"
#include "server/standby/silence.h"
#include "server/standby/standby.h"

#define HASH_MISMATCH_TEXT                                                                      \
    "this standby's state differs from the cluster's: stop it, move its data directory aside, " \
    "and "                                                                                      \
    "start it again; please report this as a bug"

#define LOG_ENDS_EARLY_TEXT "the archive's log ends before its newest base backup"

enum standby_state {
    STANDBY_FOLLOWING,
    STANDBY_REPLACING,    /* a new copy is ready, and the process is about to restart with it */
    STANDBY_INCONSISTENT, /* its state hash differs from the cluster's, so it stops following */
};

enum promotion_state {
    PROMOTION_NONE,
    PROMOTION_REQUESTED, /* by the operator */
    PROMOTION_BY_PEER, /* by another standby of the group, whose promotion point is in next_role */
};

struct pending_promotion {
    enum promotion_state state;
    struct order order;          /* for PROMOTION_REQUESTED */
    uint64_t applied_index;      /* when it was requested */
    struct raft_pos fence;       /* of a switchover; zero: none */
    uint64_t hash_at_point;      /* this standby's state hash at the promotion point; 0: unknown */
    uint64_t archive_timeout_ms; /* after this long, it proceeds without an unreachable archive */
    struct node_caller caller;   /* its name is in caller_name */
    uint8_t caller_name[ENTRY_USER_BYTES_MAX];
    char instead_of[TIMELINE_WRITER_BYTES];
    bool requires_silence; /* like the next, as in struct standby_promotion */
    bool requires_lease;
    bool has_reread;       /* the archive, after its record was stored */
    uint64_t lease_end_ms; /* of the old cluster, once the record is stored */
    struct error refusal;  /* why the last one was abandoned */
};

/* What a job has found at the end of the chain of timeline records. */
struct seen_head {
    uint32_t number;
    bool is_own; /* a promotion of this standby has stored it, and is past its point of no return */
};

/* See doubt.c. */
struct doubt {
    struct sent_record sent;   /* the node record follows this */
    struct sent_record before; /* its value before the last attempt */
    struct seen_head head;     /* `found`, as of the last job that has ended */
    bool is_send_due;          /* once `sent` is saved */
    atomic_bool may_send;      /* the job reads it at the last moment */
    bool is_saving;
    uint64_t not_before_ms; /* after a failure to save */
    struct record_update update;
    /* Owned by the repository job while it runs. */
    struct seen_head found;
    bool was_sent; /* the attempt may have stored the record */
};

struct standby {
    const struct role_config *config;
    enum standby_state state;
    const char *replace_reason; /* static; for STANDBY_REPLACING */
    bool is_replaced_archived;  /* the archive has all writes of the data that is replaced */
    struct pending_promotion promotion;
    struct doubt doubt;
    struct readiness readiness;
    struct late_join late_join;
    struct lifecycle_event next_role; /* EVENT_NONE: none */
    struct role_change change;
    struct log_receiver log_receiver;
    struct probe probe;
    struct silence silence;
    struct liveness liveness;
    struct group_streams group_streams;
    struct repository_job job;
    uint64_t opened_ms;
    uint64_t at_end_ms;       /* when the archive was last read to its end; 0: not yet */
    uint64_t head_checked_ms; /* when the timeline records alone were last found unchanged */
    uint64_t wall_ms;
    uint32_t empty_polls;           /* consecutive polls that found no new segment */
    uint32_t gap_polls;             /* the same, while a base backup is beyond the end of the log */
    uint32_t promotion_empty_polls; /* empty polls since the promotion was requested */
    uint64_t feed_ms;               /* how long the last read took to sync and apply */
    bool batch_ends_log;            /* that read found no further segment */
    uint64_t progress_ms;  /* like responded_ms, but ignores responses that leave the end unknown */
    uint64_t responded_ms; /* time of the last archive response or PROMOTE request */
    uint64_t epoch_min;    /* members of an older epoch have been superseded */
    uint64_t backfill_ms;  /* earliest retry after a failed backfill */
    bool has_followed;     /* since startup */
    bool has_read_to_end;  /* since startup, a batch has ended the archive's log */
    uint64_t stalled_ms;   /* the start of the last job that was reported as hanging */
    /* Owned by the repository job while it runs. */
    uint64_t cluster_id;          /* copied from the node, which the job must not access */
    struct lineage own;           /* of node_lineage_required */
    struct raft_pos at;           /* the job reads the entry after this one */
    struct archive_cursor cursor; /* where that entry is in the archive */
    bool has_damaged_bundle;      /* has been read, so their names are no longer trusted */
    bool cannot_record;           /* the promotion's last attempt to store its record has failed */
    bool needs_rescan;            /* the timeline must be looked up again */
    uint64_t scanned_ms;
    bool seeks_base;   /* the log has ended before a base backup or the minimum recovery point */
    bool has_conflict; /* by the last segment: the job only finds newest_base */
    /* Set after ARCHIVE_CURSOR_GONE and ARCHIVE_CURSOR_DIVERGED; zero: none. */
    struct lineage_pos newest_base;
    enum cursor_err cursor_err;
    enum fetch_err err;
    struct promotion_view view;
    struct successor successor; /* the promotion's record; epoch 0: not made yet */
    struct error verdict;       /* why the promotion is refused; unset: it is not */
    bool is_recorded;           /* the record is the current one */
    struct pending_segment pending_segment;
    struct appender backfill;
};

static inline bool standby_is_promoting(const struct standby *s)
{
    return s->promotion.state != PROMOTION_NONE;
}

/* ---- standby.c ---- */

/* The life cycle, for the role manager. `s` must be zeroed. */
void standby_init(struct standby *s, const struct role_config *config);
void standby_turn_end(struct standby *s, uint64_t now_ms);
void standby_stop(struct standby *s);
bool standby_is_idle(const struct standby *s);
void standby_done(struct standby *s);

/* Records an archive failure, and schedules a retry. */
void standby_fail(struct standby *s, const char *why);
void standby_fail_with(struct standby *s, const struct error *why); /* keeps the cause */

bool standby_error_is_about_keys(const struct error *error);

/* Abandons the promotion, and tells the operator why. */
void standby_refuse(struct standby *s, const char *why);

/* Whether the promotion has listed the archive often enough to know its end. */
bool standby_has_scanned(const struct standby *s);

/* Whether a promotion may send a timeline record now. */
bool standby_may_send(const struct standby *s, uint64_t now_ms);

/* ---- doubt.c ---- */

/* Ends the doubt, or resumes the promotion, according to what has been seen. */
void doubt_judge(struct standby *s);
/* Saves the doubt, and then sends the record that has been prepared. */
void doubt_turn(struct standby *s, uint64_t now_ms);
void doubt_send_prepare(struct standby *s, const struct timeline_record *record);
void doubt_send_cancel(struct standby *s); /* that record has certainly not been stored */

/* ---- succeed.c ---- */

/* Fills in `view` for the next job. */
void succeed_view_update(struct standby *s, const char *instead_of);

/* In a job: locates the entry after `at` on the way to the timeline that this standby follows. */
enum cursor_err succeed_cursor_find(struct standby *s, struct raft_pos at,
                                    struct archive_cursor *ret_cursor) MUST_USE;

/* Returns false, and says why, if the promotion in `view` must not supersede this timeline. */
bool succeed_check(const struct promotion_view *view, const struct timeline_record *current,
                   struct error *why) MUST_USE;

/* Whether the cluster that writes this timeline is fenced, and needs the next record to lift that.
 */
bool succeed_is_fenced(const struct promotion_view *view, const struct timeline_record *current);

/* These start the jobs that make the record, and send it. If it becomes current, next_role gets its
 * first term. */
void succeed_begin(struct standby *s);
void succeed_send_begin(struct standby *s);
void succeed_fail(struct standby *s, const struct error *why); /* this attempt; another follows */

/* ---- read.c ---- */

/* Reads the next segment into `pending_segment`. standby_read_feed appends it in later turns. */
void standby_read_begin(struct standby *s, uint64_t now_ms);
void standby_read_feed(struct standby *s);
/* Returns whether polling can pause, because the archive has nothing that members have not already
 * sent. It then only watches for a new timeline. */
bool standby_read_idle_turn(struct standby *s, uint64_t now_ms);

/* Stops following, and refuses clients and promotions until the data directory is deleted. */
void standby_on_hash_mismatch(struct standby *s);

/* As far as the standby knows: the fence may have been lifted since. */
bool standby_is_fenced(const struct standby *s);
/* Whether a switchover is promoting this standby, which still lacks entries before the fence. */
bool standby_awaits_fence(const struct standby *s);

bool standby_may_follow_members(const struct standby *s);
/* ---- backfill.c ---- */

/* Backfills at the end of the archive, if no member responds. Returns whether it has work to do. */
bool standby_backfill_turn(struct standby *s, uint64_t now_ms);

#endif
