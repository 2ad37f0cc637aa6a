#include "tests/sim/run.h"

#include <ftw.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "base/number.h"
#include "server/cluster/forming.h"
#include "server/node/inspect.h"
#include "tests/sim/auth_workload.h"
#include "tests/sim/backup.h"
#include "tests/sim/check.h"
#include "tests/sim/exempt.h"
#include "tests/sim/failover.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/fake_witness.h"
#include "tests/sim/history.h"
#include "tests/sim/lease_clients.h"
#include "tests/sim/majority.h"
#include "tests/sim/operator/random.h"
#include "tests/sim/release.h"
#include "tests/sim/watchers.h"
#include "tests/sim/workload.h"

enum {
    STEP_US = 100000,
    WARM_UP_US = 3000000,
    CONVERGE_US = 60000000, /* time to converge after the last fault */
    END_US = 20000000,
    OPS_AFTER_FAULTS = 20,
    VALUE_BYTES_MAX = 20000,
    SMALL_RESPONSES_BYTES = 2 << 20,
    WATCHERS = 6,
    STANDBYS = 3,
    REGION_ONE_IN = 8, /* one run in this many has a second region */
    TIMED_ONE_IN = 4,  /* one run in this many has its drawn timing from the start */
    KEPT_ONE_IN = 4,   /* and one in this many keeps its faults outside the majority */
    WAIT_FSYNCS = 100, /* added to each wait */
    CALL_FSYNCS = 6,   /* added to the clients' timeout */
    ROLLBACK_SECONDS_MIN = 20,
    MAJORITY_SEGMENT_BYTES = 1 << 20, /* filling real ones with zeros would double the CPU time */
    CALM_THINK_MS = 100,              /* at least, before and after the fault phase */
    QUIET_THINK_MS = 1000,
};

struct run {
    const struct run_options *options;
    struct sim *sim;
    struct workload *clients;            /* NULL: none */
    struct watchers *watchers;           /* NULL: none */
    struct backup *backup;               /* NULL: none */
    struct auth_workload *auth_workload; /* NULL: authentication stays disabled */
    struct region *region;               /* NULL: no second region */
    uint64_t op_count;                   /* final count, once the clients have stopped */
    uint64_t watch_event_count;
    struct sim_nemesis *nemesis;
    struct sim_plan plan;
    struct timing timing;  /* all zero until it is in effect */
    bool keeps_faults;     /* those outside the majority outlast the fault phase */
    uint64_t healed_index; /* applied when that phase ended */
    struct tally tally;
};

static void start_all(struct run *r)
{
    struct prng rng = sim_rng(r->sim, SIM_RNG_CLOCK, 0, 1);
    /* Padding compresses to nothing, so some members still have to send it as it is. */
    for (uint32_t i = 0; i < r->sim->host_count; i++)
        r->sim->hosts[i].compress_bytes_max = prng_below(&rng, 2) ? 256 << 10 : 0;
    for (uint32_t i = 0; i < r->options->node_count; i++) /* spare hosts are not started */
        sim_host_start_later(&r->sim->hosts[i], prng_below(&rng, 300000));
    /* Padded responses then have to wait for each other (L3). */
    for (uint32_t i = 0; i < r->options->node_count; i++)
        r->sim->hosts[i].responses_bytes_max = prng_below(&rng, 2) ? SMALL_RESPONSES_BYTES : 0;
}

/* Runs until the condition holds. Returns false on a checker failure or a timeout. */
static bool wait_until(struct run *r, bool (*condition)(struct run *r), uint64_t for_us)
{
    uint64_t end_us = r->sim->now_us + for_us + WAIT_FSYNCS * (uint64_t)r->timing.fsync_us_max;
    while (!r->sim->has_failed && !condition(r) && r->sim->now_us < end_us) {
        region_turn(r->region);
        sim_run_until(r->sim, r->sim->now_us + STEP_US);
    }
    return !r->sim->has_failed && condition(r);
}

/* Returns true if the member was removed but has not exited yet. A member that no peer ever reached
 * is exempt, because it cannot learn of its removal. So is a blank one, which waits for another
 * ID. */
static bool has_left(const struct sim_host *h)
{
    const struct node_debug_state *node = sim_host_inspect(h);
    return h->is_used && h->member_id != 0 && sim_check_was_removed(h->sim, h->member_id) &&
           !(node && (node->membership->member_count == 0 || node_is_blank(node->node)));
}

