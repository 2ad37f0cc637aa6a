/* tail.h: what the log of a demoted member has beyond the archive, for `holdfastctl standby lost`.
 *
 * These entries may never have been committed, and the tails of two members may conflict. They are
 * therefore signed as tails and stored apart from the log, so that no restore, fork or standby can
 * apply them. A tail is a chain of segments whose sums continue those of the log.
 *
 * Thread:   that of the repository's handle; blocking.
 * Bounds:   TAILS_MAX segments per timeline, which are read one at a time.
 * Errors:   false, and `error` says why. */
#ifndef SERVER_BACKUP_FORMAT_TAIL_H
#define SERVER_BACKUP_FORMAT_TAIL_H

#include "base/error.h"
#include "server/backup/format/stored.h"

enum { TAILS_MAX = 1024 };

struct tail {
    uint64_t number; /* for stored_tail */
    uint64_t first_index;
    struct raft_pos last;
};

struct tails {
    struct tail items[TAILS_MAX]; /* the most up to date first (Raft §5.4.1) */
    size_t count;
    struct error damaged; /* about a file that is left out; unset: none is */
};

/* Stores entries that directly follow `*end`, which then becomes their segment. Members with the
 * same entries choose the same name. Fails if anything else has taken it. */
bool tail_put(struct repository *r, struct segment *end, const struct raft_entry *entries,
              size_t count, struct error *error) MUST_USE;

/* Reads only their headers. */
bool tails_list(struct repository *r, const struct timeline_id *line, struct tails *ret_tails,
                struct error *error) MUST_USE;

#endif
