/* etcdserverpb.Maintenance: Status, MoveLeader and Defragment. */
#include <stdio.h>

#include "base/assert.h"
#include "maintenance.pb-c.h"
#include "server/api/caller.h"
#include "server/cluster/feature_level.h"
#include "server/cluster/prefer.h"
#include "server/cluster/transfer.h"
#include "server/services/handlers.h"

enum { STATUS_ERRORS_MAX = 2 + MACHINE_ALARMS_MAX, ALARM_TEXT_BYTES = 64 };

const char *service_storage_version(const struct node *node)
{
    return node_level_allows_downgrade(node) ? SERVICE_STORAGE_VERSION_PREV
                                             : SERVICE_STORAGE_VERSION;
}

/* Formats an alarm as etcd does (prototext). */
static void alarm_text(const struct machine_alarm *alarm, char text[ALARM_TEXT_BYTES])
{
    IGNORE(snprintf(text, ALARM_TEXT_BYTES, "memberID:%llu alarm:%s ",
                    (unsigned long long)alarm->member, machine_alarm_name(alarm->type)) < 0,
           "the buffer is large enough");
}

static bool is_learner(const struct node *node, uint64_t member_id)
{
    const struct membership_member *self = membership_by_id(node_membership(node), member_id);
    return self && membership_is_shown_as_learner(self);
}

void service_maintenance_status(struct api_call *call, const ProtobufCMessage *request)
{
    struct api *api = call->api;
    (void)request;
    struct node_status status = node_status(api->options.node);
    Etcdserverpb__ResponseHeader header = api_header(api);
    char *errors[STATUS_ERRORS_MAX];
    size_t error_count = 0;
    char no_leader[] = "etcdserver: no leader";
    if (status.raft.leader == 0)
        errors[error_count++] = no_leader;
    const struct machine_alarms shown = machine_alarms_shown(node_alarms(api->options.node));
    char alarm_texts[MACHINE_ALARMS_MAX][ALARM_TEXT_BYTES];
    for (uint32_t i = 0; i < shown.count; i++) {
        alarm_text(&shown.items[i], alarm_texts[i]);
        errors[error_count++] = alarm_texts[i];
    }
    const struct fence *fence = &node_succession(api->options.node)->fence;
    if (fence->index != 0) /* packing does not modify the reason */
        errors[error_count++] = (char *)(uintptr_t)fence->reason;
    Etcdserverpb__DowngradeInfo no_downgrade = ETCDSERVERPB__DOWNGRADE_INFO__INIT;
    Etcdserverpb__StatusResponse response = ETCDSERVERPB__STATUS_RESPONSE__INIT;
    response.header = &header;
    response.downgradeinfo = &no_downgrade;
    response.version = (char *)api->options.version;
    response.dbsize = (int64_t)node_db_size(call->api->options.node).bytes;
    response.dbsizequota = (int64_t)status.quota_bytes;
    response.dbsizeinuse = (int64_t)node_db_size(call->api->options.node).in_use_bytes;
    response.leader = status.raft.leader;
    response.raftindex = status.commit_index;
    response.raftterm = status.raft.term;
    response.raftappliedindex = status.applied_index;
    response.errors = errors;
    response.n_errors = error_count;
    response.islearner = is_learner(api->options.node, status.member_id);
    response.storageversion = pb_string(service_storage_version(api->options.node));
    api_call_reply(call, &response.base);
}

/* ---- leadership ---- */

/* Allocated in the call's arena. */
struct move_call {
    struct read read;
    struct node_transfer transfer;
    struct api_call *call;
};

static void move_done(struct node_transfer *transfer, enum etcd_error error)
{
    struct move_call *m = LIST_ENTRY(transfer, struct move_call, transfer);
    if (error != ETCD_OK) {
        api_call_finish(m->call, error);
        return;
    }
    Etcdserverpb__MoveLeaderResponse response = ETCDSERVERPB__MOVE_LEADER_RESPONSE__INIT;
    api_call_reply(m->call, &response.base);
}

