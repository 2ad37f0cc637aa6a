/* internal.h: the state of the standby role. read.c follows the archive, standby.c decides what
 * comes next, and status.c reports. One job runs at a time, besides those of the log receiver. */
#ifndef SERVER_BACKUP_STANDBY_INTERNAL_H
#define SERVER_BACKUP_STANDBY_INTERNAL_H

#include "proto/entry.h"
#include "server/backup/archiver/claim.h"
#include "server/backup/standby/backfill.h"
#include "server/backup/standby/log_receiver.h"
#include "server/backup/standby/promotion.h"
#include "server/backup/standby/standby.h"
#include "server/backup/standby/timeline_history.h"

#define STANDBY_DIFFERS_TEXT                                                                     \
    "its state differs from that of the cluster: stop it, delete its data directory, and start " \
    "it again; please report this"

enum standby_state {
    STANDBY_FOLLOWING,
    STANDBY_REPLACING,    /* a new copy is ready, and the process is about to restart with it */
    STANDBY_INCONSISTENT, /* its state hash differs from the cluster's; it reads no more */
};

enum promotion_state {
    PROMOTION_NONE,
    PROMOTION_REQUESTED, /* by the operator */
    PROMOTION_CALLED,    /* by another standby of the group, whose point is in next_role */
};

struct pending_promotion {
    enum promotion_state state;
    uint64_t applied_index;    /* when it began */
    struct raft_pos fence;     /* of a planned switch; zero: none */
    uint64_t hash_at_point;    /* this standby's state hash at the caller's point; 0: not known */
    uint64_t patience_ms;      /* if the archive is silent for longer, it goes on without it */
    struct node_caller caller; /* its name is in caller_name */
    uint8_t caller_name[ENTRY_USER_BYTES_MAX];
    char instead_of[CLAIM_NAME_BYTES];
    struct error refusal; /* why the last one was abandoned */
};

/* standby_check_claim. */
struct claim_dry_run {
    bool is_requested; /* its job has not begun */
    bool is_running;
    char instead_of[CLAIM_NAME_BYTES];
    struct raft_pos applied; /* the entry whose timeline is checked */
    struct error obstacle;   /* the last result */
};

struct standby {
    const struct role_config *config;
    enum standby_state state;
    const char *replace_reason; /* static; for STANDBY_REPLACING */
    struct pending_promotion promotion;
    struct claim_dry_run dry_run;
    struct late_join late_join;
    struct role next_role; /* ROLE_MEMBER: none */
    struct role_change change;
    struct log_receiver log_receiver;
    struct probe probe;
    struct repository_job job;
    uint64_t opened_ms;
    uint64_t at_end_ms; /* when the archive was last read to its end; 0: not yet */
    uint64_t wall_ms;
    uint32_t polls_in_vain; /* in a row */
    uint32_t ends_seen;     /* polls in vain since the promotion */
    uint64_t progress_ms;   /* like answered_ms, but not for answers that leave the end unknown */
    uint64_t answered_ms;   /* when the archive last did, or another one of the group has called */
    uint64_t era_min;       /* members of an older era are not the newest cluster */
    uint64_t backfill_ms;   /* not before, since the last one has failed */
    bool has_followed;      /* since the start */
    /* Owned by the repository job while it runs. */
    uint64_t cluster_id;                      /* of the node, which the job must not touch */
    struct history_id history;                /* of node_history_floor */
    struct raft_pos at;                       /* the entry after this one is wanted */
    struct timeline_history timeline_history; /* where that is */
    struct lineage lineage;                   /* whether that continues its data */
    bool looks_around;                        /* that has to be found out again */
    uint64_t looked_ms;
    bool seeks_restored;  /* at the end of the archive: */
    uint64_t restored_id; /* the cluster that was restored from this one; 0: none */
    bool seeks_base;      /* the log has long ended before the minimum recovery point */
    bool is_contradicted; /* by the last segment: the job only finds newest_base */
    /* After TIMELINE_HISTORY_GONE and TIMELINE_HISTORY_STRAYED; zero: none. */
    struct history_pos newest_base;
    enum timeline_history_err timeline_history_err;
    enum stored_err err;
    struct claim ours;               /* the one that is wanted, */
    char replaced[CLAIM_NAME_BYTES]; /* instead of that of this standby */
    struct claim claim;              /* the one that counts */
    bool finds_claim;                /* the job only looks up its holder */
    struct pending_segment pending_segment;
    struct backfill backfill;
};

static inline bool standby_is_promoted(const struct standby *s)
{
    return s->promotion.state != PROMOTION_NONE;
}

/* ---- standby.c ---- */

/* The life cycle, for the role driver. `s` must be zeroed. */
void standby_init(struct standby *s, const struct role_config *config);
void standby_turn_end(struct standby *s, uint64_t now_ms);
void standby_stop(struct standby *s);
bool standby_is_idle(const struct standby *s);
void standby_done(struct standby *s);

/* The archive is tried again later. */
void standby_fail(struct standby *s, const char *why);

/* ---- read.c ---- */

/* Gets the next segment into `pending_segment`, from where standby_read_feed appends it in later
 * turns. */
void standby_read_begin(struct standby *s, uint64_t now_ms);
void standby_read_feed(struct standby *s);
/* The archive has nothing that the members have not given already. */
bool standby_read_rests(const struct standby *s, uint64_t now_ms);

/* It stops reading, and refuses clients and promotions until its data directory is deleted. */
void standby_state_differs(struct standby *s);

/* As far as the standby knows: the fence may have been lifted since. */
bool standby_is_fenced(const struct standby *s);
/* It is promoted by a planned switch, and lacks entries that precede the fence. */
bool standby_awaits_fence(const struct standby *s);

bool standby_may_follow_members(const struct standby *s);
/* At the end of the archive, when no member answers. Returns whether there is something to do. */
bool standby_backfill_turn(struct standby *s, uint64_t now_ms);

#endif
