/* internal.h: shared by the two halves of a standby: read.c follows the archive, and standby.c
 * decides what comes next and changes the role. One job runs at a time, beside those of the tap. */
#ifndef SERVER_BACKUP_STANDBY_INTERNAL_H
#define SERVER_BACKUP_STANDBY_INTERNAL_H

#include <stdatomic.h>

#include "base/error.h"
#include "proto/entry.h"
#include "server/backup/archiver/claim.h"
#include "server/backup/standby/backfill.h"
#include "server/backup/standby/demotion.h"
#include "server/backup/standby/lineage.h"
#include "server/backup/standby/log_receiver.h"
#include "server/backup/standby/standby.h"
#include "server/backup/standby/timeline_history.h"

enum { STANDBY_POLL_MS = 200, STANDBY_RETRY_MS = 2000 };

#define STANDBY_DIFFERS_TEXT                                                                     \
    "its state differs from that of the cluster: stop it, delete its data directory, and start " \
    "it again; please report this"

struct standby {
    struct standby_options options;
    uint64_t not_before_ms;
    uint64_t opened_ms;
    uint64_t at_end_ms; /* when the archive was last read to its end; 0: not yet */
    uint64_t wall_ms;
    uint32_t polls_in_vain; /* in a row */
    uint32_t ends_seen;     /* polls in vain since the promotion */
    bool is_promoted;
    uint64_t promoted_index;     /* what was applied then */
    struct raft_pos fence;       /* of a planned switch; zero: none */
    bool is_called;              /* by another standby, whose point next_role has */
    uint64_t hash_at_point;      /* its own state hash at that index; 0: not known */
    struct node_caller promoter; /* its name is in promoter_name */
    uint8_t promoter_name[ENTRY_USER_BYTES_MAX];
    char instead_of[CLAIM_NAME_BYTES];
    struct error refusal;
    uint64_t progress_ms;  /* like answered_ms, but not for answers that leave the end unknown */
    uint64_t answered_ms;  /* when the archive last did, or another one of the group has called */
    uint64_t patience_ms;  /* if it is silent for longer, a promotion goes on without it */
    struct role next_role; /* ROLE_MEMBER: none */
    struct promotion promotion; /* when it has become a founder */
    struct demotion demotion;   /* when it is a member */
    struct log_receiver log_receiver;
    struct probe probe;
    uint64_t era_min;      /* members of an older era are not the newest cluster */
    uint64_t backfill_ms;  /* not before, since the last one has failed */
    bool is_wrong;         /* its state is another one than the cluster's: it reads no more */
    bool has_followed;     /* since the start */
    const char *why_copy;  /* static; not NULL: it is about to replace its data */
    bool is_trusted;       /* the repository has passed trust_check; for jobs only */
    bool wants_check;      /* standby_check_claim was called, and its job has not begun */
    bool is_checking;      /* that job is running */
    struct error obstacle; /* what it found */
    char check_instead_of[CLAIM_NAME_BYTES];
    atomic_bool is_stopped;
    /* Of the job while it runs. */
    struct io_job job;
    bool is_running;
    struct repository *_Atomic repository;    /* NULL: not open. For the job, except for a cancel */
    uint64_t cluster_id;                      /* of the node, which the job must not touch */
    struct history_id history;                /* of node_history_floor */
    struct raft_pos at;                       /* the entry behind this one is wanted */
    struct timeline_history timeline_history; /* where that is */
    struct lineage lineage;                   /* whether that continues its data */
    bool looks_around;                        /* that has to be found out again */
    uint64_t looked_ms;
    bool seeks_restored;  /* at the end of the archive: */
    uint64_t restored_id; /* the cluster that was restored from this one; 0: none */
    bool seeks_base;      /* the log has long ended before the minimum recovery point */
    bool is_contradicted; /* by the last segment: the job only finds newest_base */
    struct history_pos
        newest_base; /* after TIMELINE_HISTORY_GONE and TIMELINE_HISTORY_STRAYED; zero: none */
    enum timeline_history_err timeline_history_err;
    enum stored_err err;
    struct error detail;
    struct raft_pos checked_at;      /* the applied entry whose timeline is checked */
    struct claim ours;               /* the one that is wanted, */
    char replaced[CLAIM_NAME_BYTES]; /* instead of that of this standby */
    struct claim claim;              /* the one that counts */
    bool finds_claim;                /* it only looks who has it */
    struct role new_role;            /* being saved: next_role may change meanwhile */
    int role_err;
    struct error trouble;
    struct pending_segment pending_segment;
    struct backfill backfill;
};

/* ---- standby.c ---- */

void standby_job_begin(struct standby *s, void (*run)(struct io_job *),
                       void (*done)(struct io_job *));
/* In the job. False: `detail` says why not, or the standby is stopped. */
bool standby_repository_is_open(struct standby *s);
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

bool standby_may_log_receiver(const struct standby *s);
/* At the end of the archive, when no member answers. Returns whether there is something to do. */
bool standby_backfill_turn(struct standby *s, uint64_t now_ms);

#endif
