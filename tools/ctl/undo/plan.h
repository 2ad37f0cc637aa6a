/* plan.h: decides which value each key returns to, given the changes under a prefix.
 *
 * A key gets the value that it had before its last unbroken run of bad changes, so a good write
 * between two bad ones is what comes back. New keys stay, and so do changes to leased keys,
 * which would return without their lease.
 *
 * Owner:    the caller (embedded). Changes are copied, and the result points into those copies.
 * Thread:   one at a time; no I/O.
 * Bounds:   UNDO_BYTES_MAX of keys and values.
 * Errors:   false if that or the memory is exhausted. */
#ifndef TOOLS_CTL_UNDO_PLAN_H
#define TOOLS_CTL_UNDO_PLAN_H

#include "base/arena.h"
#include "tools/ctl/undo/revert.h"

#define UNDO_BYTES_MAX ((size_t)4 << 30)

/* Which changes are bad. */
struct undo_scope {
    struct slice prefix;
    int64_t first_revision; /* inclusive, like the next */
    int64_t last_revision;
    struct slice user; /* empty: anyone */
    bool has_deletions;
    bool has_overwrites;
    bool has_recreations; /* a key that the user deleted and created again counts as overwritten */
    /* The bad overwrites look different from the old values, so those that do not are good ones. */
    bool spares_edits;
    /* A key that the user first created at or after this revision, and then deleted, is temporary,
     * like a lock. 0: none is. */
    int64_t temporary_revision;
};

struct undo_change {
    struct slice key;
    int64_t revision;
    bool is_deletion;
    bool is_creation; /* by the scope's user, within its revisions */
    bool is_bad;      /* the remaining fields matter only if it is set */
    struct slice value;
    struct slice previous;
    bool had_lease;
    bool is_spared; /* set by undo_plan_make */
};

enum undo_verdict {
    UNDO_REVERT,
    UNDO_CHANGED_SINCE,
    UNDO_SPARED, /* see spares_edits */
    UNDO_LEASED,
    UNDO_TEMPORARY,
};

struct undo_key {
    enum undo_verdict verdict;
    int64_t first_revision; /* of its last run of bad changes, like the next */
    int64_t last_revision;
    bool is_deleted; /* by that run */
};

struct undo_plan {
    struct undo_scope scope;
    struct arena arena;
    struct undo_change *changes;
    size_t change_count;
    size_t change_capacity;
    int64_t known_revision; /* `changes` is complete up to here */
    /* The result: two parallel arrays, in the order of the keys. */
    struct revert_item *items;
    struct undo_key *keys;
    size_t count;
};

void undo_plan_init(struct undo_plan *p, const struct undo_scope *scope);
void undo_plan_done(struct undo_plan *p);

/* Returns a change without key and values. `version` is the key's after the change: 0 for a
 * deletion, and 1 for a creation. */
struct undo_change undo_change_classify(const struct undo_scope *scope, int64_t revision,
                                        int64_t version, struct slice user);

/* Add every change under the prefix from the first revision on, good or bad, in any order. */
bool undo_plan_add(struct undo_plan *p, struct undo_change change) MUST_USE;

/* Computes the result. May be called again after good changes have been added. */
bool undo_plan_make(struct undo_plan *p) MUST_USE;

#endif
