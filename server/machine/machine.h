/* machine.h: the replicated state machine: committed commands in, a new state out.
 *
 * Deterministic (I5): no clock, random number, local limit or local error decides a result. When
 * this node cannot carry out a command (memory, disk), it stops. After each entry, rolling hashes
 * cover every effect: they are equal on all replicas at the same index.
 *
 * Owner:    the node.
 * Lifetime: open .. close.
 * Thread:   the loop's. No call reads for longer than a slice: machine_apply returns MACHINE_MORE
 *           and is called again with the same entry.
 * Errors:   machine_err; on any but MACHINE_OK, _MORE, _FLUSH and _WAITS stop the node. */
#ifndef SERVER_MACHINE_MACHINE_H
#define SERVER_MACHINE_MACHINE_H

#include "command.pb-c.h"
#include "proto/entry.h"
#include "proto/etcd_error.h"
#include "server/machine/alarm.h"
#include "server/machine/level.h"
#include "server/machine/log_slot.h"
#include "server/members/membership.h"
#include "storage/kv/kv.h"

#define MACHINE_ERRORS(X)                                                                        \
    X(MACHINE_OK, "ok")                                                                          \
    X(MACHINE_MORE, "not finished")                                                              \
    X(MACHINE_FLUSH, "waits for a flush")                                                        \
    X(MACHINE_WAITS, "waits for a long delete")                                                  \
    X(MACHINE_E_NOMEM, "out of memory while applying the log")                                   \
    X(MACHINE_E_STORE, "the store cannot be read while applying the log")                        \
    X(MACHINE_E_CORRUPT, "a row of the store fails its checksum while applying the log")         \
    X(MACHINE_E_UNKNOWN, "the log holds a command that this version does not know; install the " \
                         "version that the other members run")

#define MACHINE_ENUM_ENTRY(name, text) name,
enum machine_err { MACHINE_ERRORS(MACHINE_ENUM_ENTRY) };
#undef MACHINE_ENUM_ENTRY

/* Keys that one transaction may delete. They stay in memory until its end, about as many as a
 * memtable holds. */
enum { MACHINE_TXN_DELETES_MAX = 250000 };

/* Keys that the compares of one transaction may look at. All writes behind it wait meanwhile. */
enum { MACHINE_TXN_COMPARES_MAX = 100000 };

/* Bytes of stored values that one transaction may compare, and that its puts with ignore_value may
 * copy. The copies stay in memory until its end. A single value may be larger. */
enum { MACHINE_TXN_COMPARED_BYTES_MAX = 256 << 20, MACHINE_TXN_COPIED_BYTES_MAX = 32 << 20 };

/* Bytes of keys in the ranges that one transaction compares or deletes. Visiting a key takes time
 * in proportion to its length, and tombstones stay in memory until the transaction ends. Long keys
 * that were deleted since the last compaction count, too. */
enum { MACHINE_TXN_KEY_BYTES_MAX = 64 << 20 };

/* The longest key that can be attached to a lease: the attachment is a row that holds the key. */
enum { MACHINE_LEASE_KEY_BYTES_MAX = KV_ROW_BYTES_MAX };

const char *machine_strerror(enum machine_err err);

static inline enum machine_err machine_err_of_kv(enum kv_err err)
{
    switch (err) {
    case KV_OK:
        return MACHINE_OK;
    case KV_E_NOMEM:
        return MACHINE_E_NOMEM;
    case KV_E_CORRUPT:
        return MACHINE_E_CORRUPT;
    case KV_E_BUSY:
    case KV_E_IO:
        break;
    }
    return MACHINE_E_STORE;
}

/* For the result of reading rows, which is MACHINE_OK, MACHINE_MORE or an error of the store. */
enum kv_err kv_err_of_machine(enum machine_err err);

struct machine_lease {
    int64_t id;
    int64_t ttl_s;
    int64_t remaining_s;    /* as of the last checkpoint; 0: the full TTL */
    uint64_t granted_index; /* in the log; 0: imported */
    uint64_t owner;         /* hash of the user who granted it, for fair queuing only; 0: unknown */
};

/* The result of a command for a caller that waits on this node; built only when asked for.
 * Responses are in the arena, or point into the store until machine_batch_end. */
