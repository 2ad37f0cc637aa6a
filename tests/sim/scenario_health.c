/* Compares the assessment (server/health) with the truth, in random states and from the viewpoint
 * of every set of nodes. It may say "unknown", but nothing false. */
#include "proto/pb_arena.h"
#include "server/health/health.h"
#include "tests/sim/fake_witness.h"
#include "tests/sim/scenario.h"

enum { ROUNDS = 6, SETTLE_MS = 15000, REPORTS_BYTES_MAX = 16 << 20 };

enum fate { RUNNING, KILLED, POWERLESS, PAUSED, ISOLATED, FATES };

struct truth {
    struct scenario_run *s;
    uint32_t count;
    uint64_t ids[SIM_NODES_MAX];
    enum fate fates[SIM_NODES_MAX];
    uint32_t writers; /* the nodes through which a write has succeeded */
    struct arena arena;
    const Holdfastpb__MemberStatsResponse *responses[SIM_NODES_MAX];
};

static struct health health; /* large */

static bool runs(const struct truth *t, uint32_t node)
{
    return t->fates[node] == RUNNING || t->fates[node] == ISOLATED;
}

static bool is_linked(const struct truth *t, uint32_t a, uint32_t b)
{
    return runs(t, a) && runs(t, b) && !(t->s->blocked[a] >> b & 1) && !(t->s->blocked[b] >> a & 1);
}

static uint32_t node_of(const struct truth *t, const struct health_member *m)
{
    uint32_t node = 0;
    while (t->ids[node] != m->id)
        node++;
    return node;
}

/* ---- the state ---- */

static void fate_apply(struct truth *t, uint32_t node, enum fate fate)
{
    t->fates[node] = fate;
    if (fate == KILLED)
        sim_host_kill(scenario_host(t->s, node));
    else if (fate == POWERLESS)
        sim_host_cut_power(scenario_host(t->s, node));
    else if (fate == PAUSED)
        sim_host_pause(scenario_host(t->s, node));
    else if (fate == ISOLATED)
        scenario_isolate(t->s, node);
}

static void faults_inject(struct truth *t)
{
    struct prng *rng = &t->s->rng;
    for (uint32_t i = 0; i < t->count; i++) {
        uint32_t other = (uint32_t)prng_below(rng, 5ull * t->count);
        if (prng_below(rng, 5) < 2)
            fate_apply(t, i, (enum fate)prng_below(rng, FATES));
        if (other < t->count && other != i)
            scenario_block(t->s, i, other);
        scenario_host(t->s, i)->is_cut_off_from_witness = prng_below(rng, 5) == 0;
    }
}

static void on_report(struct scenario_op *op)
{
    struct truth *t = op->owner;
    if (op->response.is_ok)
        t->responses[op->node] = (Holdfastpb__MemberStatsResponse *)pb_arena_unpack(
            &t->arena, &holdfastpb__member_stats_response__descriptor, op->call.response);
}

static void reports_gather(struct truth *t)
{
    Holdfastpb__MemberStatsRequest request = HOLDFASTPB__MEMBER_STATS_REQUEST__INIT;
    request.gathers = request.probes_witness = true;
    request.after_ms = UINT64_MAX; /* samples have the real CPU time */
    for (uint32_t i = 0; i < t->count; i++) {
        if (!runs(t, i))
            continue;
        struct scenario_op *op =
            scenario_begin(t->s, i, "/holdfastpb.Operations/MemberStats", &request.base);
        op->owner = t;
        op->done = on_report;
        scenario_expect(t->s, scenario_await(t->s, op)->is_ok, "node %u did not report", i);
    }
}

static uint32_t writers_find(const struct truth *t)
{
    uint32_t writers = 0;
    for (uint32_t i = 0; i < t->count; i++)
        if (runs(t, i) && scenario_await(t->s, scenario_begin_put(t->s, i, "key", "value"))->is_ok)
            writers |= 1u << i;
    return writers;
}

/* ---- the comparison ---- */

static bool is_true(const struct truth *t, const struct health_member *m)
{
    uint32_t node = node_of(t, m);
    for (size_t k = 0; k < health.count; k++)
        if ((m->cut_off_from >> k & 1) && is_linked(t, node, node_of(t, &health.members[k])))
            return false;
    switch (m->state) {
    case HEALTH_STATE_UNKNOWN:
        return !m->is_up || runs(t, node);
    case HEALTH_STATE_HEALTHY:
        return health.leader ? t->writers >> node & 1 : runs(t, node);
    case HEALTH_STATE_CUT_OFF:
        return runs(t, node) && m->cut_off_from != 0 && !(t->writers >> node & 1);
    case HEALTH_STATE_UNREACHABLE:
        return !is_linked(t, node, node_of(t, health.leader));
    case HEALTH_STATE_DOWN:
        return !sim_host_is_up(scenario_host(t->s, node));
    case HEALTH_STATE_BEHIND:
    case HEALTH_STATE_REFUSING:
    case HEALTH_STATE_NEVER_STARTED:
        break;
    }
    return false;
}

