#include "tests/sim/host.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/restore/directory.h"
#include "base/assert.h"
#include "server/cluster/admit.h"
#include "server/cluster/forming.h"
#include "server/cluster/waiting.h"
#include "server/monitor/endpoints.h"
#include "server/node/replica/state.h"
#include "server/node/replica/transition.h"
#include "server/standby/standby.h"
#include "state/lifecycle/run.h"
#include "storage/disk/keyring.h"
#include "tests/sim/check.h"
#include "tests/sim/directory.h"
#include "tests/sim/exempt.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/fake_witness.h"

enum {
    START_US_MIN = 5000, /* the time for exec, reading the journal and opening LMDB */
    START_US_MAX = 30000,
    GRACE_MS = 1000,
    RESTART_US = 1000000,
    MAP_BYTES = 1 << 30,
};

/* ---- host lifecycle ---- */

static void host_on_reap(void *owner);
static void host_on_restart(void *owner);

static struct io_addr addr_of(uint32_t index, uint16_t port)
{
    struct sockaddr_in ipv4 = {
        .sin_family = AF_INET,
        .sin_port = htons(port),
        .sin_addr.s_addr = htonl(0x0a000000u + index + 1),
    };
    struct io_addr addr = { .sa_size = sizeof ipv4 };
    memcpy(&addr.sa, &ipv4, sizeof ipv4);
    return addr;
}

static void name_assign(struct sim_host *h, enum sim_host_kind kind)
{
    const struct sim_options *o = &h->sim->options;
    if (kind == SIM_HOST_STANDBY)
        snprintf(h->name, sizeof h->name, "s%u",
                 h->index + 1 - o->node_count - o->client_host_count);
    else
        snprintf(h->name, sizeof h->name, "%c%u", kind == SIM_HOST_NODE ? 'n' : 'c', h->index + 1);
}

void sim_host_init(struct sim_host *h, struct sim *sim, uint32_t index, enum sim_host_kind kind)
{
    *h = (struct sim_host){ .sim = sim,
                            .index = index,
                            .is_node = kind != SIM_HOST_CLIENTS,
                            .is_standby = kind == SIM_HOST_STANDBY,
                            .has_power = true };
    h->lacks_copy = h->changes_role = h->is_standby;
    name_assign(h, kind);
    h->client_addr = addr_of(index, SIM_CLIENT_PORT);
    h->peer_addr = addr_of(index, SIM_PEER_PORT);
    h->disk_rng = sim_rng(sim, SIM_RNG_DISK, index, 0);
    h->crash_rng = sim_rng(sim, SIM_RNG_CRASH, index, 0);
    h->job_rng = sim_rng(sim, SIM_RNG_JOBS, index, 0);
    struct prng clock = sim_rng(sim, SIM_RNG_CLOCK, index, 0);
    uint32_t drift = sim->options.clock_drift_ppm;
    if (drift > 0)
        h->clock_drift_ppm = (int64_t)prng_below(&clock, 2 * drift + 1) - drift;
    h->is_used = h->is_standby || index < sim->options.node_count - sim->options.spare_count;
    for (int i = 0; i < SIM_PEER_PORTS; i++) {
        snprintf(h->peer_urls[i], SIM_URL_BYTES, "http://10.0.0.%u:%d", index + 1,
                 SIM_PEER_PORT + i);
    }
    event_init(&h->reap_event, host_on_reap, h);
    event_init(&h->late_write, sim_disk_on_late_write, h);
    event_init(&h->restart, host_on_restart, h);
    if (!h->is_node)
        return;
    h->window = calloc(1, sizeof *h->window);
    ASSERT(h->window);
    h->record = calloc(1, sizeof *h->record);
    ASSERT(h->record);
    h->disk = fake_disk_new();
    int n =
        snprintf(h->store_path, sizeof h->store_path, "%s/%s/snap", sim->options.scratch, h->name);
    ASSERT(n > 0 && (size_t)n < sizeof h->store_path);
    data_store_clear(h);
    sim_host_flags_parse(h, NULL);
}

static void store_remove(const struct sim_host *h)
{
    char dir[SIM_PATH_BYTES];
    snprintf(dir, sizeof dir, "%s/%s", h->sim->options.scratch, h->name);
    directory_remove(dir);
}