struct machine_reply {
    struct arena *arena;
    enum etcd_error error;
    bool has_later; /* `txn` or `delete_range` lacks keys and values: see deferred.h */
    union {
        Etcdserverpb__PutResponse *put;
        Etcdserverpb__DeleteRangeResponse *delete_range;
        Etcdserverpb__TxnResponse *txn;
        Etcdserverpb__CompactionResponse *compaction;
        struct machine_alarm alarm; /* that was raised or ended; type MACHINE_ALARM_NONE: none */
        struct machine_lease lease; /* the lease that was granted */
    };
};

/* What this process has applied since its start, without requests that were refused. It is no part
 * of the state: members differ. */
struct machine_counts {
    uint64_t puts; /* also those in transactions; so are the deletes */
    uint64_t put_bytes;
    uint64_t copied_bytes; /* the part of them that was not in the log: ignore_value */
    uint64_t deletes;      /* requests, whatever number of keys each has found */
    uint64_t txns;
    uint64_t leases_granted;
    uint64_t leases_ended;
};

/* The state that a flush publishes and a restart begins with. */
struct machine_state {
    struct raft_pos applied;
    int64_t revision;
    int64_t compact_revision; /* 0: never compacted */
    /* Hash of the data (keys, leases, users), which a standby cluster has, too. */
    uint64_t state_hash;
    uint64_t cluster_hash; /* hash of members, feature level and alarms */
    uint32_t feature_level;
};

/* Reads the state from what the store published. */
struct machine_state machine_state_of(const struct store_state *published);

/* Combines both hashes into one, which members compare. */
uint64_t machine_state_hash(const struct machine_state *state);

/* The compact revision as clients see it: etcd starts at -1 (etcd: mvcc/kvstore.go,
 * compactMainRev). */
static inline int64_t machine_compact_revision_shown(int64_t compact_revision)
{
    return compact_revision > 0 ? compact_revision : -1;
}

struct machine;

/* membership: borrowed and changed in place. Reads the small parts of the state (table.h). */
enum machine_err machine_open(struct machine **ret_m, struct kv *kv, struct membership *membership,
                              const struct machine_state *state) MUST_USE;
void machine_close(struct machine *m); /* m may be NULL */

/* What everybody sees: the state before an entry that has not taken effect yet. */
const struct machine_state *machine_state(const struct machine *m);

/* Whether the newest change of a key came from another cluster (`holdfastctl migrate`). No part of
 * the state: after a start it is false until the next change. */
bool machine_is_copy(const struct machine *m);

const struct machine_alarms *machine_alarms(const struct machine *m);
const struct machine_log_slots *machine_log_slots(const struct machine *m);

/* Users, and what they may do (access.h); lease_writers.h. Both live as long as the machine. */
struct users;
struct users *machine_users(const struct machine *m);
struct lease_writers;
struct lease_writers *machine_lease_writers(const struct machine *m);

/* The feature level that this command needs; UINT32_MAX when the payload is not a command. The
 * payload may be any bytes. */
uint32_t machine_command_level(struct slice payload);

/* The command_case of an encoded command, without decoding it; 0: there is none. */
uint64_t machine_command_case(struct slice payload);

/* How often the membership has changed since open. */
uint64_t machine_membership_changes(const struct machine *m);

/* Encloses one or more calls of machine_apply, and pins what they read. The memtable is frozen only
 * between batches. KV_E_BUSY: too many readers; try again later. */
enum kv_err machine_batch_begin(struct machine *m) MUST_USE;
void machine_batch_end(struct machine *m);

/* Applies the entry that follows machine_newest's position. reply may be NULL. MACHINE_MORE: end
 * the batch, and pass the same entry again in the next one. MACHINE_FLUSH, MACHINE_WAITS: see
 * below. */
enum machine_err machine_apply(struct machine *m, const struct entry_header *header,
                               struct slice payload, struct machine_reply *reply) MUST_USE;

/* Makes the state the beginning of another cluster, which has no alarms and archives elsewhere.
 * Takes one log index, as an entry does. With bump_revisions > 0 the revision rises by so much, and
 * all history counts as compacted. Call it within a batch; only the store and the membership are
 * then still those of the old cluster. */
enum machine_err machine_reset(struct machine *m, uint64_t bump_revisions) MUST_USE;

/* ---- entries that are flushed in parts ----
 *
 * An entry can change more keys than memory holds, and must not be visible before it is complete.
 * So flushes in between write its changes without publishing them: the store still publishes the
 * state before the entry. When the entry is complete, machine_apply returns MACHINE_FLUSH, and the
 * next flush publishes all of it. After a crash before that, the entry is applied again from its
 * beginning, and writes the same rows. */

