/* standby_copy.h: replaces a standby's data with a new copy of the same cluster.
 *
 * The old data stays in place until the new copy is complete and verified:
 *   1. The copy is built as DATA_DIR/member.holdfast-copy, a name that no operator would give a
 * backup. Until step 2, a crash or failure only discards it.
 *   2. Renaming it to DATA_DIR/member.holdfast-replacement commits it, and the process restarts.
 *   3. Startup renames DATA_DIR/member to DATA_DIR/member.diverged-TIME, and the replacement into
 * its place. Every start completes step 3 first, so a standby never finds itself without a data
 * directory, which would make it copy whichever cluster the repository offers.
 *
 * Owner:    embedded in main. Set `flags` and zero the rest.
 * Thread:   the main thread. standby_copy_poll builds on a separate thread, which cannot be
 *           cancelled: the process exits without waiting for it.
 * Errors:   false, with a one-line message in `error`. */
#ifndef SERVER_DAEMON_STANDBY_COPY_H
#define SERVER_DAEMON_STANDBY_COPY_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/error.h"
#include "server/daemon/options.h"
#include "server/machine/lineage.h"

struct standby_copy {
    const struct options *flags; /* borrowed */
    pthread_t thread;
    bool has_thread;
    atomic_bool is_building;
    uint64_t retry_ms; /* no attempt starts before this time */
    uint32_t backoff_ms;
    /* Owned by the thread while is_building. */
    uint64_t cluster_id;
    struct lineage_pos own;
    struct lineage_pos copy_pos;
    struct raft_pos last; /* of the old data */
    bool is_archived;     /* the repository has all of its writes (old_data.h) */
    bool is_ready;
    struct error error;
};

/* Runs step 1 in the background (see standby_copy_fn). Failures are logged and retried. */
bool standby_copy_poll(struct standby_copy *c, uint64_t cluster_id, const struct lineage_pos *own,
                       struct raft_pos last, uint64_t now_ms);

/* Finds the cluster and epoch of a data directory that is too damaged to open. The position is
 * zero, because none of the data is usable. */
bool standby_copy_find_origin(struct io *io, const struct options *flags, uint64_t *ret_cluster_id,
                              struct lineage_pos *ret_own, struct error *error) MUST_USE;

/* Runs step 1, blocking. The resulting copy is newer than `own`. */
bool standby_copy_build(const struct options *flags, uint64_t cluster_id,
                        const struct lineage_pos *own, struct lineage_pos *ret_pos,
                        struct error *error) MUST_USE;

/* Runs step 2. */
bool standby_copy_commit(const struct standby_copy *c, struct io *io, struct error *error) MUST_USE;

/* Runs step 3, if a replacement was committed. Call at each start, before reading the directory. */
bool standby_copy_swap(const char *member_dir, struct error *error) MUST_USE;

/* Removes a copy that was never committed. Call while the data directory is locked. */
void standby_copy_discard(const char *member_dir);

#endif
