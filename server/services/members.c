/* The membership changes of etcdserverpb.Cluster, and the cluster methods of holdfastpb.Operations.
 * Any member accepts these calls and forwards them to the leader (node_call_leader), which
 * authorises the caller again because this member's state may be stale. */
#include <stdlib.h>

#include "base/assert.h"
#include "cluster.pb-c.h"
#include "operations.pb-c.h"
#include "proto/pb_arena.h"
#include "server/api/caller.h"
#include "server/cluster/leader_rpc.h"
#include "server/services/handlers.h"

/* Allocated in the call's arena. */
struct change_call {
    struct api_call *call;
    struct node_rpc rpc;
    uint64_t new_id; /* of an added member */
    void (*reply)(struct change_call *c, Etcdserverpb__ResponseHeader *header,
                  Etcdserverpb__Member **members, size_t count);
};

static void on_cancel(void *owner, struct api_call *call)
{
    struct change_call *c = owner;
    ASSERT(c->call == call);
    node_cancel_rpc(&c->rpc);
}

/* Sends the request to the leader. Returns false if the call was rejected. */
static bool forward(struct change_call *c, const Holdfastpb__LeaderRequest *forwarded,
                    void (*done)(struct node_rpc *, enum etcd_error, struct slice))
{
    struct node_caller identity = caller_identity(c->call);
    Holdfastpb__Caller caller = HOLDFASTPB__CALLER__INIT;
    caller.user = pb_of_slice(identity.user);
    caller.password_revision = identity.password_revision;
    Holdfastpb__LeaderRequest sent = *forwarded;
    sent.caller = identity.is_client ? &caller : NULL;
    if (!pb_arena_pack(c->call->arena, &sent.base, &c->rpc.request)) {
        api_call_finish(c->call, ETCD_E_REQUEST_TOO_LARGE);
        return false;
    }
    c->rpc.done = done;
    api_call_on_cancel(c->call, on_cancel, c);
    node_call_leader(c->call->api->options.node, &c->rpc);
    return true;
}

static struct change_call *change_call_new(struct api_call *call)
{
    struct change_call *c = api_call_zalloc(call, sizeof *c);
    if (c)
        c->call = call;
    return c;
}

/* ---- changes ---- */

static void on_changed(struct node_rpc *rpc, enum etcd_error error, struct slice result)
{
    struct change_call *c = LIST_ENTRY(rpc, struct change_call, rpc);
    Etcdserverpb__Member *members[RAFT_MEMBERS_MAX];
    size_t count = 0;
    (void)result;
    if (error == ETCD_OK && !service_members_fill(c->call, members, &count))
        error = ETCD_E_RESPONSE_TOO_LARGE;
    if (error != ETCD_OK) {
        api_call_finish(c->call, error);
        return;
    }
    Etcdserverpb__ResponseHeader header = api_header(c->call->api);
    header.revision = 0; /* as in etcd's responses */
    c->reply(c, &header, members, count);
}

static void change(struct change_call *c, Holdfastpb__MemberChange *member_change)
{
    Holdfastpb__ChangeMembers all = HOLDFASTPB__CHANGE_MEMBERS__INIT;
    Holdfastpb__LeaderRequest forwarded = HOLDFASTPB__LEADER_REQUEST__INIT;
    all.changes = &member_change;
    all.n_changes = 1;
    forwarded.body_case = HOLDFASTPB__LEADER_REQUEST__BODY_CHANGE_MEMBERS;
    forwarded.change_members = &all;
    IGNORE(!forward(c, &forwarded, on_changed), "the call has already been rejected");
}

/* An added member's ID is a hash of its URLs and a random number; etcd uses the time instead. */
static uint64_t choose_id(const struct change_call *c, char **urls, size_t count)
{
    struct io *io = c->call->api->options.io;
    struct membership_urls peer = { .count = (uint32_t)count };
    for (size_t i = 0; i < count; i++)
        peer.urls[i] = urls[i];
    return membership_member_id(&peer, "", io->ops->random(io));
}

/* Sorts the URLs. If their number is invalid, rejects the call and returns false. */
static bool urls_sort(struct api_call *call, char **urls, size_t count)
{
    if (count == 0 || count > MEMBERSHIP_URLS_MAX) {
        api_call_finish(call, ETCD_E_MEMBER_BAD_URLS);
        return false;
    }
    qsort(urls, count, sizeof *urls, text_pointer_compare);
    return true;
}

