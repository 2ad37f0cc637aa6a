#include "server/api/redirect.h"

#include "cluster.pb-c.h"
#include "server/api/admission.h"
#include "server/api/api.h"
#include "server/api/caller.h"
#include "server/cluster/conflict.h"
#include "server/cluster/forming.h"
#include "server/node/behind.h"
#include "server/standby/role_manager.h"
#include "server/standby/standby.h"

constexpr uint64_t DIAL_TTL_MS = 2000;    /* several times the interval between a member's dials */
constexpr uint64_t SOURCE_LOST_MS = 5000; /* a standby normally catches up every second */
constexpr uint64_t SOURCE_CHECK_MS = 1000;

/* No endpoint serves during a switchover, and the Go client would use up its 100 attempts in less
 * than a second. A cluster that has just been fenced therefore takes its time over each. */
constexpr uint64_t PAUSE_MS = 200;
constexpr uint64_t PAUSING_MS = 15000;

/* ---- the node ---- */

/* Whether a cluster with a leader expects another disk here, so that no leader will send this one a
 * heartbeat before it has been replaced. */
static bool awaits_replacement(const struct api *api)
{
    const struct node *node = api->options.node;
    const struct node_dial *dial = node_last_dial(node);
    return dial->at_ms != 0 && node_is_blank(node) &&
           io_now_ms(api->options.io) < dial->at_ms + DIAL_TTL_MS &&
           (dial->names_other_disk || dial->to_member_id != node_status(node).member_id);
}

static bool is_behind(const struct api *api)
{
    return node_is_behind(api->options.node) || awaits_replacement(api);
}

/* The end of an archive that no longer gets heartbeats says nothing about the cluster. */
static bool has_lost_source(const struct standby *standby)
{
    const struct standby_status status = standby_status(standby);
    return status.behind_ms >= SOURCE_LOST_MS || (status.silent_ms > 0 && status.member[0] == '\0');
}

/* Demotion begins once the successor serves, and ends in a restart, which would cut calls off. */
static bool pauses(const struct api *api)
{
    const struct role_manager *roles = api->options.role_manager;
    uint64_t fenced_ms = api->redirect.fenced_ms;
    return node_is_fenced(api->options.node) && !api->is_stopping &&
           (fenced_ms == 0 || io_now_ms(api->options.io) < fenced_ms + PAUSING_MS) &&
           !(roles && role_manager_is_demoting(roles));
}

/* ---- the call ---- */

static bool is_member_list(const ProtobufCMessage *request)
{
    return request && request->descriptor == &etcdserverpb__member_list_request__descriptor;
}

static bool needs_no_leader(const ProtobufCMessage *request)
{
    return is_member_list(request)
               ? !((const Etcdserverpb__MemberListRequest *)request)->linearizable
               : api_is_serializable(request);
}

/* A nested call may follow one that has written, such as a lock's key. */
static bool may_have_effect(const struct api_call *call)
{
    return grpc_call_is_nested(call->grpc) || call->audit.was_proposed ||
           (call->method->traits & API_CLIENT_STREAMS);
}

static bool is_for_this_member(const struct api_call *call)
{
    return grpc_call_is_control(call->grpc) ||
           (call->method->traits & (API_IGNORES_FENCE | API_ANY_MEMBER)) == API_IGNORES_FENCE;
}

static bool is_from_go_client(const struct api_call *call)
{
    return grpc_call_metadata(call->grpc)->is_from_go_client;
}

/* The Go client's auto-sync would replace its endpoints with those of the fenced members. */
static bool meets_fence(const struct api_call *call)
{
    return node_is_fenced(call->api->options.node) &&
           (!(call->method->traits & API_IGNORES_FENCE) ||
            (is_member_list(call->checked_request) && is_from_go_client(call)));
}

bool api_redirects(const struct api_call *call)
{
    if (!(call->api->options.standby || meets_fence(call) || is_behind(call->api)) ||
        may_have_effect(call) || is_for_this_member(call))
        return false;
    return caller_is_refused(call) || !call->checked_request ||
           !needs_no_leader(call->checked_request);
}

bool api_redirect_ends_watch(const struct api_call *call)
{
    return call->api->redirect.has_lost_source && !is_for_this_member(call) &&
           (call->method->traits & API_CLIENT_STREAMS);
}

/* ---- pausing ---- */

/* Allocated in the call's arena. */
struct paused {
    struct list link;
    struct api_call *call;
    uint64_t due_ms;
};

static void paused_on_cancel(void *owner, struct api_call *)
{
    struct paused *p = owner;
    list_remove(&p->link);
}

