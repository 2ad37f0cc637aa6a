#include "tests/sim/failover.h"

#include "lease.pb-c.h"
#include "maintenance.pb-c.h"
#include "operations.pb-c.h"
#include "rpc.pb-c.h"
#include "server/api/api.h"
#include "server/auth/token.h"
#include "server/monitor/endpoints.h"
#include "server/node/min_point.h"
#include "server/standby/standby.h"
#include "tests/sim/check.h"
#include "tests/sim/directory.h"
#include "tests/sim/exempt.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/scenario.h"

enum {
    STEP_MS = 100,
    RETRY_MS = 2000,    /* between the operator's attempts */
    FAULTS_MS = 10000,  /* how long faults continue */
    TIMEOUT_MS = 90000, /* after the last fault */
    WRITES = 5,
    LEASE_S = 3600,
    REVISION_BUMP_MIN = 999000000, /* revisions: a billion, less the most that a run can write */
};

struct failover {
    struct scenario_run scenario_run;
    struct sim *sim;
    struct region *region;
    uint64_t heals_us;
    bool is_healed;
    bool is_token_lost;     /* its signing key never reached the standby that was promoted */
    bool is_token_rejected; /* by the last call */
    uint64_t kept_index;    /* the new cluster must have the log up to here */
    struct raft_pos fence;  /* for a switchover */
    int64_t revision;       /* as reported by the first cluster or the promotion */
};

/* ---- time ---- */

/* A client that was left behind keeps reading and renewing in the first region (check_fence.c). */
static void first_region_probe(struct failover *t)
{
    struct scenario_run *s = &t->scenario_run;
    uint32_t node = (uint32_t)prng_below(&s->rng, t->sim->options.node_count);
    Etcdserverpb__LeaseKeepAliveRequest renewal = ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;
    renewal.id = 1;
    scenario_begin_get(s, node, "key/");
    scenario_begin(s, node, "/etcdserverpb.Lease/LeaseKeepAlive", &renewal.base);
}

static void step(struct failover *t)
{
    first_region_probe(t);
    if (!t->is_healed && t->sim->now_us >= t->heals_us) {
        t->is_healed = true;
        fake_repository_heal(t->sim->fake_repository);
        region_heal(t->region);
    }
    region_turn(t->region);
    scenario_advance(&t->scenario_run, STEP_MS);
}

static bool is_too_late(const struct failover *t)
{
    return t->sim->now_us >= t->heals_us + TIMEOUT_MS * 1000;
}

static void faults_begin(struct failover *t)
{
    t->heals_us = t->sim->now_us + FAULTS_MS * 1000;
    t->is_healed = false;
    fake_repository_enable_faults(t->sim->fake_repository);
    region_enable_faults(t->region);
}

/* ---- calls ---- */

static uint32_t any_standby(struct failover *t)
{
    const struct sim_options *o = &t->sim->options;
    return o->node_count + (uint32_t)prng_below(&t->scenario_run.rng, o->standby_count);
}

static const struct scenario_response *response_of(struct failover *t, uint32_t node,
                                                   const char *path,
                                                   const ProtobufCMessage *message)
{
    const struct scenario_response *a =
        scenario_await(&t->scenario_run, scenario_begin(&t->scenario_run, node, path, message));
    t->is_token_rejected = a->status == GRPC_UNAUTHENTICATED;
    return a;
}

static bool call(struct failover *t, uint32_t node, const char *path,
                 const ProtobufCMessage *message, int64_t *ret_revision)
{
    const struct scenario_response *a = response_of(t, node, path, message);
    if (a->is_ok)
        *ret_revision = a->revision;
    return a->is_ok;
}

/* Returns NULL unless the node is running as a standby. */
static struct api *standby_api(struct failover *t, uint32_t node)
{
    const struct sim_host *h = scenario_host(&t->scenario_run, node);
    struct api *api = h->daemon ? daemon_monitor(h->daemon)->api : NULL;
    return api && api->options.standby ? api : NULL;
}

static bool lacks_token_key(const struct failover *t, struct api *api)
{
    if (!t->scenario_run.token)
        return false;
    /* The ID is 0 if the region was lost between `auth enable` and the first login. */
    uint64_t id = token_key_id(slice_of_text(t->scenario_run.token));
    return id == 0 || id > api_auth(api)->token_keys[0].id;
}

/* A standby cannot issue tokens, and one that has not caught up may serve no clients. If the
 * operator's login was lost with the first region, or cannot be used, the documented way to promote
 * it is its control socket, which this stands in for. */
static void promote_locally(struct failover *t, uint32_t node, bool keeps, int64_t *ret_revision)
{
    struct api *api = standby_api(t, node);
    if (!api)
        return;
    bool is_closed = t->is_healed && node_auth_refusal(api->options.node) == ETCD_E_AUTH_UNKNOWN;
    if (!is_closed && !(t->is_token_rejected && lacks_token_key(t, api)))
        return;
    t->is_token_lost |= lacks_token_key(t, api);
    *ret_revision = node_machine_state(api->options.node)->revision;
    standby_promote(api->options.standby, &(struct standby_promotion){ .fence = t->fence,
                                                                       .keeps_revisions = keeps,
                                                                       .instead_of = "" });
}

