/* long_delete.h: a delete of very many keys, which later entries overtake.
 *
 * The state machine detaches such a delete from the log order. It continues in slices at its own
 * revision, while entries that touch none of its keys are applied at later ones. Their results do
 * not depend on how far the delete has got, so all replicas agree (I5). An entry that touches its
 * keys waits for its end, and so does the rest of the log. Everything else goes on: a new leader
 * takes office, members and users change, leases are granted and revoked.
 *
 * Its changes go to the lower memtable (storage/kv/kv.h), which is flushed first. The hash contains
 * the number of keys that it deletes, which is counted in advance. apply.h has the functions for
 * the state machine.
 *
 * Owner: the keyspace. Thread: the loop's. Bounds: one at a time; others wait for it. */
#ifndef SERVER_KEYSPACE_LONG_DELETE_H
#define SERVER_KEYSPACE_LONG_DELETE_H

#include "server/keyspace/keyspace.h"

/* A delete that continues in the next slice. */
struct keyspace_delete {
    bool is_running;
    bool is_over;        /* no live key is left, whatever follows */
    uint32_t slices;     /* so far, without those beside another long delete */
    struct slice resume; /* the first key not yet looked at */
    uint64_t steps;      /* of its cursors, also among keys that were deleted before */
    int64_t deleted;
    Mvccpb__KeyValue **prev_kvs; /* in the reply's arena */
    size_t prev_capacity;
    bool prev_is_lost; /* some are missing, so none are in the response */
    bool is_deferred;  /* after the last slice: the response lacks them (deferred.h) */
};

struct long_delete {
    bool is_found;                /* the entry being applied is a long delete */
    bool is_detached;             /* until keyspace_delete_end */
    struct keyspace_state before; /* keyspace_history while it is detached */
    struct raft_pos pos;          /* of its entry */
    uint64_t total;               /* keys that it deletes */
    Etcdserverpb__DeleteRangeRequest request;
    struct keyspace_delete slice;
    struct arena kept;   /* for the request */
    struct arena resume; /* for the slice */
};

struct keyspace_write;

/* Call after each slice of a range delete that has keys left. Finds out whether the delete is long,
 * and if so prepares for detaching it. Returns KEYSPACE_MORE or an error. */
enum keyspace_err long_delete_find(struct keyspace_write *w,
                                   const Etcdserverpb__DeleteRangeRequest *r) MUST_USE;

/* Whether the delete counts as done for this key, which is perhaps still there. The attached keys
 * of a lease are looked at with this question. Without it, what happens to a lease would depend on
 * how far the delete is. */
bool long_delete_has_deleted(const struct keyspace *ks, struct slice key);

#endif