/* Describes why the host is not healthy. Returns NULL if it serves and knows the leader, or is not
 * expected to. */
static const char *host_problem(const struct sim_host *h)
{
    const struct node_debug_state *node = sim_host_inspect(h);
    if (has_left(h))
        return "was removed but is still running";
    if (!sim_host_must_serve(h))
        return NULL;
    if (!node || !node->is_serving)
        return "is not serving";
    if (node->state->feature_level < machine_level_max())
        return "is at an old feature level";
    const struct membership_member *self = membership_by_id(node->membership, node->member_id);
    if (self && self->auto_promote != AUTO_PROMOTE_NO)
        return "has not been promoted to voter";
    return node->status.leader == 0 ? "has no leader" : NULL;
}

static bool is_serving(struct run *r)
{
    for (uint32_t i = 0; i < r->sim->options.node_count; i++) {
        if (host_problem(&r->sim->hosts[i]))
            return false;
    }
    return true;
}

static void report_host_problems(struct run *r)
{
    for (uint32_t i = 0; i < r->sim->options.node_count; i++) {
        const char *why = host_problem(&r->sim->hosts[i]);
        if (why)
            sim_fail(r->sim, "liveness: %s %s, %d s after the last fault", r->sim->hosts[i].name,
                     why, CONVERGE_US / 1000000);
    }
}

static bool is_drained(struct run *r)
{
    return (!r->clients || workload_is_drained(r->clients)) &&
           (!r->backup || backup_is_drained(r->backup)) &&
           (!r->auth_workload || auth_workload_is_drained(r->auth_workload));
}

static bool has_no_lease(struct run *r)
{
    return lease_clients_have_no_leases(r->sim->lease_clients);
}

static bool is_archived(struct run *r)
{
    return fake_repository_is_caught_up(r->sim);
}

static bool is_witness_idle(struct run *r)
{
    return fake_witness_is_idle(r->sim->fake_witness);
}

static bool is_followed(struct run *r)
{
    return region_is_caught_up(r->sim);
}

static bool is_equal(struct run *r)
{
    return sim_check_has_converged(r->sim);
}

static bool is_repaired(struct run *r)
{
    return sim_check_is_repaired(r->sim);
}

static bool is_ended(struct run *r)
{
    for (uint32_t i = 0; i < r->sim->host_count; i++) {
        if (r->sim->hosts[i].is_node && r->sim->hosts[i].proc)
            return false;
    }
    return true;
}

/* ---- clients ---- */

static uint32_t calm_think_ms(const struct run *r)
{
    return (uint32_t)max_u64(r->options->think_ms, CALM_THINK_MS);
}

static void clients_open(struct run *r)
{
    const struct run_options *o = r->options;
    struct sim *sim = r->sim;
    struct io_addr endpoints[SIM_NODES_MAX];
    for (uint32_t i = 0; i < sim->options.node_count; i++)
        endpoints[i] = sim->hosts[i].client_addr;
    struct workload_options options = workload_options_default();
    options.io = sim_host_io(&sim->hosts[sim->options.node_count]);
    options.endpoints = endpoints;
    options.endpoint_count = sim->options.node_count;
    options.seed = o->seed;
    options.process_count = o->client_count;
    options.think_max_ms = calm_think_ms(r);
    options.token = sim->token;
    struct prng rng = sim_rng(sim, SIM_RNG_LOAD, 0, 0);
    if (prng_below(&rng, 4) == 0)
        options.value_bytes = (uint32_t)prng_below(&rng, VALUE_BYTES_MAX);
    if (o->client_count == 0)
        return;
    r->clients = workload_open(&options);
    ASSERT(r->clients);
    workload_start(r->clients);
    r->watchers = watchers_open(sim, WATCHERS);
    struct prng backups = sim_rng(sim, SIM_RNG_BACKUP, 0, 1);
    if (prng_below(&backups, 2) == 0)
        r->backup = backup_open(sim, endpoints, sim->options.node_count);
    struct prng users = sim_rng(sim, SIM_RNG_USERS, 0, 0);
    if (prng_below(&users, 3) == 0)
        r->auth_workload = auth_workload_open(sim);
}

