#include "tests/sim/failover.h"

#include "lease.pb-c.h"
#include "maintenance.pb-c.h"
#include "operations.pb-c.h"
#include "rpc.pb-c.h"
#include "tests/sim/check.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/scenario_run.h"

enum {
    STEP_MS = 100,
    AGAIN_MS = 2000,     /* between two calls of the operator */
    FAULTS_MS = 10000,   /* that long they go on */
    PATIENCE_MS = 90000, /* after the last fault */
    WRITES = 5,
    LEASE_S = 3600,
    RAISE_LEAST = 999000000, /* revisions: a billion, less all that a run can write */
};

struct takeover_play {
    struct scenario_run scenario_run;
    struct sim *sim;
    struct region *region;
    uint64_t heals_us;
    bool is_healed;
    uint64_t kept_index;   /* the new cluster has to have the log up to here */
    struct raft_pos fence; /* of a planned switch */
    int64_t revision;      /* that the first cluster or the promotion has named */
};

/* ---- time ---- */

static void step(struct takeover_play *t)
{
    if (!t->is_healed && t->sim->now_us >= t->heals_us) {
        t->is_healed = true;
        fake_repository_heal(t->sim->fake_repository);
        region_heal(t->region);
    }
    region_turn(t->region);
    scenario_run_run(&t->scenario_run, STEP_MS);
}

static bool is_too_late(const struct takeover_play *t)
{
    return t->sim->now_us >= t->heals_us + PATIENCE_MS * 1000;
}

static void faults_begin(struct takeover_play *t)
{
    t->heals_us = t->sim->now_us + FAULTS_MS * 1000;
    t->is_healed = false;
    fake_repository_strike(t->sim->fake_repository);
    region_strike(t->region);
}

/* ---- calls ---- */

static uint32_t any_standby(struct takeover_play *t)
{
    const struct sim_options *o = &t->sim->options;
    return o->node_count + (uint32_t)prng_below(&t->scenario_run.chance, o->standby_count);
}

static bool call(struct takeover_play *t, uint32_t node, const char *path,
                 const ProtobufCMessage *message, int64_t *ret_revision)
{
    const struct scenario_run_answer *a = scenario_run_end(
        &t->scenario_run, scenario_run_begin(&t->scenario_run, node, path, message));
    if (a->is_ok)
        *ret_revision = a->revision;
    return a->is_ok;
}

static void standby_call(struct takeover_play *t, uint32_t node, bool promotes, bool keeps,
                         int64_t *revision)
{
    Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    request.promotes = promotes;
    request.keeps_revisions = keeps;
    request.fence_index = t->fence.index;
    request.fence_term = t->fence.term;
    call(t, node, "/holdfastpb.Operations/Standby", &request.base, revision);
}

/* ---- the steps ---- */

/* SIM_DAEMONS_MAX: the second region has no leader. */
static uint32_t leader_there(struct takeover_play *t)
{
    const struct sim_options *o = &t->sim->options;
    for (uint32_t i = o->node_count; i < o->node_count + o->standby_count; i++) {
        const struct node_window *w = sim_host_window(scenario_run_host(&t->scenario_run, i));
        if (w && w->status.role == RAFT_LEADER && membership_by_id(w->membership, w->member_id))
            return i;
    }
    return SIM_DAEMONS_MAX;
}

/* The operator repeats the command until there is a cluster. */
static void promote(struct takeover_play *t, bool keeps)
{
    uint64_t again_us = 0;
    while (!scenario_run_has_failed(&t->scenario_run) && leader_there(t) == SIM_DAEMONS_MAX) {
        scenario_run_expect(&t->scenario_run, !is_too_late(t), "take-over: no cluster is founded");
        if (t->sim->now_us >= again_us) {
            int64_t revision = t->revision;
            standby_call(t, any_standby(t), true, keeps, &revision);
            /* A repeated request may reach the new cluster, which has raised its revision. */
            if (t->fence.index == 0 && (leader_there(t) == SIM_DAEMONS_MAX || t->revision == 0))
                t->revision = revision;
            again_us = t->sim->now_us + AGAIN_MS * 1000;
        }
        step(t);
    }
}

/* As `holdfastctl standby switch` does it. What was acknowledged just before has to come along,
 * too, and a lease makes no revision. */
