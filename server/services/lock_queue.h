/* lock_queue.h: treats the keys under a prefix as a queue, in which the owner of the oldest key
 * holds the lock or is the leader.
 *
 * Each key is attached to a lease, so that it is deleted if its owner dies. The key's create
 * revision increases from one owner to the next, so it serves as a fencing token. The keys and the
 * protocol are those of etcd's client library (client/v3/concurrency), so both kinds of client can
 * wait in the same queue.
 *
 * Owner:    the call, in its arena. If the call is cancelled or aborted, its key is deleted,
 * provided that it has the call's lease and is unchanged since the call's last authorised write.
 *           The delete counts as a write by the caller; if it is rejected, the key expires with its
 *           lease.
 * Thread:   the event loop. */
#ifndef SERVER_SERVICES_LOCK_QUEUE_H
#define SERVER_SERVICES_LOCK_QUEUE_H

#include "rpc.pb-c.h"
#include "server/services/nested_call.h"

struct queue_waiter {
    struct nested_call nested; /* must be first */
    struct slice prefix;       /* the queue's name and a slash */
    struct slice end;          /* end of the prefix's key range */
    struct slice key;
    struct slice value;
    int64_t lease;
    int64_t revision;                    /* create revision of the key; 0: not created yet */
    Etcdserverpb__ResponseHeader header; /* of the read that checked whether the key is first */
    /* The key's mod revision when a write of this call was last authorised and left it attached to
     * the call's lease; 0: never. The cleanup may delete only this version of the key. */
    int64_t owned_revision;
    bool has_waited; /* for older keys; its own key may have expired since */
    void (*acquired)(struct queue_waiter *waiter);
    uint8_t storage[]; /* `end`, then `key`, which begins with `prefix` */
};

/* Creates a waiter that can query the queue but has no key yet. Its copies of the name are charged
 * as request memory. On failure, ends the call and returns NULL. */
struct queue_waiter *queue_waiter_new(struct api_call *call, ProtobufCBinaryData name);

/* Creates a key for this lease, or reuses its existing key. Lease 0 means a new one-minute lease.
 * `acquired` runs once there is no older key. */
void queue_join(struct queue_waiter *waiter, int64_t lease, ProtobufCBinaryData value,
                void (*acquired)(struct queue_waiter *waiter));

/* Reads the oldest key. */
void queue_read_first(struct queue_waiter *waiter,
                      bool (*fn)(void *owner, const ProtobufCMessage *response));

/* Call after responding, to keep the key. */
void queue_done(struct queue_waiter *waiter);

/* A transaction on one key. It takes effect only if the key has this create revision, where 0 means
 * that it does not exist. */
struct queue_txn {
    Etcdserverpb__TxnRequest request;
    Etcdserverpb__Compare compare;
    Etcdserverpb__Compare *compares[1];
    Etcdserverpb__RequestOp ops[2];
    Etcdserverpb__RequestOp *success[1];
    Etcdserverpb__RequestOp *failure[1];
    Etcdserverpb__PutRequest put;
    Etcdserverpb__DeleteRangeRequest delete_range;
    Etcdserverpb__RangeRequest range;
};
void queue_txn_init(struct queue_txn *t, ProtobufCBinaryData key, int64_t revision);
void queue_txn_put(struct queue_txn *t, ProtobufCBinaryData value, int64_t lease);
void queue_txn_delete(struct queue_txn *t);
/* Makes the transaction return the key's current state if the compare fails. */
void queue_txn_else_read(struct queue_txn *t);

#endif