static void clients_pace(struct run *r, uint32_t think_ms)
{
    uint32_t timeout_ms = workload_options_default().call_timeout_ms;
    if (r->clients)
        workload_set_pace(r->clients, think_ms,
                          timeout_ms + CALL_FSYNCS * r->timing.fsync_us_max / 1000);
}

static void clients_slow_down(struct run *r)
{
    clients_pace(r, QUIET_THINK_MS + 2 * r->timing.fsync_us_max / 1000);
}

static uint64_t ops_done(const struct run *r)
{
    return r->clients ? workload_counters(r->clients)->ok : 0;
}

static void on_clients_closed(void *owner)
{
    ((struct run *)owner)->clients = NULL;
}

static void on_watchers_closed(void *owner)
{
    ((struct run *)owner)->watchers = NULL;
}

static void on_backup_closed(void *owner)
{
    ((struct run *)owner)->backup = NULL;
}

static void on_auth_workload_closed(void *owner)
{
    ((struct run *)owner)->auth_workload = NULL;
}

static bool are_clients_closed(struct run *r)
{
    return !r->clients && !r->watchers && !r->backup && !r->auth_workload;
}

static bool are_watchers_caught_up(struct run *r)
{
    return !r->watchers || watchers_are_caught_up(r->watchers);
}

static void clients_check(struct run *r)
{
    if (!r->clients)
        return;
    sim_check_history(r->sim, workload_history(r->clients));
    if (workload_counters(r->clients)->malformed > 0)
        sim_fail(r->sim, "clients: could not decode a response");
    if (workload_counters(r->clients)->crowded_out > 0)
        sim_fail(r->sim, "L3: a request was refused because of other requests");
}

/* Writes the history, even for a failed run, in which some operations are incomplete. */
static void history_save(struct run *r)
{
    const char *path = r->options->history_path;
    if (!path || !r->clients)
        return;
    FILE *to = fopen(path, "w");
    bool is_written =
        to && history_write_edn(workload_history(r->clients), workload_classes(r->clients), to);
    if ((to && fclose(to) != 0) || !is_written)
        fprintf(stderr, "could not write the history to %s\n", path);
}

static void clients_stop(struct run *r)
{
    if (r->clients)
        workload_stop(r->clients);
    if (r->backup)
        backup_stop(r->backup);
    if (r->auth_workload)
        auth_workload_stop(r->auth_workload);
    lease_clients_stop(r->sim->lease_clients);
}

/* Checks the history and closes the clients. The members need not be running. */
static void clients_end(struct run *r)
{
    r->op_count = ops_done(r);
    r->watch_event_count = r->watchers ? watchers_events(r->watchers) : 0;
    if (!r->sim->has_failed)
        clients_check(r);
    history_save(r);
    if (r->sim->has_failed || !r->clients)
        return;
    workload_close(r->clients, on_clients_closed, r);
    watchers_close(r->watchers, on_watchers_closed, r);
    if (r->backup)
        backup_close(r->backup, on_backup_closed, r);
    if (r->auth_workload)
        auth_workload_close(r->auth_workload, on_auth_workload_closed, r);
    if (!wait_until(r, are_clients_closed, END_US))
        sim_fail(r->sim, "the clients did not close");
}

/* ---- phases ---- */

static void timing_begin(struct run *r)
{
    r->timing = timing_of(r->sim);
    timing_apply(r->sim, &r->timing);
    clients_pace(r, calm_think_ms(r));
}

/* Must precede the members' start. Only a few snapshot chunks are sent per round trip, so distant
 * members need them at full size. */
static void limits_fit_timing(struct run *r)
{
    for (uint32_t i = 0; i < r->sim->options.node_count; i++) {
        r->sim->hosts[i].snapshot_chunk_bytes = daemon_sizes_default().snapshot_chunk_bytes;
        if (timing_has_slow_disks(&r->timing))
            sim_host_use_real_limits(&r->sim->hosts[i]);
    }
}

/* The archiver takes a minute to notice a rollback, which would dominate the cost of a short run.
 */
static void archive_roll_back(struct run *r)
{
    if (r->options->seconds >= ROLLBACK_SECONDS_MIN || r->options->checks_majority)
        fake_repository_roll_back(r->sim->fake_repository);
}

