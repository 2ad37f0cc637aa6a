/* The node's interface for services: writes, reads and status (node.h). */
#include "server/node/replica/compress.h"
#include "server/node/replica/core.h"
#include "server/node/replica/propose.h"
#include "server/node/replica/repair.h"
#include "server/node/replica/state.h"
#include "state/machine/repair.h"

void node_submit(struct node *node, struct request *request)
{
    request->reply.error = ETCD_OK;
    if (node->has_failed || node->is_draining)
        request->reply.error = ETCD_E_STOPPED;
    else if (node_is_read_only(node))
        request->reply.error =
            node->options.start.kind == START_FORK ? ETCD_E_FORK : ETCD_E_STANDBY;
    else if (node_write_meets_damage(node, request->command))
        request->reply.error = ETCD_E_CORRUPT;
    else if (!requests_add(&node->requests, request))
        request->reply.error = ETCD_E_TOO_MANY_REQUESTS;
    if (request->reply.error != ETCD_OK) {
        request->done(request);
        return;
    }
    node_on_new_work(node);
    if (request->is_compressible)
        node_compress_add(node, request);
}

struct node_pending node_pending(const struct node *node)
{
    return (struct node_pending){ .writes = (uint32_t)node->requests.by_id.count,
                                  .reads = (uint32_t)node->reads.count,
                                  .max = node->options.requests_max };
}

void node_cancel(struct node *node, struct request *request)
{
    requests_cancel(&node->requests, request);
}

void node_read(struct node *node, struct read *read)
{
    if (node->has_failed || node->is_draining)
        read->done(read, ETCD_E_STOPPED);
    else if (node_is_read_only(node))
        read->done(read,
                   node->options.start.kind == START_FORK ? read_authorise(read) : ETCD_E_STANDBY);
    else if (!reads_add(&node->reads, read))
        read->done(read, ETCD_E_TOO_MANY_REQUESTS);
    else
        node_on_new_work(node);
}

void node_read_after_delete(struct node *node, struct read *read)
{
    if (node->has_failed || node->is_draining)
        read->done(read, ETCD_E_STOPPED);
    else if (!reads_wait_for(&node->reads, read, machine_newest(node->machine)->applied.index))
        read->done(read, ETCD_E_TOO_MANY_REQUESTS);
}

void node_cancel_read(struct node *node, struct read *read)
{
    reads_cancel(&node->reads, read);
}

bool node_leads(const struct node *node)
{
    return node->status.role == RAFT_LEADER && !node->is_draining && !node->has_failed &&
           machine_newest(node->machine)->applied.term == node->status.term;
}

struct kv *node_kv(struct node *node)
{
    return node->kv;
}

const struct machine_state *node_machine_state(const struct node *node)
{
    return machine_state(node->machine);
}

struct keyspace *node_keyspace(const struct node *node)
{
    return node->keyspace;
}

const struct machine_alarms *node_alarms(const struct node *node)
{
    return machine_alarms(node->machine);
}

const struct repairs *node_repairs(const struct node *node)
{
    return machine_repairs(node->machine);
}

const struct incidents *node_incidents(const struct node *node)
{
    return machine_incidents(node->machine);
}

const struct succession *node_succession(const struct node *node)
{
    return machine_succession(node->machine);
}

bool node_was_restored_to_latest(const struct node *node)
{
    return record_was_restored_to_latest(&node->record);
}

bool node_restores_itself(const struct node *node)
{
    return node->options.may_restore &&
           (node_was_restored_to_latest(node) || record_has_joined(&node->record));
}

const struct lineage *node_lineage(const struct node *node)
{
    return &node_succession(node)->lineage;
}

void node_raise_term(struct node *node, uint64_t term)
{
    node_step(node, &(struct raft_event){ .type = RAFT_EV_RAISE_TERM, .term = term });
    node_want_turn(node);
}

bool node_bump_revision(struct node *node, uint64_t by)
{
    node_want_turn(node);
    return node_propose_bump(node, by, false);
}

const struct replication_slots *node_repl_slots(const struct node *node)
{
    return replication_slots(node->machine);
}

/* Free space inside the file is not counted, since it will be reused. */
uint64_t node_used_bytes(const struct node *node)
{
    return store_usage(node->store).in_use_bytes + kv_unflushed_bytes(node->kv);
}

bool node_has_corrupt_alarm(const struct node *node)
{
    return machine_alarm_is_on(machine_alarms(node->machine), node->record.member_id,
                               MACHINE_ALARM_CORRUPT);
}

bool node_is_fenced(const struct node *node)
{
    return machine_alarm_is_on(machine_alarms(node->machine), 0, MACHINE_ALARM_MOVED) &&
           !node_is_read_only(node);
}

const struct membership *node_membership(const struct node *node)
{
    return &node->membership;
}

struct node_db_size node_db_size(const struct node *node)
{
    struct store_usage usage = store_usage(node->store);
    return (struct node_db_size){
        .bytes = node_used_bytes(node) + (usage.file_bytes - usage.in_use_bytes),
        .in_use_bytes = node_used_bytes(node),
        .log_bytes = usage.log_bytes,
    };
}

bool node_is_serving(const struct node *node)
{
    return node->readiness == NODE_ANNOUNCED && node_auth_refusal(node) == ETCD_OK;
}

struct node_status node_status(const struct node *node)
{
    return (struct node_status){
        .cluster_id = node->record.cluster_id,
        .member_id = node->record.member_id,
        .raft = node->status,
        .commit_index = raft_commit_index(node->raft),
        .acknowledged_index = raft_acknowledged_index(node->raft),
        .applied_index = machine_state(node->machine)->applied.index,
        .last_index = raft_last_pos(node->raft).index,
        .quota_bytes = node->options.quota_bytes,
        .is_read_only = node_is_read_only(node),
        .new_cluster_due = node->new_cluster_due,
    };
}

struct node_counters node_counters(const struct node *node)
{
    struct node_counters counters = node->counters;
    struct journal_usage journal = journal_usage(node->journal);
    counters.journal_writes = journal.write_count;
    counters.journal_written_bytes = journal.written_bytes;
    counters.compaction_backlog = (uint64_t)(machine_state(node->machine)->compact_revision -
                                             store_published(node->store)->compacted_revision);
    counters.journal_segments = journal.segments_in_use;
    counters.commit_times = *store_commit_times(node->store);
    counters.store_is_damaged = node_is_damaged(node);
    counters.reads_served = node->reads.served;
    counters.requests_refused = node->requests.refused + node->reads.refused;
    counters.requests_timed_out = node->requests.timed_out + node->reads.timed_out;
    counters.reads_timed_out = node->reads.timed_out;
    counters.heartbeats_late = raft_heartbeats_late(node->raft);
    counters.peers = *peer_net_counters(node->peers);
    return counters;
}
