/* holdfastpb.Operations/LogPosition: the position that `holdfastctl backup mark` stores as a
 * restore point. */
#include "operations.pb-c.h"
#include "server/services/handlers.h"

/* Allocated in the call's arena. */
struct position_call {
    struct read read;
    struct api_call *call;
};

/* Trailing entries that only advance a replication slot are excluded, since they are archived
 * late. */
static void reply(struct api_call *call)
{
    const struct node *node = call->api->options.node;
    struct node_digest digest;
    Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;
    Holdfastpb__LogPositionResponse response = HOLDFASTPB__LOG_POSITION_RESPONSE__INIT;
    response.index = node_log_progress(node).index;
    response.history = node_succession(node)->lineage.history;
    response.is_frozen = node_status(node).is_read_only || node_is_fenced(node);
    if (node_digest_at(node, response.index, &digest))
        header.revision = digest.revision;
    api_fill_header(call->api, &header);
    response.header = &header;
    api_call_reply(call, &response.base);
}

static void on_confirmed(struct read *read, enum etcd_error error)
{
    struct position_call *p = LIST_ENTRY(read, struct position_call, read);
    api_wait_end(p->call);
    if (error != ETCD_OK)
        api_call_finish(p->call, error);
    else
        reply(p->call);
}

void service_operations_log_position(struct api_call *call, const ProtobufCMessage *request)
{
    (void)request;
    struct position_call *p = api_call_zalloc(call, sizeof *p);
    if (!p)
        return;
    p->call = call;
    p->read.done = on_confirmed;
    api_read_cancellable(call, &p->read);
}
