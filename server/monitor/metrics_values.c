#include "server/monitor/metrics_values.h"

#include "base/log.h"
#include "server/archiver/prober.h"
#include "server/cluster/blank.h"
#include "server/cluster/forming.h"
#include "server/cluster/measure.h"
#include "server/cluster/spare.h"
#include "server/cluster/split_brain.h"
#include "server/node/replica/read_pin.h"
#include "server/node/replica/transition.h"
#include "server/node/suspend.h"
#include "server/standby/standby.h"
#include "storage/convert/convert.h"

static void read_alarms(struct metrics_values *v, const struct machine_alarms *alarms)
{
    uint64_t self = v->status.member_id;
    v->alarm_nospace = machine_alarm_is_full(alarms, 0);
    v->alarm_moved = machine_alarm_is_on(alarms, 0, MACHINE_ALARM_MOVED) ||
                     machine_alarm_is_on(alarms, 0, MACHINE_ALARM_READONLY);
    v->alarm_corrupt = machine_alarm_is_on(alarms, self, MACHINE_ALARM_CORRUPT);
    v->disk_low = machine_alarm_is_on(alarms, self, MACHINE_ALARM_DISK);
}

static void read_incidents(struct metrics_values *v, const struct node *node, struct io *io)
{
    v->incidents = incidents_open(node_incidents(node), io->ops->wall_ms(io), INCIDENT_WARNING_MS);
}

static void read_measurements(struct metrics_values *v, const struct node *node)
{
    struct placement_matrix matrix;
    node_measure_matrix(node, &matrix);
    for (uint32_t i = 0; i < matrix.count; i++) {
        if (matrix.members[i].id != v->status.member_id)
            continue;
        v->disk_us = matrix.members[i].disk_us;
        v->degradation = placement_degradation(&matrix, i);
    }
}

static void read_peers(struct metrics_values *v, const struct node *node)
{
    v->peer_failures = v->node.peers.dials_failed + v->node.peers.connections_timed_out;
    v->lease_rpcs = node_lease_rpc_stats(node);
}

/* A standby has the primary's fence too. Without a repository, no leader acts on an order. */
static void read_orders(struct metrics_values *v, const struct monitor *p, const struct node *node)
{
    const struct fence *fence = &node_succession(node)->fence;
    if (p->standby) {
        const struct standby_status status = standby_status(p->standby);
        v->is_promotion_pending = status.is_promoted;
        v->timeline_in_doubt = status.timeline_in_doubt;
    } else if (node_record_of(node)->state == STATE_PROMOTED) {
        v->is_promotion_pending = true;
    } else {
        v->is_switchover_pending = fence->is_switchover;
        v->is_unfence_pending = fence->is_lift_requested && p->archive;
        v->timeline_in_doubt = fence->sent;
    }
}

static void read_standby(struct metrics_values *v, const struct standby *standby)
{
    if (!standby)
        return;
    struct standby_status status = standby_status(standby);
    v->is_standby = true;
    v->standby_behind_us = status.behind_ms * 1000;
    v->standby_silent_us = status.silent_ms * 1000;
    v->standby_ready = status.readiness.state == READINESS_READY;
    v->standby_follows_member = status.member[0] != '\0';
}

static void read_witness(struct metrics_values *v, const struct node *node)
{
    struct node_witness_status status = node_witness_status(node);
    v->witness_wanted = status.is_wanted;
    v->witness_usable = status.is_usable;
    v->witness_probe_pending = status.is_probe_pending;
    v->witness_in_use = status.is_in_use;
    v->split_brain = node_split_brain(node) != NULL;
    v->witness = status.counters;
}

static void read_faults(struct metrics_values *v, const struct prober *prober)
{
    if (!prober)
        return;
    for (size_t i = 0; i < ARCHIVES_MAX; i++)
        v->faulty_archives += prober->targets[i].verdict == PROBE_FAULTY;
    v->is_first_archive_faulty = prober->targets[0].verdict == PROBE_FAULTY;
    v->witness_faulty = prober->targets[PROBER_WITNESS].verdict == PROBE_FAULTY;
}