/* Whether an entry has been begun and has not taken effect yet. */
bool machine_is_half(const struct machine *m);

/* Whether it may be flushed in parts. Only an entry that is deleting keys, or a role, may. The
 * store relies on that (store.h, ends_parts), and nobody sees what was flushed until all of it is
 * published, but a transaction reads what it has changed. */
bool machine_takes_parts(const struct machine *m);

/* After MACHINE_FLUSH, until machine_on_flushed has returned true. Nothing may be applied. */
bool machine_awaits_flush(const struct machine *m);

/* Whether changes of an entry are complete and wait for a flush, which is due now. */
bool machine_wants_flush(const struct machine *m);

/* Whether the next flush publishes an entry that was flushed in parts (store.h, ends_parts). */
bool machine_ends_parts(const struct machine *m);

/* The state that the next flush publishes: machine_state, or after MACHINE_FLUSH the one with the
 * complete entry. After a long delete, the one without what has passed it. */
const struct machine_state *machine_flush_state(const struct machine *m);
/* The members at that state, encoded in the arena. False: the arena is full. */
bool machine_flush_membership(const struct machine *m, struct arena *a, struct slice *ret_bytes)
    MUST_USE;

/* Call when a flush begins, and when it has ended. True: the entry at machine_flush_state's
 * position, as it was before the call, has now taken effect. */
void machine_on_flush_begun(struct machine *m);
bool machine_on_flushed(struct machine *m) MUST_USE;

/* ---- a delete that later entries pass (long_delete.h) ---- */

/* How a delete is divided. Never decides a result, so members may differ. */
struct machine_slices {
    uint32_t delete_keys;     /* keys that a slice of a delete looks at */
    uint64_t passed_keys_min; /* a delete is long if so many keys are left after its first slice,
                               * or if it takes many slices */
    uint32_t apart_ms;        /* slices of a long one; tests let much pass a few keys */
};
/* A slice takes well under a millisecond (I10). A delete of fewer keys than the minimum holds up
 * the entries behind it for less time than a flush takes. */
#define MACHINE_SLICES_USUAL                         \
    {                                                \
        .delete_keys = 500, .passed_keys_min = 50000 \
    }
/* machine_open sets the usual ones. */
void machine_set_slices(struct machine *m, const struct machine_slices *slices);

/* Call it between batches, after MACHINE_MORE. True: the entry is a long delete, and from now on
 * goes on with machine_delete_on. machine_apply is ready for the next entry. It returns
 * MACHINE_WAITS, without any effect, for an entry that has to wait until the delete has taken
 * effect. */
bool machine_let_pass(struct machine *m);

/* The state after the last entry that was applied. It counts a long delete as complete. So it is
 * what members compare. Reads ask first whether the delete hides their keys. */
const struct machine_state *machine_newest(const struct machine *m);

const struct machine_counts *machine_counts(const struct machine *m);

/* Whether a long delete is changing what this read would return. Then the read waits for its end.
 * All others are served by machine_newest. */
bool machine_hides_range(const struct machine *m, const Etcdserverpb__RangeRequest *r);
bool machine_hides_txn(const struct machine *m, const Etcdserverpb__TxnRequest *r);
/* The same for a read of all keys at a revision; 0: the newest. */
bool machine_hides_revision(const struct machine *m, int64_t revision);

/* Whether a long delete has keys left to delete. */
bool machine_is_passed(const struct machine *m);

/* Deletes more keys, within a batch. `reply` is that of the delete, or NULL. MACHINE_OK: it has
 * taken effect. MACHINE_FLUSH: it takes effect with the next flush. */
enum machine_err machine_delete_on(struct machine *m, struct machine_reply *reply) MUST_USE;

/* Announces the payloads that are applied next, at most KV_PREFETCH_MAX. Loads what their puts will
 * read into the processor's cache. Changes nothing. */
void machine_prefetch(const struct machine *m, const struct slice *payloads, size_t count);

struct range_context;

/* Runs a read-only transaction over a view (etcd: Txn of IsTxnReadonly). */
enum range_outcome machine_read_txn(struct range_context *context,
                                    const Etcdserverpb__TxnRequest *request,
                                    Etcdserverpb__TxnResponse **ret_response,
                                    enum etcd_error *ret_error, enum kv_err *ret_kv_err) MUST_USE;

#endif
