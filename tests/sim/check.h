/* check.h: checks the cluster-wide invariants after every turn.
 *
 * The simulator records every entry that any node has applied, and compares each node with that
 * log:
 * - There is at most one leader per term (Raft figure 3, election safety).
 * - The entry applied at an index, and the resulting state, are the same everywhere (log matching,
 *   state machine safety, I5).
 * - A new leader has the whole log (leader completeness), so no acknowledged write is lost.
 * - A leader advances its commit index only to entries of its own term, and confirms a read only
 *   with heartbeats that it sent after the read arrived (I11).
 * - The commit index, applied index and revision never decrease while a process runs.
 * - The store never has more than the journal, and only a member's routine commands are applied
 *   before the journal has them (I3).
 * - A member's votes and acknowledgements survive a restart (check_promise.h).
 * - Elections and commits have a quorum (check_quorum.c).
 * - A voter that was removed does not add itself again (check_removals.c).
 * - No member authorises requests with stale users after a restart (check_auth.c).
 * - A fenced cluster confirms no read or renewal, and consumes no revision (check_fence.c).
 * - No member reports a split brain that has not happened (check_split_brain.c). */
#ifndef TESTS_SIM_CHECK_H
#define TESTS_SIM_CHECK_H

#include "raft/types.h"
#include "storage/memory/record.h"
#include "tests/sim/sim.h"

struct sim_check *sim_check_new(struct sim *sim);
void sim_check_free(struct sim_check *check);

/* Returns the configuration as of the newest applied entry. It is empty until one is seen. */
const struct raft_config *sim_check_config(const struct sim *sim);
bool sim_check_is_member(const struct sim *sim, uint64_t id);
bool sim_check_was_removed(const struct sim *sim, uint64_t id);

void sim_check_on_start(struct sim_host *h);
void sim_check_turn(struct sim_host *h);
void sim_check_on_end(struct sim_host *h);

/* Unlike sim_check_turn, it also applies under the operator, and to members of other histories. */
void sim_check_split_brain(struct sim_host *h);

/* Reports a linearizable read or a renewal that began at `began_us` and has just succeeded, with
 * the term in its response. */
void sim_check_on_confirmed(struct sim *sim, const char *path, uint64_t began_us, uint64_t term);

/* Returns how long the node has been missing an entry of the newest cluster, or UINT64_MAX if its
 * log has diverged. */
struct node_debug_state;
uint64_t sim_check_lag_us(const struct sim *sim, const struct node_debug_state *node);

/* Returns true if all running members are at the same index and follow the same leader. */
bool sim_check_has_converged(const struct sim *sim);

/* Returns true if they have converged, and each damaged one was repaired or has passed a scrub. */
bool sim_check_is_repaired(const struct sim *sim);

/* Checks that all stores and their memtables hold the same records, including old revisions. This
 * also exposes damage that a scrub has missed. */
void sim_check_stores(struct sim *sim);

/* Checks that the workload's history is linearizable. */
struct check_history;
void sim_check_history(struct sim *sim, const struct check_history *recorded);

/* ---- changes that watchers must receive ---- */

/* A change to a key, as recorded by the first member to apply it. */
struct sim_change {
    struct slice key;
    struct kv_revision mod;
    bool is_delete;
    uint64_t checksum; /* kv_record_checksum */
};

struct sim_changes {
    struct sim_change *all; /* in order */
    size_t count;
    size_t capacity;
    int64_t revision;         /* all changes up to this revision are included */
    int64_t compact_revision; /* the highest that any member applied */
};

const struct sim_changes *sim_check_changes(const struct sim *sim);

/* Allows the next failover to lose the entries after `kept_index`. By default it may lose none. */
void sim_check_may_lose(struct sim *sim, uint64_t kept_index);

/* Returns the highest index that any member of the newest cluster has applied. */
uint64_t sim_check_applied(const struct sim *sim);

#endif