void sim_host_done(struct sim_host *h)
{
    if (h->proc && h->is_node) {
        sim_host_kill(h);
    } else if (h->proc) {
        sim_net_proc_gone(h->proc, false);
        sim_proc_abandon(h->proc);
        sim_proc_free(h->proc);
    }
    event_cancel(&h->sim->events, &h->reap_event);
    event_cancel(&h->sim->events, &h->late_write);
    event_cancel(&h->sim->events, &h->restart);
    if (!h->is_node)
        return;
    free(h->window);
    fake_disk_free(h->disk);
    free(h->record);
    store_remove(h);
    options_done(&h->flags);
}

bool sim_host_is_up(const struct sim_host *h)
{
    return h->proc && !h->proc->is_dead;
}

struct node *sim_host_node(const struct sim_host *h)
{
    return h->daemon ? daemon_node(h->daemon) : NULL;
}

const struct node_debug_state *sim_host_inspect(const struct sim_host *h)
{
    const struct node *node = sim_host_node(h);
    return node && node_debug_state(node, h->window) ? h->window : NULL;
}

struct sim_host *sim_leader(const struct sim *sim)
{
    struct sim_host *leader = NULL;
    uint64_t term = 0;
    for (uint32_t i = 0; i < sim->options.node_count; i++) {
        const struct node_debug_state *node = sim_host_inspect(&sim->hosts[i]);
        if (!node || node->status.role != RAFT_LEADER || node->status.term < term)
            continue;
        leader = &sim->hosts[i];
        term = node->status.term;
    }
    return leader;
}

struct io *sim_host_io(struct sim_host *h)
{
    ASSERT(!h->is_node);
    if (!h->proc) {
        h->start_count++;
        h->proc = sim_proc_new(h, NULL, NULL);
    }
    return &h->proc->io;
}

/* ---- join queries, which block their sender and so bypass the simulated network ---- */

/* Returns the running host that this peer URL leads to, or NULL. */
static struct sim_host *host_at(struct sim *sim, const char *url)
{
    for (uint32_t i = 0; i < sim->host_count; i++) {
        struct sim_host *h = &sim->hosts[i];
        if (sim_host_is_up(h) && h->stale_url && strcmp(h->stale_url, url) == 0)
            return h;
    }
    for (uint32_t i = 0; i < sim->host_count; i++) {
        struct sim_host *h = &sim->hosts[i];
        if (sim_host_is_up(h) && strcmp(h->peer_urls[0], url) == 0)
            return h;
    }
    return NULL;
}

/* Delivers a join query: from one standby to another during a promotion, or to a member to confirm
 * the standby's position. */
static bool join_request(const char *url, struct wire_filter *filter,
                         const struct peer_join_query *query, uint32_t timeout_ms,
                         struct peer_join_response *ret_answer, struct error *error)
{
    const struct sim_proc *caller = sim_proc_current();
    struct sim_host *h = host_at(caller->host->sim, url);
    (void)filter, (void)timeout_ms;
    error_clear(error);
    *ret_answer = (struct peer_join_response){ .cluster_id = 0 };
    if (!h || caller->is_dead || h->proc->is_paused || !sim_host_inspect(h) ||
        h->drops_join_queries)
        return false;
    bool is_checked =
        caller->host->restore || (h->sim->has_operator && query->kind >= PEER_JOIN_POLL);
    if (is_checked && sim_net_link(&h->sim->net, caller->host->index, h->index)->blocked)
        return false;
    struct sim_proc *before = sim_proc_enter(h->proc);
    node_on_join(sim_host_node(h), query, ret_answer);
    sim_proc_enter(before);
    return true;
}

bool __wrap_peer_join_request(const char *url, struct wire_filter *filter,
                              const struct peer_join_query *query, uint32_t timeout_ms,
                              struct peer_join_response *ret_answer, struct error *error);

/* Replaces the probe of --force-new-cluster at link time, which would use the real network. */
bool __wrap_peer_join_request(const char *url, struct wire_filter *filter,
                              const struct peer_join_query *query, uint32_t timeout_ms,
                              struct peer_join_response *ret_answer, struct error *error)
{
    const struct sim_host *from = sim_proc_current()->host;
    const struct sim_host *to = host_at(from->sim, url);
    return to && to != from && !sim_net_link(&from->sim->net, from->index, to->index)->blocked &&
           join_request(url, filter, query, timeout_ms, ret_answer, error);
}

