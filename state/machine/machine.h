/* machine.h: the replicated state machine, which applies committed commands.
 *
 * The machine dispatches entries and holds the cluster-wide state: members, alarms, replication
 * slots and the feature level. Keys, leases and users are in its keyspace (state/keyspace).
 *
 * Deterministic (I5): no result depends on a clock, random number, local limit or local error. A
 * node that cannot execute a command (out of memory, disk error) stops. Rolling hashes cover the
 * effects of every entry, and are equal on all replicas at the same index.
 *
 * Owner:    the node.
 * Lifetime: open .. close.
 * Thread:   the event loop. No call runs for longer than a slice: machine_apply returns
 *           MACHINE_MORE and is called again with the same entry.
 * Errors:   machine_err; on anything but MACHINE_OK, _MORE, _FLUSH or _WAITS the node must stop. */
#ifndef STATE_MACHINE_MACHINE_H
#define STATE_MACHINE_MACHINE_H

#include "base/error.h"
#include "proto/entry.h"
#include "state/keyspace/keyspace.h"
#include "state/keyspace/reply.h"
#include "state/machine/alarm.h"
#include "state/machine/incident.h"
#include "state/machine/level.h"
#include "state/machine/slot.h"
#include "state/machine/succession.h"
#include "state/members/membership.h"
#include "storage/kv/kv.h"

#define MACHINE_ERRORS(X)                                                                        \
    X(MACHINE_OK, "ok")                                                                          \
    X(MACHINE_MORE, "not finished")                                                              \
    X(MACHINE_FLUSH, "waiting for a flush")                                                      \
    X(MACHINE_WAITS, "waiting for a background delete")                                          \
    X(MACHINE_E_NOMEM, "out of memory while applying the log")                                   \
    X(MACHINE_E_STORE, "could not read the store while applying the log")                        \
    X(MACHINE_E_CORRUPT, "checksum mismatch in a store row while applying the log")              \
    X(MACHINE_E_UNKNOWN, "the log holds a command that this version does not know; install the " \
                         "version that the other members run")

enum machine_err { MACHINE_ERRORS(ERROR_CONSTANT) };

const char *machine_strerror(enum machine_err err);

/* The state that a flush publishes and a restart resumes from. */
struct machine_state {
    struct raft_pos applied;
    int64_t revision;
    int64_t compact_revision; /* 0: never compacted */
    /* Hash of the data (keys, leases, users); the same on a standby cluster. */
    uint64_t state_hash;
    uint64_t cluster_hash; /* hash of members, feature level and alarms */
    uint32_t feature_level;
};

/* Extracts the machine's state from the store's published state. */
struct machine_state machine_state_of(const struct store_state *published);

/* Combines both hashes into one, which members compare. */
uint64_t machine_state_hash(const struct machine_state *state);

/* Members that are converted from etcd start at different indexes, and cannot know the rolling
 * hashes of the entries before. Their cluster hash is therefore this constant, and their state hash
 * is machine_converted_hash, after each entry that was translated from etcd's log. The hashes start
 * to roll with the first entry of a Holdfast leader, which begins the history. */
#define MACHINE_CLUSTER_HASH_CONVERTED UINT64_C(0x6463746520726f66)
uint64_t machine_converted_hash(struct raft_pos applied, int64_t revision);

/* Their feature level, which must not depend on the version that converts a member. */
enum { MACHINE_LEVEL_CONVERTED = 1 };

/* Members that are converted from 1.0.0-rc.1 start at different indexes too, and that version wrote
 * other bytes into some cluster-wide rows. Their cluster hash is therefore this constant, which no
 * entry changes until a leader of a later version has proposed a feature level. That version's own
 * proposals are converted to level 0, which pauses the hash in any replay that passes one. The hash
 * of the data never pauses. */
constexpr uint64_t MACHINE_CLUSTER_HASH_PAUSED = 0x312e637220726f66;

struct machine;

/* Whether no key has been written since the cluster was created, or converted from etcd. A
 * conversion is known only if this machine was opened on the converted state. */
bool machine_is_unwritten(const struct machine *m);

/* Opens the machine and its keyspace. `membership` is borrowed and modified in place. */
enum machine_err machine_open(struct machine **ret_m, struct kv *kv, struct membership *membership,
                              const struct machine_state *state) MUST_USE;
/* Reads nothing from the store, so the result has no users or alarms. It must not apply or serve.
 */
enum machine_err machine_open_halted(struct machine **ret_m, struct kv *kv,
                                     struct membership *membership,
                                     const struct machine_state *state) MUST_USE;
void machine_close(struct machine *m); /* m may be NULL */

/* Reloads from another store after a snapshot was installed. The addresses of the machine and its
 * keyspace stay valid. On error, nothing has changed. */
enum machine_err machine_reopen(struct machine *m, struct kv *kv, const struct machine_state *state)
    MUST_USE;

struct keyspace *machine_keyspace(const struct machine *m);

/* Returns the state up to which every entry has taken effect. */
const struct machine_state *machine_state(const struct machine *m);