static void phase_faults(struct run *r)
{
    clients_pace(r, r->options->think_ms);
    r->nemesis = sim_nemesis_new(r->sim, &r->plan);
    fake_witness_set_faults(r->sim->fake_witness, true);
    uint64_t end_us = r->sim->now_us + (uint64_t)r->options->seconds * 1000000;
    if (r->keeps_faults)
        end_us -= STEP_US; /* by then, the plan would have ended them all */
    uint64_t middle_us = r->sim->now_us + (uint64_t)r->options->seconds * 500000;
    uint64_t steps = r->options->steps;
    while (!r->sim->has_failed && r->sim->now_us < end_us &&
           (steps == 0 || r->sim->event_count < steps)) {
        bool was_before = r->sim->now_us < middle_us;
        sim_run_until(r->sim, r->sim->now_us + STEP_US);
        region_turn(r->region);
        fake_witness_want(r->sim->fake_witness);
        fake_repository_merge(r->sim->fake_repository);
        if (was_before && r->sim->now_us >= middle_us)
            archive_roll_back(r);
    }
}

static void faults_end(struct run *r)
{
    if (!r->sim->has_failed)
        sim_nemesis_heal(r->nemesis);
    fake_repository_heal(r->sim->fake_repository);
    fake_witness_set_faults(r->sim->fake_witness, false);
    region_heal(r->region);
}

/* Tiny limits may give a member less throughput than the clients use, so these slow down halfway.
 * At the lowest rate, a large snapshot takes most of a minute. Production sizes get no such help.
 */
static bool wait_for_recovery(struct run *r, bool (*condition)(struct run *r))
{
    const struct sim_options *o = &r->sim->options;
    if (o->uses_defaults)
        return wait_until(r, condition, CONVERGE_US);
    if (wait_until(r, condition, CONVERGE_US / 2) || r->sim->has_failed)
        return !r->sim->has_failed;
    exempt_count(EXEMPT_LOAD_REDUCED);
    clients_slow_down(r);
    return wait_until(r, condition, o->is_snapshot_slow ? CONVERGE_US : CONVERGE_US / 2);
}

static bool is_caught_up(struct run *r)
{
    for (uint32_t i = 0; i < r->sim->options.node_count; i++) {
        const struct sim_host *h = &r->sim->hosts[i];
        const struct node_debug_state *node = sim_host_inspect(h);
        if (sim_host_must_serve(h) && (!node || node->state->applied.index < r->healed_index))
            return false;
    }
    return true;
}

/* Returns false if the cluster does not recover once all faults have ended, which fails the run. */
static bool settle(struct run *r)
{
    faults_end(r);
    clients_pace(r, calm_think_ms(r));
    if (!wait_for_recovery(r, is_serving))
        report_host_problems(r);
    /* The second round covers what was written during the first. */
    for (int round = 0; round < 2 && !r->sim->has_failed; round++) {
        r->healed_index = sim_check_applied(r->sim);
        if (!wait_for_recovery(r, is_caught_up))
            sim_fail(r->sim, "liveness: a member did not catch up after the last fault");
    }
    return !r->sim->has_failed;
}

/* Checks L1 (majority.h). The clients slow down, since this phase may last minutes. */
static void phase_majority(struct run *r)
{
    if (!r->keeps_faults && !settle(r))
        return;
    timing_begin(r);
    clients_slow_down(r);
    majority_check(&(struct majority_options){ .sim = r->sim,
                                               .timing = &r->timing,
                                               .nemesis = r->keeps_faults ? r->nemesis : NULL,
                                               .region = r->region,
                                               .tally = &r->tally });
}