void api_redirect(struct api_call *call)
{
    struct api *api = call->api;
    struct paused *p = pauses(api) ? arena_zalloc(call->arena, sizeof *p) : nullptr;
    if (!p) {
        api_call_abort(call, ETCD_E_REDIRECT);
        return;
    }
    *p = (struct paused){ .call = call, .due_ms = io_now_ms(api->options.io) + PAUSE_MS };
    list_push_back(&api->redirect.paused, &p->link);
    api_call_on_cancel(call, paused_on_cancel, p);
}

static void paused_release(struct api *api, uint64_t now_ms)
{
    while (!list_is_empty(&api->redirect.paused)) {
        const struct paused *p = LIST_ENTRY(api->redirect.paused.next, struct paused, link);
        if (now_ms < p->due_ms && pauses(api)) {
            io_wake_at(api->options.io, p->due_ms);
            return;
        }
        api_call_abort(p->call, ETCD_E_REDIRECT);
    }
}

/* ---- the response ---- */

static bool is_caused_by_role(const struct api_call *call, enum etcd_error error)
{
    if (error == ETCD_E_REDIRECT || error == ETCD_E_MOVED)
        return true;
    if (is_for_this_member(call))
        return false;
    if (!call->api->options.standby)
        return error == ETCD_E_NO_LEADER && meets_fence(call);
    return error == ETCD_E_STANDBY || error == ETCD_E_NO_LEADER || error == ETCD_E_NO_AUTH;
}

/* The fence rejects a log entry as a whole. Handlers that check permissions themselves may have
 * made other, nested calls before, and a stream may have had responses. */
static bool had_no_effect(const struct api_call *call, enum etcd_error error)
{
    if (error == ETCD_E_REDIRECT)
        return true;
    return !grpc_call_is_nested(call->grpc) && !grpc_call_is_control(call->grpc) &&
           !api_method_is_stream(call->method) && !(call->method->traits & API_HANDLER_AUTH);
}

static const char *reason_of(const struct api_call *call, enum etcd_error error)
{
    const struct api *api = call->api;
    if (!api->options.standby)
        return error == ETCD_E_REDIRECT && api->redirect.fenced_ms == 0 && !meets_fence(call)
                   ? "holdfast: this member is catching up"
                   : etcd_error_text(ETCD_E_MOVED);
    if (caller_is_refused(call))
        return etcd_error_text(node_auth_refusal(api->options.node));
    if (error == ETCD_E_NO_LEADER || api_redirect_ends_watch(call))
        return "holdfast: this is a standby: it has lost contact with its cluster";
    bool is_login = call->method->access == API_OPEN && (call->method->traits & API_RETRIED);
    return etcd_error_text(is_login ? ETCD_E_STANDBY_LOGIN : ETCD_E_STANDBY);
}

/* The Go client logs in before each stream, and takes its endpoints in turn. If they alternate
 * between the regions, every login would reach the primary and every stream this node, forever. It
 * therefore has to do without this endpoint when it tries again. */
static bool is_in_lockstep(const struct api_call *call)
{
    return (call->method->traits & API_CLIENT_STREAMS) && is_from_go_client(call) &&
           grpc_call_metadata(call->grpc)->authorization.size > 0;
}

bool api_redirect_finish(struct api_call *call, enum etcd_error error)
{
    if (!is_caused_by_role(call, error))
        return false;
    if (is_in_lockstep(call) && !pauses(call->api))
        grpc_call_turn_away(call->grpc);
    struct error text;
    if (!had_no_effect(call, error))
        error_set(&text, "%s; use another endpoint", reason_of(call, error));
    else if (is_from_go_client(call))
        error_set(&text, ETCD_REDIRECT_TEXT);
    else
        error_set(&text, ETCD_REDIRECT_TEXT ": %s; use another endpoint", reason_of(call, error));
    grpc_call_finish(call->grpc, GRPC_UNAVAILABLE, text.message);
    return true;
}

/* ---- turns ---- */

/* The reads of probes and of the member itself have no caller. */
static bool read_is_redirected(const struct read *read)
{
    return read->caller && api_redirects(read->caller);
}

void api_redirect_turn_end(struct api *api)
{
    struct api_redirect *r = &api->redirect;
    struct io *io = api->options.io;
    uint64_t now_ms = io_now_ms(io);
    bool is_behind_now = is_behind(api);
    if (is_behind_now && !r->was_behind)
        node_redirect_reads(api->options.node, read_is_redirected);
    r->was_behind = is_behind_now;
    paused_release(api, now_ms);
    if (!node_is_fenced(api->options.node))
        r->fenced_ms = 0;
    else if (r->fenced_ms == 0)
        r->fenced_ms = now_ms;
    if (!api->options.standby || api->is_stopping)
        return;
    r->has_lost_source = has_lost_source(api->options.standby);
    if (!list_is_empty(&api->streams))
        io_wake_at(io, now_ms + SOURCE_CHECK_MS);
}