static void standby_call(struct failover *t, uint32_t node, bool promotes, bool keeps,
                         int64_t *revision)
{
    Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    request.promotes = promotes;
    request.keeps_revisions = keeps;
    request.fence_index = t->fence.index;
    request.fence_term = t->fence.term;
    const struct scenario_response *a =
        response_of(t, node, "/holdfastpb.Operations/Standby", &request.base);
    /* A member of the new cluster may have applied the bump, even before that cluster is formed. */
    if (a->is_ok && a->is_standby)
        *revision = a->revision;
    if (promotes && !a->is_ok)
        promote_locally(t, node, keeps, revision);
}

/* ---- steps ---- */

/* Returns the second region's leader, or SIM_DAEMONS_MAX if it has none. */
static uint32_t promoted_leader(struct failover *t)
{
    const struct sim_options *o = &t->sim->options;
    for (uint32_t i = o->node_count; i < o->node_count + o->standby_count; i++) {
        const struct node_debug_state *w = sim_host_inspect(scenario_host(&t->scenario_run, i));
        if (w && w->status.role == RAFT_LEADER && membership_by_id(w->membership, w->member_id))
            return i;
    }
    return SIM_DAEMONS_MAX;
}

static uint64_t last_index_of(const struct api *api)
{
    return node_status(api->options.node).last_index;
}

static bool is_blocked(const struct failover *t, const struct api *api)
{
    const struct node *node = api->options.node;
    /* It has the whole archive, but knows of a later change to users, which was lost. */
    if (last_index_of(api) >= t->kept_index && node_min_point(node).index > last_index_of(api) &&
        node_min_point(node).index <= sim_check_applied(t->sim))
        return true;
    return fake_repository_blocks(t->sim->fake_repository, node_status(node).cluster_id,
                                  node_lineage_required(node).id.timeline, last_index_of(api));
}

/* Returns the standby that is furthest ahead if the archive blocks all of them, otherwise NULL. One
 * that has no data cannot start without a base backup, so it does not count. */
static struct api *furthest_if_blocked(struct failover *t)
{
    const struct sim_options *o = &t->sim->options;
    bool has_base = fake_repository_bases(t->sim->fake_repository) > 0;
    struct api *furthest = NULL;
    for (uint32_t i = o->node_count; i < o->node_count + o->standby_count; i++) {
        if (scenario_host(&t->scenario_run, i)->lacks_copy && !has_base)
            continue;
        struct api *api = standby_api(t, i);
        if (!api || !is_blocked(t, api))
            return NULL;
        if (!furthest || last_index_of(api) > last_index_of(furthest))
            furthest = api;
    }
    return furthest;
}

/* The first region may be lost before it has repaired the archive after an outage or a rollback.
 * The standbys then cannot reach the archive's end, or cannot tell where it is, and only the
 * operator may give up on it. A standby that has never caught up serves no clients, so this also
 * stands in for the control socket. Returns false if the standbys are not in that situation. */
static bool promote_if_blocked(struct failover *t, int64_t *ret_revision)
{
    struct api *api = t->is_healed && t->fence.index == 0 ? furthest_if_blocked(t) : NULL;
    if (!api)
        return false;
    sim_trace_line(t->sim, "the operator gives up the archive after entry %lu",
                   (unsigned long)last_index_of(api));
    exempt_count(EXEMPT_ARCHIVE_DISCARDED);
    sim_check_may_lose(t->sim, last_index_of(api));
    t->is_token_lost |= lacks_token_key(t, api);
    *ret_revision = node_machine_state(api->options.node)->revision;
    standby_promote(api->options.standby,
                    &(struct standby_promotion){ .without_archive = true, .instead_of = "" });
    return true;
}

/* Repeats the promotion request, as an operator would, until the new cluster has a leader. */
static void promote(struct failover *t, bool keeps)
{
    uint64_t retry_us = 0;
    while (!scenario_has_failed(&t->scenario_run) && promoted_leader(t) == SIM_DAEMONS_MAX) {
        scenario_expect(&t->scenario_run, !is_too_late(t), "failover: no cluster was formed");
        if (t->sim->now_us >= retry_us) {
            int64_t revision = t->revision;
            if (!promote_if_blocked(t, &revision))
                standby_call(t, any_standby(t), true, keeps, &revision);
            /* A standby may already follow the new cluster, which has raised its revision. */
            if (t->fence.index == 0 && (promoted_leader(t) == SIM_DAEMONS_MAX || t->revision == 0))
                t->revision = revision;
            retry_us = t->sim->now_us + RETRY_MS * 1000;
        }
        step(t);
    }
}

/* Fences the first cluster as `holdfastctl standby switch` does. The lease granted just before must
 * survive too, although it creates no revision. */
