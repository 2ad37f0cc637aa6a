/* The end of a run: an operator who makes no more mistakes tries the runbook's remedies, from the
 * least destructive to the most, and does what their messages say. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "server/archiver/order.h"
#include "server/cluster/forming.h"
#include "tests/sim/exempt.h"
#include "tests/sim/operator/world.h"

enum {
    /* For an election, a heartbeat timeout and a lease, after calls to the repository have hung. */
    SETTLE_MS = 18000,
    ARCHIVE_MS = 100000, /* the archiver notices a rollback within a minute */
    UNFENCE_MS = 70000,  /* beyond the command's own timeout */
    DRILL_MS = 4000,
    DEMOTION_MS = 3000,
    REFUSAL_MS = 2000,
    ROUNDS_MAX = 4,
    NAME_BYTES = 16,
};

static bool is_working(struct world *w)
{
    return world_await_primary(w, ORACLE_NOTICE_US, SETTLE_MS);
}

/* Returns the text after `flag` and its separator, or NULL. */
static const char *advice_find(const char *message, const char *flag)
{
    const char *found = strstr(message, flag);
    return found ? found + strlen(flag) + 1 : NULL;
}

static bool expect_working(struct world *w, const char *command)
{
    return scenario_expect(w->run, is_working(w), "`%s` succeeded, but no cluster accepts writes",
                           command);
}

/* Whether the host is a member of a cluster with the ID, which has a leader. */
static bool has_leader(const struct world_host *h)
{
    const struct node_debug_state *node = sim_host_inspect(h->host);
    return node && !world_is_standby(h) && node->status.leader != 0 &&
           node_status(sim_host_node(h->host)).cluster_id == h->world->oracle.cluster_id;
}

/* ---- remedies; each returns whether a cluster works ---- */

static bool by_restarting(struct world *w)
{
    WORLD_EACH (h, w)
        if (!h->is_enabled)
            world_start(h, h->flags);
    return is_working(w);
}

static bool by_unfencing(struct world *w)
{
    WORLD_EACH (h, w) {
        if (!has_leader(h))
            continue;
        bool is_taken = archive_is_lease_taken(h);
        struct tool_result r = command_unfence(h, 0, is_taken ? UNFENCE_MS : WORLD_PATIENCE_MS);
        /* The simulator has no other repository, so the operator goes on to the next remedy. */
        if (exempt_if(is_taken && strstr(r.output, "a directory or prefix of its own"),
                      EXEMPT_UNRELATED_ARCHIVE))
            continue;
        const char *number = advice_find(r.output, "unfence --supersede-timeline");
        if (r.code != 0 && number)
            r = command_unfence(h, (uint32_t)strtoul(number, NULL, 10), WORLD_PATIENCE_MS);
        if (r.code == 0)
            return expect_working(w, "unfence");
        if (!is_working(w))
            sim_fail(w->sim, "%s has a leader, but `unfence` does not help: %s", h->host->name,
                     r.output);
        return true;
    }
    return false;
}

static bool by_promoting(struct world *w)
{
    WORLD_EACH (h, w) {
        char name[NAME_BYTES];
        struct promote_flags flags = { .forces = true };
        bool has_group = true;
        WORLD_EACH_AT (peer, w, h->site)
            has_group &= world_is_standby(peer);
        if (!has_group || h != world_site(w, h->site))
            continue;
        struct tool_result r = command_promote(h, flags, WORLD_PATIENCE_MS);
        const char *other = advice_find(r.output, "--instead-of");
        if (r.code != 0 && other && sscanf(other, "%15[a-z0-9]", name) == 1) {
            flags.instead_of = name;
            r = command_promote(h, flags, WORLD_PATIENCE_MS);
        }
        if (r.code == 0)
            return expect_working(w, "standby promote");
    }
    return false;
}

static bool by_restoring(struct world *w)
{
    WORLD_EACH (h, w)
        world_stop(h, false);
    if (!archive_restore(w, 0, (struct recovery_target){ .kind = RECOVERY_TARGET_LATEST }))
        return false;
    WORLD_EACH_AT (h, w, 0)
        world_start(h, (struct world_flags){ .follows = false });
    return is_working(w) || by_unfencing(w) || expect_working(w, "restore");
}

/* Only for an archive whose log does not lead to the current timeline, or that was rolled back. */
static bool by_starting_over(struct world *w)
{
    WORLD_EACH_AT (h, w, 0) {
        world_wipe(h);
        world_start(h, (struct world_flags){ .follows = false });
    }
    world_advance(w, REFUSAL_MS);
    const char *history = advice_find(sim_host_waits_for(w->hosts->host), "--start-over");
    struct world_flags flags = { .follows = false };
    if (history)
        sscanf(history, "%" SCNx64 ":%" SCNu32, &flags.start_over.history,
               &flags.start_over.timeline);
    WORLD_EACH_AT (h, w, 0) {
        world_stop(h, false);
        world_start(h, flags);
    }
    return is_working(w) || by_unfencing(w);
}

