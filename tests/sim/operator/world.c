#include "tests/sim/operator/world.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/format/marker.h"
#include "base/buffer.h"
#include "base/number.h"
#include "tests/sim/fake_repository.h"

enum {
    STEP_MS = 50,
    COPY_RETRY_US = 1000000,
    STOP_MS = 30000,
    HUNG_STOP_MS = 3000,
    START_MS = 20000,
    BASE_INTERVAL_MS = 8000, /* below the flag's minimum, so that there is something to prune */
    SLOW_CALL_US = 400000,
    TEXT_BYTES = 256,
    FLAGS_MAX = 16,
};

/* ---- sites ---- */

uint32_t world_host_count(const struct world_shape *shape)
{
    return shape->sizes[0] + shape->sizes[1] + shape->sizes[2];
}

struct world_host *world_site(struct world *w, uint32_t site)
{
    struct world_host *h = w->hosts;
    for (uint32_t i = 0; i < site; i++)
        h += w->shape.sizes[i];
    return h;
}

const struct world_host *world_identity(struct world_host *h)
{
    return h->world->shape.has_twin && h->site == WORLD_SITES - 1 ? h->world->hosts : h;
}

const char *world_initial_cluster(struct world *w, uint32_t site)
{
    static char text[TEXT_BYTES];
    int size = 0;
    WORLD_EACH_AT (h, w, site) {
        const struct sim_host *as = world_identity(h)->host;
        if (w->shape.restoring_initial_count != 0 && as->index == w->shape.restoring_initial_count)
            break;
        size += snprintf(text + size, sizeof text - (size_t)size, "%s%s=%s", size > 0 ? "," : "",
                         as->name, as->peer_urls[0]);
    }
    return text;
}

bool world_is_standby(const struct world_host *h)
{
    const struct node_debug_state *node = sim_host_inspect(h->host);
    return node && start_is_read_only(&node->options->start);
}

/* ---- processes ---- */

static const char *initial_urls(struct world *w)
{
    static char text[TEXT_BYTES];
    struct buffer list = buffer_text(text, sizeof text);
    for (uint32_t i = 0; i < w->shape.restoring_initial_count; i++)
        buffer_add_format(&list, "%s%s", i > 0 ? "," : "", w->hosts[i].host->peer_urls[0]);
    return text;
}

/* The data may only have been set aside, but no tool reads it again. */
static void data_forget(struct world_host *h)
{
    oracle_on_wipe(&h->world->oracle, h->host->index);
    if (h->is_being_promoted)
        oracle_permit(&h->world->oracle, PERMIT_PROMOTION, h->host->index, 0);
    h->has_data = false;
    h->wiped_us = h->world->sim->now_us;
    h->is_unseen = h->fault == WORLD_CUT_OFF;
}

static void on_replaced(void *owner)
{
    struct world_host *h = owner;
    const struct node_record *r = h->host->record;
    if (r->state == STATE_RESTORED)
        oracle_permit(&h->world->oracle, PERMIT_RECOVERY, h->host->index, 0);
    else
        data_forget(h);
    h->has_data = !record_is_blank(r);
    h->is_unseen &= r->state != STATE_STANDBY;
}

