/* world.h: three sites that share a repository, with their clients, and what an operator can do to
 * them. Site 0 bootstraps the cluster, and the others begin as its standbys.
 *
 * Every operation tells the oracle what it has done, and checks what it was told. As in
 * scenario_run.h, operations advance virtual time, and do nothing of consequence after a failure.
 * The checkers of check.h are off, because they assume an operator who makes no mistakes.
 *
 * Lifetime: world_open .. world_close, within one scenario_run of world_host_count nodes.
 * Thread:   the simulator's. */
#ifndef TESTS_SIM_OPERATOR_WORLD_H
#define TESTS_SIM_OPERATOR_WORLD_H

#include "backup/restore/recovery_target.h"
#include "server/health/health.h"
#include "tests/sim/directory.h"
#include "tests/sim/disk_copy.h"
#include "tests/sim/operator/oracle.h"
#include "tests/sim/operator/restorable.h"
#include "tests/sim/operator/tool.h"
#include "tests/sim/tally.h"

enum { WORLD_SITES = 3, WORLD_PATIENCE_MS = 20000, WORLD_CHECK_INTERVAL_MS = 4000 };

struct world_shape {
    uint32_t sizes[WORLD_SITES];
    bool has_lease;
    bool streams; /* --standby-of names members, rather than the repository */
    /* The last site has the flags of the first, and hence its cluster ID, like a test machine in
     * another network. Both have one host. */
    bool has_twin;
    /* If not 0, all hosts have --if-empty=restore, and this many are initial
     * members. Only the first site has hosts. */
    uint32_t restoring_initial_count;
    uint32_t lookup_ms; /* the latency of DNS during WORLD_SLOW */
    /* The zone and the machine of each of a site's hosts, as a letter; NULL: no such flag. */
    const char *zones;
    const char *machines;
};

/* The flags that an operator edits. They stay until the next edit. */
struct world_flags {
    bool follows; /* --standby-of */
    bool forces;
    uint32_t supersedes;
    struct start_over start_over;
};

enum world_fault {
    WORLD_HEALTHY,
    WORLD_CUT_OFF,
    WORLD_SLOW,
    WORLD_THROTTLED,
    WORLD_HUNG,
    WORLD_LATE_PUTS, /* puts time out, and take effect when the fault ends */
    WORLD_READ_ONLY, /* its credentials allow no puts */
    WORLD_PAUSED,    /* the process is stopped */
    WORLD_FAULT_COUNT
};

struct world_host {
    struct world *world;
    struct sim_host *host;
    uint32_t site;
    struct world_flags flags;
    bool is_enabled; /* its supervisor keeps it running */
    bool has_data;
    uint64_t copy_us; /* earliest time of its next attempt to copy the archive */
    enum world_fault fault;
    uint64_t healthy_us; /* since when it has had no fault; UINT64_MAX: it has one */
    bool
        is_being_promoted; /* a command is running, which continues if the host discards its data */
    bool is_unseen;        /* it has been cut off ever since it was wiped, and was not forced */
    uint64_t delayed_us;   /* until then, calls that began while it was slow may be under way */
    uint64_t wiped_us;
    uint64_t resumed_us;  /* from its last pause */
    uint64_t promoted_us; /* the end of the last command to promote it; UINT64_MAX: it is running */
    uint64_t unblocked_us; /* since when it has been able to roll a switchover back */
    /* While a promotion without --force looks for signs of life: a bit for each standby of its site
     * that it has reached, and that a member has streamed to, ever since the command began. */
    uint32_t streaming_peers;
    /* Its client. */
    uint32_t write;     /* in flight; 0: none */
    uint64_t write_us;  /* when the next one is due */
    uint64_t served_us; /* when one was last answered, or did not have to be */
    uint32_t acked;     /* the last one that this process has acknowledged; 0: none */
};

struct world {
    struct scenario_run *run;
    struct sim *sim;
    struct world_shape shape;
    struct world_host hosts[SIM_NODES_MAX];
    uint32_t host_count;
    uint32_t heads[WORLD_SITES];       /* the newest write that each site's clients know */
    uint64_t unfenced_us[WORLD_SITES]; /* like promoted_us, for `unfence` and `standby switch` */
    uint32_t hidden_from_operator;     /* bit mask of the hosts that commands cannot reach */
    uint64_t window_ms;                /* the longest that `backup prune` has been given */
    bool is_writing;
    struct restorable restorable;
    struct tally tally;
    struct oracle oracle;
};

#define WORLD_EACH(h, w) \
    for (struct world_host *h = (w)->hosts; h < (w)->hosts + (w)->host_count; h++)
#define WORLD_EACH_AT(h, w, at) \
    for (struct world_host *h = world_site(w, at); h < world_site(w, (at) + 1); h++)

/* ---- world.c ---- */