/* Returns the state after the last applied entry, which is what members compare. It is ahead of
 * machine_state only during a background delete, which it counts as complete. Client reads use
 * neither; they go through keyspace_read_begin. */
const struct machine_state *machine_newest(const struct machine *m);

const struct machine_alarms *machine_alarms(const struct machine *m);
const struct replication_slots *replication_slots(const struct machine *m);
const struct incidents *machine_incidents(const struct machine *m);
const struct succession *machine_succession(const struct machine *m);

/* Returns the feature level that the command needs, or UINT32_MAX if the payload is not a command.
 * The payload may be arbitrary bytes. */
uint32_t machine_command_level(struct slice payload);

/* Returns the command_case of an encoded command without decoding it, or 0 if there is none. */
uint64_t machine_command_case(struct slice payload);

/* Whether an encoded command changes keys, their history, leases or users. */
bool machine_is_write(struct slice payload);

/* Whether it concerns only keys, leases or replication slots, rather than users or the cluster. */
bool machine_is_routine(struct slice payload);

/* Whether an entry changes users, roles or whether authentication is enabled. The payload may be
 * arbitrary bytes. */
bool machine_changes_auth(struct slice payload);

/* Returns the number of membership changes since the machine was opened. */
uint64_t machine_membership_changes(const struct machine *m);

/* A batch spans one or more calls of machine_apply and pins what they read. The memtable is frozen
 * only between batches. KV_E_BUSY: too many readers; retry later. */
enum kv_err machine_batch_begin(struct machine *m) MUST_USE;
void machine_batch_end(struct machine *m);

/* Applies the entry that follows machine_newest's position. reply may be NULL. MACHINE_MORE: end
 * the batch, and pass the same entry again in the next one. MACHINE_FLUSH, MACHINE_WAITS: see
 * below. */
enum machine_err machine_apply(struct machine *m, const struct entry_header *header,
                               struct slice payload, struct command_reply *reply) MUST_USE;

/* Turns the state into the start of a new cluster, which has no alarms and archives to a new
 * timeline. Consumes one log index, like an entry. A nonzero bump_revisions is added to the
 * revision and marks all history as compacted. Call it within a batch. Afterwards only the store
 * and the membership still belong to the old cluster. */
enum machine_err machine_reset(struct machine *m, uint64_t bump_revisions) MUST_USE;

/* ---- flushes ----
 *
 * An entry can change more keys than fit in memory, but must not be visible until it is complete.
 * Such an entry spills: flushes write its changes so far, but still publish the state before it.
 * When it is complete, machine_apply returns MACHINE_FLUSH, and the next flush publishes all of it.
 * After a crash before that flush, the entry is applied again from the start and writes the same
 * rows. */

/* Whether an entry has started but not yet taken effect. If so, a flush may start only when
 * machine_may_spill or machine_wants_flush is true. */
bool machine_has_partial_entry(const struct machine *m);
/* Whether an entry has spilled or become a background delete, and is not completely flushed yet. */
bool machine_has_pending_entry(const struct machine *m);
bool machine_may_spill(const struct machine *m);

/* Whether the changes of an entry are complete and need a flush now. */
bool machine_wants_flush(const struct machine *m);

/* True from when machine_apply returns MACHINE_FLUSH until machine_on_flushed returns true. Nothing
 * may be applied in that time. */
bool machine_awaits_flush(const struct machine *m);

/* Returns the last entry that the next flush will publish. */
struct raft_pos machine_flush_pos(const struct machine *m);

/* Sets flush->ends_spill, state.unpublished_index, and the fields of flush->state that struct
 * machine_state has. */
void machine_flush_prepare(const struct machine *m, struct store_flush *flush);

/* Encodes the membership as of machine_flush_pos in the arena. Returns false if the arena is
 * full. */
bool machine_flush_membership(const struct machine *m, struct arena *a, struct slice *ret_bytes)
    MUST_USE;

/* Call when a flush starts and when it finishes. machine_on_flushed returns true if the last
 * published entry has taken effect only now. */
void machine_on_flush_begun(struct machine *m);
bool machine_on_flushed(struct machine *m) MUST_USE;

/* Whether an entry is one that members propose on their own as a cluster starts, and that no client
 * waits for. The payload may be arbitrary bytes. */
bool machine_is_bookkeeping(struct slice payload);

/* ---- background deletes (state/keyspace/background_delete.h) ---- */

/* Call between batches, after MACHINE_MORE. Returns true if the entry has become a background
 * delete, to be driven by machine_continue_background_delete. machine_apply then accepts the next
 * entry; it returns MACHINE_WAITS, with no effect, for one that must wait until the delete has
 * taken effect. */
bool machine_start_background_delete(struct machine *m);

/* Whether a background delete has keys left to delete. */
bool machine_has_background_delete(const struct machine *m);

/* Runs its next slice, within a batch. `reply` is the delete's, or NULL. Returns MACHINE_OK once it
 * has taken effect, or MACHINE_FLUSH if it will do so with the next flush. */
enum machine_err machine_continue_background_delete(struct machine *m, struct command_reply *reply)
    MUST_USE;

#endif
