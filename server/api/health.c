/* grpc.health.v1.Health: serving while a leader is known. */
#include "health.pb-c.h"
#include "server/api/services.h"

typedef Grpc__Health__V1__HealthCheckResponse__ServingStatus serving_status;

/* In its call's arena. */
struct health_watch {
    struct api_call *call;
    struct list link; /* services->health_watches */
    bool is_known;    /* whether the service that it asks for is known */
    serving_status told;
};

static serving_status status_now(const struct services *s)
{
    struct node_status status = node_status(s->options.node);
    return status.is_serving && status.raft.leader != 0
               ? GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVING
               : GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__SERVING_STATUS__NOT_SERVING;
}

void service_health_check(struct api_call *call, const ProtobufCMessage *request)
{
    const Grpc__Health__V1__HealthCheckRequest *r =
        (const Grpc__Health__V1__HealthCheckRequest *)request;
    if (r->service[0] != '\0') {
        api_call_finish(call, ETCD_E_UNKNOWN_SERVICE);
        return;
    }
    Grpc__Health__V1__HealthCheckResponse response = GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__INIT;
    response.status = status_now(call->services);
    api_call_reply(call, &response.base);
}

/* ---- Watch ---- */

static void tell(struct health_watch *w, serving_status status)
{
    Grpc__Health__V1__HealthCheckResponse response = GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__INIT;
    response.status = status;
    w->told = status;
    if (!api_call_send(w->call, &response.base))
        api_call_abort(w->call, ETCD_E_TOO_MANY_REQUESTS);
}

/* A client that has not taken its last message yet is told later, with the state at that time. */
void service_health_turn_end(struct services *s)
{
    if (list_is_empty(&s->health_watches))
        return;
    serving_status status = status_now(s);
    if (s->health_told == (int)status)
        return;
    s->health_told = (int)status;
    struct list *next;
    for (struct list *node = s->health_watches.next; node != &s->health_watches; node = next) {
        struct health_watch *w = LIST_ENTRY(node, struct health_watch, link);
        next = node->next;
        if (!w->is_known || w->told == status)
            continue;
        if (api_call_waiting_bytes(w->call) == 0)
            tell(w, status);
        else
            s->health_told = 0;
    }
}

static void on_gone(void *owner, struct api_call *call)
{
    struct health_watch *w = owner;
    (void)call;
    list_remove(&w->link);
}

void service_health_watch(struct api_call *call, const ProtobufCMessage *request)
{
    const Grpc__Health__V1__HealthCheckRequest *r =
        (const Grpc__Health__V1__HealthCheckRequest *)request;
    struct health_watch *w = arena_zalloc(call->arena, sizeof *w);
    if (!w) {
        api_call_finish(call, ETCD_E_REQUEST_TOO_LARGE);
        return;
    }
    w->call = call;
    w->is_known = r->service[0] == '\0';
    list_push_back(&call->services->health_watches, &w->link);
    api_call_on_gone(call, on_gone, w);
    if (call->services->health_told != (int)status_now(call->services))
        call->services->health_told = 0;
    tell(w, w->is_known ? status_now(call->services)
                        : GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVICE_UNKNOWN);
}
