/* check.h: validates requests before they are executed, and returns etcd's errors.
 *
 * Pure functions. A request that passes is safe to propose. Apply relies on these checks being
 * deterministic, but does not assume that they have run. The rules follow etcd:
 * server/etcdserver/api/v3rpc/key.go.
 *
 * Thread:   any.
 * Bounds:   txn_ops_max limits a transaction's depth and operations, and hence the recursion. */
#ifndef STATE_KEYSPACE_CHECK_H
#define STATE_KEYSPACE_CHECK_H

#include "base/arena.h"
#include "command.pb-c.h"
#include "proto/etcd_error.h"

enum { CHECK_TXN_OPS_MAX = 1 << 16 }; /* upper limit of --max-txn-ops */

/* Maximum number of range compares and range deletes that may cover the same key in a writing
 * transaction, across all branches. Each of them also scans the tombstones in its range. Members
 * hold different numbers of tombstones, so apply cannot limit that work (I5). This limit bounds how
 * often each tombstone is visited, however many operations the transaction has. */
enum { CHECK_TXN_OVERLAP_MAX = 16 };

enum etcd_error check_range(const Etcdserverpb__RangeRequest *r);
enum etcd_error check_range_stream(const Etcdserverpb__RangeRequest *r);
enum etcd_error check_put(const Etcdserverpb__PutRequest *r);
enum etcd_error check_delete_range(const Etcdserverpb__DeleteRangeRequest *r);

/* Validates a transaction, and checks that it changes no key twice, since the store relies on one
 * change per key and revision. As in etcd, deletes with range_end "\0" are exempt; apply checks
 * those (txn.c). Unlike etcd's checkIntervals, this also finds a nested put that overlaps a delete
 * in a later nested transaction. Also enforces CHECK_TXN_OVERLAP_MAX. The arena is scratch memory;
 * if it fills up, the request is too large. */
enum etcd_error check_txn(const Etcdserverpb__TxnRequest *r, uint32_t txn_ops_max,
                          struct arena *arena);

/* Validates a transaction from etcd's log. Apply must not reject it, since etcd may have
 * acknowledged it, so open-ended deletes are not exempt. */
enum etcd_error check_copied_txn(const Etcdserverpb__TxnRequest *r, struct arena *arena);

enum etcd_error check_replay(const Holdfastpb__Replay *r, struct arena *arena);

/* Validates a grant in its proposed form, with the ID assigned and the minimum TTL applied. */
enum etcd_error check_lease_grant(int64_t id, int64_t ttl_s);

/* Validates an auth change in its proposed form, which carries only the password's hash. */
enum etcd_error check_auth(const Holdfastpb__AuthChange *change);

/* Validates a command forwarded by another member. A malformed or unknown command would stop every
 * member once it is in the log. The sender has already enforced its own configured limits. */
enum etcd_error check_command(const Holdfastpb__Command *command, struct arena *arena);

/* Whether both branches contain only ranges (etcd: txn.IsTxnReadonly). */
bool txn_is_read_only(const Etcdserverpb__TxnRequest *r);
/* Whether either branch contains a put, at any depth, and so needs space (etcd: costTxn). */
bool txn_has_put(const Etcdserverpb__TxnRequest *r);
/* Whether all ranges are serializable (etcd: txn.IsTxnSerializable). */
bool txn_is_serializable(const Etcdserverpb__TxnRequest *r);

#endif
