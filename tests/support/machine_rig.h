/* machine_rig.h: a state machine with its own store, which tests drive with commands. Unexpected
 * errors fail the test. */
#ifndef TESTS_SUPPORT_MACHINE_RIG_H
#define TESTS_SUPPORT_MACHINE_RIG_H

#include "state/keyspace/internal.h"
#include "state/machine/internal.h"
#include "tests/support/request_maker.h"
#include "tests/support/store_rig.h"

/* The machine runs at the newest feature level. */
struct machine_rig {
    struct store_rig store;
    struct kv *kv;
    struct membership membership; /* member 1, "n1" */
    struct machine *machine;
    struct keyspace *keyspace; /* owned by the machine */
    struct arena arena;        /* for requests and replies */
    const char *user;          /* the user who proposes the commands */
    uint64_t wall_ms;          /* of the commands */
    uint64_t epoch;            /* auth epoch of the permission check; 0: an internal command */
    uint64_t password_epoch;   /* of the user's token; 0: no token */
};

void machine_rig_init(struct machine_rig *r);
/* Like machine_rig_init, but keeps the store on disk rather than in memory. */
void machine_rig_init_on_disk(struct machine_rig *r);
void machine_rig_done(struct machine_rig *r);

/* Applies one slice of a command in its own batch, and may return MACHINE_MORE. `reply` may be
 * NULL. */
enum machine_err machine_rig_slice(struct machine_rig *r, const Holdfastpb__Command *command,
                                   struct command_reply *reply);
/* Applies a command to completion. Afterwards only the numbers in the reply are valid, not its
 * views. */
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

/* Restarts the machine from the store, losing anything that was not flushed. */
void machine_rig_crash(struct machine_rig *r);

/* Flushes, then restarts the machine from the store. */
void machine_rig_restart(struct machine_rig *r);

/* Returns the current value of a key, allocated in the arena, or NULL if the key does not exist. */
const char *machine_rig_value(struct machine_rig *r, const char *key);

#endif
