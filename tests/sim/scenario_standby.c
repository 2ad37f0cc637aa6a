/* Standbys that become a cluster: there is one, and it has everything. */
#include "operations.pb-c.h"
#include "server/node/inspect.h"
#include "storage/disk/role.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/scenario.h"

enum { FIRST_TERM = 1000000, PATIENCE_MS = 60000 };

/* What a promotion leaves in the data directory. */
static void role_give(struct scenario_run *s, uint32_t node, const struct role *role)
{
    struct sim_host *h = scenario_run_host(s, node);
    if (scenario_run_has_failed(s))
        return;
    struct sim_proc *before = sim_proc_enter(h->proc);
    int err = role_save(&h->proc->io, h->flags.data_dir, role);
    sim_proc_enter(before);
    scenario_run_expect(s, err == 0, "%s cannot write its role", h->name);
    h->changes_role = true;
}

static bool is_member(struct scenario_run *s, uint32_t node, uint32_t members)
{
    const struct node_window *w = sim_host_window(scenario_run_host(s, node));
    return w && w->membership->member_count == members &&
           membership_by_id(w->membership, w->member_id) != NULL && w->status.term >= FIRST_TERM;
}

static void wait_members(struct scenario_run *s, uint32_t count)
{
    for (uint32_t ms = 0; !scenario_run_has_failed(s); ms += 10) {
        uint32_t members = 0;
        for (uint32_t i = 0; i < count; i++)
            members += is_member(s, i, count);
        if (members == count)
            return;
        scenario_run_expect(s, ms < PATIENCE_MS, "%u of %u are members of the new cluster", members,
                            count);
        scenario_run_run(s, 10);
    }
}

static void wait_archived(struct scenario_run *s)
{
    for (uint32_t ms = 0; !scenario_run_has_failed(s) && !fake_repository_is_level(s->sim);
         ms += 100) {
        scenario_run_expect(s, ms < PATIENCE_MS, "the archive stays behind");
        scenario_run_run(s, 100);
    }
}

/* The cluster is lost. Its data is that of three standbys: two of them are promoted at the same
 * time, each by itself, and the third is away, so that it finds out from the archive. */
static void play_two_are_promoted(struct scenario_run *s)
{
    const struct role initial_member = { .kind = ROLE_INITIAL_MEMBER,
                                         .first_term = FIRST_TERM,
                                         .raises = true };
    const struct role standby = { .kind = ROLE_STANDBY };
    fake_repository_heal(s->sim->fake_repository);
    scenario_run_start(s);
    int64_t before = scenario_run_put(s, scenario_run_leader(s), "key", "before");
    wait_archived(s);
    uint32_t late = (uint32_t)prng_below(&s->chance, 3);
    for (uint32_t i = 0; i < 3; i++)
        role_give(s, i, i == late ? &standby : &initial_member);
    for (uint32_t i = 0; i < 3 && !scenario_run_has_failed(s); i++)
        sim_host_kill(scenario_run_host(s, i));
    scenario_run_run(s, 100);
    for (uint32_t i = 0; i < 3; i++)
        if (i != late && !scenario_run_has_failed(s) && !scenario_run_host(s, i)->proc)
            scenario_run_start_node(s, i);
    scenario_run_run(s, prng_below(&s->chance, 5000));
    if (!scenario_run_has_failed(s) && !scenario_run_host(s, late)->proc)
        scenario_run_start_node(s, late);
    wait_members(s, 3);
    scenario_run_heal(s);
    scenario_run_reconnect(s);
    struct scenario_run_answer answer = scenario_run_get(s, late, "key");
    scenario_run_expect(s, strcmp(answer.value, "before") == 0,
                        "the new cluster lacks what was written");
    scenario_run_expect(s, answer.revision > before + 999999999, "revisions may come twice");
    scenario_run_put(s, late, "key", "after");
}

/* The leader has signed the record of a new timeline, and cannot store it. Then the reason for that
 * timeline goes away. */
static void play_record_is_not_stored(struct scenario_run *s)
{
    struct fake_repository *fake_repository = s->sim->fake_repository;
    fake_repository_heal(fake_repository);
    scenario_run_start(s);
    scenario_run_put(s, scenario_run_leader(s), "key", "before");
    wait_archived(s);
    size_t objects = fake_repository_objects(fake_repository);
    fake_repository_plant_segments(s->sim);
    size_t planted = fake_repository_objects(fake_repository) - objects;
    fake_repository_trap(fake_repository, FAKE_REPOSITORY_TAKEN, "/timeline");
    scenario_run_put(s, scenario_run_leader(s), "key", "after");
    for (uint32_t ms = 0;
         !scenario_run_has_failed(s) && fake_repository_trapped(fake_repository) == 0; ms++) {
        scenario_run_expect(s, ms < PATIENCE_MS, "no new timeline begins");
        scenario_run_run(s, 1);
    }
    for (size_t i = 0; i < planted; i++)
        fake_repository_remove(fake_repository,
                               fake_repository_name(fake_repository, "/log/", 0).text);
    fake_repository_trap(fake_repository, FAKE_REPOSITORY_WELL, "");
    wait_archived(s);
    scenario_run_expect(s, fake_repository_timelines(fake_repository) == 2,
                        "the leader has returned to the old timeline");
}

