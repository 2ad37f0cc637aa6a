/* check.h: checks what must hold for all nodes together, whatever happened, after each turn.
 *
 * The world keeps the log of everything that any node ever applied, and compares the nodes with it.
 * There is one leader per term (Raft figure 3, election safety). The entry applied at an index is
 * the same everywhere and leaves the same state (log matching, state machine safety, I5). A new
 * leader has all of the log (leader completeness), so no acknowledged write is lost. Commit and
 * applied indexes and the revision only grow within a life. What a member has promised others
 * survives its life (check_promise.h). Elections and commits have the majorities that they need
 * (check_quorum.c). No member authorises with outdated users after a start (check_auth.c). */
#ifndef TESTS_SIM_CHECK_H
#define TESTS_SIM_CHECK_H

#include "raft/types.h"
#include "storage/memory/record.h"
#include "tests/sim/sim.h"

struct sim_check *sim_check_new(struct sim *sim);
void sim_check_free(struct sim_check *check);

/* The members according to the newest applied entry; none: nothing was seen yet. */
const struct raft_config *sim_check_config(const struct sim *sim);
bool sim_check_is_member(const struct sim *sim, uint64_t id);
bool sim_check_was_removed(const struct sim *sim, uint64_t id);

void sim_check_on_start(struct sim_host *h);
void sim_check_turn(struct sim_host *h);
void sim_check_on_end(struct sim_host *h);

/* Since when the newest cluster has an entry that this node lacks; UINT64_MAX: the node has others.
 */
struct node_window;
uint64_t sim_check_lag_us(const struct sim *sim, const struct node_window *node);

/* All running members are at the same index, with one leader. */
bool sim_check_has_converged(const struct sim *sim);

/* For damage of a store that nobody has noticed yet: reads all of each store now. */
void sim_check_find_damage(struct sim *sim);

/* Called after sim_check_find_damage: every record of each store and its memtables, old revisions
 * included, is the same. */
void sim_check_stores(struct sim *sim);

/* ---- what watches must show ---- */

/* A change of a key, as the first member that applied it recorded it. */
struct sim_change {
    struct slice key;
    struct kv_revision mod;
    bool is_delete;
    uint64_t sum; /* kv_record_sum */
};

struct sim_changes {
    struct sim_change *all; /* in order */
    size_t count;
    size_t capacity;
    int64_t revision;         /* all changes up to this revision are included */
    int64_t compact_revision; /* the highest that any member applied */
};

const struct sim_changes *sim_check_changes(const struct sim *sim);

/* The next cluster that takes over from the present one need not have what is behind this entry.
 * Without this call it has to have everything. */
void sim_check_may_lose(struct sim *sim, uint64_t kept_index);

/* The number of entries that any member of the newest cluster has applied. */
uint64_t sim_check_applied(const struct sim *sim);

#endif
