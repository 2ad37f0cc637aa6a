/* grpc.health.v1.Health: reports SERVING while a leader is known and the cluster may serve. */
#include "health.pb-c.h"
#include "server/node/suspend.h"
#include "server/services/handlers.h"

typedef Grpc__Health__V1__HealthCheckResponse__ServingStatus serving_status;

enum { SLICE_US = 1000 };

/* Allocated in the call's arena. */
struct health_watch {
    struct api_call *call;
    struct list link; /* in health_watches or health_watches_due, if its service is known */
    serving_status last_sent;
};

static serving_status status_now(const struct services *s)
{
    const struct node *node = s->api.options.node;
    struct node_status status = node_status(node);
    return status.is_serving && status.raft.leader != 0 && !node_is_fenced(node) &&
                   !node_suspension(node)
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
    response.status = status_now(services_of(call));
    api_call_reply(call, &response.base);
}

/* ---- Watch ---- */

static void status_send(struct health_watch *w, serving_status status)
{
    Grpc__Health__V1__HealthCheckResponse response = GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__INIT;
    response.status = status;
    w->last_sent = status;
    if (!api_call_send(w->call, &response.base))
        api_call_abort(w->call, ETCD_E_TOO_MANY_REQUESTS);
}

static void on_drained(void *owner, struct api_call *call)
{
    struct health_watch *w = owner;
    list_move_back(&services_of(call)->health_watches_due, &w->link);
    io_wake_at(call->api->options.io, io_now_ms(call->api->options.io));
}

/* Any client may open these watches, so they are notified in slices (I10). A client that has not
 * received its last message is skipped until it has, and then gets the latest status. */
void service_health_turn_end(struct services *s)
{
    struct io *io = s->api.options.io;
    struct list *node;
    if (list_is_empty(&s->health_watches) && list_is_empty(&s->health_watches_due))
        return;
    serving_status status = status_now(s);
    if (s->health_status != (int)status)
        list_splice_back(&s->health_watches_due, &s->health_watches);
    s->health_status = (int)status;
    uint64_t end_us = io->ops->now_us(io) + SLICE_US;
    while ((node = list_pop_front(&s->health_watches_due))) {
        struct health_watch *w = LIST_ENTRY(node, struct health_watch, link);
        list_push_back(&s->health_watches, node);
        if (w->last_sent != status && api_call_waiting_bytes(w->call) > 0)
            api_call_on_drained(w->call, on_drained);
        else if (w->last_sent != status)
            status_send(w, status);
        if (io->ops->now_us(io) >= end_us) {
            io_wake_at(io, io_now_ms(io));
            return;
        }
    }
}

static void on_cancel(void *owner, struct api_call *call)
{
    struct health_watch *w = owner;
    (void)call;
    list_remove(&w->link);
}

void service_health_watch(struct api_call *call, const ProtobufCMessage *request)
{
    const Grpc__Health__V1__HealthCheckRequest *r =
        (const Grpc__Health__V1__HealthCheckRequest *)request;
    struct health_watch *w = api_call_zalloc(call, sizeof *w);
    if (!w)
        return;
    w->call = call;
    bool is_known = r->service[0] == '\0';
    list_init(&w->link);
    if (is_known)
        list_push_back(&services_of(call)->health_watches_due, &w->link);
    api_call_on_cancel(call, on_cancel, w);
    status_send(w, is_known
                       ? status_now(services_of(call))
                       : GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVICE_UNKNOWN);
}
