/* plan.h: decides which revisions `undo` reverts, given the history of the whole keyspace.
 *
 * A *unit* is what must be reverted entirely or not at all: a selected revision, or one key of a
 * range deletion. Each key has a stack of the changes that still stand. The units are considered
 * newest first, and one can be reverted if it is on top of the stacks of all its keys, which pops
 * it. A unit that is left alone therefore blocks the older ones on its keys.
 *
 * A change is *moot* if there is nothing to put back: its key would have expired by now anyway, or
 * is a lock that is gone. So is the creation of a lock, which its holder relies on, and the end of
 * a lease that a selected overwrite has put a key on. The stacks and the units ignore such a
 * change.
 *
 * Undo keeps no record of its progress. Instead, a revision that does nothing but put back exactly
 * what some such units replaced counts as their revert, whichever client wrote it. It pops them,
 * and is not pushed itself, so a second run continues where the first one stopped.
 *
 * Owner:    the caller (embedded). Scopes are borrowed, and events are copied.
 * Thread:   one at a time; no I/O.
 * Bounds:   UNDO_BYTES_MAX of keys and old values. Only the keys of selected revisions are kept,
 *           with about 100 bytes for each of their changes.
 * Errors:   enum undo_err. After UNDO_E_COMPACTED, the history can be continued from another source
 *           (undo_plan_rewind). After the others, the plan can only be freed. */
#ifndef TOOLS_CTL_UNDO_PLAN_H
#define TOOLS_CTL_UNDO_PLAN_H

#include "base/arena.h"
#include "base/assert.h"
#include "base/map.h"

#define UNDO_BYTES_MAX ((size_t)4 << 30)
#define UNDO_NONE      SIZE_MAX /* as an array index */

enum undo_err {
    UNDO_OK,
    UNDO_E_FULL,
    UNDO_E_COMPACTED, /* a selected event lacks its previous value */
    UNDO_E_CLUSTER,   /* a callback has failed, and its owner knows why */
};

/* Selects the revisions that delete or overwrite a key under the prefix, and those that only create
 * keys, one of them under the prefix. */
struct undo_scope {
    struct slice prefix;
    int64_t first_revision; /* inclusive, like the next */
    int64_t last_revision;
    struct slice user; /* empty: anyone */
};

/* The operator's choice for a revision that deleted only keys that were created within the scope,
 * as a worker does when it has finished a job. */
enum undo_short_lived : uint8_t { UNDO_SHORT_UNDECIDED, UNDO_SHORT_RESTORE, UNDO_SHORT_LEAVE };

struct undo_options {
    struct undo_scope *scopes; /* their union is selected */
    size_t scope_count;
    struct hash_seed seed;
    /* The operator's choices. */
    enum undo_short_lived short_lived;
    bool detaches_leases; /* a key whose lease has ended returns without one */
    bool with_repairs;
    bool with_created;
    bool splits; /* revisions that are too large or UNDO_CONTIGUOUS are reverted key by key */
};

/* The kind of request that made a revision. Only the archive records it. */
enum undo_shape {
    UNDO_TRANSACTION,
    UNDO_RANGE_DELETION,
    UNDO_UNCHECKED, /* unknown, and it has not mattered yet */
    /* Unknown, but it deleted all the keys of a range, in order. It counts as a range deletion only
     * if those are more than a transaction may have. */
    UNDO_CONTIGUOUS,
};

struct undo_event {
    struct slice key;
    int64_t revision;
    struct slice user;
    enum undo_shape shape;
    bool is_repair;
    bool ends_lease; /* which only the archive records */
    int64_t version; /* afterwards: 0 for a deletion, and 1 for a creation */
    struct slice value;
    int64_t lease;
    bool has_previous; /* needed if undo_plan_may_select, except for a creation */
    struct slice previous;
    int64_t previous_lease;
    int64_t previous_created; /* its create_revision */
};

struct undo_lease {
    int64_t id;
    bool has_ended;
};

struct undo_state {
    bool exists;
    int64_t lease;
    uint64_t value_hash;
};

struct undo_key {
    struct slice name;
    size_t last;           /* its newest change */
    int64_t live_revision; /* its mod_revision in the cluster; 0: it does not exist */
    bool is_lock;          /* or a candidate in an election */
    /* Scratch space for planning, execution and counting. */
    size_t top;
    size_t match;
    bool is_gone, is_next_moot;
    bool is_back;
    size_t batch;
    int64_t blocking_revision;
    int tally, pending_tally;
    int origin;
};

enum undo_action : uint8_t { UNDO_SKIP, UNDO_PUT, UNDO_DELETE };