static void cluster_recover(struct world *w)
{
    static const struct {
        const char *name;
        bool (*run)(struct world *w);
    } remedies[] = { { "restarting", by_restarting },
                     { "unfence", by_unfencing },
                     { "a promotion", by_promoting },
                     { "a restore", by_restoring },
                     { "starting over", by_starting_over } };
    for (size_t i = 0; i < sizeof remedies / sizeof remedies[0] && !w->sim->has_failed; i++) {
        sim_trace_line(w->sim, "recovery by %s", remedies[i].name);
        if (remedies[i].run(w)) {
            tally_add(&w->tally, "end: recovered by %s", remedies[i].name);
            return;
        }
    }
    scenario_expect(w->run, false, "no remedy yields a cluster that accepts writes");
}

/* ---- accounting ---- */

static bool serves_primary(const struct world_host *h)
{
    const struct oracle *o = &h->world->oracle;
    return h->host->daemon && o->writes[h->acked].cluster == o->primary;
}

static bool is_unfencing(struct world *w)
{
    WORLD_EACH (h, w)
        if (has_leader(h) && node_succession(sim_host_node(h->host))->fence.is_lift_requested)
            return true;
    return false;
}

/* Members of the primary that are still catching up lose nothing by this. No member is demoted
 * until an abandoned `unfence` has lapsed, which a cluster that was down shows only after an
 * election. */
static void others_demote(struct world *w)
{
    WORLD_EACH (h, w)
        if (!serves_primary(h) && !(h->is_enabled && h->flags.follows))
            world_start(h, (struct world_flags){ .follows = true });
    bool was_unfencing = is_unfencing(w);
    world_advance(w, DEMOTION_MS);
    if (was_unfencing || is_unfencing(w))
        world_advance(w, ORDER_TTL_MS + DEMOTION_MS);
}

/* Whether a cluster of another history than the archive's still serves, which I13 allows. Its
 * remedy is a repository of its own, which the simulator lacks. */
static bool unrelated_cluster_serves(struct world *w)
{
    const struct timeline_record current = archive_current(w);
    bool serves = false;
    WORLD_EACH (h, w) {
        const struct node *node = sim_host_node(h->host);
        serves |= has_leader(h) && node_succession(node)->fence.index == 0 &&
                  node_history(node).id != current.history;
    }
    return exempt_if(serves && w->oracle.has_lost_records && current.number > 0,
                     EXEMPT_UNRELATED_ARCHIVE);
}

/* Returns false if another cluster has become the primary meanwhile. */
static bool archive_await(struct world *w)
{
    const struct oracle_cluster *primary = w->oracle.primary;
    uint32_t write = primary->last;
    others_demote(w);
    for (uint32_t ms = 0; !w->sim->has_failed; ms += DRILL_MS) {
        if (w->oracle.primary != primary || !oracle_is_live(&w->oracle, 0))
            return false;
        if (oracle_includes(&w->oracle, archive_drill(w), write))
            return true;
        if (ms >= ARCHIVE_MS && unrelated_cluster_serves(w))
            return true;
        scenario_expect(w->run, ms < ARCHIVE_MS, "write %u cannot be restored", write);
        world_advance(w, DRILL_MS);
    }
    return false;
}

/* Returns false if the primary cannot be read: an interrupted promotion may complete even now. */
static bool writes_account(struct world *w)
{
    struct oracle_state state;
    struct world_host *h = w->hosts;
    w->is_writing = false;
    world_advance(w, DEMOTION_MS);
    while (h < w->hosts + w->host_count && !(serves_primary(h) && writers_read(h, &state)))
        h++;
    if (h == w->hosts + w->host_count) {
        w->is_writing = true;
        return false;
    }
    struct tool_result r = command_lost(w);
    uint32_t count = oracle_check_lost(&w->oracle, state.last, r.output, r.code == 0);
    tally_add(&w->tally, "end: %s",
              count == 0    ? "no write was lost"
              : r.code == 0 ? "all lost writes were listed"
                            : "the list of lost writes is incomplete");
    return true;
}

void recovery_finish(struct world *w)
{
    world_heal(w);
    for (uint32_t round = 0; round < ROUNDS_MAX; round++) {
        cluster_recover(w);
        if (w->sim->has_failed || (archive_await(w) && writes_account(w)))
            return;
    }
    scenario_expect(w->run, unrelated_cluster_serves(w), "no cluster stays the primary");
}