/* A member that may also become a standby goes on alone, and begins a new line in the archive. It
 * dies before its state says so. Then it must not take that line for another cluster's. */
static void play_own_timeline(struct scenario_run *s)
{
    fake_repository_heal(s->sim->fake_repository);
    scenario_run_start(s);
    scenario_run_put(s, 0, "key", "before"); /* a client of another member could not reconnect */
    wait_archived(s);
    for (uint32_t i = 0; i < 3 && !scenario_run_has_failed(s); i++)
        sim_host_kill(scenario_run_host(s, i));
    for (uint32_t i = 1; i < 3; i++)
        sim_host_retire(scenario_run_host(s, i));
    scenario_run_run(s, 100);
    scenario_run_host(s, 0)->flags.force_new_cluster = true;
    scenario_run_start_node(s, 0);
    for (uint32_t n = 0;
         !scenario_run_has_failed(s) && fake_repository_timelines(s->sim->fake_repository) == 1;
         n++) {
        scenario_run_expect(s, n < PATIENCE_MS * 10, "no new line begins");
        scenario_run_run_us(s, 100);
    }
    sim_host_kill(scenario_run_host(s, 0));
    scenario_run_run(s, 100);
    scenario_run_start_node(s, 0);
    scenario_run_wait_serving(s, 0);
    scenario_run_run(s, PATIENCE_MS + 10000); /* it has looked for other clusters */
    scenario_run_reconnect(s);
    scenario_run_put(s, 0, "key", "after");
}

/* A leader begins the archive's line, and is cut off from the others, but not from the archive. The
 * next leader begins another line. Whoever reads the archive has to find that one, although the
 * name of the other may be later. */
static void play_timeline_is_left(struct scenario_run *s)
{
    fake_repository_heal(s->sim->fake_repository);
    for (uint32_t i = 0; i < 3; i++) {
        scenario_run_host(s, i)->clock_offset_ms = (int64_t)prng_below(&s->chance, 3) * 3600000;
        sim_host_start_later(scenario_run_host(s, i), 0);
    }
    for (uint32_t n = 0;
         !scenario_run_has_failed(s) && fake_repository_timelines(s->sim->fake_repository) == 0;
         n++) {
        scenario_run_expect(s, n < PATIENCE_MS * 10, "no line begins");
        scenario_run_run_us(s, 100);
    }
    uint32_t left = scenario_run_leader(s);
    scenario_run_isolate(s, left);
    scenario_run_put(s, scenario_run_leader_but(s, left), "key", "value");
    scenario_run_heal(s);
    wait_archived(s);
    if (!scenario_run_has_failed(s))
        fake_repository_check(s->sim);
}

/* The archive loses files that the members do not have any more either. Another complete state
 * closes the gap, and not one more every minute, although nobody writes. */
static void play_gap_while_quiet(struct scenario_run *s)
{
    fake_repository_heal(s->sim->fake_repository);
    scenario_run_start(s);
    scenario_run_put(s, scenario_run_leader(s), "key", "value");
    wait_archived(s);
    uint64_t puts = fake_repository_puts(s->sim->fake_repository);
    scenario_run_write_much(s, scenario_run_leader(s));
    wait_archived(s);
    fake_repository_lose(s->sim->fake_repository, puts);
    for (uint32_t ms = 0;
         !scenario_run_has_failed(s) && fake_repository_states(s->sim->fake_repository) == 1;
         ms += 100) {
        scenario_run_expect(s, ms < 2 * PATIENCE_MS, "the loss is not noticed");
        scenario_run_run(s, 100);
    }
    scenario_run_run(s, PATIENCE_MS / 2);
    size_t states = fake_repository_states(s->sim->fake_repository);
    scenario_run_run(s, 5 * PATIENCE_MS);
    scenario_run_expect(s, fake_repository_states(s->sim->fake_repository) == states,
                        "%zu complete states follow",
                        fake_repository_states(s->sim->fake_repository) - states);
}

/* ---- several groups ---- */

/* Unless it already follows a cluster that has taken over. */
static void promote(struct scenario_run *s, uint32_t node)
{
    Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    const struct node_window *w = sim_host_window(scenario_run_host(s, node));
    if (!w || w->state->applied.term >= FIRST_TERM)
        return;
    request.promotes = true;
    scenario_run_begin(s, node, "/holdfastpb.Operations/Standby", &request.base);
}