static void move_on_cancel(void *owner, struct api_call *call)
{
    struct move_call *m = owner;
    ASSERT(m->call == call);
    node_cancel_read(call->api->options.node, &m->read);
    node_cancel_transfer(call->api->options.node, &m->transfer);
}

static void move_begin(struct move_call *m)
{
    struct node *node = m->call->api->options.node;
    node_prefer_on_request(node, m->transfer.to);
    node_transfer(node, &m->transfer);
}

static void move_on_confirmed(struct read *read, enum etcd_error error)
{
    struct move_call *m = LIST_ENTRY(read, struct move_call, read);
    api_wait_end(m->call);
    if (error != ETCD_OK)
        api_call_finish(m->call, error);
    else
        move_begin(m);
}

void service_maintenance_move_leader(struct api_call *call, const ProtobufCMessage *request)
{
    const Etcdserverpb__MoveLeaderRequest *r = (const Etcdserverpb__MoveLeaderRequest *)request;
    struct move_call *m = api_call_zalloc(call, sizeof *m);
    if (!m)
        return;
    m->call = call;
    m->transfer.to = r->targetid;
    m->transfer.done = move_done;
    m->read = (struct read){ .done = move_on_confirmed, .may_overtake = read_needs_no_keys };
    api_call_on_cancel(call, move_on_cancel, m);
    /* Even a leader may not have applied the latest auth change yet. Other members reject the
     * transfer anyway. */
    struct node *node = call->api->options.node;
    if (node_status(node).raft.role == RAFT_LEADER && caller_identity(call).is_client)
        api_read(call, &m->read);
    else
        move_begin(m);
}

/* ---- Defragment ---- */

/* A low disk is measured every 100 ms (server/daemon/disk_space.c), and the result is then
 * replicated. The limit applies if the disk stays low, or there is no quorum. */
enum { DISK_POLL_MS = 20, DISK_POLLS_MAX = 50 };

/* Allocated in the call's arena. */
struct defragment_call {
    struct node_wait wait;
    struct api_call *call;
    struct timer timer;
    uint32_t polls;
};

/* Waits for the member to withdraw its report of a low disk. Until then, the leader would raise
 * NOSPACE again if the client disarmed it. */
static void defragment_respond(void *owner)
{
    struct defragment_call *d = owner;
    struct node *node = d->call->api->options.node;
    struct io *io = d->call->api->options.io;
    if (machine_alarm_is_on(node_alarms(node), node_status(node).member_id, MACHINE_ALARM_DISK) &&
        d->polls++ < DISK_POLLS_MAX) {
        io_timer_set(io, &d->timer, io_now_ms(io) + DISK_POLL_MS);
        return;
    }
    /* etcd's responses to this and to MoveLeader have no header. */
    Etcdserverpb__DefragmentResponse response = ETCDSERVERPB__DEFRAGMENT_RESPONSE__INIT;
    api_call_reply(d->call, &response.base);
}

static void defragment_done(struct node_wait *wait)
{
    defragment_respond(LIST_ENTRY(wait, struct defragment_call, wait));
}

static void defragment_on_cancel(void *owner, struct api_call *call)
{
    struct defragment_call *d = owner;
    ASSERT(d->call == call);
    list_remove(&d->wait.link);
    io_timer_cancel(call->api->options.io, &d->timer);
}

void service_maintenance_defragment(struct api_call *call, const ProtobufCMessage *request)
{
    (void)request;
    if (node_is_damaged(call->api->options.node)) {
        api_call_finish(call, ETCD_E_CORRUPT);
        return;
    }
    struct defragment_call *d = api_call_zalloc(call, sizeof *d);
    if (!d)
        return;
    d->call = call;
    d->wait.done = defragment_done;
    list_init(&d->wait.link);
    timer_init(&d->timer, defragment_respond, d);
    api_call_on_cancel(call, defragment_on_cancel, d);
    node_reclaim(call->api->options.node, &d->wait);
}
