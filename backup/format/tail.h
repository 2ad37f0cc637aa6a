/* tail.h: the entries that a demoted member had not applied, saved for `holdfastctl standby lost`.
 *
 * These entries may never have been committed, and the tails of two members may conflict. They are
 * therefore signed as tails and stored apart from the log, so that no restore, fork or standby can
 * apply them. A tail is a chain of segments whose checksums continue those of the log.
 *
 * Thread:   that of the repository handle; blocking.
 * Bounds:   TAILS_MAX segments per timeline, which are read one at a time.
 * Errors:   false, with a message in `error`. */
#ifndef BACKUP_FORMAT_TAIL_H
#define BACKUP_FORMAT_TAIL_H

#include "backup/format/fetch.h"
#include "base/error.h"

enum { TAILS_MAX = 1024 };

struct tail {
    uint64_t number;   /* for fetch_tail */
    uint64_t previous; /* the number of the tail that it continues, if it continues one */
    uint64_t first_index;
    struct raft_pos last;
};

struct tails {
    struct tail items[TAILS_MAX]; /* the most up to date first (Raft §5.4.1) */
    size_t count;
    struct error damaged; /* why a file was skipped; unset: none was */
};

/* Stores entries that directly follow `*end`, and sets `*end` to the new segment. Members with the
 * same entries choose the same name. Fails if anything else occupies it. */
bool tail_put(struct repository *r, struct segment *end, const struct raft_entry *entries,
              size_t count, struct error *error) MUST_USE;

/* Lists the tails of a timeline, reading only their headers. */
bool tails_list(struct repository *r, const struct timeline_id *timeline, struct tails *ret_tails,
                struct error *error) MUST_USE;

/* Returns the segment of the most up-to-date tail that has the entry after `index`, or NULL. Of two
 * tails that conflict, only the more up to date one can hold committed entries. A chain is
 * therefore followed backward from its end: an earlier segment says nothing about which wins. */
const struct tail *tails_next(const struct tails *tails, uint64_t index);

#endif