static void flags_apply(struct world_host *h)
{
    struct world *w = h->world;
    const struct sim_host *as = world_identity(h)->host;
    char texts[FLAGS_MAX][2 * TEXT_BYTES];
    const char *flags[FLAGS_MAX + 1] = { NULL };
    size_t n = 0;
    const size_t size = sizeof texts[0];
    snprintf(texts[n++], size, "--name=%s", as->name);
    snprintf(texts[n++], size, "--initial-advertise-peer-urls=%s", as->peer_urls[0]);
    snprintf(texts[n++], size, "--initial-cluster=%s", world_initial_cluster(w, h->site));
    snprintf(texts[n++], size, "--backup-heartbeat-timeout=%dms", ORACLE_HEARTBEAT_TIMEOUT_MS);
    snprintf(texts[n++], size, "--backup-lease=%s", w->shape.has_lease ? "true" : "false");
    snprintf(texts[n++], size, "--force-new-cluster=%s", h->flags.forces ? "true" : "false");
    snprintf(texts[n++], size, "--supersede-timeline=%" PRIu32, h->flags.supersedes);
    snprintf(texts[n++], size, "--standby-check-interval=%dms", WORLD_CHECK_INTERVAL_MS);
    if (w->shape.zones)
        snprintf(texts[n++], size, "--zone=%c", w->shape.zones[h - world_site(w, h->site)]);
    if (w->shape.machines)
        snprintf(texts[n++], size, "--host-id=%c", w->shape.machines[h - world_site(w, h->site)]);
    if (w->shape.restoring_initial_count != 0) {
        snprintf(texts[n++], size, "--if-empty=restore");
        h->host->restore = archive_stage;
    }
    if (!strstr(world_initial_cluster(w, h->site), as->name))
        snprintf(texts[n++], size, "--join=%s", initial_urls(w));
    h->host->on_replaced = on_replaced;
    h->host->owner = h;
    if (h->flags.start_over.history != 0)
        snprintf(texts[n++], size, "%s",
                 start_over_format(h->flags.start_over.history, h->flags.start_over.timeline).text);
    if (h->flags.follows && w->shape.streams)
        snprintf(texts[n++], size, "--standby-of=%s,%s",
                 world_site(w, (h->site + 1) % WORLD_SITES)->host->peer_urls[0],
                 world_site(w, (h->site + 2) % WORLD_SITES)->host->peer_urls[0]);
    else
        snprintf(texts[n++], size, "--standby-of=%s", h->flags.follows ? "inmem:" : "");
    for (size_t i = 0; i < n; i++)
        flags[i] = texts[i];
    sim_host_flags_override(h->host, flags);
    h->host->flags.backup_base_interval_ms = BASE_INTERVAL_MS;
}

/* A member that has not bootstrapped leaves files, but they hold no data. */
static void data_observe(struct world_host *h)
{
    h->has_data |= sim_host_inspect(h->host) && node_status(sim_host_node(h->host)).last_index > 0;
}

/* Does what a service manager does after an exit. */
static void exit_handle(struct world_host *h)
{
    struct sim_host *host = h->host;
    enum exit_code code = host->exit_code;
    host->exit_code = EXIT_CODE_OK;
    if (code == EXIT_CODE_OK || code == EXIT_CODE_RESTART)
        return;
    tally_add(&h->world->tally, "holdfastd: exit code %d", (int)code);
    h->is_enabled = false;
    if (code == EXIT_CODE_REMOVED)
        oracle_on_removal(&h->world->oracle, host->index);
    if (code == EXIT_CODE_IO || code == EXIT_CODE_CORRUPT)
        sim_fail(host->sim, "%s has a healthy disk, but says: %s", host->name,
                 host->exit_text.message);
}

static void supervise(struct world_host *h)
{
    struct sim *sim = h->world->sim;
    data_observe(h);
    if (h->host->proc)
        return;
    exit_handle(h);
    if (!h->is_enabled || h->fault == WORLD_PAUSED)
        return;
    if (standby_copy_is_due(h->host)) {
        if (sim->now_us < h->copy_us || h->fault == WORLD_CUT_OFF || h->fault == WORLD_HUNG)
            return;
        h->copy_us = sim->now_us + COPY_RETRY_US;
        if (!archive_copy(h))
            return;
    }
    h->acked = 0;
    IGNORE(sim_host_start(h->host), "the next step handles its exit code");
}

void world_advance(struct world *w, uint64_t for_ms)
{
    uint64_t end_us = w->sim->now_us + for_ms * 1000;
    while (w->sim->now_us < end_us && !w->sim->has_failed) {
        WORLD_EACH (h, w)
            supervise(h);
        writers_turn(w);
        liveness_check(w);
        orders_check(w);
        restorable_check(w);
        uint64_t step_us = w->sim->now_us + STEP_MS * 1000;
        if (w->sim->now_us < end_us)
            sim_run_until(w->sim, step_us < end_us ? step_us : end_us);
    }
}

bool world_await_primary(struct world *w, uint64_t for_us, uint64_t within_ms)
{
    for (uint64_t ms = 0; ms < within_ms && !w->sim->has_failed; ms += STEP_MS) {
        if (oracle_is_live(&w->oracle, for_us) &&
            w->oracle.primary->healthy_us + STEP_MS * 1000 >= w->sim->now_us)
            return true;
        world_advance(w, STEP_MS);
    }
    return false;
}