/* ---- daemon process ---- */

void sim_host_note_put(struct sim_host *h, const char *name)
{
    uint32_t number;
    if (h->daemon && path_parse_record(name, &number))
        *(daemon_monitor(h->daemon)->standby ? &h->promotion_sent : &h->record_sent) = number;
}

/* Without an operator, a test requests a promotion once, and this stands for the running command.
 */
static void on_turn_end(void *owner)
{
    struct sim_host *h = owner;
    if (h->daemon && !h->sim->has_operator && daemon_monitor(h->daemon)->standby)
        standby_renew(daemon_monitor(h->daemon)->api->options.standby);
    if (h->daemon)
        daemon_turn_end(h->daemon);
    if (h->daemon && !h->proc->is_dead && !h->sim->is_measured) /* the turn may have freed it */
        daemon_check_invariants(h->daemon);
}

static void on_fatal(void *owner, enum exit_code code, const char *text)
{
    struct sim_host *h = owner;
    if (h->proc->is_dead)
        return;
    h->exit_code = code;
    const struct node *node = sim_host_node(h);
    h->exit_event = node_final_event(node);
    h->was_stranded = code == EXIT_CODE_RESTART && h->flags.standby_of[0] && node_is_blank(node) &&
                      node->status.leader == 0;
    error_set(&h->exit_text, "%s", text);
    sim_proc_kill(h->proc);
    if (!h->proc->in_turn)
        sim_host_on_death(h);
}

static void on_serving(void *owner)
{
    struct sim_host *h = owner;
    h->is_serving = true;
    sim_trace_line(h->sim, "%s is serving", h->name);
}

static void on_closed(void *owner)
{
    struct sim_host *h = owner;
    h->daemon = NULL;
    if (!h->proc->is_dead)
        event_set(&h->sim->events, &h->reap_event, h->sim->now_us);
}

/* Picks one of three values. The choice changes with each restart, so that the same data is used
 * under different limits. */
static uint64_t pick(struct prng *rng, uint64_t a, uint64_t b, uint64_t c)
{
    uint64_t all[] = { a, b, c };
    return all[prng_below(rng, 3)];
}

/* Picks limits so low that even the workload's small deletes run in the background. */
static struct keyspace_slices slices_any(struct prng *rng)
{
    return (struct keyspace_slices){ .delete_keys = (uint32_t)pick(rng, 1, 1, 500),
                                     .background_keys_min = pick(rng, 1, 1, 50000),
                                     .pause_ms = (uint32_t)pick(rng, 0, 20, 200) };
}

