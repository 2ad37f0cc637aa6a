/* machine_rig.h: a state machine over its own store, driven with commands, for tests. All calls
 * assert that they succeed. */
#ifndef TESTS_SUPPORT_MACHINE_RIG_H
#define TESTS_SUPPORT_MACHINE_RIG_H

#include "server/keyspace/internal.h"
#include "server/machine/internal.h"
#include "tests/support/request_maker.h"
#include "tests/support/store_rig.h"

/* The machine runs at the newest feature level. */
struct machine_rig {
    struct store_rig store;
    struct kv *kv;
    struct membership membership; /* member 1, "n1" */
    struct machine *machine;
    struct keyspace *keyspace; /* the machine's */
    struct arena arena;        /* for requests and replies */
    const char *user;          /* for whom commands are proposed, ... */
    uint64_t epoch; /* ... and when that was checked; 0: a member proposes them by itself */
    uint64_t password_epoch; /* of the user's token; 0: no token */
};

void machine_rig_init(struct machine_rig *r);
/* The same with the store on a disk, while the other's is in memory. */
void machine_rig_init_on_disk(struct machine_rig *r);
void machine_rig_done(struct machine_rig *r);

/* Applies a command in its own batch. MACHINE_MORE is returned to the caller. reply may be NULL. */
enum machine_err machine_rig_slice(struct machine_rig *r, const Holdfastpb__Command *command,
                                   struct command_reply *reply);
/* Applies a command to its end. The views in the reply are invalid afterwards, so only its numbers
 * can be used. */
enum machine_err machine_rig_apply(struct machine_rig *r, const Holdfastpb__Command *command,
                                   struct command_reply *reply);

enum etcd_error machine_rig_put(struct machine_rig *r, const Etcdserverpb__PutRequest *put);
enum etcd_error machine_rig_delete(struct machine_rig *r,
                                   const Etcdserverpb__DeleteRangeRequest *request,
                                   int64_t *ret_deleted);
enum etcd_error machine_rig_txn(struct machine_rig *r, const Etcdserverpb__TxnRequest *txn,
                                bool *ret_succeeded);
enum etcd_error machine_rig_compact(struct machine_rig *r, int64_t revision);

/* Flushes everything to the store and drops the memtable. */
void machine_rig_flush(struct machine_rig *r);

/* Restarts the machine from the store. What was not flushed is lost. */
void machine_rig_crash(struct machine_rig *r);

/* Flushes, and restarts the machine from the store. */
void machine_rig_restart(struct machine_rig *r);

/* The present value of a key, in the arena; NULL: absent. */
const char *machine_rig_value(struct machine_rig *r, const char *key);

#endif
