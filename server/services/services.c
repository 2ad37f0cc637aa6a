#include "server/services/services.h"

#include "base/assert.h"
#include "server/api/redirect.h"
#include "server/services/handlers.h"

bool services_open(struct services *s, const struct api_options *options)
{
    *s = (struct services){ 0 };
    list_init(&s->snapshots);
    list_init(&s->health_watches);
    list_init(&s->health_watches_due);
    list_init(&s->signature_waits);
    list_init(&s->lease_check_waits);
    bool has_api = api_open(&s->api, options);
    bool has_watches =
        watches_open(&s->watches, &(struct watches_options){
                                      .io = options->io,
                                      .node = options->node,
                                      .keyspace = options->keyspace,
                                      .watches_max = options->watches_max,
                                      .keys_bytes_max = options->watch_keys_bytes_max,
                                      .waiting_bytes = options->watch_waiting_bytes,
                                      .request_bytes_max = options->request_bytes_max,
                                      .memory_max = options->response_bytes_max,
                                      .notify_ms = options->watch_notify_ms,
                                  });
    return has_api && has_watches;
}

static bool services_are_idle(const void *self)
{
    const struct services *s = self;
    return api_is_idle(&s->api);
}

static void services_free(void *self)
{
    struct services *s = self;
    ASSERT(s->lease_checks_running + s->snapshot_count == 0);
    ASSERT(list_is_empty(&s->lease_check_waits));
    watches_close(&s->watches);
    service_reflection_free(s->reflection);
    api_close(&s->api);
}

const struct component_ops services_component = {
    .is_idle = services_are_idle,
    .free = services_free,
};

void services_end_streams(struct services *s)
{
    service_snapshots_end(s);
    api_end_streams(&s->api);
    watches_end(&s->watches, &s->api);
}

void services_turn_end(struct services *s, struct grpc_server *grpc)
{
    api_redirect_turn_end(&s->api);
    api_turn_end(&s->api, grpc);
    watches_turn_end(&s->watches, &s->api);
    service_health_turn_end(s);
}