static struct daemon_sizes sizes_small(const struct sim_host *h)
{
    struct prng rng = sim_rng(h->sim, SIM_RNG_SIZES, h->index, h->start_count);
    uint64_t keep = pick(&rng, 4 << 10, 64 << 10, 1 << 20);
    uint64_t dirty = pick(&rng, 64 << 10, 256 << 10, 64 << 20);
    uint64_t rows = pick(&rng, 20, 200, 10000);
    uint64_t memtable = pick(&rng, 32 << 10, 256 << 10, 1 << 20);
    uint64_t per_s = pick(&rng, 512 << 10, 2 << 20, 16 << 20);
    uint64_t chunk = pick(&rng, 1 << 10, 4 << 10, 16 << 10);
    uint64_t checkpoint = pick(&rng, 1000, 5000, 60000);
    bool is_slow = h->sim->options.is_snapshot_slow;
    struct daemon_sizes sizes = {
        .window_bytes_keep = keep,
        .store_dirty_bytes_max = h->dirty_bytes_max ? h->dirty_bytes_max : dirty,
        .compact_rows_max = h->compact_rows_max ? h->compact_rows_max : (uint32_t)rows,
        .sweep_bytes_max = 512 * (h->compact_rows_max ? h->compact_rows_max : rows),
        .compress_bytes_max = h->compress_bytes_max,
        .connections_max = 1024,
        .peer_unidentified_max = PEER_UNIDENTIFIED_MIN,
        .calls_max = 8192,
        .headers_bytes_max = 4 << 20,
        .requests_max = 4096,
        .watches_max = daemon_sizes_default().watches_max,
        .watch_keys_bytes_max = daemon_sizes_default().watch_keys_bytes_max,
        .window_entries_max = h->window_entries_max ? h->window_entries_max : 8192,
        .views_max = 160,
        .read_jobs_max = 8,
        .lease_checkpoint_ms =
            h->lease_checkpoint_ms ? h->lease_checkpoint_ms : (uint32_t)checkpoint,
        .log_retain_factor = 1,
        .log_retain_bytes_max = 4 << 20,
        .snapshot_bytes_per_s = h->snapshot_bytes_per_s ? h->snapshot_bytes_per_s
                                : is_slow               ? per_s
                                                        : 16 << 20,
        .snapshot_chunk_bytes = h->snapshot_chunk_bytes ? h->snapshot_chunk_bytes
                                : is_slow               ? (uint32_t)chunk
                                                        : 16 << 10,
        .journal_segment_count_max = 8,
        .journal_segment_bytes =
            h->sim->options.segment_bytes ? h->sim->options.segment_bytes : 256 << 10,
        .memtable_bytes_max = h->memtable_bytes_max ? h->memtable_bytes_max : memtable,
        .memtable_growth_bytes = h->memtable_bytes_max ? h->memtable_growth_bytes : memtable,
        .unflushed_bytes_max = daemon_sizes_default().unflushed_bytes_max,
        .map_bytes = MAP_BYTES,
        .requests_bytes_max = 16 << 20,
        .responses_bytes_max = h->responses_bytes_max ? h->responses_bytes_max : 64 << 20,
        .watch_waiting_bytes = (uint32_t)pick(&rng, 200, 4 << 10, 30 << 10),
        .log_archive_bytes_max = pick(&rng, 64 << 10, 1 << 20, 64 << 20),
        .slices = h->slices.delete_keys ? h->slices : slices_any(&rng),
    };
    if (h->log_archive_bytes_max != 0)
        sizes.log_archive_bytes_max = h->log_archive_bytes_max;
    return sizes;
}

/* Returns the default sizes, but with an LMDB map that is small enough for valgrind. */
static struct daemon_sizes sizes_default(const struct sim_options *o)
{
    struct daemon_sizes sizes = daemon_sizes_default();
    sizes.map_bytes = MAP_BYTES;
    if (o->segment_bytes != 0)
        sizes.journal_segment_bytes = o->segment_bytes;
    return sizes;
}

void sim_host_use_real_limits(struct sim_host *h)
{
    ASSERT(!h->proc);
    const struct daemon_sizes real = daemon_sizes_default();
    h->slices = real.slices;
    h->memtable_bytes_max = real.memtable_bytes_max;
    h->dirty_bytes_max = real.store_dirty_bytes_max;
    h->snapshot_bytes_per_s = real.snapshot_bytes_per_s;
    h->snapshot_chunk_bytes = real.snapshot_chunk_bytes;
}

static bool is_gone(void *owner)
{
    return ((struct sim_host *)owner)->daemon == NULL;
}

/* Checks that the exit code is justified, and decides whether the supervisor restarts the
 * process. */
static void check_exit(struct sim_host *h)
{
    if (h->starts_again)
        sim_host_start_later(h, RESTART_US);
    h->starts_again = false;
    if (h->exit_code == EXIT_CODE_OK ||
        (h->exit_code == h->expected_exit_code && h->exit_event != EVENT_ASSIGNED))
        return;
    if (!sim_host_exit_is_justified(h))
        sim_fail(h->sim, "%s exited unexpectedly with code %d: %s", h->name, (int)h->exit_code,
                 h->exit_text.message);
    else if (h->exit_code == EXIT_CODE_REMOVED)
        sim_host_retire(h);
    else if (h->exit_code == EXIT_CODE_RESTART)
        sim_host_start_later(h, START_US_MIN);
    else if (h->has_damaged_copy)
        h->lacks_copy = true;
    else if (h->damage != DAMAGE_VOTE) /* else it awaits a replacement */
        sim_host_start_later(h, RESTART_US);
}