static void read_archive(struct metrics_values *v, const struct archives *archive)
{
    if (!archive)
        return;
    v->archive = archives_status(archive);
    v->archive_seen_s = v->archive.seen_ms / 1000;
    v->archive_behind_us = v->archive.behind_ms * 1000;
    v->archive_base_age_us = v->archive.base_age_ms * 1000;
    v->archive_verification_age_us = v->archive.verification_age_ms * 1000;
    v->archive_failed_verification_age_us = v->archive.failed_verification_age_ms * 1000;
    v->archive_damage_age_us = v->archive.damage_age_ms * 1000;
}

static void read_role(struct metrics_values *v, struct node *node)
{
    const struct membership *members = node_membership(node);
    const struct membership_member *self = membership_by_id(members, v->status.member_id);
    v->has_leader = v->status.raft.leader != 0;
    v->is_leader = v->has_leader && v->status.raft.leader == v->status.member_id;
    v->is_suspended = node_suspension(node) != NULL;
    v->is_learner = self && (self->roles & RAFT_LEARNER);
}

void metrics_values_read(const struct monitor *p, struct metrics_values *v)
{
    struct node *node = p->api->options.node;
    const struct machine_state *state = node_machine_state(node);
    struct node_pending waiting = node_pending(node);
    *v = (struct metrics_values){
        .status = node_status(node),
        .spares = node_spares(node)->member_count,
        .node = node_counters(node),
        .grpc = *grpc_server_counters(p->gateway.grpc),
        .usage = grpc_server_usage(p->gateway.grpc),
        .revision = (uint64_t)state->revision,
        .compact_revision = (uint64_t)state->compact_revision,
        .writes_waiting = waiting.writes,
        .reads_waiting = waiting.reads,
        .waiting_max = waiting.max,
        .cold_reads = p->api->cold_reads,
        .jobs_running = p->api->jobs_running,
        .jobs_refused = p->api->jobs_refused,
        .slow_calls = p->api->slow_calls,
        .read_waits = p->api->read_waits.root.item_count,
        .views_open = kv_reader_count(node_kv(node)),
        .views_refused = p->api->views_refused,
        .snapshots_refused = p->services->snapshots_refused,
        .lock_cleanups_refused = p->services->lock_cleanups_refused,
        .auth_revision = api_auth(p->api)->revision,
        .db = node_db_size(p->api->options.node),
        .auth_is_known = node_auth_refusal(p->api->options.node) == ETCD_OK,
        .auth_unknown_refused = p->api->auth_unknown_refused,
        .low_disk_aborts = p->api->low_disk_aborts,
        .read_pins_revoked = node_read_pins(node)->revoked,
        .sessions = p->api->sessions.by_token.count,
        .logins_failed = p->services->logins_failed,
        .logins_refused = p->services->logins_refused,
        .logins_waiting = verifier_waiting(&p->api->verifier),
        .password_guesses = p->api->verifier.guesses,
        .passwords_refused = p->services->passwords_refused,
        .hub = hub_counters(p->services->watches.hub),
        .watches_max = p->api->options.watches_max,
        .watches_refused = p->services->watches.refused,
        .memtable_bytes = kv_memtable_bytes(node_kv(node)),
        .health_passed = p->probes.health_passed,
        .health_failed = p->probes.health_failed,
        .store_format = store_format(),
        .started_s = p->started_s,
        .has_backup_lease = p->has_lease,
        .log_lines_dropped = log_lines_dropped(),
    };
    v->state_differs = node_trust(node) != NODE_TRUSTED;
    read_incidents(v, node, p->api->options.io);
    read_alarms(v, node_alarms(node));
    if (p->loop)
        v->loop = *p->loop;
    if (p->api->options.audit)
        v->audit = *audit_counters(p->api->options.audit);
    read_role(v, node);
    v->is_spare = p->joins_as_spare && node_is_blank(node) && node_blank_only_joins(node);
    read_peers(v, node);
    if (p->disk_free_bytes && *p->disk_free_bytes >= 0) /* 0 stands for unknown */
        v->disk_free_bytes = *p->disk_free_bytes > 0 ? (uint64_t)*p->disk_free_bytes : 1;
    v->old_data_bytes = p->old_data_bytes ? *p->old_data_bytes : 0;
    read_archive(v, p->archive);
    read_faults(v, p->prober);
    read_standby(v, p->standby);
    read_orders(v, p, node);
    read_witness(v, node);
    read_measurements(v, node);
    v->log_sender = log_sender_counters(p->log_sender);
    if (p->loop) /* otherwise the process is not this node's own, as in the simulator */
        v->process = process_usage();
}