/* Returns the one that has become a cluster. */
static uint32_t wait_for_one(struct scenario_run *s)
{
    for (uint32_t ms = 0; !scenario_run_has_failed(s); ms += 10) {
        for (uint32_t i = 0; i < 3; i++)
            if (is_member(s, i, 1))
                return i;
        scenario_run_expect(s, ms < PATIENCE_MS, "no standby takes over");
        scenario_run_run(s, 10);
    }
    return 0;
}

/* The cluster is lost. Its data is that of three standbys, each in a place of its own, which do not
 * know of each other. All are promoted within seconds. */
static void play_three_groups(struct scenario_run *s)
{
    static const char *const groups[] = { "n1=http://10.0.0.1:2380", "n2=http://10.0.0.2:2380",
                                          "n3=http://10.0.0.3:2380" };
    const struct role standby = { .kind = ROLE_STANDBY };
    fake_repository_heal(s->sim->fake_repository);
    scenario_run_start(s);
    scenario_run_put(s, scenario_run_leader(s), "key", "before");
    wait_archived(s);
    for (uint32_t i = 0; i < 3; i++)
        role_give(s, i, &standby);
    for (uint32_t i = 0; i < 3 && !scenario_run_has_failed(s); i++) {
        sim_host_kill(scenario_run_host(s, i));
        scenario_run_host(s, i)->flags.initial_cluster = groups[i];
    }
    scenario_run_run(s, 100);
    for (uint32_t i = 0; i < 3; i++)
        scenario_run_start_node(s, i);
    scenario_run_run(s, 2000);
    scenario_run_reconnect(s);
    for (uint32_t i = 0; i < 3; i++) {
        promote(s, i);
        scenario_run_run(s, prng_below(&s->chance, 3) * prng_below(&s->chance, 3000));
    }
    uint32_t winner = wait_for_one(s);
    scenario_run_run(s, 30000);
    scenario_run_reconnect(s);
    scenario_run_put(s, winner, "key", "after");
    scenario_run_run(s, 30000);
    for (uint32_t i = 0; i < 3; i++) {
        scenario_run_expect(s, i == winner || !is_member(s, i, 1), "two clusters take writes");
        scenario_run_expect(
            s, strcmp(scenario_run_get_serializable(s, i, "key").value, "after") == 0,
            "%s does not follow the cluster that has taken over", scenario_run_host(s, i)->name);
    }
    scenario_run_expect(
        s, scenario_run_has_failed(s) || fake_repository_timelines(s->sim->fake_repository) == 2,
        "one takes over from the one that was promoted just before");
}

/* A member stops when the archive has everything: then its next start need not replay the log. */
static void play_stop(struct scenario_run *s)
{
    fake_repository_heal(s->sim->fake_repository);
    scenario_run_start(s);
    uint32_t leader = scenario_run_leader(s);
    uint32_t node = scenario_run_other(s, leader, leader);
    scenario_run_put(s, leader, "key", "value");
    wait_archived(s);
    scenario_run_run(s, 1000); /* the others hear of it */
    if (scenario_run_has_failed(s))
        return;
    uint64_t applied = sim_host_window(scenario_run_host(s, node))->state->applied.index;
    sim_host_terminate(scenario_run_host(s, node));
    scenario_run_wait_exit(s, node, EXIT_CODE_OK);
    scenario_run_start_node(s, node);
    scenario_run_wait_serving(s, node);
    if (!scenario_run_has_failed(s))
        scenario_run_expect(
            s,
            store_published(sim_host_window(scenario_run_host(s, node))->store)->applied.index >=
                applied,
            "%s has not flushed before its end", scenario_run_host(s, node)->name);
}

const struct scenario scenarios_of_standbys[] = {
    { "line-left-by-its-leader", "the archive is restored from the line in which the log goes on",
      play_timeline_is_left, 0 },
    { "timeline-record-not-stored", "a leader does not return to a timeline that it has left",
      play_record_is_not_stored, 0 },
    { "gap-while-quiet", "one complete state closes a gap in the archive", play_gap_while_quiet,
      0 },
    { "own-line-after-a-crash", "a member does not take its own line for another cluster's",
      play_own_timeline, 0 },
    { "stop-with-an-archive", "the last flush takes what the archive has", play_stop, 0 },
    { "three-groups-promoted", "one of them takes over, and the others follow it",
      play_three_groups, 0 },
    { "two-standbys-promoted", "they found one cluster, which the third one joins",
      play_two_are_promoted, 0 },
    { NULL, NULL, NULL, 0 },
};