static void writes_stop(struct takeover_play *t)
{
    int64_t revision;
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    grant.ttl = LEASE_S;
    Etcdserverpb__AlarmRequest alarm = ETCDSERVERPB__ALARM_REQUEST__INIT;
    alarm.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE;
    alarm.alarm = ETCDSERVERPB__ALARM_TYPE__MOVED;
    uint32_t node = scenario_run_leader(&t->scenario_run);
    call(t, node, "/etcdserverpb.Lease/LeaseGrant", &grant.base, &revision);
    while (!scenario_run_has_failed(&t->scenario_run) &&
           !call(t, node, "/etcdserverpb.Maintenance/Alarm", &alarm.base, &t->revision)) {
        scenario_run_expect(&t->scenario_run, !is_too_late(t),
                            "take-over: writes cannot be stopped");
        step(t);
    }
    if (scenario_run_has_failed(&t->scenario_run))
        return;
    const struct node *leader = sim_host_node(scenario_run_host(&t->scenario_run, node));
    t->kept_index = node_log_progress(leader).index;
    t->fence = (struct raft_pos){ .term = node_machine_state(leader)->applied.term,
                                  .index = t->kept_index };
}

static void write_there(struct takeover_play *t, int64_t least)
{
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    put.key = (ProtobufCBinaryData){ 4, (uint8_t *)(uintptr_t) "key/" };
    for (uint32_t written = 0; written < WRITES && !scenario_run_has_failed(&t->scenario_run);
         step(t)) {
        int64_t revision = 0;
        uint32_t node = leader_there(t);
        scenario_run_expect(&t->scenario_run, !is_too_late(t),
                            "take-over: the new cluster takes no writes");
        if (node == SIM_DAEMONS_MAX || !call(t, node, "/etcdserverpb.KV/Put", &put.base, &revision))
            continue;
        written++;
        scenario_run_expect(&t->scenario_run, revision > least,
                            "take-over: revision %ld comes again: the last one was %ld",
                            (long)revision, (long)least);
    }
}

/* Members whose data is gone for good begin again as standbys. */
static void others_return(struct takeover_play *t)
{
    for (uint32_t i = 0; i < t->sim->options.node_count; i++) {
        struct sim_host *h = scenario_run_host(&t->scenario_run, i);
        h->is_cut_off = false;
        h->lacks_copy |= h->is_used && sim_host_is_excused(h);
        sim_host_give_power(h);
    }
    while (!scenario_run_has_failed(&t->scenario_run) &&
           !(t->is_healed && region_is_level(t->sim) && fake_repository_has_state(t->sim))) {
        scenario_run_expect(&t->scenario_run, !is_too_late(t),
                            "take-over: not all follow the new cluster");
        step(t);
    }
}

/* ---- the whole ---- */

enum takeover takeover_of(const struct sim *sim)
{
    struct prng chance = sim_chance(sim, SIM_CHANCE_REGION, 0, 2);
    bool may_take_over = sim->options.standby_count > 0 && sim->options.spare_count == 0;
    return may_take_over ? (enum takeover)prng_below(&chance, TAKEOVER_SPLIT + 1) : TAKEOVER_NONE;
}

void takeover_begin(struct sim *sim, enum takeover how)
{
    for (uint32_t i = 0; i < sim->options.node_count; i++) {
        if (how == TAKEOVER_LOSS)
            sim_host_cut_power(&sim->hosts[i]);
        else
            sim->hosts[i].is_cut_off = true;
    }
}

void takeover_play(struct sim *sim, struct region *region, enum takeover how)
{
    static struct takeover_play t;
    t = (struct takeover_play){ .sim = sim, .region = region };
    scenario_run_enter(&t.scenario_run, sim);
    t.scenario_run.token = sim_token(sim);
    faults_begin(&t);
    for (uint32_t i = 0; i < sim->options.node_count; i++)
        sim->hosts[i].changes_role = true;
    t.kept_index = fake_repository_end(sim);
    if (how == TAKEOVER_SWITCH) /* the standbys themselves have to wait for the fence */
        writes_stop(&t);
    sim_check_may_lose(sim, t.kept_index);
    promote(&t, how == TAKEOVER_SWITCH);
    /* The standby that was asked may have had more than those who found the cluster. */
    write_there(&t, how == TAKEOVER_SWITCH ? t.revision : t.revision + RAISE_LEAST);
    faults_begin(&t);
    others_return(&t);
    scenario_run_leave(&t.scenario_run);
}