static void phase_liveness(struct run *r)
{
    struct sim *sim = r->sim;
    if (!settle(r))
        return;
    for (const struct sim_host *h = sim->hosts; h < sim->hosts + sim->options.node_count; h++)
        if (h->is_used && !sim_host_must_serve(h))
            exempt_count(EXEMPT_MEMBER_EXCUSED);
    uint64_t applied = sim_check_applied(sim);
    uint64_t ops = ops_done(r);
    uint64_t end_us = sim->now_us + CONVERGE_US + WAIT_FSYNCS * (uint64_t)r->timing.fsync_us_max;
    while (!sim->has_failed && sim->now_us < end_us && r->clients &&
           (sim_check_applied(sim) == applied || ops_done(r) < ops + OPS_AFTER_FAULTS))
        sim_run_until(sim, sim->now_us + STEP_US);
    if (r->clients && ops_done(r) < ops + OPS_AFTER_FAULTS)
        sim_fail(sim, "liveness: nothing was committed for clients, %d s after the last fault",
                 CONVERGE_US / 1000000);
    if (!wait_until(r, is_witness_idle, CONVERGE_US))
        sim_fail(sim, "liveness: the witness is missing, or the leader still depends on it");
    clients_stop(r);
    if (!wait_until(r, has_no_lease, CONVERGE_US))
        sim_fail(sim, "liveness: leases have not expired %d s after the last renewal",
                 CONVERGE_US / 1000000);
    if (!wait_until(r, is_drained, CONVERGE_US))
        sim_fail(sim, "liveness: client requests did not complete");
    if (!wait_until(r, is_equal, CONVERGE_US))
        sim_fail(sim, "liveness: the members did not converge");
    if (!wait_until(r, are_watchers_caught_up, CONVERGE_US))
        sim_fail(sim, "liveness: a watcher did not receive all events");
    archive_roll_back(r);
    if (!wait_until(r, is_archived, 2 * CONVERGE_US))
        sim_fail(sim, "liveness: the archive did not catch up");
    if (!wait_until(r, is_followed, CONVERGE_US))
        sim_fail(sim, "liveness: a standby did not catch up with the archive");
    if (!wait_until(r, is_repaired, CONVERGE_US))
        sim_fail(sim, "liveness: a damaged store was not repaired");
    if (!sim->has_failed)
        sim_check_stores(sim);
}

/* Fails over to the second region. An unplanned failover starts right after the fault phase; a
 * switchover starts once both regions have caught up. */
static void phase_failover(struct run *r, enum failover_kind how)
{
    if (how != FAILOVER_SWITCH) {
        exempt_count(EXEMPT_LIVENESS_FAILOVER);
        faults_end(r);
        failover_begin(r->sim, how);
        clients_stop(r);
        if (!wait_until(r, is_drained, CONVERGE_US))
            sim_fail(r->sim, "failover: client requests did not complete");
    }
    clients_end(r);
    if (!r->sim->has_failed)
        failover_run(r->sim, r->region, how);
    if (!r->sim->has_failed)
        sim_check_stores(r->sim);
}

static void phase_archive(struct run *r)
{
    fake_repository_merge(r->sim->fake_repository);
    if (!r->sim->has_failed)
        fake_repository_check(r->sim);
}

/* Shuts the cluster down. As under a real supervisor, a member that has just died is not
 * restarted. */
static void phase_end(struct run *r)
{
    r->sim->is_ending = true;
    for (uint32_t i = 0; i < r->sim->host_count; i++)
        if (r->sim->hosts[i].is_node)
            sim_host_terminate(&r->sim->hosts[i]);
    if (!wait_until(r, is_ended, END_US))
        sim_fail(r->sim, "not all members exited after SIGTERM");
}

void run_plan(const struct run_options *o, struct sim_plan *ret_plan)
{
    uint64_t from_us = SIM_START_US + WARM_UP_US;
    sim_plan_make(ret_plan, o->profile, o->fault_percent, o->seed, o->node_count, from_us,
                  from_us + (uint64_t)o->seconds * 1000000);
    for (uint32_t i = 0; i < o->left_out_count; i++) {
        if (o->left_out[i] < ret_plan->count)
            ret_plan->faults[o->left_out[i]].is_left_out = true;
    }
}

static void scratch_name(char *to, pid_t pid)
{
    const char *dir = access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp";
    snprintf(to, SIM_PATH_BYTES, "%s/holdfast-sim-%d", dir, (int)pid);
}

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    IGNORE(st == NULL || type < 0 || ftw == NULL, "everything is removed");
    return remove(path);
}

void run_scratch_remove(pid_t pid)
{
    char scratch[SIM_PATH_BYTES];
    scratch_name(scratch, pid);
    IGNORE(nftw(scratch, remove_one, 16, FTW_DEPTH | FTW_PHYS), "the directory may not exist");
}

void run_scratch_enter(void)
{
    char scratch[SIM_PATH_BYTES];
    run_scratch_remove(getpid());
    scratch_name(scratch, getpid());
    ASSERT(mkdir(scratch, 0700) == 0 && chdir(scratch) == 0);
}

void __lsan_do_leak_check(void) __attribute__((weak));

_Noreturn void run_child_exit(int code)
{
    fflush(NULL);
    if (code == 0 && __lsan_do_leak_check)
        __lsan_do_leak_check();
    _exit(code);
}