/* Cleans up after a process, however it ended: closes its sockets and crashes its disk. */
static void reap(struct sim_host *h)
{
    struct sim_proc *p = h->proc;
    event_cancel(&h->sim->events, &h->reap_event);
    sim_proc_kill(p);
    sim_net_proc_gone(p, !h->wants_power_cut);
    enum fake_crash kind = h->wants_power_cut ? FAKE_CRASH_POWER : FAKE_CRASH_PROCESS;
    fake_disk_crash(h->disk, kind, &h->crash_rng);
    if (h->wants_power_cut) {
        h->has_power = false;
        h->epoch++;
    }
    if (h->daemon) {
        daemon_halt(h->daemon);
        if (!h->is_stopping)
            daemon_close(h->daemon, 0, on_closed, h);
        sim_proc_drain(p, is_gone, h);
    }
    sim_proc_free(p);
    h->proc = NULL;
    h->wants_power_cut = false;
    h->is_serving = false;
    h->is_stopping = false;
    sim_check_on_end(h);
    if (!h->sim->has_operator)
        check_exit(h);
}

bool sim_host_may_stay_down(const struct sim_host *h)
{
    return !h->is_used || (!h->proc && h->damage == DAMAGE_VOTE);
}

/* Returns the member that a leader lists at the URL in the host's flags, or NULL. */
static const struct membership_member *member_at(const struct sim_host *h)
{
    for (uint32_t i = 0; i < h->sim->options.node_count; i++) {
        const struct node_debug_state *node = sim_host_inspect(&h->sim->hosts[i]);
        const struct membership *m =
            node && node->status.role == RAFT_LEADER ? node->membership : NULL;
        for (uint32_t k = 0; m && k < m->member_count; k++)
            if (strcmp(m->members[k].peer.urls[0], h->peer_urls[0]) == 0)
                return &m->members[k];
    }
    return NULL;
}

bool sim_host_must_serve(const struct sim_host *h)
{
    if (sim_host_may_stay_down(h))
        return false;
    if (h->damage != DAMAGE_BLANK)
        return h->member_id == 0 || sim_check_is_member(h->sim, h->member_id);
    const struct membership_member *member = member_at(h); /* its ID changes as it heals */
    return member && !member->is_in_maintenance;
}

static bool restart_is_justified(const struct sim_host *h)
{
    if (h->exit_event == EVENT_NONE)
        return h->damage == DAMAGE_STORE || h->changes_role || h->was_stranded ||
               h->disk_faults.has_refused_snapshot;
    if (h->exit_event == EVENT_REMOVED || h->exit_event == EVENT_EXCLUDED)
        return sim_check_was_removed(h->sim, h->member_id);
    return h->exit_event == EVENT_ASSIGNED ||
           (h->changes_role && h->exit_event != EVENT_YIELDED && h->exit_event != EVENT_REFUSED);
}

bool sim_host_exit_is_justified(const struct sim_host *h)
{
    switch (h->exit_code) {
    case EXIT_CODE_OK:
        return true;
    case EXIT_CODE_RESTART:
        return restart_is_justified(h);
    case EXIT_CODE_IO:
        return h->disk_faults.has_failed;
    case EXIT_CODE_NO_SPACE:
        return h->disk_faults.was_full;
    case EXIT_CODE_CORRUPT:
        return h->damage == DAMAGE_VOTE || h->has_damaged_copy;
    case EXIT_CODE_REMOVED:
        return sim_check_was_removed(h->sim, h->member_id);
    case EXIT_CODE_FAILURE:
    case EXIT_CODE_USAGE:
    case EXIT_CODE_ADDRESS:
    case EXIT_CODE_FOREIGN_DATA:
    case EXIT_CODE_LOCKED_DATA:
    case EXIT_CODE_KERNEL:
    case EXIT_CODE_VERSION:
        break;
    }
    return false;
}

static void host_on_reap(void *owner)
{
    struct sim_host *h = owner;
    if (h->exit_code != EXIT_CODE_OK)
        sim_trace_line(h->sim, "%s exits with code %d: %s", h->name, (int)h->exit_code,
                       h->exit_text.message);
    else if (h->is_stopping && !h->daemon)
        sim_trace_line(h->sim, "%s has shut down", h->name);
    else
        sim_trace_line(h->sim, "%s dies%s", h->name, h->wants_power_cut ? " with its host" : "");
    reap(h);
}

