/* standby_copy.h: bootstraps a standby's data directory from the newest base backup in the archive,
 * as holdfastd does before it starts its event loop (server/backup/restore/initial_copy.h).
 *
 * Thread: the simulator's, but not from within an event, because it advances virtual time. */
#ifndef TESTS_SIM_STANDBY_COPY_H
#define TESTS_SIM_STANDBY_COPY_H

#include "tests/sim/host.h"

struct data_origin {
    uint64_t cluster_id;
    uint64_t member_id; /* of a restored member; 0: a standby */
    struct raft_pos pos;
    const struct membership *voters; /* only if it was restored automatically */
};

/* Builds a store in `dir`. Returns false if it cannot. */
struct cipher_keys;
typedef bool data_store_fn(void *owner, const char *dir, const struct cipher_keys *keys,
                           struct data_origin *ret_origin);

/* Wipes the disk of a host without a process, and writes a data directory around that store, as
 * server/backup/restore/directory.h does on a real disk. After a failure the disk is blank. */
bool data_directory_create(struct sim_host *h, data_store_fn *store_make, void *owner) MUST_USE;

/* Whether holdfastd would create a copy before it starts on this disk (server/daemon/startup.h).
 * The host must have no process. */
bool standby_copy_is_due(struct sim_host *h);

/* Does what the operator must for a running member that has seen no term, and so is never demoted
 * (docs/recovery.md): stops it, so that its directory is replaced with a copy. */
void standby_copy_request_if_no_term(struct sim_host *h);

/* Wipes the host's disk and creates the copy. If the standby exited to get one, it keeps its
 * minimum recovery point. The host must have no process. Returns false if the archive is still
 * empty or is unreachable. */
bool standby_copy_create(struct sim_host *h) MUST_USE;

#endif
