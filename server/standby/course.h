/* course.h: where the log goes on behind an entry, for those who follow the archive.
 *
 * A cluster that was promoted, forced or has lost its line goes on in a new line, which forks off
 * the one before it. So a follower reads each line up to the fork, and then the next one. The
 * last one is the current timeline (server/archive/lines.h):
 *
 *   line A  |----- 100 -----|....      what A wrote behind 100 is lost
 *   line B                  |-------   has taken over from A behind entry 100
 *
 * Thread:   that of the repository's handle; blocking. */
#ifndef SERVER_STANDBY_COURSE_H
#define SERVER_STANDBY_COURSE_H

#include "server/backup/fail.h"
#include "server/backup/stored.h"

enum { COURSE_KNOWN_MAX = 8 };

enum course_err {
    COURSE_OK,
    COURSE_STRAYED, /* the follower has entries that are not in this history */
    COURSE_GONE,    /* the archive does not have the log from here on */
    COURSE_FAILED,  /* the repository does not answer, or has no timeline that may be followed */
};

struct course {
    struct history_id history; /* of the current timeline, where the course leads */
    struct place_line line;
    struct place_log file; /* the one with the next entry, or the one that the line gets next */
    uint64_t last_index;   /* behind it another line goes on; UINT64_MAX: none does */
    uint64_t fork_index;   /* where this line forks off another one */
    uint64_t first_term;   /* of the entry behind that; 0: not known */
    struct segment
        end; /* the last one of this line; without one, only where and when that begins */
    uint64_t fork_hash;          /* of the state there; 0: not known */
    bool takes_over;             /* there another cluster has taken over, */
    struct place_text parent;    /* from the one that writes this line */
    uint64_t listed_index;       /* the timeline's last readable entry when it was listed */
    struct place_log unreadable; /* a listed file that may hold later entries; zero: none */
    /* Entries of this history. If the follower's log has one of them, it has all before it (Raft
     * §5.3), and need not read them. Set after any result but COURSE_FAILED. */
    uint32_t known_count;
    struct raft_pos known[COURSE_KNOWN_MAX]; /* newest first */
};

/* Where the entry behind `at` is. `detail` says what is wrong after COURSE_GONE and
 * COURSE_FAILED. If the current timeline's history is neither `own` nor a later one, the result is
 * COURSE_FAILED, and *ret_course is left as it was. */
enum course_err course_find(struct repository *r, uint64_t cluster_id, struct history_id own,
                            struct raft_pos at, struct course *ret_course,
                            char detail[BACKUP_DETAIL_BYTES]) __attribute__((warn_unused_result));

enum course_end {
    COURSE_END_REACHED,
    COURSE_END_AHEAD,   /* the listing showed later entries */
    COURSE_END_UNKNOWN, /* a damaged file may hold some; `detail` names it */
};

/* Whether a follower at `index` has everything that the timeline held when course_find returned
 * COURSE_OK. This is the only evidence of the end: the next segment's name is also absent when its
 * entries are in a bundle, or after a gap. Does not use the repository. */
enum course_end course_check_end(const struct course *course, uint64_t index,
                                 char detail[BACKUP_DETAIL_BYTES]);

#endif