uint32_t world_host_count(const struct world_shape *shape);

/* Returns once the first site is the primary, and the others follow it. */
struct world *world_open(struct scenario_run *run, const struct world_shape *shape);
void world_close(struct world *w);

struct world_host *world_site(struct world *w, uint32_t site);     /* its first host */
const char *world_initial_cluster(struct world *w, uint32_t site); /* valid until the next call */
const struct world_host *world_identity(struct world_host *h);     /* whose name and URL it uses */
bool world_is_standby(const struct world_host *h);

void world_advance(struct world *w, uint64_t for_ms);
/* Waits until the primary has been live for `for_us`. Returns false after `within_ms`. */
bool world_await_primary(struct world *w, uint64_t for_us, uint64_t within_ms);

void world_stop(struct world_host *h, bool is_graceful);
void world_start(struct world_host *h, struct world_flags flags); /* restarts a running one */
void world_wipe(struct world_host *h);                            /* stops it first */
/* Restarts the site's running hosts, and copies the disks of all in between. */
void world_disks_copy(struct world *w, uint32_t site, struct disk_copy ret_copies[SIM_NODES_MAX]);
/* Stops a site of that size, and gives it the copies. Starts the hosts that were running. */
void world_disks_install(struct world *w, uint32_t site, struct disk_copy copies[SIM_NODES_MAX]);
/* Stops the host so that --force-new-cluster applies again. */
void world_force_again(struct world_host *h);
/* Like world_start, after one start with these flags but no repository. */
void world_force_without_archive(struct world_host *h, struct world_flags flags);
void world_fault_set(struct world_host *h, enum world_fault fault);
void world_heal(struct world *w); /* ends all faults and partitions */

/* ---- writers.c: one client per host ---- */

void writers_turn(struct world *w);
void writers_put_untracked(struct world_host *h); /* to a key that the oracle ignores */

/* Reads all writes from a host, and checks them. Returns false if it does not respond. */
bool writers_read(struct world_host *h, struct oracle_state *ret_state);

/* ---- archive.c: the repository, and the commands that write files ---- */

/* The current timeline record, as `backup status` shows it; number 0: none. */
struct timeline_record archive_current(struct world *w);

/* Whether a rollback has let an unrelated cluster take over the repository, and with it the lease
 * of this host's cluster (I13). The host must be running. Reads the repository. */
bool archive_is_lease_taken(const struct world_host *h);

/* Gives a blank host the initial copy of a standby. */
bool archive_copy(struct world_host *h);

/* Wipes the site and restores each of its hosts, without starting them. */
bool archive_restore(struct world *w, uint32_t site, struct recovery_target target);

/* For --if-empty=restore; sim_host.owner is the world_host. */
staged_restore_fn archive_stage;

/* Restores the latest state to a scratch directory. Returns its last write, or 0. */
uint32_t archive_drill(struct world *w);

void archive_prune(struct world *w, uint64_t window_ms);
void archive_roll_back(struct world *w, uint64_t puts); /* undoes this many */

/* ---- commands.c: holdfastctl ---- */

struct promote_flags {
    bool forces;
    bool confirms; /* --old-members-stopped */
    bool without_archive;
    bool keeps_revisions;
    const char *instead_of; /* NULL: none */
};

struct tool_result command_promote(struct world_host *h, struct promote_flags flags,
                                   uint64_t patience_ms);
struct tool_result command_switch(struct world_host *from, struct world_host *to,
                                  uint64_t patience_ms);
struct tool_result command_unfence(struct world_host *h, uint32_t supersedes, uint64_t patience_ms);
struct tool_result command_top(struct world_host *h);
struct tool_result command_disarm(struct world_host *h);
struct tool_result command_lost(struct world *w);

/* ---- recovery.c ---- */

/* Ends all faults, and follows the tools' messages until one cluster serves and archives writes.
 * Then demotes all others, and accounts for every acknowledged write. */
void recovery_finish(struct world *w);

/* ---- orders.c ---- */

/* Fails the run if an abandoned command has an effect that it must not have. Call at every step. */
void orders_check(struct world *w);

/* ---- disaster.c ---- */

/* Assesses the cluster at `site`, as `doctor` does. If that says that the disaster is survivable,
 * inflicts it, and fails the run unless recovery succeeds within the stated loss. Returns whether
 * it has done so. The victims stay down. */
bool disaster_try(struct world *w, uint32_t site, enum health_disaster disaster, struct prng *rng);

/* Makes some of the standbys at `site` unfit for promotion, in one of DISASTER_FLAWS ways. */
enum { DISASTER_FLAWS = 6 };
void disaster_flaw_inject(struct world *w, uint32_t site, uint32_t flaw, bool spares_one);

/* ---- liveness.c ---- */

/* Fails the run if a healthy majority does not serve. Call at every step. */
void liveness_check(struct world *w);

#endif
