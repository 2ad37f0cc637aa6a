/* The commands that the real holdfastctl runs (tool.h), and checks of what they report. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "server/cluster/admit.h"
#include "server/cluster/forming.h"
#include "server/monitor/endpoints.h"
#include "server/standby/standby.h"
#include "tests/sim/operator/world.h"

enum { LINE_BYTES = 256, DISARM_MS = 3000 };

/* ---- signs of life ---- */

/* Zero unless the host is a running standby. */
static struct standby_status status_of(const struct world_host *h)
{
    const struct standby *s =
        world_is_standby(h) ? daemon_monitor(h->host->daemon)->standby : nullptr;
    return s ? standby_status(s) : (struct standby_status){};
}

/* Returns the other standbys of its group that `h` reaches, and that a member streams to. */
static uint32_t streaming_peers_find(const struct world_host *h)
{
    uint32_t peers = 0;
    const struct standby_status own = status_of(h);
    /* A promotion that is in doubt, or a peer's, proceeds without this command. */
    if (!own.member || own.is_promoted || own.timeline_in_doubt != 0)
        return 0;
    WORLD_EACH_AT (peer, h->world, h->site) {
        const struct sim_host *host = peer->host;
        const char *source = status_of(peer).member;
        if (peer != h && source && source[0] != '\0' && !host->proc->is_paused &&
            node_history(sim_host_node(peer->host)).id == node_history(sim_host_node(h->host)).id &&
            !sim_net_link(&h->world->sim->net, h->host->index, host->index)->blocked)
            peers |= 1U << host->index;
    }
    return peers;
}

/* The search for signs of life ends when the standby accepts the command's request. */
static void streaming_peers_update(struct world_host *h)
{
    if (!status_of(h).is_promoted ||
        node_promotion_request(sim_host_node(h->host))->first_term != 0)
        h->streaming_peers &= streaming_peers_find(h);
    else if (h->streaming_peers != 0)
        sim_fail(h->world->sim, "`standby promote` ignored a member that serves another standby");
}

/* ---- commands ---- */

static void advance(void *owner, uint64_t for_ms)
{
    struct world *w = owner;
    world_advance(w, for_ms);
    WORLD_EACH (h, w)
        if (h->streaming_peers != 0)
            streaming_peers_update(h);
}

static struct tool_result run(struct world *w, const char *name, const char *line,
                              uint64_t patience_ms)
{
    const struct tool_options options = { w->run, advance, w, patience_ms,
                                          w->hidden_from_operator };
    if (w->sim->has_failed)
        return (struct tool_result){ TOOL_INTERRUPTED, "" };
    struct tool_result r = tool_run(&options, line);
    tally_add(&w->tally, "%s: %s", name,
              r.code == 0                  ? "succeeded"
              : r.code == TOOL_INTERRUPTED ? "interrupted"
                                           : "failed");
    return r;
}

static struct tool_result run_at(struct world_host *h, const char *name, const char *command,
                                 uint64_t patience_ms)
{
    char line[2 * LINE_BYTES];
    snprintf(line, sizeof line, "%s --endpoints=10.0.0.%u:%d --command-timeout=1500ms", command,
             h->host->index + 1, SIM_CLIENT_PORT);
    return run(h->world, name, line, patience_ms);
}

static struct tool_result run_offline(struct world *w, const char *name)
{
    char line[LINE_BYTES];
    snprintf(line, sizeof line, "%s --repository=inmem: --cluster=%016" PRIx64, name,
             w->oracle.cluster_id);
    return run(w, name, line, 0);
}

