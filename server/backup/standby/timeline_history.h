/* timeline_history.h: finds the timeline and file that hold a standby's next entry.
 *
 * A cluster that was promoted or forced, or cannot continue its timeline, starts a new one that
 * forks off its parent. A standby therefore reads each timeline up to the fork and then switches to
 * the child, until it reaches the current timeline (server/backup/format/timelines.h):
 *
 *   timeline A  |----- 100 -----|....      what A wrote after entry 100 is lost
 *   timeline B                  |-------   promoted from A after entry 100
 *
 * Thread:   that of the repository handle; blocking. */
#ifndef SERVER_BACKUP_STANDBY_TIMELINE_HISTORY_H
#define SERVER_BACKUP_STANDBY_TIMELINE_HISTORY_H

#include "base/error.h"
#include "server/backup/format/fetch.h"

enum { TIMELINE_HISTORY_KNOWN_MAX = 8 };

enum timeline_history_err {
    TIMELINE_HISTORY_OK,
    TIMELINE_HISTORY_DIVERGED, /* the standby has entries that are not in this history */
    TIMELINE_HISTORY_GONE,     /* the archive lacks the log from this point on */
    TIMELINE_HISTORY_FAILED,   /* the repository failed, or has no timeline that may be followed */
};

struct timeline_history {
    struct history_id history; /* of the current timeline, where this history leads */
    struct timeline_id timeline;
    struct path_log file; /* the file with the next entry, or the next file to be written */
    uint64_t last_index;  /* a child timeline continues after this entry; UINT64_MAX: none */
    uint64_t fork_index;  /* where this timeline forks off its parent */
    uint64_t first_term;  /* of the entry after the fork; 0: unknown */
    struct segment end;   /* the last segment, or only the timeline's start if it has none */
    uint64_t fork_hash;   /* of the state at the fork; 0: unknown */
    bool is_failover;     /* the fork is a promotion */
    struct timeline_text parent;
    uint64_t listed_index;      /* the timeline's last readable entry when it was listed */
    struct path_log unreadable; /* a listed file that may hold later entries; zero: none */
    int64_t base_revision;      /* of a base backup beyond the end of the current log; 0: none */
    /* Entries of this history. If the standby's log has one of them, it has all earlier ones (Raft
     * §5.3) and need not read them. Set after any result except TIMELINE_HISTORY_FAILED. */
    uint32_t known_count;
    struct raft_pos known[TIMELINE_HISTORY_KNOWN_MAX]; /* newest first */
};

/* Locates the entry after `at`. Sets `error` for TIMELINE_HISTORY_GONE and TIMELINE_HISTORY_FAILED.
 * If the current timeline's history is neither `own` nor a later one, returns
 * TIMELINE_HISTORY_FAILED and leaves *ret_history unchanged. */
enum timeline_history_err timeline_history_find(struct repository *r, uint64_t cluster_id,
                                                struct history_id own, struct raft_pos at,
                                                struct timeline_history *ret_history,
                                                struct error *error) MUST_USE;

enum timeline_history_end {
    TIMELINE_HISTORY_END_REACHED,
    TIMELINE_HISTORY_END_AHEAD,   /* the listing showed later entries */
    TIMELINE_HISTORY_END_UNKNOWN, /* a damaged file may hold some; `error` names it */
};

/* Checks whether a standby at `index` has everything that the timeline held when
 * timeline_history_find returned TIMELINE_HISTORY_OK. This is the only evidence of the end: the
 * next segment's name is also absent if its entries are in a bundle, or after a gap. Does not
 * access the repository. */
enum timeline_history_end timeline_history_check_end(
    const struct timeline_history *timeline_history, uint64_t index, struct error *error);

#endif
