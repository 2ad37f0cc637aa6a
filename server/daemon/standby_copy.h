/* standby_copy.h: builds a new copy of a standby's data as member.next (state/lifecycle/switch.h).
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
#include "state/machine/lineage.h"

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

/* Builds it in the background (see standby_copy_fn). Failures are logged and retried. */
bool standby_copy_poll(struct standby_copy *c, uint64_t cluster_id, const struct lineage_pos *own,
                       struct raft_pos last, uint64_t now_ms);

/* Builds it, blocking. The resulting copy is newer than `own`. */
bool standby_copy_build(const struct options *flags, uint64_t cluster_id,
                        const struct lineage_pos *own, struct lineage_pos *ret_pos,
                        struct error *error) MUST_USE;

#endif
