/* apply.h: how the state machine changes a keyspace.
 *
 * An entry is applied in one or more slices, each enclosed by keyspace_write_begin and
 * keyspace_write_end. Readers see its changes only after keyspace_commit.
 *
 * Deterministic (I5): no clock, random number, local limit or local error decides a result.
 *
 * Owner:    the state machine, which is the only caller.
 * Thread:   the loop's.
 * Errors:   keyspace_err. After any but KEYSPACE_OK and KEYSPACE_MORE, the node must stop. */
#ifndef SERVER_KEYSPACE_APPLY_H
#define SERVER_KEYSPACE_APPLY_H

#include "raft/types.h"
#include "server/keyspace/access.h"
#include "server/keyspace/reply.h"

/* Borrows `kv`, and loads the small tables (table.h). */
enum keyspace_err keyspace_open(struct keyspace **ret_ks, struct kv *kv,
                                const struct keyspace_state *state) MUST_USE;
void keyspace_close(struct keyspace *ks); /* ks may be NULL */

/* Moves the contents of `from` into `ks`, and frees `from`. `ks` keeps its slice settings. */
void keyspace_replace(struct keyspace *ks, struct keyspace *from);

/* A batch encloses one or more slices, and pins what they read. KV_E_BUSY: no view is available. */
enum kv_err keyspace_batch_begin(struct keyspace *ks) MUST_USE;
void keyspace_batch_end(struct keyspace *ks);

/* One slice of an entry. The changes of an entry share one revision and are numbered by `sub`.
 * Reads see the changes that the entry has already made. */
struct keyspace_write {
    /* Set by the caller. */
    struct keyspace *ks;
    struct arena *arena;     /* lives until the entry's last slice has ended */
    struct raft_pos pos;     /* of the entry */
    struct slice payload;    /* of the entry */
    struct slice user;       /* for whom it was proposed; empty: nobody logged in */
    uint64_t auth_epoch;     /* at which the user was checked; 0: proposed by a member */
    uint64_t password_epoch; /* of the user's token; 0: no token */
    bool has_no_space;       /* a NOSPACE alarm is active */
    bool may_detach;         /* a delete should find out whether it is long */
    /* Internal; the caller zeroes them. */
    bool is_copy;     /* another cluster's change */
    bool is_detached; /* of the long delete: the changes go to the lower memtable */
    bool is_counted;  /* the hash has the number of these changes, not each of them */
    uint32_t sub;     /* key changes so far */
    int64_t revision; /* of these changes: the previous revision plus 1 */
};

void keyspace_write_begin(struct keyspace_write *w);
/* is_last: the entry is complete. */
void keyspace_write_end(struct keyspace_write *w, bool is_last);

/* The state after the entry that is complete but not committed yet. */
const struct keyspace_state *keyspace_uncommitted(const struct keyspace *ks);

/* Makes that state the current one, and returns it. */
const struct keyspace_state *keyspace_commit(struct keyspace *ks);

/* Whether the changes that the incomplete entry has made so far may be flushed. This is so only
 * while it deletes keys or a role. The store relies on that (store.h, ends_spill). Flushed changes
 * are invisible until they are published, even to the entry, and a transaction reads its own. */
bool keyspace_may_spill(const struct keyspace *ks);

/* keyspace_commit for an entry that has spilled, once the store has published it. */
void keyspace_commit_spilled(struct keyspace *ks);

/* ---- commands ---- */

/* Whether the entry's user may run the command. KEYSPACE_MORE: continue in the next slice. */
enum keyspace_err keyspace_check_access(struct keyspace_write *w,
                                        const Holdfastpb__Command *command, enum access_need need,
                                        enum etcd_error *ret_error) MUST_USE;

/* Carries out the command; reply may be NULL. KEYSPACE_MORE: continue in the next slice. */
typedef enum keyspace_err keyspace_apply_fn(struct keyspace_write *w,
                                            const Holdfastpb__Command *command,
                                            struct command_reply *reply);

keyspace_apply_fn keyspace_apply_put; /* kv.c */
keyspace_apply_fn keyspace_apply_delete_range;
keyspace_apply_fn keyspace_apply_txn;
keyspace_apply_fn keyspace_apply_replay;
keyspace_apply_fn keyspace_apply_compaction;
keyspace_apply_fn keyspace_apply_raise_revision; /* keyspace.c */
keyspace_apply_fn keyspace_apply_lease_grant;    /* lease.c */
keyspace_apply_fn keyspace_apply_lease_revoke;
keyspace_apply_fn keyspace_apply_lease_checkpoint;
keyspace_apply_fn keyspace_apply_auth; /* auth.c */
keyspace_apply_fn keyspace_apply_token_key;

/* Starts the history of a restored cluster: ends the range of auth revisions (auth.h). With
 * bump_revisions > 0 the revision rises by that much, and all history counts as compacted. */
enum keyspace_err keyspace_reset(struct keyspace_write *w, uint64_t bump_revisions) MUST_USE;

/* ---- long deletes (long_delete.h) ---- */

/* Whether the incomplete entry is a long delete. */
bool keyspace_delete_is_long(const struct keyspace *ks);

/* Detaches that delete, between batches: it counts as complete and can be committed, although it
 * has keys left to delete. False: out of memory; nothing has changed. */
bool keyspace_delete_detach(struct keyspace *ks, struct raft_pos pos) MUST_USE;

/* Runs one more slice of the detached delete, within a batch. `reply` is its own, or NULL. */
enum keyspace_err keyspace_delete_continue(struct keyspace *ks, struct command_reply *reply)
    MUST_USE;

/* Call when readers can see all of its changes. */
void keyspace_delete_end(struct keyspace *ks);

/* Whether the command has to wait for keyspace_delete_end. */
bool keyspace_command_must_wait(const struct keyspace *ks, const Holdfastpb__Command *command);

#endif
