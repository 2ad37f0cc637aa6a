/* background_delete.h: a large range delete or lease revocation that runs while later entries
 * overtake it.
 *
 * The state machine moves such a delete to the background, where it continues in slices at its own
 * revision. Meanwhile, entries that touch none of its keys are applied at later revisions. Their
 * results do not depend on the delete's progress, so all replicas agree (I5). An entry that touches
 * its keys blocks the rest of the log until the delete finishes. Everything else proceeds,
 * including elections, changes to members and users, and lease grants and revocations. Waiting
 * never changes a result, so the test for a conflict may be conservative and may differ between
 * members.
 *
 * Its changes go to the older memtable (storage/kv/kv.h), which is flushed first. The state hash
 * must be known in advance. For a range, it covers the number of keys. For a revocation, it covers
 * the first keys and the end of the leases, all of which precede the move to the background. The
 * state machine's interface is in apply.h.
 *
 * Owner:    the keyspace.
 * Thread:   the event loop.
 * Bounds:   one background delete at a time, of at most BACKGROUND_LEASES_MAX leases. */
#ifndef STATE_KEYSPACE_BACKGROUND_DELETE_H
#define STATE_KEYSPACE_BACKGROUND_DELETE_H

#include "state/keyspace/key_range.h"
#include "state/keyspace/keyspace.h"

/* Each lease costs a few lookups in a single slice (I10). A batch of expired leases must fit. */
enum { BACKGROUND_LEASES_MAX = 256 };

/* A delete that continues in the next slice. */
struct keyspace_delete {
    bool is_running;
    bool is_exhausted;   /* no live keys remain in the range */
    uint32_t slices;     /* so far, not counting those run during a background delete */
    struct slice resume; /* the next key to visit */
    uint64_t steps;      /* taken by its cursors, including on tombstones */
    int64_t deleted;
    Mvccpb__KeyValue **prev_kvs; /* in the reply's arena */
    size_t prev_capacity;
    bool prev_is_partial; /* some are missing, so the response gets none */
    bool is_deferred;     /* after the last slice: prev_kvs are deferred (deferred.h) */
};

/* A revocation that continues in the next slice. */
struct keyspace_revoke {
    bool is_running;
    bool is_short;       /* too little is left for the background */
    size_t lease;        /* index in the command, or in background_delete.leases once eligible */
    struct slice resume; /* the lease's first key not yet deleted */
    uint32_t deleted;    /* keys deleted so far */
};

struct revoked_lease {
    int64_t id;
    bool has_keys;
    struct key_range bounds; /* if has_keys: contains all of them, and possibly other keys */
};

struct background_delete {
    bool is_eligible;             /* the current entry can move to the background */
    bool is_active;               /* until keyspace_background_end */
    struct keyspace_state before; /* keyspace_gapless while it is active */
    struct raft_pos pos;          /* of its entry */
    struct arena kept;            /* for the request or the leases */
    struct arena resume;          /* for state.resume or revoke.resume */
    /* A range delete. */
    uint64_t total; /* number of keys that it deletes */
    Etcdserverpb__DeleteRangeRequest request;
    struct keyspace_delete state;
    /* A revocation. Its leases have already ended, and only their keys are left. */
    size_t lease_count; /* 0: it is a range delete */
    struct revoked_lease *leases;
    struct kv_record *lease_tombstones; /* parallel to `leases` */
    struct keyspace_revoke revoke;
};

struct keyspace_write;

/* Call after each slice of a range delete that has keys left. Decides whether the delete should
 * move to the background, and if so prepares for that. Returns KEYSPACE_MORE or an error. */
enum keyspace_err background_delete_consider(struct keyspace_write *w,
                                             const Etcdserverpb__DeleteRangeRequest *r) MUST_USE;

/* Call after each slice of a revocation that has work left. If it should move to the background,
 * end its remaining leases and call background_revoke_prepare, which returns KEYSPACE_MORE or an
 * error. */
enum keyspace_err background_revoke_is_due(struct keyspace_write *w,
                                           const Holdfastpb__LeaseRevoke *r, bool *ret_is_due)
    MUST_USE;
enum keyspace_err background_revoke_prepare(struct keyspace_write *w,
                                            const Holdfastpb__LeaseRevoke *r) MUST_USE;

/* Whether the key is in the range of a background range delete, and so counts as deleted even if it
 * is still present. Scans of a lease's keys must use this, or their outcome would depend on the
 * delete's progress. */
bool background_delete_covers(const struct keyspace *ks, struct slice key);

/* Whether the background delete revokes this lease, which then counts as having no keys. */
bool background_delete_revokes(const struct keyspace *ks, int64_t lease);

#endif