static void reply_add(struct change_call *c, Etcdserverpb__ResponseHeader *header,
                      Etcdserverpb__Member **members, size_t count)
{
    Etcdserverpb__MemberAddResponse response = ETCDSERVERPB__MEMBER_ADD_RESPONSE__INIT;
    response.header = header;
    response.members = members;
    response.n_members = count;
    for (size_t i = 0; i < count; i++)
        if (members[i]->id == c->new_id)
            response.member = members[i];
    api_call_reply(c->call, &response.base);
}

void service_cluster_member_add(struct api_call *call, const ProtobufCMessage *request)
{
    const Etcdserverpb__MemberAddRequest *r = (const Etcdserverpb__MemberAddRequest *)request;
    struct change_call *c =
        urls_sort(call, r->peerurls, r->n_peerurls) ? change_call_new(call) : NULL;
    if (!c)
        return;
    c->new_id = choose_id(c, r->peerurls, r->n_peerurls);
    c->reply = reply_add;
    Holdfastpb__MemberChange add = HOLDFASTPB__MEMBER_CHANGE__INIT;
    add.type = MEMBER_ADD_LEARNER;
    add.auto_promote = r->islearner ? AUTO_PROMOTE_NO : AUTO_PROMOTE_HIDDEN;
    add.id = c->new_id;
    add.peer_urls = r->peerurls;
    add.n_peer_urls = r->n_peerurls;
    change(c, &add);
}

/* If this member was the one removed, it may not have applied the change and may still list
 * itself. */
static void reply_remove(struct change_call *c, Etcdserverpb__ResponseHeader *header,
                         Etcdserverpb__Member **members, size_t count)
{
    size_t left = 0;
    for (size_t i = 0; i < count; i++) {
        if (members[i]->id != c->rpc.removes)
            members[left++] = members[i];
    }
    Etcdserverpb__MemberRemoveResponse response = ETCDSERVERPB__MEMBER_REMOVE_RESPONSE__INIT;
    response.header = header;
    response.members = members;
    response.n_members = left;
    api_call_reply(c->call, &response.base);
}

void service_cluster_member_remove(struct api_call *call, const ProtobufCMessage *request)
{
    const Etcdserverpb__MemberRemoveRequest *r = (const Etcdserverpb__MemberRemoveRequest *)request;
    struct change_call *c = change_call_new(call);
    if (!c)
        return;
    c->reply = reply_remove;
    c->rpc.removes = r->id;
    Holdfastpb__MemberChange removal = HOLDFASTPB__MEMBER_CHANGE__INIT;
    removal.type = MEMBER_REMOVE;
    removal.id = r->id;
    change(c, &removal);
}

static void reply_update(struct change_call *c, Etcdserverpb__ResponseHeader *header,
                         Etcdserverpb__Member **members, size_t count)
{
    Etcdserverpb__MemberUpdateResponse response = ETCDSERVERPB__MEMBER_UPDATE_RESPONSE__INIT;
    response.header = header;
    response.members = members;
    response.n_members = count;
    api_call_reply(c->call, &response.base);
}

void service_cluster_member_update(struct api_call *call, const ProtobufCMessage *request)
{
    const Etcdserverpb__MemberUpdateRequest *r = (const Etcdserverpb__MemberUpdateRequest *)request;
    struct change_call *c =
        urls_sort(call, r->peerurls, r->n_peerurls) ? change_call_new(call) : NULL;
    if (!c)
        return;
    c->reply = reply_update;
    Holdfastpb__MemberChange update = HOLDFASTPB__MEMBER_CHANGE__INIT;
    update.type = MEMBER_SET_PEER_URLS;
    update.id = r->id;
    update.peer_urls = r->peerurls;
    update.n_peer_urls = r->n_peerurls;
    change(c, &update);
}

static void reply_promote(struct change_call *c, Etcdserverpb__ResponseHeader *header,
                          Etcdserverpb__Member **members, size_t count)
{
    Etcdserverpb__MemberPromoteResponse response = ETCDSERVERPB__MEMBER_PROMOTE_RESPONSE__INIT;
    response.header = header;
    response.members = members;
    response.n_members = count;
    api_call_reply(c->call, &response.base);
}

