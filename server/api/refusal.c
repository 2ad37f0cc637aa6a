#include "server/api/refusal.h"

#include "rpc.pb-c.h"
#include "server/api/caller.h"
#include "server/api/services.h"
#include "server/api/slow.h"

struct refusal {
    struct api_call *call;
    const ProtobufCMessage *request;
    void (*go_on)(struct api_call *call, const ProtobufCMessage *request);
    struct read read;
};

static bool is_serializable(const ProtobufCMessage *request)
{
    return request->descriptor == &etcdserverpb__range_request__descriptor &&
           ((const Etcdserverpb__RangeRequest *)request)->serializable;
}

bool refusal_is_in_doubt(const struct api_call *call, const ProtobufCMessage *request,
                         enum etcd_error refusal)
{
    return refusal == ETCD_E_PERMISSION_DENIED && !api_method_is_stream(call->method) &&
           !is_serializable(request);
}

static void on_confirmed(struct read *read, enum etcd_error error)
{
    struct refusal *r = LIST_ENTRY(read, struct refusal, read);
    slow_wait_end(r->call);
    if (error == ETCD_OK)
        error = caller_check_method(r->call, r->request);
    if (error == ETCD_OK)
        r->go_on(r->call, r->request);
    else
        api_call_abort(r->call, error);
}

static void on_gone(void *owner, struct api_call *call)
{
    struct refusal *r = owner;
    node_cancel_read(call->services->options.node, &r->read);
}

void refusal_check(struct api_call *call, const ProtobufCMessage *request,
                   void (*go_on)(struct api_call *call, const ProtobufCMessage *request))
{
    struct refusal *r = arena_zalloc(call->arena, sizeof *r);
    if (!r || !arena_copy(call->arena, call->message, &call->message)) {
        api_call_abort(call, ETCD_E_REQUEST_TOO_LARGE);
        return;
    }
    *r = (struct refusal){
        .call = call,
        .request = request,
        .go_on = go_on,
        .read = { .done = on_confirmed, .passes = read_needs_no_keys },
    };
    api_call_on_gone(call, on_gone, r);
    service_read(call, &r->read);
}
