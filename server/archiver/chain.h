/* chain.h: the leader's part in the chain of timeline records (backup/format/timelines.h).
 *
 * Every few seconds, the leader writes a heartbeat, reads the current record, and does what
 * chain_rule.h says. It has a job of its own, so that a slow upload does not delay a fence. Each
 * check starts from the replicated state and the repository, so a new leader needs no handover:
 *   1. It appends a record, and reads the chain again to see whether that became current.
 *   2. It waits for the lease of the superseded cluster, if there is one.
 *   3. It bumps the revision, if the record says so.
 *   4. It replicates the record (state/machine/succession.h). Log shipping then uses the timeline.
 *
 * A new epoch serves no clients until step 4. After a promotion, that is waived if the repository
 * is unreachable; the cluster then appends its record later, or is fenced. A cluster that has
 * never had a key also waits for its first base backup.
 *
 * A bucket's expiry rule removes the marker and the records first, since they are the oldest
 * objects. Overwrites may be forbidden, so the leader stores them again once they are gone. One
 * that has never read its record starts a new timeline instead.
 *
 * A fenced cluster appends nothing. If it needs a timeline in order to save its writes, it starts
 * one with the number 0, which is outside the chain.
 *
 * The operator's request to lift the fence counts only while its command renews it (order.h). The
 * leader replicates the number of that record before it sends it, so that the record stays in doubt
 * until it, or another, is seen. If a switchover is no longer renewed, the leader lifts its fence
 * unasked, which the standby's record may still prevent.
 *
 * A leader without keys writes neither records nor heartbeats to an encrypted archive. It still
 * reads the chain, so that it is fenced like any other.
 *
 * Owner:    the archive (embedded).
 * Thread:   the loop's; the repository is used in jobs.
 * Errors:   failed checks are retried, and reported through `health`. */
#ifndef SERVER_ARCHIVER_CHAIN_H
#define SERVER_ARCHIVER_CHAIN_H

#include "backup/format/heartbeat.h"
#include "server/archiver/chain_rule.h"
#include "server/archiver/fence_check.h"
#include "server/archiver/order.h"
#include "server/archiver/repository_job.h"
#include "server/archiver/successor.h"

/* The last sign of life of a timeline. */
struct chain_sighting {
    uint32_t record; /* its number; 0: none */
    struct heartbeat heartbeat;
};

/* One check. The job owns it while it runs. */
struct chain_check {
    struct chain_view view;
    struct successor next;       /* to append if the verdict says so */
    struct timeline_record kept; /* see struct chain */
    bool beats;                  /* it writes a heartbeat first */
    bool saves_writes;           /* while fenced, it needs a timeline outside the chain */
    bool seeks_lost;             /* it looks for a later timeline without a record */
    struct chain_sighting dead;  /* this has not changed for its timeout */
    bool needs_keys;             /* see struct archive_options */
    bool is_ordered;             /* the operator has requested the record */
    atomic_bool may_send;        /* the loop clears this, even while the job runs, if that lapses */
    uint64_t term;
    uint64_t began_ms;
    /* Results. */
    struct error heartbeat_error;
    struct error keys_error; /* from timeline_keys_check; if set, nothing was appended */
    struct timeline_head head;
    uint32_t lost_number; /* see struct chain_evidence */
    uint64_t lost_history;
    enum chain_verdict verdict;
    struct chain_sighting sighting; /* for CHAIN_START_IF_DEAD */
    struct timeline_end end; /* also for CHAIN_SUPERSEDED and _COMPARE: of the current timeline */
    bool is_adoptable;       /* for CHAIN_COMPARE: nothing else stands in the way */
    bool has_appended;
    bool is_withheld;     /* needs_keys has kept it from beginning an archive; sets keys_error */
    bool holds_lease;     /* the cluster was current, and only the operator wants another record */
    bool may_have_stored; /* it has sent `next`, and was not refused */
    bool needs_notice;    /* `next` was not sent, because fence.sent is not its number yet */
};

/* What a member knows in one term as leader. */
struct chain_term {
    uint64_t term;         /* 0: it does not lead */
    uint64_t reached_ms;   /* when a check last had a verdict, or else when the term began */
    bool has_result;       /* a check has succeeded or failed */
    bool follows_outage;   /* the term began soon after outage_ms */
    bool is_waived;        /* the epoch serves clients without a record */
    bool is_current;       /* according to the last check */
    bool was_current;      /* according to any check; until then, this may be another cluster's
                              repository */
    bool lacks_keys;       /* the last successful check had a keys_error */
    bool is_withheld;      /* likewise, is_withheld */
    uint64_t check_ms;     /* time of the next check */
    uint64_t heartbeat_ms; /* time of the next heartbeat */
    uint64_t seek_ms;      /* time of the next check that sets seeks_lost */
    uint64_t lease_ms;     /* end of the lease */
    struct chain_sighting observed;
    uint64_t observed_ms; /* when that was first seen */
    uint32_t awaited;     /* the record whose predecessor's lease ends at awaited_ms */
    uint64_t awaited_ms;
    uint64_t bump_index;          /* of the last revision bump that it proposed */
    struct timeline_text fork_of; /* see chain_fork */
    uint64_t fork_index;
    bool has_diverged;      /* see chain_diverge */
    struct raft_pos shared; /* if so */
    uint32_t compared;      /* see struct chain_view */
    bool has_compared_new;  /* its new epoch's timeline, which the first scan need not confirm */
    uint32_t number;        /* of the current record, at the last check */
    struct order order;     /* the request to lift the fence, or the switchover */
    uint64_t order_index;   /* fence.order_index, as last seen */
    uint32_t unsent; /* this leader has set fence.sent to this, and no attempt can have stored it */
};

struct chain {
    struct repository_job job;
    struct chain_term now;
    struct chain_check check;
    struct heartbeat heartbeat;  /* the last one written; the job owns it while it runs */
    struct timeline_record kept; /* the last that made this cluster current; number 0: none */
    struct fence_check health;
    struct raft_pos opened; /* the end of the log when this member started */
    uint64_t led_ms;        /* when this member last knew of a leader */
    uint64_t outage_ms;     /* when it started, or last had been without a leader for long */
    bool has_served_as_follower;
    bool has_refused_removal; /* of an old heartbeat, which spares the bundler a costly attempt */
    struct request request;
    uint8_t command[SUCCESSION_COMMAND_BYTES_MAX];
    bool is_submitting;
};

void chain_init(struct archive *a);
void chain_turn(struct archive *a, uint64_t now_ms);
void chain_stop(struct archive *a);
void chain_close(struct archive *a);

/* Requests a new timeline that shares the slot's up to `index`. The slot shows when it exists. */
void chain_fork(struct archive *a, uint64_t index);

/* Fences the cluster, because the archive continues its log differently after `index`, unless this
 * member turns out to be a deposed leader. */
void chain_diverge(struct archive *a, uint64_t index);

/* Runs a check, in its job (chain_check.c). */
bool chain_check_run(struct chain_check *check, struct heartbeat *heartbeat, struct repository *r,
                     struct error *error) MUST_USE;

#endif
