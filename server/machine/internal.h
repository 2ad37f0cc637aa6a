/* internal.h: the state machine and the changes of one entry, for server/machine and its tests. */
#ifndef SERVER_MACHINE_INTERNAL_H
#define SERVER_MACHINE_INTERNAL_H

#include "server/keyspace/access.h"
#include "server/keyspace/key_range.h"
#include "server/keyspace/lease.h"
#include "server/keyspace/lease_writers.h"
#include "server/keyspace/long_delete.h"
#include "server/keyspace/range.h"
#include "server/keyspace/table.h"
#include "server/machine/machine.h"

/* Short keys that one slice of a revocation deletes; this takes well under a millisecond (I10). */
enum { MACHINE_REVOKE_SLICE_KEYS = 300 };

/* A revocation that continues in the next slice. */
struct machine_revoke {
    bool is_running;
    size_t lease;        /* index of the lease in the command */
    struct slice resume; /* the lease's first key not yet deleted */
    uint32_t deleted;    /* keys deleted so far */
};

/* An entry that takes several slices. */
struct machine_half {
    bool is_begun;
    bool is_in_parts;           /* some of its changes were flushed: it takes effect with a flush */
    bool is_complete;           /* and only waits for that flush */
    bool is_flushing;           /* which has begun */
    struct machine_state state; /* with its effect so far */
    struct raft_pos pos;        /* of the entry */
};

/* A deletion of a role that continues in the next slice. */
struct machine_role_delete {
    bool is_running;
    struct slice resume; /* in m->resume: the first user not yet looked at */
};

/* The check of an entry's user that continues in the next slice (entry_access.c). */
struct machine_access {
    bool is_done;
    int64_t *leases; /* that the entry names, sorted, in m->command_arena; NULL: not listed yet */
    size_t lease_count;
    size_t leases_done;
    struct slice resume; /* in m->resume: the lease's first key not yet looked at */
};

struct machine {
    struct kv *kv;
    struct kv_view *view; /* of the batch; NULL between batches */
    struct membership *membership;
    uint64_t membership_changes;
    bool is_compacted_at_0;
    bool is_copy; /* machine_is_copy */
    struct machine_state state;
    const struct machine_state *seen; /* by everybody: `state`, or that before a long delete */
    struct machine_alarms alarms;
    struct machine_log_slots log_slots;
    struct auth_status auth;
    struct users *users;
    struct lease_writers *lease_writers;
    /* The entry being applied. It is unpacked once, however many slices it takes. */
    const Holdfastpb__Command *command;
    struct arena command_arena;
    struct arena scratch; /* of one slice of the entry being applied */
    struct arena resume;  /* where the next slice continues */
    struct machine_half half;
    struct machine_delete slice;
    struct long_delete long_delete;
    struct machine_slices slices;
    struct machine_revoke revoke;
    struct txn_run *txn;      /* a transaction that continues in the next slice, or NULL */
    struct arena txn_arena;   /* of that */
    struct arena range_arena; /* of one of its ranges */
    struct machine_role_delete role_delete;
    struct machine_access access;
    struct machine_lease_events lease_events; /* functions may be NULL */
    struct machine_counts counts;
};

/* The changes of one entry. They share one revision and are numbered by `sub`. Reads see the
 * changes that the entry has already made. */
struct machine_write {
    struct machine *m;
    int64_t revision;        /* of these changes: the previous revision plus 1 */
    uint32_t sub;            /* key changes so far */
    struct raft_pos pos;     /* of the entry */
    struct slice payload;    /* of the entry */
    struct slice user;       /* for whom it was proposed; empty: nobody logged in */
    uint64_t auth_epoch;     /* at which the user was checked; 0: proposed by a member */
    uint64_t password_epoch; /* of the user's token; 0: no token */
    bool is_copy;            /* another cluster's change */
    bool is_long;            /* of the long delete: the changes go to the lower memtable */
    bool is_counted;         /* the hash has the number of these changes, not each of them */
    bool has_later;          /* this slice has left something out of the response (deferred.h) */
};

/* The revision that reads inside the entry see as the newest. */
int64_t machine_write_revision(const struct machine_write *w);

/* The newest state of the key, including this entry's changes. Tombstones count as not found. */
enum machine_err machine_get(struct machine_write *w, struct slice key, bool want_value,
                             struct arena *arena, struct kv_record *ret_record, bool *ret_found)
    MUST_USE;

/* Whether the put can be carried out (etcd: checkPut). */
enum machine_err machine_check_put(struct machine_write *w, const Etcdserverpb__PutRequest *r,
                                   enum etcd_error *ret_error) MUST_USE;

/* Carries out a put that was checked. ret_response is NULL when nobody waits for the response;
 * *ret_response becomes NULL when the arena is full. */