void world_stop(struct world_host *h, bool is_graceful)
{
    struct world *w = h->world;
    h->is_enabled = false;
    if (w->sim->has_failed)
        return;
    if (h->fault == WORLD_PAUSED)
        world_fault_set(h, WORLD_HEALTHY);
    data_observe(h);
    if (is_graceful)
        sim_host_terminate(h->host);
    else
        sim_host_kill(h->host);
    for (uint32_t ms = 0; h->host->proc && !w->sim->has_failed; ms += STEP_MS) {
        if (ms >= HUNG_STOP_MS && h->fault == WORLD_HUNG) /* its jobs ignore cancellation */
            sim_host_kill(h->host);
        scenario_expect(w->run, ms < STOP_MS, "%s does not exit", h->host->name);
        world_advance(w, STEP_MS);
    }
    exit_handle(h);
    h->is_enabled = false;
}

void world_start(struct world_host *h, struct world_flags flags)
{
    struct oracle *o = &h->world->oracle;
    uint32_t index = h->host->index;
    world_stop(h, false);
    if (h->world->sim->has_failed)
        return;
    flags.follows &= !flags.forces;
    sim_trace_line(o->sim, "%s gets the flags:%s%s --supersede-timeline=%u %s", h->host->name,
                   flags.follows ? " --standby-of" : "", flags.forces ? " --force-new-cluster" : "",
                   flags.supersedes,
                   start_over_format(flags.start_over.history, flags.start_over.timeline).text);
    if (flags.forces)
        oracle_on_force(o, index);
    if (flags.supersedes != 0)
        oracle_permit(o, PERMIT_SUPERSEDE, index, flags.supersedes);
    if (flags.start_over.history != 0)
        oracle_permit(o, PERMIT_START_OVER, index, flags.start_over.history);
    h->is_unseen &= !flags.forces;
    h->flags = flags;
    h->is_enabled = true;
    flags_apply(h);
}

void world_wipe(struct world_host *h)
{
    world_stop(h, false);
    if (h->world->sim->has_failed)
        return;
    sim_host_wipe(h->host);
    h->host->join = (struct assignment){ 0 };
    data_forget(h);
}

/* Returns a bit mask of the hosts that were enabled. */
static uint32_t site_stop(struct world *w, uint32_t site)
{
    uint32_t enabled = 0;
    WORLD_EACH_AT (h, w, site) {
        enabled |= (uint32_t)h->is_enabled << h->host->index;
        world_stop(h, false);
    }
    return enabled;
}

void world_disks_copy(struct world *w, uint32_t site, struct disk_copy ret_copies[SIM_NODES_MAX])
{
    uint32_t enabled = site_stop(w, site);
    WORLD_EACH_AT (h, w, site) {
        if (!w->sim->has_failed)
            *ret_copies++ = disk_copy_take(h->host);
        h->is_enabled = enabled & 1u << h->host->index;
    }
}

void world_disks_install(struct world *w, uint32_t site, struct disk_copy copies[SIM_NODES_MAX])
{
    uint32_t enabled = site_stop(w, site);
    WORLD_EACH_AT (h, w, site) {
        if (w->sim->has_failed)
            return;
        disk_copy_install(copies++, h->host);
        oracle_on_wipe(&w->oracle, h->host->index);
        h->is_enabled = enabled & 1u << h->host->index;
    }
}

void world_force_again(struct world_host *h)
{
    world_stop(h, false);
    if (!h->world->sim->has_failed)
        data_directory_rearm(h->host);
}

/* The oracle assumes that every member has the repository, so it is not told of the one write after
 * which the member no longer waits for that. */
void world_force_without_archive(struct world_host *h, struct world_flags flags)
{
    enum { FORCE_MS = 500 };
    world_start(h, flags);
    if (h->world->sim->has_failed || h->fault == WORLD_PAUSED || !h->has_data)
        return;
    sim_trace_line(h->world->sim, "%s starts once without --backup-repository", h->host->name);
    oracle_permit(&h->world->oracle, PERMIT_REWIND, h->host->index, 0);
    h->host->flags.backup_repositories.count = 0;
    IGNORE(sim_host_start(h->host), "world_start handles its exit code");
    sim_run_until(h->world->sim, h->world->sim->now_us + FORCE_MS * 1000);
    writers_put_untracked(h);
    sim_run_until(h->world->sim, h->world->sim->now_us + FORCE_MS * 1000);
    world_start(h, flags);
}

/* ---- faults ---- */