struct undo_change {
    struct undo_key *key;
    int64_t revision;
    struct slice previous; /* only in a selected revision, like the next */
    struct undo_state before;
    struct undo_state after;
    struct undo_lease *lease; /* that of `before`; NULL: none */
    bool is_young;            /* the key was created within the scope */
    bool is_overwrite;        /* and selected */
    bool is_expiry;           /* of the lease that such an overwrite has left the key with */
    bool is_moot;
    enum undo_action shown; /* to the operator */
    size_t below; /* in the key's stack */
    size_t unit;
    bool is_back;
};

struct undo_revision {
    size_t first; /* in undo_plan.changes */
    size_t count;
    size_t bytes; /* upper bound on the request that reverts it */
    enum undo_shape shape;
    bool is_selected;
    bool only_creates;
    bool is_complete; /* none of its changes was dropped */
    bool is_short_lived;
    bool is_repair; /* the log marks it as one */
    bool is_revert;
};

enum undo_verdict {
    UNDO_PENDING,
    UNDO_REVERTED, /* by undo_execute */
    UNDO_DONE,     /* its keys already have their old values, or its changes are moot */
    /* The remaining ones are left alone. */
    UNDO_CHANGED_SINCE,
    UNDO_SHORT_LIVED,
    UNDO_TOO_LARGE,
    UNDO_ONLY_CREATES,
    UNDO_REJECTED, /* by the server */
    UNDO_VERDICTS,
};

struct undo_unit {
    struct undo_revision *revision;
    struct undo_change *changes;
    size_t count;
    enum undo_verdict verdict;
    const struct undo_revision *checked; /* the last one that may have been its revert */
    /* For UNDO_CHANGED_SINCE, a write that stays. NULL and 0 if only a compare has shown it. */
    const struct undo_key *blocked_key;
    int64_t blocking_revision;
};

/* Of one transaction. */
struct undo_limits {
    size_t ops;
    size_t bytes;
};

struct undo_plan {
    struct undo_options options;
    struct undo_limits limits; /* the server's; set by the caller before undo_plan_make */
    int64_t known_revision;    /* the history is complete up to here */
    struct arena arena;
    struct map keys;
    struct map leases;
    size_t repairs_skipped;      /* revisions that only --with-repairs would select */
    struct undo_change *changes; /* oldest first, like the other arrays */
    size_t change_count, change_capacity;
    struct undo_revision *revisions;
    size_t revision_count, revision_capacity;
    /* The events of the revision that is being added. */
    struct arena scratch;
    struct undo_pending *events;
    size_t event_count, event_capacity;
    bool has_loss, has_creation; /* in a scope */
    bool is_repair;
    /* The result, which is valid until the next event is added. */
    struct undo_unit *units;
    size_t unit_count, unit_capacity;
};

void undo_plan_init(struct undo_plan *p, const struct undo_options *options);
void undo_plan_done(struct undo_plan *p);

bool undo_scope_has(const struct undo_scope *s, int64_t revision);

/* Whether the event's revision is selected if it has a key under the prefix. */
bool undo_plan_may_select(const struct undo_plan *p, const struct undo_event *event);

/* Add the changes of all keys from the first selected revision on, in order. */
enum undo_err undo_plan_add(struct undo_plan *p, const struct undo_event *event) MUST_USE;

/* Declares that all events up to this revision have been added, and no later one. */
enum undo_err undo_plan_advance(struct undo_plan *p, int64_t revision) MUST_USE;

/* Drops the events after known_revision. */
void undo_plan_rewind(struct undo_plan *p);

/* Finds out whether no key from `first` to `last` existed at the revision. */
typedef bool undo_range_check_fn(void *owner, struct slice first, struct slice last,
                                 int64_t revision, bool *ret_is_empty);

/* Computes the units. May be called again after more events have been added. The caller first sets
 * has_ended for the plan's leases. */
enum undo_err undo_plan_make(struct undo_plan *p, undo_range_check_fn *check, void *owner) MUST_USE;

/* Returns what reverts a change of a unit. It depends on its lease, which may end at any time. */
enum undo_action undo_change_action(const struct undo_plan *p, const struct undo_change *change);

/* Whether a unit is left alone although the operator has not chosen that. */
bool undo_unit_is_unsettled(const struct undo_plan *p, const struct undo_unit *u);

/* Returns an upper bound on what the revert of a change adds to a request. */
size_t undo_change_bytes(const struct undo_change *change);

/* Returns how many deletions and overwrites are in such units. */
size_t undo_plan_losses_left(const struct undo_plan *p);

#endif
