/* apply.h: the interface through which the state machine changes a keyspace.
 *
 * An entry is applied in one or more slices, each bracketed by keyspace_write_begin and
 * keyspace_write_end. Readers see its changes only after keyspace_commit.
 *
 * Deterministic (I5): no result depends on a clock, random number, local limit or local error.
 *
 * Owner:    the state machine, which is the only caller.
 * Thread:   the event loop.
 * Errors:   keyspace_err. On anything but KEYSPACE_OK or KEYSPACE_MORE, the node must stop. */
#ifndef STATE_KEYSPACE_APPLY_H
#define STATE_KEYSPACE_APPLY_H

#include "raft/types.h"
#include "state/keyspace/access.h"
#include "state/keyspace/reply.h"

/* Borrows `kv`, and loads the small tables (table.h). */
enum keyspace_err keyspace_open(struct keyspace **ret_ks, struct kv *kv,
                                const struct keyspace_state *state, bool loads_tables) MUST_USE;
void keyspace_close(struct keyspace *ks); /* ks may be NULL */

/* Moves the contents of `from` into `ks`, and frees `from`. `ks` keeps its slice settings. */
void keyspace_replace(struct keyspace *ks, struct keyspace *from);

/* A batch spans one or more slices and pins what they read. Returns KV_E_BUSY if no view is
 * available. */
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
    struct slice user;       /* on whose behalf it was proposed; empty: anonymous */
    uint64_t wall_ms;        /* of the entry; only for the trail (trail.h) */
    uint64_t auth_epoch;     /* at which the user was checked; 0: proposed by a member */
    uint64_t password_epoch; /* of the user's token; 0: no token */
    bool has_no_space;       /* a NOSPACE alarm is active, for all keys */
    bool is_full; /* one is, for all keys or for some, and the level has the rules of quota.h */
    bool allows_background;  /* a large delete may become a background delete */
    /* From etcd's log. It must have the same effect as on a member that found it in etcd's
     * database, so our own limits do not apply, and rows get no fields that etcd lacks. */
    bool is_translated;
    /* Internal; the caller zeroes them. */
    bool is_background;       /* background delete: changes go to the older memtable */
    bool skips_hash;          /* the changes are not added to the hash one by one */
    bool is_compressed;       /* the command is; see compressed.h */
    struct slice plain_value; /* from the reply */
    struct slice full_prefix; /* that has refused a put */
    uint32_t sub;             /* key changes so far */
    int64_t revision;         /* of these changes: the previous revision plus 1 */
};

void keyspace_write_begin(struct keyspace_write *w);
/* is_last: the entry is complete. */
void keyspace_write_end(struct keyspace_write *w, bool is_last);

/* Returns the state after an entry that is complete but not yet committed. */
const struct keyspace_state *keyspace_uncommitted(const struct keyspace *ks);

/* Replaces the hash of that state. */
void keyspace_hash_replace(struct keyspace *ks, uint64_t hash);

/* Makes that state current, and returns it. */
const struct keyspace_state *keyspace_commit(struct keyspace *ks);

/* Whether the partly applied entry may spill, i.e. have its changes so far flushed. Only deletes of
 * keys or of a role may, and the store relies on that (store.h, ends_spill). Spilled changes are
 * invisible until they are published, even to the entry itself, so a transaction, which reads its
 * own changes, cannot spill. */
bool keyspace_may_spill(const struct keyspace *ks);

/* Like keyspace_commit, for an entry that has spilled. Call once the store has published it. */
void keyspace_commit_spilled(struct keyspace *ks);

/* ---- commands ---- */

/* Checks whether the entry's user may run the command. KEYSPACE_MORE: continue in the next
 * slice. */
enum keyspace_err keyspace_check_access(struct keyspace_write *w,
                                        const Holdfastpb__Command *command, enum access_need need,
                                        enum etcd_error *ret_error) MUST_USE;

/* Executes the command; reply may be NULL. KEYSPACE_MORE: continue in the next slice. */
typedef enum keyspace_err keyspace_apply_fn(struct keyspace_write *w,
                                            const Holdfastpb__Command *command,
                                            struct command_reply *reply);

keyspace_apply_fn keyspace_apply_put; /* kv.c */
keyspace_apply_fn keyspace_apply_delete_range;
keyspace_apply_fn keyspace_apply_txn;
keyspace_apply_fn keyspace_apply_compaction;
keyspace_apply_fn keyspace_apply_bump_revision; /* keyspace.c */
keyspace_apply_fn keyspace_apply_lease_grant;   /* lease.c */
keyspace_apply_fn keyspace_apply_lease_revoke;
keyspace_apply_fn keyspace_apply_lease_checkpoint;
keyspace_apply_fn keyspace_apply_auth; /* auth.c */
keyspace_apply_fn keyspace_apply_token_key;
keyspace_apply_fn keyspace_apply_replay; /* migration.c */
keyspace_apply_fn keyspace_apply_quota_set; /* quota.c */
keyspace_apply_fn keyspace_apply_quota_verdicts;

/* Call when the NOSPACE alarm has ended. */
enum keyspace_err keyspace_scopes_clear(struct keyspace_write *w) MUST_USE;

/* Starts the history of a restored cluster by closing the range of auth revisions (auth.h). A
 * nonzero bump_revisions is added to the revision and marks all history as compacted. */
enum keyspace_err keyspace_reset(struct keyspace_write *w, uint64_t bump_revisions) MUST_USE;

/* ---- background deletes (background_delete.h) ---- */

/* Whether the partly applied entry is a range delete or a revocation that is large enough to run in
 * the background. */
bool keyspace_background_is_eligible(const struct keyspace *ks);

/* Moves that delete to the background; call between batches. It then counts as complete and can be
 * committed, although it has keys left to delete. Returns false, with no effect, if out of
 * memory. */
bool keyspace_background_start(struct keyspace *ks, struct raft_pos pos) MUST_USE;

/* Runs the next slice of the background delete, within a batch. `reply` is the delete's, or
 * NULL. */
enum keyspace_err keyspace_background_continue(struct keyspace *ks, struct command_reply *reply)
    MUST_USE;

/* Call once all of its changes are visible to readers. */
void keyspace_background_end(struct keyspace *ks);

/* Whether the command has to wait for keyspace_background_end. */
bool keyspace_command_must_wait(const struct keyspace *ks, const Holdfastpb__Command *command);

#endif
