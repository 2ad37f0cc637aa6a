/* lock_queue.h: the keys below a prefix as a queue: the owner of the oldest key has the lock, or
 * leads.
 *
 * Each key is attached to a lease, so that it is deleted when its owner is gone. The revision that
 * created the key grows from owner to owner, so it serves as the fencing token. Keys and steps are
 * those of etcd's client library (client/v3/concurrency), so that clients of both kinds can wait in
 * one queue.
 *
 * Owner:    the call, in its arena. If the call is lost or aborted, its key is deleted, provided
 *           that it has the call's lease and is unchanged since the call's last authorised write.
 *           That counts as a write of the caller; if it is refused, the key ends with its lease.
 * Thread:   the loop's. */
#ifndef SERVER_SERVICES_LOCK_QUEUE_H
#define SERVER_SERVICES_LOCK_QUEUE_H

#include "rpc.pb-c.h"
#include "server/services/inner_call.h"

struct queue_place {
    struct inner_call inner; /* must be first */
    struct slice prefix;     /* the queue's name and a slash */
    struct slice end;        /* end of the prefix's key range */
    struct slice key;
    struct slice value;
    int64_t lease;
    int64_t revision;                    /* that created the key; 0: the key does not exist yet */
    Etcdserverpb__ResponseHeader header; /* of the answer that contained this revision */
    /* The key's mod revision when a write of this call was last authorised and left it attached to
     * the call's lease; 0: never. The cleanup may delete only this version of the key. */
    int64_t owned_revision;
    bool has_waited; /* for older keys; its own key may be gone since */
    void (*reached)(struct queue_place *place);
    uint8_t storage[]; /* `end`, then `key`, which begins with `prefix` */
};

/* Makes a place that can ask about the queue but has no key yet. Its copies of the name are
 * charged as request memory. NULL: the call was refused, and has ended. */
struct queue_place *queue_place_new(struct api_call *call, ProtobufCBinaryData name);

/* Puts a key for this lease, or uses the key that the lease has already. Lease 0 means a new lease
 * of one minute. `reached` runs when there is no older key. */
void queue_join(struct queue_place *place, int64_t lease, ProtobufCBinaryData value,
                void (*reached)(struct queue_place *place));

/* Asks for the oldest key. */
void queue_ask_first(struct queue_place *place,
                     bool (*fn)(void *owner, const ProtobufCMessage *answer));

/* Call when the call has been answered: the key stays. */
void queue_done(struct queue_place *place);

/* A transaction on one key. It takes effect only if this revision created the key, or, with
 * revision 0, if the key does not exist. */
struct queue_txn {
    Etcdserverpb__TxnRequest request;
    Etcdserverpb__Compare compare;
    Etcdserverpb__Compare *compares[1];
    Etcdserverpb__RequestOp ops[2];
    Etcdserverpb__RequestOp *success[1];
    Etcdserverpb__RequestOp *failure[1];
    Etcdserverpb__PutRequest put;
    Etcdserverpb__DeleteRangeRequest delete_range;
    Etcdserverpb__RangeRequest same;
};
void queue_txn_init(struct queue_txn *t, ProtobufCBinaryData key, int64_t revision);
void queue_txn_put(struct queue_txn *t, ProtobufCBinaryData value, int64_t lease);
void queue_txn_delete(struct queue_txn *t);
/* If the comparison fails, the transaction returns the key as it is. */
void queue_txn_ask(struct queue_txn *t);

#endif
