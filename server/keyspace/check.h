/* check.h: validates requests before anything is done with them, and returns etcd's errors.
 *
 * Pure. A request that passes is safe to propose. Apply relies on these checks being deterministic,
 * not on their having been made. Source of the rules: etcd: server/etcdserver/api/v3rpc/key.go.
 * Thread:   any.
 * Bounds:   txn_ops_max bounds a transaction's depth and operations, and so the recursion. */
#ifndef SERVER_KEYSPACE_CHECK_H
#define SERVER_KEYSPACE_CHECK_H

#include "base/arena.h"
#include "command.pb-c.h"
#include "proto/etcd_error.h"

enum { CHECK_TXN_OPS_MAX = 1 << 16 }; /* upper limit of --max-txn-ops */

/* How many range compares and range deletes of a transaction that writes may contain the same key,
 * in all branches together. Each of them walks the deleted keys of its range, too. Members have
 * different numbers of those, so apply cannot limit them (I5). With this limit it visits each one a
 * bounded number of times, however many operations the transaction has. */
enum { CHECK_TXN_OVERLAP_MAX = 16 };

enum etcd_error check_range(const Etcdserverpb__RangeRequest *r);
enum etcd_error check_range_stream(const Etcdserverpb__RangeRequest *r);
enum etcd_error check_put(const Etcdserverpb__PutRequest *r);
enum etcd_error check_delete_range(const Etcdserverpb__DeleteRangeRequest *r);

/* Also checks that no key is changed twice, since the store relies on one change per key and
 * revision. This is stricter than etcd's checkIntervals, which misses two cases: a delete with
 * range_end "\0" that covers a put, and a nested put that meets the delete of a later nested
 * transaction. Enforces CHECK_TXN_OVERLAP_MAX. The arena is scratch memory; when it is full the
 * request is too large. */
enum etcd_error check_txn(const Etcdserverpb__TxnRequest *r, uint32_t txn_ops_max,
                          struct arena *arena);

enum etcd_error check_replay(const Holdfastpb__Replay *r, struct arena *arena);

/* Checks the grant as it is proposed: the id is set, and a TTL that was too short has been
 * raised. */
enum etcd_error check_lease_grant(int64_t id, int64_t ttl_s);

/* Checks a change of users and roles as it is proposed: with the password's hash alone. */
enum etcd_error check_auth(const Holdfastpb__AuthChange *change);

/* Checks a command that another member forwards. A malformed command, or one that apply does not
 * know, would stop every member once it is in the log. The sender has already applied its own
 * configured limits. */
enum etcd_error check_command(const Holdfastpb__Command *command, struct arena *arena);

/* Whether both branches contain only ranges (etcd: txn.IsTxnReadonly). */
bool txn_is_read_only(const Etcdserverpb__TxnRequest *r);
/* Whether either branch contains a put, at any depth: a put needs space (etcd: costTxn). */
bool txn_has_put(const Etcdserverpb__TxnRequest *r);
/* Whether all ranges are serializable (etcd: txn.IsTxnSerializable). */
bool txn_is_serializable(const Etcdserverpb__TxnRequest *r);

#endif