struct tool_result command_promote(struct world_host *h, struct promote_flags flags,
                                   uint64_t patience_ms)
{
    struct oracle *o = &h->world->oracle;
    struct oracle_state state;
    char command[LINE_BYTES];
    snprintf(command, sizeof command, "standby promote%s%s%s%s%s%s", flags.forces ? " --force" : "",
             flags.confirms ? " --old-members-stopped" : "",
             flags.without_archive ? " --without-archive" : "",
             flags.keeps_revisions ? " --keep-revisions" : "",
             flags.instead_of ? " --instead-of=" : "", flags.instead_of ? flags.instead_of : "");
    oracle_permit(o, flags.forces || flags.without_archive ? PERMIT_PROMOTION : PERMIT_RECOVERY,
                  h->host->index, 0);
    if (flags.without_archive)
        oracle_permit(o, PERMIT_REWIND, h->host->index, 0);
    if (flags.instead_of)
        oracle_permit(o, PERMIT_SUPERSEDE, h->host->index, archive_current(h->world).number);
    o->keeps_revisions |= flags.keeps_revisions;
    h->is_being_promoted = true;
    h->streaming_peers = flags.forces ? 0 : streaming_peers_find(h);
    h->promoted_us = UINT64_MAX;
    struct tool_result r = run_at(h,
                                  flags.instead_of        ? "standby promote --instead-of"
                                  : flags.without_archive ? "standby promote --without-archive"
                                                          : "standby promote",
                                  command, patience_ms);
    h->is_being_promoted = false;
    h->streaming_peers = 0;
    h->promoted_us = o->sim->now_us;
    if (r.code != 0)
        return r;
    const char *claim = strstr(r.output, "received everything up to ");
    const char *revision = claim ? strstr(claim, "revision ") : NULL;
    bool is_stopped =
        strstr(r.output, "cluster is fenced") || (o->has_lease && strstr(r.output, "has expired"));
    if (!is_stopped && !flags.forces && !flags.confirms)
        sim_fail(o->sim, "`standby promote` had no fence, lease or confirmation");
    else if (!is_stopped && !strstr(r.output, "may still be taking writes"))
        sim_fail(o->sim, "`standby promote` did not say whether the old cluster may still write");
    else if (!revision)
        sim_fail(o->sim, "`standby promote` did not report a recovery point");
    else if (writers_read(h, &state))
        oracle_check_reaches(o, state.last, strtoll(revision + strlen("revision "), NULL, 10));
    return r;
}

struct tool_result command_switch(struct world_host *from, struct world_host *to,
                                  uint64_t patience_ms)
{
    struct oracle *o = &to->world->oracle;
    const struct oracle_cluster *old = o->writes[from->acked].cluster;
    struct oracle_state state;
    char command[LINE_BYTES];
    snprintf(command, sizeof command, "standby switch --from=10.0.0.%u:%d", from->host->index + 1,
             SIM_CLIENT_PORT);
    oracle_permit(o, PERMIT_PROMOTION, to->host->index, 0);
    to->promoted_us = to->world->unfenced_us[from->site] = UINT64_MAX;
    struct tool_result r = run_at(to, "standby switch", command, patience_ms);
    to->promoted_us = to->world->unfenced_us[from->site] = o->sim->now_us;
    if (r.code == 0 && old && writers_read(to, &state) &&
        !oracle_includes(o, state.last, old->last))
        sim_fail(o->sim, "`standby switch` succeeded, but lost write %u", old->last);
    return r;
}

struct tool_result command_unfence(struct world_host *h, uint32_t supersedes, uint64_t patience_ms)
{
    char command[LINE_BYTES];
    snprintf(command, sizeof command, "unfence --supersede-timeline=%" PRIu32, supersedes);
    if (supersedes != 0)
        oracle_permit(&h->world->oracle, PERMIT_SUPERSEDE, h->host->index, supersedes);
    h->world->unfenced_us[h->site] = UINT64_MAX;
    struct tool_result r = run_at(h, supersedes != 0 ? "unfence --supersede-timeline" : "unfence",
                                  command, patience_ms);
    h->world->unfenced_us[h->site] = h->world->sim->now_us;
    return r;
}

struct tool_result command_top(struct world_host *h)
{
    return run_at(h, "top", "top --once", WORLD_PATIENCE_MS);
}

struct tool_result command_disarm(struct world_host *h)
{
    return run_at(h, "alarm disarm", "alarm disarm", DISARM_MS);
}

struct tool_result command_lost(struct world *w)
{
    return run_offline(w, "standby lost");
}