void sim_host_on_death(struct sim_host *h)
{
    event_set(&h->sim->events, &h->reap_event, h->sim->now_us);
}

static int64_t disk_space(const char *path)
{
    (void)path;
    return sim_proc_current()->host->disk_space_bytes;
}

/* Encrypts the disks of only some members, as during a rollout of encryption. */
const struct operator_keys *sim_host_encryption(const struct sim_host *h)
{
    static const struct operator_keys operator_key = { .count = 1 };
    bool is_encrypted =
        !h->sim->options.uses_defaults && (h->sim->options.seed + h->index) % 3 == 0;
    return is_encrypted ? &operator_key : NULL;
}

/* The flags of a host that `member add` has named are fixed, so it is told its ID directly. */
static int assignment_deliver(struct sim_host *h)
{
    const struct lifecycle_event event = { .kind = EVENT_ASSIGNED, .assigned = h->join };
    struct io *io = &h->proc->io;
    int fd = layout_dir_create(io, h->flags.member_dir);
    if (fd < 0)
        return fd;
    io->ops->file_close(io, fd);
    return lifecycle_run(io, h->flags.member_dir, &event, h->record);
}

static enum exit_code daemon_start(struct sim_host *h, const struct daemon_options *options)
{
    int err = data_directory_start(h);
    if (err == 0 && h->record->state == STATE_EMPTY && h->join.cluster_id != 0)
        err = assignment_deliver(h);
    if (err != 0)
        return node_directory_error(h->flags.member_dir, err, &h->exit_text);
    enum exit_code code = daemon_open(&h->daemon, options, &h->exit_text);
    const struct node *node = sim_host_node(h);
    h->has_damaged_copy = daemon_needs_copy(h->daemon, code);
    if (node)
        h->exit_event = node_final_event(node);
    memcpy(h->incarnation, (code == EXIT_CODE_OK ? node_record_of(node) : h->record)->incarnation,
           INCARNATION_BYTES);
    if (code != EXIT_CODE_OK && record_is_blank(h->record)) /* it may have taken another */
        memset(h->incarnation, 0, INCARNATION_BYTES);
    return code;
}

bool sim_host_start(struct sim_host *h)
{
    ASSERT(!h->proc && h->has_power && h->is_used);
    event_cancel(&h->sim->events, &h->restart);
    h->start_count++;
    h->exit_code = EXIT_CODE_OK;
    h->exit_event = EVENT_NONE;
    h->was_stranded = false;
    error_clear(&h->exit_text);
    h->proc = sim_proc_new(h, on_turn_end, h);
    h->proc->crash_after = h->start_crash_after;
    struct daemon_options options = {
        .io = &h->proc->io,
        .flags = &h->flags,
        .store_path = h->store_path,
        .encryption = sim_host_encryption(h),
        .sizes = h->sim->options.uses_defaults ? sizes_default(&h->sim->options) : sizes_small(h),
        .disk_space = h->disk_space_bytes != 0 ? disk_space : NULL,
        .bundle_fanout = fake_repository_bundle_fanout(h->sim->fake_repository),
        .open_repository = fake_witness_open_any,
        .send_request = join_request,
        .on_fatal = on_fatal,
        .on_serving = on_serving,
        .record = h->record,
        .restore = h->restore,
        .copy = standby_copy_stage,
        .owner = h,
    };
    struct sim_proc *before = sim_proc_enter(h->proc);
    enum exit_code code = daemon_start(h, &options);
    sim_proc_enter(before);
    if (h->proc->is_dead) {
        sim_trace_line(h->sim, "%s dies during startup", h->name);
        reap(h);
        return false;
    }
    h->exit_code = code;
    if (code != EXIT_CODE_OK) {
        sim_trace_line(h->sim, "%s fails to start, code %d: %s", h->name, (int)code,
                       h->exit_text.message);
        reap(h);
        return false;
    }
    h->proc->busy_until_us =
        h->sim->now_us + START_US_MIN + prng_below(&h->job_rng, START_US_MAX - START_US_MIN);
    sim_proc_wake(h->proc, h->proc->busy_until_us);
    h->member_id = sim_host_inspect(h)->member_id;
    sim_trace_line(h->sim, "%s starts", h->name);
    if (!exempt_if(h->sim->has_operator, EXEMPT_OPERATOR_PROFILE))
        sim_check_on_start(h);
    return true;
}

