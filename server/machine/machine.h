/* machine.h: the replicated state machine: committed commands in, a new state out.
 *
 * The machine dispatches entries, and holds the cluster-wide state: members, alarms, replication
 * slots and the feature level. Keys, leases and users are in its keyspace (server/keyspace).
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
#include "server/keyspace/keyspace.h"
#include "server/keyspace/reply.h"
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

const char *machine_strerror(enum machine_err err);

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

struct machine;

/* membership: borrowed and changed in place. Opens the keyspace, too. */
enum machine_err machine_open(struct machine **ret_m, struct kv *kv, struct membership *membership,
                              const struct machine_state *state) MUST_USE;
void machine_close(struct machine *m); /* m may be NULL */

/* Starts over from another store, after a snapshot was installed. The addresses of the machine and
 * its keyspace stay valid. After an error, nothing has changed. */
enum machine_err machine_reopen(struct machine *m, struct kv *kv, const struct machine_state *state)
    MUST_USE;

struct keyspace *machine_keyspace(const struct machine *m);

/* The state up to which every entry has taken effect. */
const struct machine_state *machine_state(const struct machine *m);

/* The state after the last applied entry, which is what members compare. It is ahead of
 * machine_state only during a detached delete, which it counts as complete. Clients' reads use
 * neither: they go through keyspace_read_begin. */
const struct machine_state *machine_newest(const struct machine *m);

const struct machine_alarms *machine_alarms(const struct machine *m);
const struct machine_log_slots *machine_log_slots(const struct machine *m);

/* The feature level that this command needs; UINT32_MAX when the payload is not a command. The
 * payload may be any bytes. */
uint32_t machine_command_level(struct slice payload);

/* The command_case of an encoded command, without decoding it; 0: there is none. */
uint64_t machine_command_case(struct slice payload);

/* Whether an entry changes users, roles or whether authentication is enabled. The payload may be
 * any bytes. */
bool machine_changes_auth(struct slice payload);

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
                               struct slice payload, struct command_reply *reply) MUST_USE;

/* Makes the state the beginning of another cluster, which has no alarms and archives elsewhere.
 * Takes one log index, as an entry does. With bump_revisions > 0 the revision rises by so much, and
 * all history counts as compacted. Call it within a batch; only the store and the membership are
 * then still those of the old cluster. */
enum machine_err machine_reset(struct machine *m, uint64_t bump_revisions) MUST_USE;

/* ---- flushes ----
 *
 * An entry can change more keys than memory holds, and must not be visible before it is complete.
 * Such an entry spills: flushes write its changes so far, but still publish the state before it.
 * When it is complete, machine_apply returns MACHINE_FLUSH, and the next flush publishes all of it.
 * After a crash before that, the entry is applied again from its beginning, and writes the same
 * rows. */

/* Whether an entry has begun but not taken effect. Then a flush may begin only if
 * machine_may_spill or machine_wants_flush is true. */
bool machine_has_partial_entry(const struct machine *m);
bool machine_may_spill(const struct machine *m);

/* Whether the changes of an entry are complete and need a flush now. */
bool machine_wants_flush(const struct machine *m);

/* After machine_apply has returned MACHINE_FLUSH, until machine_on_flushed has returned true.
 * Nothing may be applied. */
bool machine_awaits_flush(const struct machine *m);

/* The last entry that the next flush publishes. */
struct raft_pos machine_flush_pos(const struct machine *m);

/* Sets flush->ends_spill, and the fields of flush->state that struct machine_state has. */
void machine_flush_prepare(const struct machine *m, struct store_flush *flush);

/* The members at machine_flush_pos, encoded in the arena. False: the arena is full. */
bool machine_flush_membership(const struct machine *m, struct arena *a, struct slice *ret_bytes)
    MUST_USE;

/* Call when a flush begins, and when it has ended. True: the last entry that it published has taken
 * effect only now. */
void machine_on_flush_begun(struct machine *m);
bool machine_on_flushed(struct machine *m) MUST_USE;

/* ---- a delete that later entries overtake (server/keyspace/long_delete.h) ---- */

/* Call between batches, after MACHINE_MORE. True: the entry is a long delete, and continues with
 * machine_continue_delete. machine_apply is ready for the next entry. It returns MACHINE_WAITS,
 * without any effect, for an entry that has to wait until the delete has taken effect. */
bool machine_detach_delete(struct machine *m);

/* Whether a detached delete has keys left to delete. */
bool machine_has_detached_delete(const struct machine *m);

/* Deletes more keys, within a batch. `reply` is that of the delete, or NULL. MACHINE_OK: it has
 * taken effect. MACHINE_FLUSH: it takes effect with the next flush. */
enum machine_err machine_continue_delete(struct machine *m, struct command_reply *reply) MUST_USE;

#endif