static void writes_stop(struct failover *t)
{
    int64_t revision;
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    grant.ttl = LEASE_S;
    Etcdserverpb__AlarmRequest alarm = ETCDSERVERPB__ALARM_REQUEST__INIT;
    alarm.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE;
    alarm.alarm = ETCDSERVERPB__ALARM_TYPE__MOVED;
    uint32_t node = scenario_leader(&t->scenario_run);
    call(t, node, "/etcdserverpb.Lease/LeaseGrant", &grant.base, &revision);
    while (!scenario_has_failed(&t->scenario_run) &&
           !call(t, node, "/etcdserverpb.Maintenance/Alarm", &alarm.base, &t->revision)) {
        scenario_expect(&t->scenario_run, !is_too_late(t), "failover: could not stop writes");
        step(t);
    }
    if (scenario_has_failed(&t->scenario_run))
        return;
    const struct node_debug_state *leader = sim_host_inspect(scenario_host(&t->scenario_run, node));
    t->kept_index = node_log_progress_newest(leader->node).index;
    t->fence = (struct raft_pos){ .term = leader->newest->applied.term, .index = t->kept_index };
}

static void write_to_new_cluster(struct failover *t, int64_t min_revision)
{
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    put.key = (ProtobufCBinaryData){ 4, (uint8_t *)(uintptr_t) "key/" };
    for (uint32_t written = 0; written < WRITES && !scenario_has_failed(&t->scenario_run);
         step(t)) {
        int64_t revision = 0;
        uint32_t node = promoted_leader(t);
        scenario_expect(&t->scenario_run, !is_too_late(t),
                        "failover: the new cluster accepts no writes");
        if (node == SIM_DAEMONS_MAX)
            continue;
        if (!call(t, node, "/etcdserverpb.KV/Put", &put.base, &revision)) {
            /* The rejection shows that the connection works, so the login has to succeed. */
            if (t->is_token_lost && t->is_token_rejected && t->is_healed)
                scenario_login(&t->scenario_run, node, true);
            continue;
        }
        written++;
        scenario_expect(&t->scenario_run, revision > min_revision,
                        "failover: revision %ld was reused; the last one was %ld", (long)revision,
                        (long)min_revision);
    }
}

/* Brings the first region back. Members that have lost their data bootstrap again as standbys. */
static void others_return(struct failover *t)
{
    for (uint32_t i = 0; i < t->sim->options.node_count; i++) {
        struct sim_host *h = scenario_host(&t->scenario_run, i);
        h->is_cut_off = false;
        h->lacks_copy |= h->is_used && sim_host_may_stay_down(h);
        sim_host_power_on(h);
    }
    while (!scenario_has_failed(&t->scenario_run) &&
           !(t->is_healed && region_is_caught_up(t->sim) && fake_repository_has_base(t->sim))) {
        scenario_expect(&t->scenario_run, !is_too_late(t),
                        "failover: not all hosts follow the new cluster");
        for (uint32_t i = 0; t->is_healed && i < t->sim->options.node_count; i++)
            standby_copy_request_if_no_term(scenario_host(&t->scenario_run, i));
        step(t);
    }
}

/* ---- public interface ---- */

enum failover_kind failover_kind_of(const struct sim *sim)
{
    struct prng rng = sim_rng(sim, SIM_RNG_REGION, 0, 2);
    bool may_fail_over = sim->options.standby_count > 0 && sim->options.spare_count == 0;
    return may_fail_over ? (enum failover_kind)prng_below(&rng, FAILOVER_SPLIT + 1) : FAILOVER_NONE;
}

bool failover_has_data(const struct sim *sim)
{
    bool has_data = fake_repository_bases(sim->fake_repository) > 0;
    for (uint32_t i = 0; i < sim->host_count; i++)
        has_data |= sim->hosts[i].is_standby && !sim->hosts[i].lacks_copy;
    return has_data;
}

void failover_begin(struct sim *sim, enum failover_kind how)
{
    for (uint32_t i = 0; i < sim->options.node_count; i++) {
        if (how == FAILOVER_LOSS)
            sim_host_cut_power(&sim->hosts[i]);
        else
            sim->hosts[i].is_cut_off = true;
    }
}

void failover_run(struct sim *sim, struct region *region, enum failover_kind how)
{
    static struct failover t;
    t = (struct failover){ .sim = sim, .region = region };
    scenario_run_enter(&t.scenario_run, sim);
    t.scenario_run.token = sim_token(sim);
    faults_begin(&t);
    for (uint32_t i = 0; i < sim->options.node_count; i++)
        sim->hosts[i].changes_role = true;
    t.kept_index = fake_repository_end(sim);
    if (how == FAILOVER_SWITCH) /* the standbys themselves must wait for the fence */
        writes_stop(&t);
    sim_check_may_lose(sim, t.kept_index);
    promote(&t, how == FAILOVER_SWITCH);
    /* The standby that received the request may have been ahead of the initial members. */
    write_to_new_cluster(&t, how == FAILOVER_SWITCH ? t.revision : t.revision + REVISION_BUMP_MIN);
    faults_begin(&t);
    others_return(&t);
    scenario_run_leave(&t.scenario_run);
}
