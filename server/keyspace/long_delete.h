/* long_delete.h: a delete of very many keys, which later entries pass.
 *
 * It goes on in slices, at its own revision, while entries that touch none of its keys are applied
 * at later ones. The result of such an entry does not depend on how far the delete is. So all
 * replicas agree (I5), whatever progress each has made. An entry that touches its keys waits for
 * its end, and what follows that in the log waits, too. Everything else goes on: a new leader
 * leads, members and users change, leases begin and end.
 *
 * Its changes go to the lower memtable (storage/kv/kv.h), which is flushed first: in parts while
 * the delete runs, as described in machine.h. The hash of the state has the number of the keys that
 * it deletes, which is known before it has deleted them.
 *
 * Owner: the machine. Thread: the loop's. Bounds: one at a time; others wait for it. */
#ifndef SERVER_KEYSPACE_LONG_DELETE_H
#define SERVER_KEYSPACE_LONG_DELETE_H

#include "server/machine/machine.h"

/* A delete that continues in the next slice. */
struct machine_delete {
    bool is_running;
    bool is_over;        /* no live key is left, whatever follows */
    uint32_t slices;     /* so far, without those beside another long delete */
    struct slice resume; /* the first key not yet looked at */
    uint64_t steps;      /* of its cursors, also among keys that were deleted before */
    int64_t deleted;
    Mvccpb__KeyValue **prev_kvs; /* in the reply's arena */
    size_t prev_capacity;
    bool prev_is_lost; /* some are missing, so all are read later (deferred.h) */
};

enum long_delete_phase {
    LONG_DELETE_NONE,
    LONG_DELETE_FOUND,        /* the entry that is half applied may be passed */
    LONG_DELETE_RUNS,         /* it is being passed */
    LONG_DELETE_AWAITS_FLUSH, /* all keys are deleted, and some of that was flushed in parts */
    LONG_DELETE_UNFLUSHED,    /* it has taken effect; its memtable waits for a flush */
};

struct long_delete {
    enum long_delete_phase phase;
    bool is_in_parts;
    bool is_flushing;            /* the flush that ends it has begun */
    struct machine_state before; /* what everybody sees until it has taken effect */
    struct machine_state after;
    uint64_t total; /* keys that it deletes */
    Etcdserverpb__DeleteRangeRequest request;
    struct slice membership; /* encoded, as it was before */
    struct machine_delete slice;
    struct arena kept;   /* for the request and the membership */
    struct arena resume; /* for the slice */
};

struct machine_write;

/* Whether entries see its keys neither with nor without it: it has not taken effect yet. */
bool long_delete_is_open(const struct long_delete *d);

/* The entry deletes a range, and its first slice is applied: counts the keys, and keeps what is
 * needed to let others pass. */
enum machine_err long_delete_find(struct machine_write *w,
                                  const Etcdserverpb__DeleteRangeRequest *r) MUST_USE;

/* Whether the command has to wait for its end. */
bool long_delete_holds(const struct machine *m, const Holdfastpb__Command *command);

/* Whether the delete counts as done for this key, which is perhaps still there. The attached keys
 * of a lease are looked at with this question. Without it, what happens to a lease would depend on
 * how far the delete is. */
bool long_delete_has_deleted(const struct machine *m, struct slice key);

#endif
