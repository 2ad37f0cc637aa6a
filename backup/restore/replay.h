/* replay.h: an offline state machine, which loads a base backup and then applies log entries.
 *
 * Entries are applied exactly as on a member, and nothing else changes the state: there are no
 * timers, so leases expire only where the log says so. Wherever the archive has a state hash, it is
 * compared.
 *
 * Owner:    the caller; `dir` is not removed.
 * Lifetime: replay_open .. replay_close.
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Bounds:   memory: two memtables of MEMTABLE_BYTES, and a segment. Disk: the keys and the history
 *           that the cluster had, plus whatever replay_keep_history retains.
 * Errors:   false, with a message and a hint in `error`. */
#ifndef BACKUP_RESTORE_REPLAY_H
#define BACKUP_RESTORE_REPLAY_H

#include "backup/format/fetch.h"
#include "base/error.h"
#include "state/machine/machine.h"

struct loop;
struct replay;

struct replay_options {
    struct loop *loop;             /* borrowed, as are all pointers below */
    struct repository *repository; /* for the files of the base backup */
    const char *dir;               /* must exist; the store is created in it */
    const struct base *base;
    const struct cipher_keys *keys; /* as in store_options */
    size_t memtable_bytes;          /* flush threshold; 0: the default, tuned for speed */
    bool reserves_space; /* fail rather than fill the file system, which others may share */
    /* of the base backup; may be NULL */
    void (*progress)(void *owner, uint64_t bytes, uint64_t total);
    void *owner;
};

bool replay_open(struct replay **ret_replay, const struct replay_options *options,
                 struct error *error) MUST_USE;
void replay_close(struct replay *replay); /* accepts NULL */

/* Keeps the current revision and all later ones readable, even if the log compacts them. Another
 * call releases what has been kept so far. */
void replay_keep_history(struct replay *replay);

/* See keyspace_prefetch. */
void replay_prefetch(const struct replay *replay, const struct slice *payloads, size_t count);

/* Applies an entry, which must be the next one. */
bool replay_apply(struct replay *replay, const struct entry_header *header, struct slice payload)
    MUST_USE;

/* Compares the state with the hash that the archive has for this position. */
bool replay_check(struct replay *replay, uint64_t state_hash) MUST_USE;

const struct machine_state *replay_state(const struct replay *replay);
const struct succession *replay_succession(const struct replay *replay);
const struct membership *replay_membership(const struct replay *replay);

/* Opens a view of everything applied so far, which the caller must close before the next entry.
 * Returns NULL and sets the error on failure. */
struct kv_view *replay_view(struct replay *replay);

/* Flushes everything applied so far. */
bool replay_save(struct replay *replay) MUST_USE;

/* Repeats the restore with which the next entry's cluster began: it takes one index, and raises the
 * revision to `revision`. No log has the members that it was given, so the old ones stay. */
bool replay_restore(struct replay *replay, int64_t revision) MUST_USE;

/* Converts the store to that of a new cluster (machine_reset), and flushes it. No entry may be
 * applied afterwards. `members` inherits the witness and the bans (membership_inherit). */
bool replay_create_cluster(struct replay *replay, struct membership *members,
                           uint64_t bump_revisions) MUST_USE;

#endif
