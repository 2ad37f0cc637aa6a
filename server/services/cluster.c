/* etcdserverpb.Cluster: MemberList. */
#include "cluster.pb-c.h"
#include "server/archiver/contact.h"
#include "server/services/handlers.h"

/* Allocated in the call's arena. */
struct list_call {
    struct read read;
    struct api_call *call;
};

static void url_list(const struct membership_urls *urls, char **texts)
{
    for (uint32_t i = 0; i < urls->count; i++)
        texts[i] = (char *)urls->urls[i];
}

/* Converts a member to its API message. Returns NULL if the arena is full. */
static Etcdserverpb__Member *member_message(struct arena *arena,
                                            const struct membership_member *member)
{
    Etcdserverpb__Member *message = arena_alloc(arena, sizeof *message);
    char **peer = arena_alloc(arena, member->peer.count * sizeof(char *));
    char **client = arena_alloc(arena, member->client.count * sizeof(char *));
    if (!message || !peer || !client)
        return NULL;
    url_list(&member->peer, peer);
    url_list(&member->client, client);
    etcdserverpb__member__init(message);
    message->id = member->id;
    /* In etcd an empty name means "not started": the member has not published its attributes
     * yet. */
    message->name = member->client.count > 0 ? (char *)member->name : (char *)"";
    message->peerurls = peer;
    message->n_peerurls = member->peer.count;
    message->clienturls = client;
    message->n_clienturls = member->client.count;
    message->islearner = membership_is_shown_as_learner(member);
    return message;
}

bool service_members_fill(struct api_call *call, Etcdserverpb__Member **members, size_t *ret_count)
{
    const struct membership *membership = node_membership(call->api->options.node);
    for (uint32_t i = 0; i < membership->member_count; i++) {
        members[i] = member_message(call->arena, &membership->members[i]);
        if (!members[i])
            return false;
    }
    *ret_count = membership->member_count;
    return true;
}

/* The Go client's auto-sync replaces its endpoints with the client URLs of the started voters, and
 * so would forget the region that it needs after a failover. Further members would upset tools that
 * count them, so the last voter gets these URLs. Returns false if the arena is full. */
static bool other_region_add(struct api_call *call, Etcdserverpb__Member **members, size_t count)
{
    const struct other_region *other = &services_of(call)->other_region;
    while (count > 0 && (members[count - 1]->islearner || members[count - 1]->n_clienturls == 0))
        count--;
    if (count == 0 || other->client_url_count == 0 || !other->contact->is_established ||
        !grpc_call_metadata(call->grpc)->is_from_go_client ||
        !((const Etcdserverpb__MemberListRequest *)call->request)->linearizable)
        return true;
    Etcdserverpb__Member *last = members[count - 1];
    char **urls =
        arena_alloc(call->arena, (last->n_clienturls + other->client_url_count) * sizeof *urls);
    if (!urls)
        return false;
    for (size_t i = 0; i < last->n_clienturls; i++)
        urls[i] = last->clienturls[i];
    for (size_t i = 0; i < other->client_url_count; i++)
        urls[last->n_clienturls++] = (char *)other->client_urls[i];
    last->clienturls = urls;
    return true;
}

static void respond(struct api_call *call)
{
    struct api *api = call->api;
    Etcdserverpb__Member *members[RAFT_MEMBERS_MAX];
    size_t count;
    if (!service_members_fill(call, members, &count) || !other_region_add(call, members, count)) {
        api_call_finish(call, ETCD_E_RESPONSE_TOO_LARGE);
        return;
    }
    Etcdserverpb__ResponseHeader header = api_header(api);
    header.revision = 0; /* as in etcd's member lists */
    Etcdserverpb__MemberListResponse response = ETCDSERVERPB__MEMBER_LIST_RESPONSE__INIT;
    response.header = &header;
    response.members = members;
    response.n_members = count;
    api_call_reply(call, &response.base);
}

static void on_confirmed(struct read *read, enum etcd_error error)
{
    struct list_call *l = LIST_ENTRY(read, struct list_call, read);
    api_wait_end(l->call);
    if (error != ETCD_OK)
        api_call_finish(l->call, error);
    else
        respond(l->call);
}

void service_cluster_member_list(struct api_call *call, const ProtobufCMessage *request)
{
    const Etcdserverpb__MemberListRequest *r = (const Etcdserverpb__MemberListRequest *)request;
    if (!r->linearizable || api_may_respond_locally(call)) {
        respond(call);
        return;
    }
    struct list_call *l = api_call_zalloc(call, sizeof *l);
    if (!l)
        return;
    l->call = call;
    l->read.done = on_confirmed;
    l->read.may_overtake = read_needs_no_keys;
    api_read_cancellable(call, &l->read);
}