void service_cluster_member_promote(struct api_call *call, const ProtobufCMessage *request)
{
    const Etcdserverpb__MemberPromoteRequest *r =
        (const Etcdserverpb__MemberPromoteRequest *)request;
    struct change_call *c = change_call_new(call);
    if (!c)
        return;
    c->reply = reply_promote;
    Holdfastpb__MemberChange promotion = HOLDFASTPB__MEMBER_CHANGE__INIT;
    promotion.type = MEMBER_PROMOTE;
    promotion.id = r->id;
    change(c, &promotion);
}

/* ---- Holdfast extensions ---- */

static void reply_replace(struct change_call *c, Etcdserverpb__ResponseHeader *header,
                          Etcdserverpb__Member **members, size_t count)
{
    Holdfastpb__MemberReplaceResponse response = HOLDFASTPB__MEMBER_REPLACE_RESPONSE__INIT;
    response.header = header;
    response.id = c->new_id;
    response.members = members;
    response.n_members = count;
    api_call_reply(c->call, &response.base);
}

void service_operations_member_replace(struct api_call *call, const ProtobufCMessage *request)
{
    const Holdfastpb__MemberReplaceRequest *r = (const Holdfastpb__MemberReplaceRequest *)request;
    const struct membership *present = node_membership(call->api->options.node);
    if (!membership_by_id(present, r->id)) {
        api_call_finish(call, ETCD_E_MEMBER_NOT_FOUND);
        return;
    }
    struct change_call *c =
        urls_sort(call, r->peer_urls, r->n_peer_urls) ? change_call_new(call) : NULL;
    if (!c)
        return;
    c->new_id = choose_id(c, r->peer_urls, r->n_peer_urls);
    c->reply = reply_replace;
    Holdfastpb__MemberChange add = HOLDFASTPB__MEMBER_CHANGE__INIT;
    add.type = MEMBER_ADD_LEARNER;
    add.auto_promote = AUTO_PROMOTE_YES;
    add.replaces = r->id;
    add.id = c->new_id;
    add.peer_urls = r->peer_urls;
    add.n_peer_urls = r->n_peer_urls;
    change(c, &add);
}

static void reply_maintenance(struct change_call *c, Etcdserverpb__ResponseHeader *header,
                              Etcdserverpb__Member **members, size_t count)
{
    Holdfastpb__MaintenanceResponse response = HOLDFASTPB__MAINTENANCE_RESPONSE__INIT;
    (void)members, (void)count;
    response.header = header;
    api_call_reply(c->call, &response.base);
}

void service_operations_maintenance(struct api_call *call, const ProtobufCMessage *request)
{
    const Holdfastpb__MaintenanceRequest *r = (const Holdfastpb__MaintenanceRequest *)request;
    struct change_call *c = change_call_new(call);
    if (!c)
        return;
    c->reply = reply_maintenance;
    Holdfastpb__MemberChange set = HOLDFASTPB__MEMBER_CHANGE__INIT;
    set.type = MEMBER_SET_MAINTENANCE;
    set.id = r->id;
    set.in_maintenance = r->is_on;
    change(c, &set);
}

static void reply_witness(struct change_call *c, Etcdserverpb__ResponseHeader *header,
                          Etcdserverpb__Member **members, size_t count)
{
    Holdfastpb__WitnessResponse response = HOLDFASTPB__WITNESS_RESPONSE__INIT;
    (void)members, (void)count;
    response.header = header;
    api_call_reply(c->call, &response.base);
}

void service_operations_witness(struct api_call *call, const ProtobufCMessage *request)
{
    const Holdfastpb__WitnessRequest *r = (const Holdfastpb__WitnessRequest *)request;
    struct change_call *c = change_call_new(call);
    if (!c)
        return;
    c->reply = reply_witness;
    Holdfastpb__MemberChange set = HOLDFASTPB__MEMBER_CHANGE__INIT;
    set.type = r->is_wanted ? MEMBER_WANT_WITNESS : MEMBER_REMOVE_WITNESS;
    set.id = UINT64_MAX; /* ignored, but must not be 0 */
    change(c, &set);
}

