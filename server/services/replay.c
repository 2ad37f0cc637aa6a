/* holdfastpb.Operations/Replay: applies the steps of `holdfastctl migrate`, which are mostly
 * another cluster's changes at their original revisions.
 *
 * Each change is a separate log entry, which takes effect only if it is the next revision
 * (keyspace_apply_replay). All are submitted together, so they share journal writes and messages. A
 * leader change may reorder them; some are then rejected, and the client resends the rest. */
#include "operations.pb-c.h"
#include "proto/pb_arena.h"
#include "server/api/caller.h"
#include "server/services/handlers.h"
#include "state/keyspace/check.h"
#include "state/keyspace/migration.h"

enum { CHANGES_MAX = 1024 };

struct replay_change {
    struct request request;
    struct replay_call *parent;
    bool is_waiting;
};

/* Allocated in the call's arena. */
struct replay_call {
    struct api_call *call;
    struct read read; /* for a request without changes */
    size_t count;
    size_t waiting;
    enum etcd_error error; /* the first error */
    struct replay_change changes[];
};

static void on_cancel(void *owner, struct api_call *call)
{
    struct replay_call *r = owner;
    for (size_t i = 0; i < r->count; i++) {
        if (r->changes[i].is_waiting)
            node_cancel(call->api->options.node, &r->changes[i].request);
    }
}

static void finish(struct replay_call *r)
{
    Holdfastpb__ReplayResponse response = HOLDFASTPB__REPLAY_RESPONSE__INIT;
    if (r->error != ETCD_OK) {
        api_call_finish(r->call, r->error);
        return;
    }
    Etcdserverpb__ResponseHeader header = api_header(r->call->api);
    struct node *node = r->call->api->options.node;
    const struct keyspace_migration *migration = keyspace_migration(node_keyspace(node));
    response.header = &header;
    response.migration_id = migration->id;
    response.cutover_revision = migration->cutover_revision;
    response.used_bytes = node_used_bytes(node);
    response.quota_bytes = node_status(node).quota_bytes;
    api_call_reply(r->call, &response.base);
}

static void on_confirmed(struct read *read, enum etcd_error error)
{
    struct replay_call *r = LIST_ENTRY(read, struct replay_call, read);
    api_wait_end(r->call);
    r->error = error;
    finish(r);
}

static void on_done(struct request *request)
{
    struct replay_change *change = LIST_ENTRY(request, struct replay_change, request);
    struct replay_call *r = change->parent;
    /* The transaction's response is not used, so it does not matter if it was too large. */
    if (request->reply.error != ETCD_OK && request->reply.error != ETCD_E_RESPONSE_TOO_LARGE &&
        r->error == ETCD_OK)
        r->error = request->reply.error;
    change->is_waiting = false;
    if (--r->waiting == 0)
        finish(r);
}

static enum etcd_error change_prepare(struct replay_change *change, Holdfastpb__Replay *replay,
                                      struct arena *arena)
{
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    enum etcd_error error = check_replay(replay, arena);
    if (error != ETCD_OK)
        return error;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_REPLAY;
    command.replay = replay;
    change->request.reply.arena = arena;
    change->request.done = on_done;
    return pb_arena_pack(arena, &command.base, &change->request.command) ? ETCD_OK
                                                                         : ETCD_E_REQUEST_TOO_LARGE;
}

void service_operations_replay(struct api_call *call, const ProtobufCMessage *request)
{
    const Holdfastpb__ReplayRequest *replay_request = (const Holdfastpb__ReplayRequest *)request;
    size_t count = replay_request->n_changes;
    struct replay_call *r = NULL;
    enum etcd_error error = ETCD_OK;
    if (count <= CHANGES_MAX)
        r = arena_zalloc(call->arena, sizeof *r + count * sizeof r->changes[0]);
    if (!r) {
        api_call_finish(call, ETCD_E_REQUEST_TOO_LARGE);
        return;
    }
    r->call = call;
    if (count == 0) {
        r->read.done = on_confirmed;
        api_read_cancellable(call, &r->read);
        return;
    }
    for (size_t i = 0; i < count && error == ETCD_OK; i++)
        error = change_prepare(&r->changes[i], replay_request->changes[i], call->arena);
    if (error != ETCD_OK) {
        api_call_finish(call, error);
        return;
    }
    if (!api_wait_begin(call, BUDGET_WRITES)) {
        api_call_finish(call, ETCD_E_TOO_MANY_REQUESTS);
        return;
    }
    api_call_on_cancel(call, on_cancel, r);
    r->count = r->waiting = count;
    call->audit.was_proposed = true;
    for (size_t i = 0; i < count; i++) {
        r->changes[i].parent = r;
        r->changes[i].is_waiting = true;
        caller_attribute(call, &r->changes[i].request);
    }
    /* A rejected request completes immediately, so the last submission may end the call. */
    struct node *node = call->api->options.node;
    for (size_t i = 0; i < count; i++)
        node_submit(node, &r->changes[i].request);
}