/* Returns the number of standbys. Few runs have a second region, because it makes them slower. */
static uint32_t standbys_of(uint64_t seed)
{
    struct prng rng = prng_seeded(checksum_u64(seed, SIM_RNG_REGION));
    return prng_below(&rng, REGION_ONE_IN) == 0 ? STANDBYS : 0;
}

static void open_sim(struct run *r)
{
    const struct run_options *o = r->options;
    uint32_t spare = o->profile->spare_count;
    if (o->node_count + spare > SIM_NODES_MAX)
        spare = SIM_NODES_MAX - o->node_count;
    struct prng rng = prng_seeded(checksum_u64(o->seed, SIM_RNG_CLUSTER));
    run_scratch_enter();
    r->sim = sim_new(&(struct sim_options){
        .seed = o->seed,
        .node_count = o->node_count + spare,
        .spare_count = spare,
        .log_entries = o->profile->log_entries,
        .is_snapshot_slow = o->profile->is_snapshot_slow,
        .client_host_count = 1,
        .standby_count = standbys_of(o->seed),
        .follows_members = standbys_of(o->seed) > 0 && prng_below(&rng, 2) == 0,
        .is_wan = o->profile->is_wan,
        .clock_drift_ppm = o->profile->drift_ppm,
        .may_archive = true,
        .scrubs = true,
        .segment_bytes = o->checks_majority ? MAJORITY_SEGMENT_BYTES : 0,
        .uses_defaults = o->checks_majority,
        .has_witness = o->profile->has_witness,
        .is_traced = o->is_traced,
        .is_logged = o->is_logged,
        .scratch = ".",
    });
    fake_repository_traits_draw(r->sim->fake_repository);
    /* A new cluster of the next release has to raise its feature level first. */
    sim_release_set(r->sim, prng_below(&rng, 2) == 0);
    r->sim->lease_clients = lease_clients_new(r->sim);
    if (o->profile->has_lease_keys)
        lease_clients_attach_keys(r->sim->lease_clients);
    r->region = region_new(r->sim);
    run_plan(o, &r->plan);
    if (o->prints_plan)
        sim_plan_print(&r->plan, stdout);
}

struct run_result run(const struct run_options *options)
{
    if (options->profile->has_operator)
        return random_operator_run(options);
    struct run r = { .options = options };
    open_sim(&r);
    start_all(&r);
    clients_open(&r);
    struct prng rng = sim_rng(r.sim, SIM_RNG_TIMING, 0, 1);
    if (prng_below(&rng, TIMED_ONE_IN) == 0 && !r.region) {
        timing_begin(&r);
        limits_fit_timing(&r);
    }
    r.keeps_faults = options->checks_majority && prng_below(&rng, KEPT_ONE_IN) == 0;
    sim_run_until(r.sim, r.sim->now_us + WARM_UP_US);
    phase_faults(&r);
    enum failover_kind how = failover_kind_of(r.sim);
    if (how > FAILOVER_SWITCH && options->checks_majority)
        how = FAILOVER_SWITCH; /* the others would leave no majority to check */
    if (how > FAILOVER_SWITCH && exempt_if(!failover_has_data(r.sim), EXEMPT_FAILOVER_NO_DATA))
        how = FAILOVER_NONE;
    if (!r.sim->has_failed && options->checks_majority)
        phase_majority(&r);
    if (!r.sim->has_failed && how <= FAILOVER_SWITCH)
        phase_liveness(&r);
    if (!r.sim->has_failed && how != FAILOVER_NONE)
        phase_failover(&r, how);
    if (!r.sim->has_failed)
        phase_archive(&r);
    if (!r.sim->has_failed)
        phase_end(&r);
    if (r.clients)
        clients_end(&r);
    struct run_result result = {
        .is_good = !r.sim->has_failed,
        .hash = r.sim->trace.hash,
        .op_count = r.op_count,
        .watch_event_count = r.watch_event_count,
        .event_count = r.sim->event_count,
        .virtual_us = r.sim->now_us,
        .applied_count = sim_check_applied(r.sim),
        .fault_count = r.plan.count,
        .tally = r.tally,
    };
    /* A failed simulation is not torn down; it ends with the process. */
    if (result.is_good) {
        sim_nemesis_free(r.nemesis);
        region_free(r.region);
        sim_free(r.sim);
    }
    run_scratch_remove(getpid());
    return result;
}
