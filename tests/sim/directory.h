/* directory.h: the member directory of a simulated host.
 *
 * The product's own code changes and replaces it (state/lifecycle). Two things are left to the
 * simulator. It builds new directories, which backup/restore/directory.h can only do on a
 * real disk. And it keeps the store, which is in real files, with the directory that owns it.
 *
 * Thread: the simulator's. */
#ifndef TESTS_SIM_DIRECTORY_H
#define TESTS_SIM_DIRECTORY_H

#include "tests/sim/host.h"

struct data_origin {
    enum node_origin origin;
    uint64_t cluster_id;
    uint64_t member_id; /* of a restored member */
    struct raft_pos pos;
    struct membership voters; /* likewise */
};

/* Builds a store in `dir`. Returns false if it cannot. */
struct cipher_keys;
typedef bool data_store_fn(void *owner, const char *dir, const struct cipher_keys *keys,
                           struct data_origin *ret_origin);

/* Builds a directory around that store, as member.next if `is_staged`. Takes no virtual time. */
bool data_directory_build(struct sim_host *h, bool is_staged, data_store_fn *store_make,
                          void *owner) MUST_USE;

/* Runs lifecycle_start in the host's process, which must be the current one. */
int data_directory_start(struct sim_host *h) MUST_USE;

/* Puts the record of a running host into another state, without any checks. */
void data_directory_forge(struct sim_host *h, enum node_state state,
                          const struct promotion_plan *plan);

/* Has the effect of one start without --force-new-cluster. The host must have no process. */
void data_directory_rearm(struct sim_host *h);

/* Has the effect of `holdfastctl data-dir accept`. The host must have no process. */
void data_directory_accept(struct sim_host *h);

/* Gives the host an empty directory for its store. */
void data_store_clear(const struct sim_host *h);

standby_copy_fn standby_copy_stage; /* its owner is the host */

/* Whether holdfastd would create a copy before it starts on this disk. The host must have no
 * process. */
bool standby_copy_is_due(struct sim_host *h);

/* Does what the operator must for a running member that has seen no term, and so is never demoted
 * (docs/failover.md#if-a-member-is-not-demoted): stops it, so that its directory is replaced with a
 * copy. */
void standby_copy_request_if_no_term(struct sim_host *h);

/* Installs a copy of the newest base backup on a host without a process. Wipes its disk
 * first, unless that has a damaged copy. Returns false if the archive is empty or unreachable. */
bool standby_copy_create(struct sim_host *h) MUST_USE;

#endif
