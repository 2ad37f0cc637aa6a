/* internal.h: the keyspace's state, for state/keyspace and its tests. */
#ifndef STATE_KEYSPACE_INTERNAL_H
#define STATE_KEYSPACE_INTERNAL_H

#include "state/keyspace/apply.h"
#include "state/keyspace/background_delete.h"
#include "state/keyspace/growth.h"
#include "state/keyspace/lease_writers.h"
#include "state/keyspace/migration.h"
#include "state/keyspace/trail.h"

/* Short keys deleted per slice of a revocation; well under a millisecond (I10). */
enum { KEYSPACE_REVOKE_SLICE_KEYS = 300 };

/* The keys of a revocation that the state hash covers. That is all keys of a
 * typical lease. Changing this number changes the hash of existing logs. */
enum { KEYSPACE_REVOKE_HASHED_KEYS = 8 };

/* A role deletion that continues in the next slice. */
struct keyspace_role_delete {
    bool is_running;
    struct slice resume; /* in ks->resume: the next user to scan */
};

/* A permission check that continues in the next slice (entry_access.c). */
struct keyspace_access {
    bool is_done;
    int64_t *leases; /* named by the entry, sorted, in w->arena; NULL: not listed yet */
    size_t lease_count;
    size_t leases_done;
    struct slice resume; /* in ks->resume: the lease's next key to check */
};

struct keyspace {
    struct kv *kv;
    struct kv_view *view;        /* of the batch; NULL between batches */
    struct keyspace_state state; /* committed */
    struct keyspace_state next;  /* with the changes of the entry being applied */
    bool is_compacted_at_0;
    struct keyspace_migration migration;
    struct auth_status auth;
    struct users *users;
    struct lease_writers *lease_writers;
    struct keyspace_lease_events lease_events; /* functions may be NULL */
    struct keyspace_slices slices;
    struct keyspace_counts counts;
    struct trail *trail;
    struct quotas *quotas;
    struct growth *growth;
    struct background_delete background_delete;
    /* The progress of the entry being applied. */
    struct arena scratch; /* of one slice */
    struct arena resume;  /* where the next slice continues */
    struct keyspace_access access;
    struct keyspace_delete deletion;
    struct keyspace_revoke revoke;
    struct keyspace_role_delete role_delete;
    struct txn_run *txn;      /* a transaction that continues in the next slice, or NULL */
    struct arena txn_arena;   /* for `txn` */
    struct arena range_arena; /* for one of its ranges */
};

/* Returns the current revision as seen by reads within the entry. */
int64_t keyspace_write_revision(const struct keyspace_write *w);

/* Gets the current state of the key, including this entry's changes. A tombstone counts as not
 * found. */
enum keyspace_err keyspace_get(struct keyspace_write *w, struct slice key, bool want_value,
                               struct arena *arena, struct kv_record *ret_record, bool *ret_found)
    MUST_USE;

/* Checks whether the put can be executed (etcd: checkPut). */
enum keyspace_err keyspace_check_put(struct keyspace_write *w, const Etcdserverpb__PutRequest *r,
                                     enum etcd_error *ret_error) MUST_USE;

/* Executes a put that has been checked. ret_response is NULL if no response is needed.
 * *ret_response is set to NULL if the arena is full. */
enum keyspace_err keyspace_put(struct keyspace_write *w, const Etcdserverpb__PutRequest *r,
                               struct arena *arena, Etcdserverpb__PutResponse **ret_response)
    MUST_USE;

/* Deletes up to keys_max keys. KEYSPACE_MORE: keys remain, and `state` records where to
 * continue. */
enum keyspace_err keyspace_delete_range(struct keyspace_write *w,
                                        const Etcdserverpb__DeleteRangeRequest *r,
                                        uint64_t keys_max, struct keyspace_delete *state,
                                        struct arena *arena,
                                        Etcdserverpb__DeleteRangeResponse **ret_response) MUST_USE;

/* Completes the reply of a DeleteRange outside a transaction, after its last slice. */
void keyspace_delete_reply(const struct keyspace_delete *state, struct command_reply *reply);

/* Deletes the next slice of the keys of background_delete.leases. KEYSPACE_MORE: keys remain, and
 * `state` records where to continue. */
enum keyspace_err keyspace_delete_revoked(struct keyspace_write *w, struct keyspace_revoke *state)
    MUST_USE;

/* Executes a transaction, or its next slice; reply may be NULL. */
enum keyspace_err keyspace_txn(struct keyspace_write *w, const Etcdserverpb__TxnRequest *r,
                               struct command_reply *reply, enum etcd_error *ret_error) MUST_USE;

/* Returns the arena for the position at which this delete or revocation continues. */
static inline struct arena *keyspace_resume_arena(const struct keyspace_write *w)
{
    return w->is_background ? &w->ks->background_delete.resume : &w->ks->resume;
}

/* Resets the arena and saves in it the key at which the next slice continues. Returns KEYSPACE_MORE
 * or KEYSPACE_E_NOMEM. */
enum keyspace_err keyspace_resume_at(struct arena *keep, struct slice key, struct slice *ret_resume)
    MUST_USE;

/* Writes a key change to the memtable and adds it to the hash. Sets the record's revision. */
enum keyspace_err keyspace_write_record(struct keyspace_write *w, struct kv_record *record)
    MUST_USE;

/* Close and open a range of auth revisions (auth.h). */
enum keyspace_err keyspace_auth_range_end(struct keyspace_write *w) MUST_USE;
enum keyspace_err keyspace_auth_range_begin(struct keyspace_write *w, uint64_t random) MUST_USE;

/* Moves the key from one lease to another; 0 means no lease. */
enum keyspace_err keyspace_lease_move(struct keyspace_write *w, struct slice key, int64_t from,
                                      int64_t to) MUST_USE;

/* Whether an alarm for all keys refuses a Put, or a Txn that has one (quota_check.c). */
bool keyspace_lacks_space(const struct keyspace_write *w, const ProtobufCMessage *request);

/* Checks whether the prefixes that cover the put allow it. */
enum keyspace_err keyspace_quota_check(struct keyspace_write *w, const Etcdserverpb__PutRequest *r,
                                       enum etcd_error *ret_error) MUST_USE;

/* Account for a change that has been made. `prev` is NULL for a new key. */
void keyspace_quota_on_put(struct keyspace_write *w, const Etcdserverpb__PutRequest *r,
                           uint32_t value_bytes, const struct kv_record *prev);
void keyspace_quota_on_delete(struct keyspace_write *w, struct slice key, uint32_t value_bytes);

/* Call at the end of an entry that puts keys, since it may write each row only once. */
enum keyspace_err keyspace_quotas_save(struct keyspace_write *w) MUST_USE;

keyspace_load_fn keyspace_quota_load;
keyspace_load_fn keyspace_auth_load;
keyspace_load_fn keyspace_token_key_load;
keyspace_load_fn keyspace_compacted_at_0_load;
keyspace_load_fn keyspace_migration_load;

#endif