static void host_on_restart(void *owner)
{
    struct sim_host *h = owner;
    if (!h->proc && h->has_power && h->is_used && !h->lacks_copy && !h->sim->is_ending)
        IGNORE(sim_host_start(h), "the reason is in the trace");
}

void sim_host_start_later(struct sim_host *h, uint64_t after_us)
{
    event_set(&h->sim->events, &h->restart, h->sim->now_us + after_us);
}

void sim_host_terminate(struct sim_host *h)
{
    if (!sim_host_is_up(h) || h->is_stopping)
        return;
    sim_trace_line(h->sim, "%s receives SIGTERM", h->name);
    h->is_stopping = true;
    struct sim_proc *before = sim_proc_enter(h->proc);
    daemon_close(h->daemon, GRACE_MS, on_closed, h);
    sim_proc_enter(before);
    sim_proc_wake(h->proc, h->sim->now_us);
}

void sim_host_kill(struct sim_host *h)
{
    if (!h->proc || event_is_set(&h->reap_event))
        return;
    sim_trace_line(h->sim, "%s is killed", h->name);
    reap(h);
}

void sim_host_cut_power(struct sim_host *h)
{
    if (!h->has_power)
        return;
    sim_trace_line(h->sim, "%s loses power", h->name);
    if (h->proc) {
        h->exit_code = EXIT_CODE_OK;
        h->wants_power_cut = true;
        reap(h);
        return;
    }
    h->has_power = false;
    h->epoch++;
    fake_disk_crash(h->disk, FAKE_CRASH_POWER, &h->crash_rng);
}

void sim_host_power_on(struct sim_host *h)
{
    h->has_power = true;
}

void sim_host_pause(struct sim_host *h)
{
    if (!sim_host_is_up(h) || h->proc->is_paused)
        return;
    sim_trace_line(h->sim, "%s pauses", h->name);
    sim_proc_pause(h->proc);
}

void sim_host_resume(struct sim_host *h)
{
    if (!sim_host_is_up(h) || !h->proc->is_paused)
        return;
    sim_trace_line(h->sim, "%s resumes", h->name);
    sim_proc_resume(h->proc);
}

void sim_host_wipe(struct sim_host *h)
{
    ASSERT(!h->proc);
    sim_trace_line(h->sim, "%s gets a blank disk", h->name);
    free(h->window);
    fake_disk_free(h->disk);
    h->window = calloc(1, sizeof *h->window);
    ASSERT(h->window);
    h->disk = fake_disk_new();
    h->could_vote = h->is_reverted = false;
    memset(h->incarnation, 0, sizeof h->incarnation);
    data_store_clear(h);
}

void sim_host_assign_member(struct sim_host *h, uint64_t cluster_id, uint64_t member_id)
{
    ASSERT(!h->proc);
    sim_host_wipe(h);
    h->damage = DAMAGE_NONE;
    h->was_repairing = false;
    h->is_used = true;
    h->member_id = member_id;
    h->join = (struct assignment){
        .cluster_id = cluster_id,
        .member_id = member_id,
    };
}

const char *sim_host_waits_for(const struct sim_host *h)
{
    static struct error text;
    const struct node *node = sim_host_inspect(h) ? sim_host_node(h) : NULL;
    return node && node_waiting_describe(node, &text) ? text.message : "";
}

void sim_host_retire(struct sim_host *h)
{
    sim_trace_line(h->sim, "%s is no longer a member", h->name);
    event_cancel(&h->sim->events, &h->restart);
    h->is_used = false;
    h->member_id = 0;
    h->damage = DAMAGE_NONE;
}

void sim_host_kill_within(struct sim_host *h, uint64_t nth, bool with_power)
{
    if (!sim_host_is_up(h))
        return;
    h->proc->crash_after = nth;
    h->wants_power_cut = with_power;
}

void sim_host_cancel_kill(struct sim_host *h)
{
    if (!sim_host_is_up(h))
        return;
    h->proc->crash_after = 0;
    h->wants_power_cut = false;
}
