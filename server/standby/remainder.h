/* remainder.h: reads the part of the archived log that a surviving member lacks.
 *
 * --force-new-cluster replays it (roll_forward.h), and `holdfastctl recover plan` reads it to
 * predict the outcome. The archive holds only committed entries, so it prevails over any entries of
 * the member that conflict with it.
 *
 * Owner:    the caller (embedded). Nothing needs to be freed.
 * Thread:   that of the repository handle; blocking.
 * Bounds:   memory: one log file, and the catalog while the log is listed.
 * Errors:   `error` is set for every result except REMAINDER_OK and REMAINDER_END. */
#ifndef SERVER_STANDBY_REMAINDER_H
#define SERVER_STANDBY_REMAINDER_H

#include "server/standby/archive_cursor.h"
#include "server/standby/pending_segment.h"
#include "storage/store/store.h"

struct local_log {
    uint64_t cluster_id;
    uint64_t history; /* its history ID; 0: it has none yet */
    struct raft_pos applied;
    uint64_t commit; /* known to be committed up to here, which is at least `applied` */
    uint64_t *terms; /* of the entries after `applied`; the caller's */
    size_t count;
    struct raft_term_start starts[STORE_TERM_STARTS_MAX]; /* of the entries up to `applied` */
    uint32_t start_count;
};

/* Appends the next entry's term, for which `terms` must have capacity. If the log has no history ID
 * yet, takes the one that applying the entry would set. */
void local_log_add(struct local_log *log, const struct raft_entry *entry);

enum remainder_err {
    REMAINDER_OK,
    REMAINDER_END,      /* everything has been read */
    REMAINDER_ABSENT,   /* the repository has no archive of this cluster */
    REMAINDER_FOREIGN,  /* the current timeline belongs to another epoch or history */
    REMAINDER_UNUSABLE, /* the archive has later changes, or may have, but they cannot be read */
    REMAINDER_FAILED,   /* the repository failed; the call may be repeated */
};

struct remainder {
    const struct local_log *log; /* borrowed; the caller sets it, and zeroes the rest */
    struct raft_pos at;          /* the next entry to replay is the one after this */
    struct raft_pos end;         /* the archive's newest entry; zero: it has none */
    struct error unreadable;     /* names a damaged file that may hold later ones; unset: none */
    /* Internal. */
    struct timeline_record current;
    bool is_located; /* cursor.file should hold the next entry */
    struct archive_cursor cursor;
};

/* Checks that the current timeline continues the local log. Reads only the timeline records, so it
 * is quick. Never returns REMAINDER_END. */
enum remainder_err remainder_check(struct remainder *m, struct repository *r, struct error *error)
    MUST_USE;

/* After remainder_check: sets `end`, and sets `at` to an entry up to which the local log matches
 * the archive. That is `end` if the local log lacks nothing, which needs no decryption key. Returns
 * REMAINDER_OK, _FAILED, or _UNUSABLE if the local log has diverged from the archive. */
enum remainder_err remainder_find(struct remainder *m, struct repository *r, struct error *error)
    MUST_USE;

/* After remainder_find: fills the empty segment `p` with a file that holds the entry after `at`,
 * and advances `at` to its last entry. Returns REMAINDER_OK, _END, _UNUSABLE or _FAILED. */
enum remainder_err remainder_read(struct remainder *m, struct repository *r,
                                  struct pending_segment *p, struct error *error) MUST_USE;

#endif
