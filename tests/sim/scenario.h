/* scenario.h: scripted simulator runs (docs/internals/etcd-bugs.md), with assertions at each step.
 *
 * Each scenario runs with SCENARIO_SEEDS seeds, which vary its timing. Every run has its own
 * process. */
#ifndef TESTS_SIM_SCENARIO_H
#define TESTS_SIM_SCENARIO_H

#include "state/members/membership_change.h"
#include "tests/sim/scenario_run.h"

enum { SCENARIO_SEEDS = 20, HEALING_INITIAL_MEMBERS = 3 };

enum scenario_backup {
    NO_ARCHIVE,
    ARCHIVE_ONLY,
    ARCHIVE_STANDBYS,   /* a second region follows the archive */
    STREAMING_STANDBYS, /* it also streams from the members */
};

struct scenario {
    const char *name;  /* NULL terminates a table */
    const char *about; /* the property under test */
    void (*run)(struct scenario_run *s);
    uint32_t nodes;
    uint32_t spares; /* those of the nodes that are not initial members */
    enum scenario_backup backup;
    bool has_witness;
    bool is_long; /* it runs only with the first seed of a range */
};

extern const struct scenario scenarios_of_alarms[];
extern const struct scenario scenarios_of_archiving[];
extern const struct scenario scenarios_of_budgets[];
extern const struct scenario scenarios_of_compression[];
extern const struct scenario scenarios_of_damage[];
extern const struct scenario scenarios_of_disks[];
extern const struct scenario scenarios_of_downloads[];
extern const struct scenario scenarios_of_elections[];
extern const struct scenario scenarios_of_fences[];
extern const struct scenario scenarios_of_forcing[];
extern const struct scenario scenarios_of_gaps[];
extern const struct scenario scenarios_of_groups[];
extern const struct scenario scenarios_of_healing[];
extern const struct scenario scenarios_of_health[];
extern const struct scenario scenarios_of_histories[];
extern const struct scenario scenarios_of_incidents[];
extern const struct scenario scenarios_of_integrity[];
extern const struct scenario scenarios_of_leases[];
extern const struct scenario scenarios_of_locks[];
extern const struct scenario scenarios_of_long_lived[];
extern const struct scenario scenarios_of_members[];
extern const struct scenario scenarios_of_moves[];
extern const struct scenario scenarios_of_operators[];
extern const struct scenario scenarios_of_placement[];
extern const struct scenario scenarios_of_quotas[];
extern const struct scenario scenarios_of_reads[];
extern const struct scenario scenarios_of_redirects[];
extern const struct scenario scenarios_of_regions[];
extern const struct scenario scenarios_of_removals[];
extern const struct scenario scenarios_of_restores[];
extern const struct scenario scenarios_of_forks[];
extern const struct scenario scenarios_of_returns[];
extern const struct scenario scenarios_of_root_user[];
extern const struct scenario scenarios_of_round_trips[];
extern const struct scenario scenarios_of_sites[];
extern const struct scenario scenarios_of_slow_disks[];
extern const struct scenario scenarios_of_spares[];
extern const struct scenario scenarios_of_stale_disks[];
extern const struct scenario scenarios_of_standbys[];
extern const struct scenario scenarios_of_storage[];
extern const struct scenario scenarios_of_switchovers[];
extern const struct scenario scenarios_of_turns[];
extern const struct scenario scenarios_of_upgrades[];
extern const struct scenario scenarios_of_users[];
extern const struct scenario scenarios_of_watches[];
extern const struct scenario scenarios_of_writes[];
extern const struct scenario scenarios_of_years[];
extern const struct scenario scenarios_of_disasters[];
extern const struct scenario scenarios_of_promotions[];

/* Submits a membership change directly to a node, and waits for the outcome. */
enum etcd_error scenario_change(struct scenario_run *s, uint32_t node, struct member_change what);
enum etcd_error scenario_change_both(struct scenario_run *s, uint32_t node,
                                     struct member_change what, struct member_change also);

/* Adds the users root and guest, and enables authentication. */
void scenario_enable_auth(struct scenario_run *s);
/* Logs in as root or guest, and uses the token for all further calls. */
void scenario_login(struct scenario_run *s, uint32_t node, bool as_root);

/* Arguments: "all", "list" or a name, then optionally SEED or FIRST-LAST, --trace, --log. Returns
 * an exit code. */
int scenario_main(int argc, char **argv);

#endif
