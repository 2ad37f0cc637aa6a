/* scenario.h: scripted simulator runs (docs/internals/etcd-bugs.md), with assertions at each step.
 *
 * Each scenario runs with SCENARIO_SEEDS seeds, which vary its timing. Every run has its own
 * process. */
#ifndef TESTS_SIM_SCENARIO_H
#define TESTS_SIM_SCENARIO_H

#include "server/members/membership_change.h"
#include "tests/sim/scenario_run.h"

enum { SCENARIO_SEEDS = 20, HEALING_INITIAL_MEMBERS = 3 };

struct scenario {
    const char *name;  /* NULL terminates a table */
    const char *about; /* the property under test */
    void (*run)(struct scenario_run *s);
    uint32_t node_count; /* 0: 3 */
};

extern const struct scenario scenarios_of_compression[];
extern const struct scenario scenarios_of_writes[];
extern const struct scenario scenarios_of_reads[];
extern const struct scenario scenarios_of_round_trips[];
extern const struct scenario scenarios_of_elections[];
extern const struct scenario scenarios_of_placement[];
extern const struct scenario scenarios_of_disks[];
extern const struct scenario scenarios_of_slow_disks[];
extern const struct scenario scenarios_of_stale_disks[];
extern const struct scenario scenarios_of_damage[];
extern const struct scenario scenarios_of_storage[];
extern const struct scenario scenarios_of_members[];
extern const struct scenario scenarios_of_spares[];
extern const struct scenario scenarios_of_watches[];
extern const struct scenario scenarios_of_alarms[];
extern const struct scenario scenarios_of_health[];
extern const struct scenario scenarios_of_fences[];
extern const struct scenario scenarios_of_locks[];
extern const struct scenario scenarios_of_leases[];
extern const struct scenario scenarios_of_users[];
extern const struct scenario scenarios_of_root_user[];
extern const struct scenario scenarios_of_upgrades[];
extern const struct scenario scenarios_of_incidents[];
extern const struct scenario scenarios_of_budgets[];
extern const struct scenario scenarios_of_archiving[];            /* with an archive */
extern const struct scenario scenarios_of_archived_round_trips[]; /* likewise */
extern const struct scenario scenarios_of_standbys[];             /* with an archive */
extern const struct scenario scenarios_of_integrity[];            /* likewise */
extern const struct scenario scenarios_of_forcing[];              /* likewise */
extern const struct scenario scenarios_of_regions[];   /* with an archive and a second region */
extern const struct scenario scenarios_of_streaming[]; /* whose standbys stream from the members */
extern const struct scenario scenarios_of_groups[];    /* whose standbys have different data */
extern const struct scenario scenarios_of_switchovers[]; /* like scenarios_of_regions */
extern const struct scenario scenarios_of_gaps[];        /* likewise */
extern const struct scenario scenarios_of_returns[];     /* likewise */
extern const struct scenario scenarios_of_aborts[];      /* like scenarios_of_streaming */
extern const struct scenario scenarios_of_rebuilds[];    /* likewise */
extern const struct scenario scenarios_of_blank_disks[]; /* with an archive */
extern const struct scenario scenarios_of_histories[];   /* with a single initial member */
extern const struct scenario scenarios_of_healing[];     /* with HEALING_INITIAL_MEMBERS */
extern const struct scenario scenarios_of_moves[];       /* likewise */
extern const struct scenario scenarios_of_operators[];   /* with an archive (operator/world.h) */
extern const struct scenario scenarios_of_restores[];    /* likewise */

/* Submits a membership change directly to a node, and waits for the outcome. */
enum etcd_error scenario_change(struct scenario_run *s, uint32_t node, struct member_change what);
enum etcd_error scenario_change_both(struct scenario_run *s, uint32_t node,
                                     struct member_change what, struct member_change also);
extern const struct scenario scenarios_of_sites[];            /* with a witness */
extern const struct scenario scenarios_of_site_health[];      /* likewise */
extern const struct scenario scenarios_of_site_round_trips[]; /* likewise */

/* Adds the users root and guest, and enables authentication. */
void scenario_enable_auth(struct scenario_run *s);
/* Logs in as root or guest, and uses the token for all further calls. */
void scenario_login(struct scenario_run *s, uint32_t node, bool as_root);

/* Arguments: "all", "list" or a name, then optionally one seed, --trace, --log. Returns an exit
 *            code. */
int scenario_main(int argc, char **argv);

#endif