static void on_state(struct node_rpc *rpc, enum etcd_error error, struct slice result)
{
    struct change_call *c = LIST_ENTRY(rpc, struct change_call, rpc);
    Holdfastpb__ClusterStateResponse *response = NULL;
    if (error == ETCD_OK) {
        response = (Holdfastpb__ClusterStateResponse *)pb_arena_unpack(
            c->call->arena, &holdfastpb__cluster_state_response__descriptor, result);
        error = response ? ETCD_OK : ETCD_E_RESPONSE_TOO_LARGE;
    }
    if (error != ETCD_OK) {
        api_call_finish(c->call, error);
        return;
    }
    Etcdserverpb__ResponseHeader header = api_header(c->call->api);
    response->header = &header;
    api_call_reply(c->call, &response->base);
}

void service_operations_cluster_state(struct api_call *call, const ProtobufCMessage *request)
{
    struct change_call *c = change_call_new(call);
    Holdfastpb__ClusterStateRequest state = HOLDFASTPB__CLUSTER_STATE_REQUEST__INIT;
    Holdfastpb__LeaderRequest forwarded = HOLDFASTPB__LEADER_REQUEST__INIT;
    (void)request;
    forwarded.body_case = HOLDFASTPB__LEADER_REQUEST__BODY_CLUSTER_STATE;
    forwarded.cluster_state = &state;
    if (c)
        IGNORE(!forward(c, &forwarded, on_state), "the call has already been rejected");
}

static void on_upgrade_finished(struct node_rpc *rpc, enum etcd_error error, struct slice result)
{
    struct change_call *c = LIST_ENTRY(rpc, struct change_call, rpc);
    Holdfastpb__FinishUpgradeResponse response = HOLDFASTPB__FINISH_UPGRADE_RESPONSE__INIT;
    (void)result;
    if (error != ETCD_OK) {
        api_call_finish(c->call, error);
        return;
    }
    Etcdserverpb__ResponseHeader header = api_header(c->call->api);
    response.header = &header;
    api_call_reply(c->call, &response.base);
}

void service_operations_finish_upgrade(struct api_call *call, const ProtobufCMessage *request)
{
    struct change_call *c = change_call_new(call);
    Holdfastpb__LeaderRequest forwarded = HOLDFASTPB__LEADER_REQUEST__INIT;
    forwarded.body_case = HOLDFASTPB__LEADER_REQUEST__BODY_FINISH_UPGRADE;
    forwarded.finish_upgrade = (Holdfastpb__FinishUpgradeRequest *)(uintptr_t)request;
    if (c)
        IGNORE(!forward(c, &forwarded, on_upgrade_finished), "the call has already been rejected");
}

/* ---- base backups ---- */

static void on_base_backup(struct node_rpc *rpc, enum etcd_error error, struct slice result)
{
    struct api_call *call = LIST_ENTRY(rpc, struct change_call, rpc)->call;
    if (error != ETCD_OK) {
        api_call_finish(call, error);
        return;
    }
    Holdfastpb__BaseBackupResponse *response = (Holdfastpb__BaseBackupResponse *)pb_arena_unpack(
        call->arena, &holdfastpb__base_backup_response__descriptor, result);
    if (!response) {
        api_call_finish(call, ETCD_E_RESPONSE_TOO_LARGE);
        return;
    }
    Etcdserverpb__ResponseHeader header = api_header(call->api);
    response->header = &header;
    api_call_reply(call, &response->base);
}

void service_operations_base_backup(struct api_call *call, const ProtobufCMessage *request)
{
    const Holdfastpb__BaseBackupRequest *r = (const Holdfastpb__BaseBackupRequest *)request;
    Holdfastpb__BaseBackupRequest known = HOLDFASTPB__BASE_BACKUP_REQUEST__INIT;
    Holdfastpb__LeaderRequest forwarded = HOLDFASTPB__LEADER_REQUEST__INIT;
    known.term = r->term;
    known.index = r->index;
    forwarded.body_case = HOLDFASTPB__LEADER_REQUEST__BODY_BASE_BACKUP;
    forwarded.base_backup = &known;
    struct change_call *c = change_call_new(call);
    if (c)
        IGNORE(!forward(c, &forwarded, on_base_backup), "the call has already been rejected");
}
