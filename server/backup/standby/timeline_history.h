/* timeline_history.h: where the log goes on behind an entry, for those who follow the archive.
 *
 * A cluster that was promoted, forced or has lost its line goes on in a new line, which forks off
 * the one before it. So a follower reads each line up to the fork, and then the next one. The
 * last one is the current timeline (server/backup/format/timelines.h):
 *
 *   line A  |----- 100 -----|....      what A wrote behind 100 is lost
 *   line B                  |-------   has taken over from A behind entry 100
 *
 * Thread:   that of the repository's handle; blocking. */
#ifndef SERVER_BACKUP_STANDBY_TIMELINE_HISTORY_H
#define SERVER_BACKUP_STANDBY_TIMELINE_HISTORY_H

#include "base/error.h"
#include "server/backup/format/stored.h"

enum { TIMELINE_HISTORY_KNOWN_MAX = 8 };

enum timeline_history_err {
    TIMELINE_HISTORY_OK,
    TIMELINE_HISTORY_STRAYED, /* the follower has entries that are not in this history */
    TIMELINE_HISTORY_GONE,    /* the archive does not have the log from here on */
    TIMELINE_HISTORY_FAILED,  /* the repository does not answer, or has no timeline that may be
                                 followed */
};

struct timeline_history {
    struct history_id history; /* of the current timeline, where the course leads */
    struct timeline_id timeline;
    struct path_log file; /* the one with the next entry, or the one that the line gets next */
    uint64_t last_index;  /* behind it another line goes on; UINT64_MAX: none does */
    uint64_t fork_index;  /* where this line forks off another one */
    uint64_t first_term;  /* of the entry behind that; 0: not known */
    struct segment
        end; /* the last one of this line; without one, only where and when that begins */
    uint64_t fork_hash;          /* of the state there; 0: not known */
    bool is_failover;            /* there another cluster has taken over, */
    struct timeline_text parent; /* from the one that writes this line */
    uint64_t listed_index;       /* the timeline's last readable entry when it was listed */
    struct path_log unreadable;  /* a listed file that may hold later entries; zero: none */
    /* Entries of this history. If the follower's log has one of them, it has all before it (Raft
     * §5.3), and need not read them. Set after any result but TIMELINE_HISTORY_FAILED. */
    uint32_t known_count;
    struct raft_pos known[TIMELINE_HISTORY_KNOWN_MAX]; /* newest first */
};

/* Where the entry behind `at` is. `error` says what is wrong after TIMELINE_HISTORY_GONE and
 * TIMELINE_HISTORY_FAILED. If the current timeline's history is neither `own` nor a later one, the
 * result is TIMELINE_HISTORY_FAILED, and *ret_timeline_history is left as it was. */
enum timeline_history_err timeline_history_find(struct repository *r, uint64_t cluster_id,
                                                struct history_id own, struct raft_pos at,
                                                struct timeline_history *ret_timeline_history,
                                                struct error *error) MUST_USE;

enum timeline_history_end {
    TIMELINE_HISTORY_END_REACHED,
    TIMELINE_HISTORY_END_AHEAD,   /* the listing showed later entries */
    TIMELINE_HISTORY_END_UNKNOWN, /* a damaged file may hold some; `error` names it */
};

/* Whether a follower at `index` has everything that the timeline held when timeline_history_find
 * returned TIMELINE_HISTORY_OK. This is the only evidence of the end: the next segment's name is
 * also absent when its entries are in a bundle, or after a gap. Does not use the repository. */
enum timeline_history_end timeline_history_check_end(
    const struct timeline_history *timeline_history, uint64_t index, struct error *error);

#endif
