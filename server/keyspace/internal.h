/* internal.h: the keyspace's state, for server/keyspace and its tests. */
#ifndef SERVER_KEYSPACE_INTERNAL_H
#define SERVER_KEYSPACE_INTERNAL_H

#include "server/keyspace/apply.h"
#include "server/keyspace/key_range.h"
#include "server/keyspace/lease_writers.h"
#include "server/keyspace/long_delete.h"

/* Short keys that one slice of a revocation deletes; this takes well under a millisecond (I10). */
enum { KEYSPACE_REVOKE_SLICE_KEYS = 300 };

/* A revocation that continues in the next slice. */
struct keyspace_revoke {
    bool is_running;
    size_t lease;        /* index of the lease in the command */
    struct slice resume; /* the lease's first key not yet deleted */
    uint32_t deleted;    /* keys deleted so far */
};

/* A deletion of a role that continues in the next slice. */
struct keyspace_role_delete {
    bool is_running;
    struct slice resume; /* in ks->resume: the first user not yet looked at */
};

/* The check of an entry's user that continues in the next slice (entry_access.c). */
struct keyspace_access {
    bool is_done;
    int64_t *leases; /* that the entry names, sorted, in w->arena; NULL: not listed yet */
    size_t lease_count;
    size_t leases_done;
    struct slice resume; /* in ks->resume: the lease's first key not yet looked at */
};

struct keyspace {
    struct kv *kv;
    struct kv_view *view;        /* of the batch; NULL between batches */
    struct keyspace_state state; /* committed */
    struct keyspace_state next;  /* with the changes of the entry being applied */
    bool is_compacted_at_0;
    bool is_copy; /* keyspace_is_copy */
    struct auth_status auth;
    struct users *users;
    struct lease_writers *lease_writers;
    struct keyspace_lease_events lease_events; /* functions may be NULL */
    struct keyspace_slices slices;
    struct keyspace_counts counts;
    struct long_delete long_delete;
    /* The progress of the entry being applied. */
    struct arena scratch; /* of one slice */
    struct arena resume;  /* where the next slice continues */
    struct keyspace_access access;
    struct keyspace_delete slice;
    struct keyspace_revoke revoke;
    struct keyspace_role_delete role_delete;
    struct txn_run *txn;      /* a transaction that continues in the next slice, or NULL */
    struct arena txn_arena;   /* of that */
    struct arena range_arena; /* of one of its ranges */
};

/* The revision that reads inside the entry see as the newest. */
int64_t keyspace_write_revision(const struct keyspace_write *w);

/* The newest state of the key, including this entry's changes. Tombstones count as not found. */
enum keyspace_err keyspace_get(struct keyspace_write *w, struct slice key, bool want_value,
                               struct arena *arena, struct kv_record *ret_record, bool *ret_found)
    MUST_USE;

/* Whether the put can be carried out (etcd: checkPut). */
enum keyspace_err keyspace_check_put(struct keyspace_write *w, const Etcdserverpb__PutRequest *r,
                                     enum etcd_error *ret_error) MUST_USE;

/* Carries out a put that was checked. ret_response is NULL when nobody waits for the response;
 * *ret_response becomes NULL when the arena is full. */
enum keyspace_err keyspace_put(struct keyspace_write *w, const Etcdserverpb__PutRequest *r,
                               struct arena *arena, Etcdserverpb__PutResponse **ret_response)
    MUST_USE;

/* Deletes up to keys_max keys. KEYSPACE_MORE: some are left, and `slice` says where to continue. */
enum keyspace_err keyspace_delete_range(struct keyspace_write *w,
                                        const Etcdserverpb__DeleteRangeRequest *r,
                                        uint64_t keys_max, struct keyspace_delete *slice,
                                        struct arena *arena,
                                        Etcdserverpb__DeleteRangeResponse **ret_response) MUST_USE;

/* Completes the reply of a DeleteRange outside a transaction, after its last slice. */
void keyspace_delete_reply(const struct keyspace_delete *slice, struct command_reply *reply);

/* Carries out a whole transaction; reply may be NULL. */
enum keyspace_err keyspace_txn(struct keyspace_write *w, const Etcdserverpb__TxnRequest *r,
                               struct command_reply *reply, enum etcd_error *ret_error) MUST_USE;

/* Keeps the key at which the next slice continues, and nothing else, in the arena. KEYSPACE_MORE,
 * or KEYSPACE_E_NOMEM. */
enum keyspace_err keyspace_resume_at(struct arena *keep, struct slice key, struct slice *ret_resume)
    MUST_USE;

/* Writes a change of a key to the memtable and adds it to the hash. The caller need not set the
 * record's revision. */
enum keyspace_err keyspace_write_record(struct keyspace_write *w, struct kv_record *record)
    MUST_USE;

/* The ranges of auth revisions (auth.h). */
enum keyspace_err keyspace_auth_range_end(struct keyspace_write *w) MUST_USE;
enum keyspace_err keyspace_auth_range_begin(struct keyspace_write *w, uint64_t random) MUST_USE;

/* Moves the key from one lease to another; 0 stands for no lease. */
enum keyspace_err keyspace_lease_move(struct keyspace_write *w, struct slice key, int64_t from,
                                      int64_t to) MUST_USE;

keyspace_load_fn keyspace_auth_load;
keyspace_load_fn keyspace_token_key_load;
keyspace_load_fn keyspace_compacted_at_0_load;

#endif
