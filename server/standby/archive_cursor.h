/* archive_cursor.h: finds the timeline and file that hold a standby's next entry.
 *
 * A cluster that was promoted or forced, or cannot continue its timeline, starts a new one that
 * forks off its parent. A standby therefore reads each timeline up to the fork and then switches to
 * the child, until it reaches the current timeline (backup/format/timelines.h):
 *
 *   timeline A  |----- 100 -----|....      what A wrote after entry 100 is lost
 *   timeline B                  |-------   promoted from A after entry 100
 *
 * Thread:   that of the repository handle; blocking. */
#ifndef SERVER_STANDBY_ARCHIVE_CURSOR_H
#define SERVER_STANDBY_ARCHIVE_CURSOR_H

#include "backup/format/fetch.h"
#include "base/error.h"

enum { ARCHIVE_CURSOR_MATCHES_MAX = 8, ARCHIVE_CURSOR_BUNDLES_MAX = 256 };

enum cursor_err {
    ARCHIVE_CURSOR_OK,
    ARCHIVE_CURSOR_DIVERGED, /* the standby has entries that are not in these timelines */
    ARCHIVE_CURSOR_GONE,     /* the archive lacks the log from this point on */
    ARCHIVE_CURSOR_FAILED,   /* the repository failed, or has no timeline that may be followed */
};

struct archive_cursor {
    struct timeline_record target; /* the timeline that it leads to, normally the current one */
    struct timeline_id timeline;
    struct path_log file;       /* the file with the next entry, or the next file to be written */
    uint64_t last_index;        /* a child timeline continues after this entry; UINT64_MAX: none */
    uint64_t fork_index;        /* where this timeline forks off its parent */
    uint64_t epoch;             /* of this timeline */
    struct segment end;         /* the last segment, or only the timeline's start if it has none */
    uint64_t fork_hash;         /* of the state at the fork; 0: unknown */
    uint64_t listed_index;      /* the timeline's last readable entry when it was listed */
    struct path_log unreadable; /* a listed file that may hold later entries; zero: none */
    uint64_t base_index;        /* of a change that a base backup has, but not the log; 0: none */
    /* The next bundles in that listing. Unlike that of a segment, their names cannot be derived. */
    struct path_log bundles[ARCHIVE_CURSOR_BUNDLES_MAX];
    size_t bundle_count;
    /* An input, for a caller that reads `file` next, and clears this if that proves damaged. A
     * bundle is then located by its name, instead of being decrypted to rule out a forgery. */
    bool trusts_bundles;
    /* Match points: a log that has one of these positions agrees with the archive up to it (Raft
     * §5.3), so those entries need not be read. Set after any result but ARCHIVE_CURSOR_FAILED. */
    uint32_t match_count;
    /* The fork, a base backup, and the ends of the log, of a gap and of a damaged file. */
    struct raft_pos matches[ARCHIVE_CURSOR_MATCHES_MAX];
};

/* Locates the entry after `at`. Sets `error` for ARCHIVE_CURSOR_GONE and ARCHIVE_CURSOR_FAILED.
 * If the current timeline's epoch is neither `own` nor a later one, returns
 * ARCHIVE_CURSOR_FAILED and leaves *ret_cursor unchanged. */
enum cursor_err archive_cursor_find(struct repository *r, uint64_t cluster_id, struct lineage own,
                                    struct raft_pos at, struct archive_cursor *ret_cursor,
                                    struct error *error) MUST_USE;

/* Likewise, on the way to `target` rather than to the current timeline. */
enum cursor_err archive_cursor_find_to(struct repository *r, const struct timeline_record *target,
                                       struct lineage own, struct raft_pos at,
                                       struct archive_cursor *ret_cursor, struct error *error)
    MUST_USE;

/* Returns the file that should hold the entry after `index`, which ends a file. */
struct path_log archive_cursor_next(const struct archive_cursor *cursor, uint64_t index);

/* Call if the content of `file` is damaged. Adds its last entry as a match point, so that a standby
 * whose own log has that entry can continue after the file. */
void archive_cursor_on_damage(struct repository *r, struct archive_cursor *cursor);

enum archive_cursor_end {
    ARCHIVE_CURSOR_END_REACHED,
    ARCHIVE_CURSOR_END_AHEAD,   /* the listing showed later entries */
    ARCHIVE_CURSOR_END_UNKNOWN, /* a damaged file may hold some; `error` names it */
};

/* Checks whether a standby at `index` has everything that the timeline held when
 * archive_cursor_find returned ARCHIVE_CURSOR_OK. This is the only evidence of the end: the
 * next segment's name is also absent if its entries are in a bundle, or after a gap. Does not
 * access the repository. */
enum archive_cursor_end archive_cursor_check_end(const struct archive_cursor *cursor,
                                                 uint64_t index, struct error *error);

#endif
