/* background_delete.h: a large range delete that runs while later entries overtake it.
 *
 * The state machine moves such a delete to the background, where it continues in slices at its own
 * revision. Meanwhile, entries that touch none of its keys are applied at later revisions. Their
 * results do not depend on the delete's progress, so all replicas agree (I5). An entry that touches
 * its keys blocks the rest of the log until the delete finishes. Everything else proceeds,
 * including elections, changes to members and users, and lease grants and revocations.
 *
 * Its changes go to the older memtable (storage/kv/kv.h), which is flushed first. The state hash
 * covers the number of keys that it deletes, which is counted in advance. The state machine's
 * interface is in apply.h.
 *
 * Owner:    the keyspace.
 * Thread:   the event loop.
 * Bounds:   one background delete at a time. */
#ifndef SERVER_KEYSPACE_BACKGROUND_DELETE_H
#define SERVER_KEYSPACE_BACKGROUND_DELETE_H

#include "server/keyspace/keyspace.h"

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

struct background_delete {
    bool is_eligible;             /* the current entry can move to the background */
    bool is_active;               /* until keyspace_background_end */
    struct keyspace_state before; /* keyspace_gapless while it is active */
    struct raft_pos pos;          /* of its entry */
    uint64_t total;               /* number of keys that it deletes */
    Etcdserverpb__DeleteRangeRequest request;
    struct keyspace_delete state;
    struct arena kept;   /* for the request */
    struct arena resume; /* for state.resume */
};

struct keyspace_write;

/* Call after each slice of a range delete that has keys left. Decides whether the delete should
 * move to the background, and if so prepares for that. Returns KEYSPACE_MORE or an error. */
enum keyspace_err background_delete_consider(struct keyspace_write *w,
                                             const Etcdserverpb__DeleteRangeRequest *r) MUST_USE;

/* Whether the key is in the range of the background delete, and so counts as deleted even if it is
 * still present. Scans of a lease's keys must use this, or their outcome would depend on the
 * delete's progress. */
bool background_delete_covers(const struct keyspace *ks, struct slice key);

#endif