enum machine_err machine_put(struct machine_write *w, const Etcdserverpb__PutRequest *r,
                             struct arena *arena, Etcdserverpb__PutResponse **ret_response)
    MUST_USE;

/* Deletes up to keys_max keys. MACHINE_MORE: some are left, and `slice` says where to continue. */
enum machine_err machine_delete_range(struct machine_write *w,
                                      const Etcdserverpb__DeleteRangeRequest *r, uint64_t keys_max,
                                      struct machine_delete *slice, struct arena *arena,
                                      Etcdserverpb__DeleteRangeResponse **ret_response) MUST_USE;

/* Carries out a whole transaction; reply may be NULL. */
enum machine_err machine_txn(struct machine_write *w, const Etcdserverpb__TxnRequest *r,
                             struct machine_reply *reply, enum etcd_error *ret_error) MUST_USE;

/* Keeps the key at which the next slice continues, and nothing else, in the arena. MACHINE_MORE, or
 * MACHINE_E_NOMEM. */
enum machine_err machine_resume_at(struct arena *keep, struct slice key, struct slice *ret_resume)
    MUST_USE;

/* Writes a change of a key to the memtable and adds it to the hash. The caller need not set the
 * record's revision. */
enum machine_err machine_write_record(struct machine_write *w, struct kv_record *record) MUST_USE;

/* ---- commands: the table of machine.c ---- */

/* Carries out the command; reply may be NULL. MACHINE_MORE: it continues in the next slice. */
typedef enum machine_err machine_apply_fn(struct machine_write *w,
                                          const Holdfastpb__Command *command,
                                          struct machine_reply *reply);

machine_apply_fn machine_apply_put; /* kv.c */
machine_apply_fn machine_apply_delete_range;
machine_apply_fn machine_apply_compaction;
machine_apply_fn machine_apply_txn; /* txn.c */
machine_apply_fn machine_apply_replay;
machine_apply_fn machine_apply_member_attributes; /* members.c */
machine_apply_fn machine_apply_feature_level;
machine_apply_fn machine_apply_alarm;       /* alarm.c */
machine_apply_fn machine_apply_lease_grant; /* lease.c */
machine_apply_fn machine_apply_lease_revoke;
machine_apply_fn machine_apply_lease_checkpoint;
machine_apply_fn machine_apply_log_slot; /* log_slot.c */
machine_apply_fn machine_apply_auth;     /* auth.c */
machine_apply_fn machine_apply_token_key;

/* The ranges of auth revisions (auth.h). */
enum machine_err machine_auth_range_end(struct machine_write *w) MUST_USE;
enum machine_err machine_auth_range_begin(struct machine_write *w, uint64_t random) MUST_USE;

/* Whether the entry's user may do what it says. MACHINE_MORE: to be continued. */
enum machine_err machine_check_access(struct machine_write *w, const Holdfastpb__Command *command,
                                      enum access_need need, enum etcd_error *ret_error) MUST_USE;

/* Applies a RAFT_ENTRY_CONFIG. */
enum machine_err machine_apply_config(struct machine_write *w, uint64_t index) MUST_USE;

/* ---- leases, alarms, slots, users ---- */

/* Moves the key from one lease to another; 0 stands for no lease. */
enum machine_err machine_lease_move(struct machine_write *w, struct slice key, int64_t from,
                                    int64_t to) MUST_USE;

enum machine_err machine_alarm_load(struct machine *m, struct slice key, struct slice row) MUST_USE;

enum machine_err machine_log_slot_load(struct machine *m, struct slice key, struct slice row)
    MUST_USE;

enum machine_err machine_alarms_end(struct machine_write *w) MUST_USE;

/* Marks the lines of all slots as ended. `restored_index`: this cluster was restored from them, up
 * to this entry. 0: a standby has taken over. */
enum machine_err machine_log_slots_end(struct machine_write *w, uint64_t restored_index) MUST_USE;

/* Call after each entry that may begin a history: a leader's first, or a configuration.
 * `wall_ms` is when it was proposed. */
enum machine_err machine_history_review(struct machine_write *w, uint64_t wall_ms) MUST_USE;

enum machine_err machine_auth_load(struct machine *m, struct slice key, struct slice row) MUST_USE;
enum machine_err machine_token_key_load(struct machine *m, struct slice key, struct slice row)
    MUST_USE;
enum machine_err machine_compacted_at_0_load(struct machine *m, struct slice key, struct slice row)
    MUST_USE;

/* Ends the alarms of members that were removed; all, if this is another cluster from here on. */
enum machine_err machine_alarms_review(struct machine_write *w, bool is_new_cluster) MUST_USE;

/* Whether the payload of an entry holds this command, without decoding it. */
bool machine_payload_is(struct slice payload, Holdfastpb__Command__CommandCase command);

#endif