static void compare(const struct truth *t, uint32_t viewpoint)
{
    struct health_source sources[SIM_NODES_MAX];
    size_t count = 0;
    for (uint32_t i = 0; i < t->count; i++)
        if (viewpoint >> i & 1)
            sources[count++] = (struct health_source){ .response = t->responses[i] };
    health_assess(&(struct health_input){ .sources = sources, .count = count }, &health);
    /* "Unknown" is no excuse for a node that serves writes, or if every node has reported. */
    bool must_know = true;
    for (uint32_t i = 0; i < t->count; i++)
        must_know &= (viewpoint >> i & 1) && runs(t, i);
    must_know |= (viewpoint & t->writers) != 0;
    scenario_expect(t->s,
                    health.quorum == HEALTH_QUORUM_UNKNOWN
                        ? !must_know
                        : (health.quorum == HEALTH_QUORUM_PRESENT) == (t->writers != 0),
                    "nodes %#x say \"%s\", but %#x serve writes", viewpoint, health.headline,
                    t->writers);
    for (const struct health_member *m = health.members; m < health.members + health.count; m++)
        scenario_expect(t->s, is_true(t, m), "nodes %#x wrongly call %s \"%s\"", viewpoint, m->name,
                        m->label);
}

/* Brings about a loss whose outcome the last assessment has predicted. With a witness, the outcome
 * may depend on which survivor asks first, and the prediction is for the worst case. */
static void loss_try(struct truth *t)
{
    if (health.loss_count == 0)
        return;
    const struct health_loss *loss = &health.losses[prng_below(&t->s->rng, health.loss_count)];
    if (loss->status == HEALTH_UNKNOWN || (loss->status == HEALTH_FAILED && health.has_witness))
        return;
    for (size_t i = 0; i < health.count; i++) {
        uint32_t node = node_of(t, &health.members[i]);
        if ((loss->members >> i & 1) && runs(t, node))
            fate_apply(t, node, KILLED);
        scenario_host(t->s, node)->is_cut_off_from_witness |= loss->kind == HEALTH_LOSS_WITNESS;
    }
    scenario_advance(t->s, SETTLE_MS);
    scenario_expect(t->s, (writers_find(t) != 0) == (loss->status == HEALTH_OK),
                    "wrong prediction \"%s\" for the loss of members %#x",
                    health_status_names[loss->status], loss->members);
}

static void round_run(struct scenario_run *s, bool has_faults)
{
    struct truth t = { .s = s, .count = s->sim->options.node_count };
    arena_init(&t.arena, REPORTS_BYTES_MAX);
    for (uint32_t i = 0; i < t.count; i++)
        t.ids[i] = node_status(sim_host_node(scenario_host(s, i))).member_id;
    if (has_faults)
        faults_inject(&t);
    scenario_advance(s, SETTLE_MS);
    reports_gather(&t); /* starts the probes of the witness */
    scenario_advance(s, SETTLE_MS);
    reports_gather(&t);
    t.writers = writers_find(&t);
    for (uint32_t viewpoint = 1; viewpoint < 1u << t.count; viewpoint++)
        compare(&t, viewpoint);
    scenario_expect(s, has_faults || health.tolerance == HEALTH_OK, "without faults: %s",
                    health.headline);
    loss_try(&t);
    arena_done(&t.arena);
    for (uint32_t i = 0; i < t.count; i++)
        scenario_host(s, i)->is_cut_off_from_witness = false;
    scenario_heal(s);
    scenario_advance(s, SETTLE_MS);
    scenario_reconnect(s);
}

static void random_states(struct scenario_run *s)
{
    scenario_start(s);
    for (uint32_t ms = 0; s->sim->fake_witness && ms < SETTLE_MS; ms += SCENARIO_HEARTBEAT_MS) {
        fake_witness_want(s->sim->fake_witness);
        scenario_advance(s, SCENARIO_HEARTBEAT_MS);
    }
    for (uint32_t round = 0; round < ROUNDS && !scenario_has_failed(s); round++)
        round_run(s, round > 0);
}

const struct scenario scenarios_of_health[] = {
    { "health-of-three", "the assessment of three members is never false", random_states,
      .nodes = 3 },
    { "health-of-five", "the assessment of five members is never false", random_states,
      .nodes = 5 },
    { "health-of-two", "the assessment of two members and a witness is never false", random_states,
      .nodes = 2, .has_witness = true },
    { "health-of-four", "the assessment of four members and a witness is never false",
      random_states, .nodes = 4, .has_witness = true },
    { 0 },
};