void world_fault_set(struct world_host *h, enum world_fault fault)
{
    static const char *const names[WORLD_FAULT_COUNT] = { "none",      "cut off", "slow",
                                                          "throttled", "hung",    "late puts",
                                                          "read-only", "paused" };
    struct sim_host *host = h->host;
    if (fault == h->fault || host->sim->has_failed)
        return;
    sim_trace_line(host->sim, "fault of %s: %s", host->name, names[fault]);
    if (h->fault == WORLD_PAUSED)
        h->resumed_us = host->sim->now_us;
    if (h->fault == WORLD_SLOW || h->fault == WORLD_THROTTLED)
        h->delayed_us = host->sim->now_us + FAKE_REPOSITORY_DELAY_US_MAX;
    h->healthy_us = fault != WORLD_HEALTHY ? UINT64_MAX : max_u64(host->sim->now_us, h->delayed_us);
    h->fault = fault;
    h->is_unseen = false;
    host->is_cut_off = fault == WORLD_CUT_OFF;
    host->is_repository_hung = fault == WORLD_HUNG;
    host->repository_call_us = fault == WORLD_SLOW ? SLOW_CALL_US : 0;
    host->lookup_ms = fault == WORLD_SLOW ? h->world->shape.lookup_ms : 0;
    host->is_throttled = fault == WORLD_THROTTLED;
    host->has_late_puts = fault == WORLD_LATE_PUTS;
    host->is_read_only = fault == WORLD_READ_ONLY;
    fake_repository_land_late_puts(host->sim->fake_repository);
    if (fault == WORLD_PAUSED)
        sim_host_pause(host);
    else
        sim_host_resume(host);
}

void world_heal(struct world *w)
{
    scenario_unblock_all(w->run);
    WORLD_EACH (h, w)
        world_fault_set(h, WORLD_HEALTHY);
}

/* ---- life cycle ---- */

static struct oracle_timeline timeline_find(void *owner, uint64_t epoch)
{
    const struct timeline_record current = archive_current(owner);
    return (struct oracle_timeline){ current.epoch == epoch ? current.number : 0, current.history };
}

static uint64_t cluster_id_of(struct world *w)
{
    struct membership members;
    struct error error;
    membership_init(&members);
    ASSERT(membership_parse_initial(&members, world_initial_cluster(w, 0),
                                    w->hosts->host->flags.initial_cluster_token,
                                    &error) == MEMBERSHIP_OK);
    uint64_t id = membership_cluster_id(&members);
    membership_done(&members);
    return id;
}

static void repository_init(struct world *w)
{
    struct error error;
    fake_repository_heal(w->sim->fake_repository);
    struct repository *r = fake_repository_reader_open(w->sim->fake_repository);
    ASSERT(marker_put(r, &error));
    repository_close(r);
}

struct world *world_open(struct scenario_run *run, const struct world_shape *shape)
{
    struct world *w = calloc(1, sizeof *w);
    ASSERT(w && run->sim->options.node_count == world_host_count(shape));
    w->run = run;
    w->sim = w->oracle.sim = run->sim;
    w->shape = *shape;
    w->host_count = world_host_count(shape);
    w->is_writing = w->sim->has_operator = true;
    for (uint32_t site = 0; site < WORLD_SITES; site++)
        WORLD_EACH_AT (h, w, site)
            *h = (struct world_host){ .world = w,
                                      .host = &w->sim->hosts[h - w->hosts],
                                      .site = site };
    WORLD_EACH (h, w)
        w->oracle.has_lease = shape->has_lease;
    w->oracle.cluster_id = cluster_id_of(w);
    w->oracle.timeline_find = timeline_find;
    w->oracle.owner = w;
    repository_init(w);
    WORLD_EACH_AT (h, w, 0)
        world_start(h, (struct world_flags){ .follows = false });
    scenario_expect(run, world_await_primary(w, 0, START_MS), "no cluster was bootstrapped");
    WORLD_EACH (h, w)
        if (h->site > 0)
            world_start(h, (struct world_flags){ .follows = true });
    world_advance(w, 2 * COPY_RETRY_US / 1000);
    return w;
}

void world_close(struct world *w)
{
    w->is_writing = false;
    WORLD_EACH (h, w)
        while (h->write != 0 && !w->sim->has_failed)
            world_advance(w, STEP_MS);
    WORLD_EACH (h, w) {
        h->host->on_replaced = NULL;
        if (h->host->restore)
            sim_host_kill(h->host); /* its jobs point into the world */
    }
    free(w);
}
