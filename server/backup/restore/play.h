/* play.h: brings a replay forward to a moment that the operator names.
 *
 * A moment is a time, a revision, or the end of the archive. plan_make says with which complete
 * state to begin and how much log follows; play_log applies the log up to the moment. The next
 * objects are read while the one before them is applied. Where it comes to another complete state,
 * it compares the state with that one's hash.
 *
 * No reader succeeds with less than it was asked for. play_log fails if it stops short of its
 * target and before the end that the catalog has ever seen, and a catalog fails at each of its
 * limits. play_log also fails if the target may lie after moment.fork_index.
 *
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Bounds:   memory: a segment for each handle, and one more.
 * Errors:   false, and `error` names the object that is missing or damaged, and what can still be
 *           restored. */
#ifndef SERVER_BACKUP_RESTORE_PLAY_H
#define SERVER_BACKUP_RESTORE_PLAY_H

#include "base/error.h"
#include "server/backup/restore/recovery_target.h"
#include "server/backup/restore/replay.h"

struct plan {
    struct recovery_target recovery_target;
    const struct base *base; /* in the catalog */
    uint64_t log_bytes;      /* that are read at most, as they are stored */
    struct catalog_end end;  /* of the archive */
};

/* A moment outside the window is refused, with the window. A time behind the last change is that
 * change: while nobody writes, the archive gets nothing. */
bool plan_make(const struct catalog *catalog, const struct recovery_target *target,
               struct plan *ret_plan, struct error *error) MUST_USE;

/* Fails if the target lies in a newer timeline that has no base backup yet, so that this one would
 * yield superseded data. Call it before making a cluster or a base backup from the archive. */
bool plan_check_timeline(const struct catalog *catalog, const struct recovery_target *target,
                         struct error *error) MUST_USE;

/* Calls `warn` for each reason why the result may be less than the operator expects. */
void plan_warn(const struct catalog *catalog, const struct plan *plan,
               void (*warn)(void *owner, const char *text), void *owner);

/* One change of a key, and the entry that made it. All slices are valid during the call. */
typedef bool play_change_fn(void *owner, const struct kv_record *change,
                            const struct entry_header *entry);

enum { PLAY_HANDLES_MAX = 16 };

struct play_options {
    bool includes_tails; /* go on with the log tails of demoted members, which may be uncommitted */
    struct catalog *catalog; /* read again if `backup prune` merges what was to be read */
    /* Of the catalog's repository: so many segments are read at once, since a bucket takes its time
     * for each. handle_count 0: one, over the catalog's own handle. */
    struct repository *const *handles;
    size_t handle_count;
    struct loop *loop; /* with as many threads for IO_LANE_REMOTE */
    struct recovery_target recovery_target;
    void (*progress)(void *owner, uint64_t bytes); /* of plan.log_bytes; may be NULL */
    play_change_fn *on_change;                     /* may be NULL; false ends the play */
    void *owner;
};

struct play_result {
    size_t states;  /* complete ones that it came to, and found equal */
    bool is_broken; /* the log has a gap or a damaged segment; what is before it was played */
    uint64_t entries;
    /* The last entries of two kinds that need not make a revision; 0: there was none. */
    uint64_t auth_index;  /* changed users, roles, or whether authentication is enabled */
    uint64_t lease_index; /* granted or revoked a lease for a client */
    uint64_t wall_ms;     /* of the last one; 0: none was applied */
};

bool play_log(struct replay *replay, const struct play_options *options,
              struct play_result *ret_result, struct error *error) MUST_USE;

#endif
