#include "server/api/propose.h"

#include "base/assert.h"
#include "proto/pb_arena.h"
#include "server/api/caller.h"

/* Allocated in the call's arena. */
struct proposal {
    struct request request;
    struct api_call *call;
    void (*respond)(struct api_call *call, const struct command_reply *reply);
};

static void on_cancel(void *owner, struct api_call *call)
{
    struct proposal *p = owner;
    ASSERT(p->call == call);
    node_cancel(call->api->options.node, &p->request);
}

static void on_done(struct request *request)
{
    struct proposal *p = LIST_ENTRY(request, struct proposal, request);
    api_wait_end(p->call);
    if (request->reply.error != ETCD_OK)
        api_call_finish(p->call, request->reply.error);
    else
        p->respond(p->call, &request->reply);
}

void api_propose(struct api_call *call, const Holdfastpb__Command *command,
                 void (*respond)(struct api_call *call, const struct command_reply *reply))
{
    struct proposal *p = arena_zalloc(call->arena, sizeof *p);
    if (!p || !pb_arena_pack(call->arena, &command->base, &p->request.command)) {
        api_call_finish(call, ETCD_E_REQUEST_TOO_LARGE);
        return;
    }
    p->call = call;
    p->respond = respond;
    caller_attribute(call, &p->request);
    p->request.cost = keyspace_command_cost(command);
    p->request.reply.arena = call->arena;
    p->request.done = on_done;
    api_call_on_cancel(call, on_cancel, p);
    api_submit(call, &p->request);
}

bool api_is_capable(const struct api_call *call, Holdfastpb__Command__CommandCase command)
{
    return node_machine_state(call->api->options.node)->feature_level >=
           machine_level_needed(command);
}
