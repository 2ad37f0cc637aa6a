/* replay.h: a state of the cluster without the cluster: a base from the archive, then the log.
 *
 * Entries are applied as a member does it. Nothing else changes the state: clocks stand still, so
 * only logged expiries end leases. Where the archive holds the state's hash after an entry, it is
 * compared.
 *
 * Owner:    the caller; `dir` is left as it is.
 * Lifetime: replay_open .. replay_close.
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Bounds:   memory: two memtables of MEMTABLE_BYTES, and a segment. Disk: the keys, and the
 *           history that the cluster had, apart from replay_keep_history.
 * Errors:   false, and `error` says what is wrong, where, and what to do. */
#ifndef SERVER_BACKUP_RESTORE_REPLAY_H
#define SERVER_BACKUP_RESTORE_REPLAY_H

#include "base/error.h"
#include "server/backup/format/stored.h"
#include "server/machine/machine.h"
#include "storage/snapshot/source.h"

struct loop;
struct replay;

struct replay_options {
    struct loop *loop;             /* borrowed, like all that follows */
    struct repository *repository; /* for the files of the base */
    const char *dir;               /* exists; the store is made in it */
    const struct base *base;
    const struct cipher_keys *keys; /* as in store_options */
    size_t memtable_bytes;          /* at which it is flushed; 0: as is fastest */
    bool leaves_space; /* for other users of the filesystem: it fails before that is full */
    void (*progress)(void *owner, uint64_t bytes, uint64_t total); /* of the base; may be NULL */
    void *owner;
};

bool replay_open(struct replay **ret_replay, const struct replay_options *options,
                 struct error *error) MUST_USE;
void replay_close(struct replay *replay); /* NULL is fine */

/* Keeps the present revision and all later ones readable, whatever the log compacts. Another call
 * releases what has been kept so far. */
void replay_keep_history(struct replay *replay);

/* As keyspace_prefetch. */
void replay_prefetch(const struct replay *replay, const struct slice *payloads, size_t count);

/* Applies an entry, which has to be the next one. */
bool replay_apply(struct replay *replay, const struct entry_header *header, struct slice payload)
    MUST_USE;

/* Compares the state with what the archive says about it at this point. */
bool replay_check(struct replay *replay, uint64_t state_hash) MUST_USE;

const struct machine_state *replay_state(const struct replay *replay);

/* A view of everything that was applied so far. The caller closes it before the next entry. NULL:
 * there is none, and the error says why. */
struct kv_view *replay_view(struct replay *replay);

/* Writes everything to the disk that was applied so far. */
bool replay_save(struct replay *replay) MUST_USE;

/* Saves, and gives out the state as chunks of a snapshot (storage/snapshot/format.h). A false from
 * `take`, which has written the error, ends it. */
bool replay_export(struct replay *replay, uint64_t id,
                   bool (*take)(void *owner, struct slice chunk, bool is_last), void *owner,
                   struct snapshot_progress *ret_progress) MUST_USE;

/* Makes the store that of a new cluster (machine_reset) and writes all of it to the disk.
 * Nothing can be applied afterwards. */
bool replay_found(struct replay *replay, const struct membership *members, uint64_t cluster_id,
                  uint64_t bump_revisions) MUST_USE;

#endif
