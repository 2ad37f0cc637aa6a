#include "tests/sim/go_stream.h"

#include <nghttp2/nghttp2.h>
#include <stdio.h>

#include "auth.pb-c.h"
#include "base/assert.h"
#include "rpc/http/grpc_codec.h"

static void on_ended(void *owner, struct sim_call *call)
{
    struct go_stream *s = owner;
    s->state = GO_STREAM_CLOSED;
    if (s->client->pool->is_closing)
        return;
    sim_trace_line(s->client->pool->sim, "%s of client %u ended: %s \"%s\"", call->path,
                   s->client->number, grpc_status_name(call->status), call->text);
    s->ended(s->client, call);
}

static void on_message(void *owner, struct slice message)
{
    struct go_stream *s = owner;
    s->message(s->client, message);
}

/* Returns false if the login has failed. A cluster without authentication needs no token. */
static bool token_take(struct go_stream *s, const struct sim_call *call)
{
    s->token[0] = '\0';
    if (call->status != GRPC_OK)
        return strcmp(call->text, etcd_error_text(ETCD_E_AUTH_NOT_ENABLED)) == 0;
    Etcdserverpb__AuthenticateResponse *r =
        etcdserverpb__authenticate_response__unpack(NULL, call->response.size, call->response.data);
    ASSERT(r);
    snprintf(s->token, sizeof s->token, "%s", r->token);
    etcdserverpb__authenticate_response__free_unpacked(r, NULL);
    return true;
}

static void on_login(void *owner, struct sim_call *call)
{
    struct go_stream *s = owner;
    if (!token_take(s, call) || s->client->pool->is_closing) {
        on_ended(s, call);
        return;
    }
    call->path = s->path;
    call->request = slice_of(NULL, 0);
    call->is_framed = call->stays_open = true;
    call->token = s->token[0] != '\0' ? s->token : NULL;
    call->message = on_message;
    call->done = on_ended;
    s->state = GO_STREAM_OPEN;
    ASSERT(sim_client_call(s->client->client, call));
    s->opened(s->client);
}

void go_stream_open(struct go_stream *s)
{
    static char root[] = "root";
    if (s->state != GO_STREAM_CLOSED)
        return;
    Etcdserverpb__AuthenticateRequest login = ETCDSERVERPB__AUTHENTICATE_REQUEST__INIT;
    login.name = login.password = root;
    struct sim_call *call = &s->client->call;
    sim_call_done(call);
    *call = (struct sim_call){
        .path = "/etcdserverpb.Auth/Authenticate",
        .request = slice_of(s->request, protobuf_c_message_pack(&login.base, s->request)),
        .timeout_ms = UINT32_MAX,
        .done = on_login,
        .owner = s,
    };
    if (sim_client_call(s->client->client, call))
        s->state = GO_STREAM_LOGGING_IN;
}

bool go_stream_send(struct go_stream *s, const ProtobufCMessage *const *messages, size_t count)
{
    if (s->state != GO_STREAM_OPEN || !sim_call_is_sent(&s->client->call))
        return false;
    size_t at = 0;
    for (size_t i = 0; i < count; i++) {
        size_t size = protobuf_c_message_get_packed_size(messages[i]);
        ASSERT(at + GRPC_PREFIX_BYTES + size <= sizeof s->request);
        grpc_prefix_put(s->request + at, (uint32_t)size);
        at += GRPC_PREFIX_BYTES;
        at += protobuf_c_message_pack(messages[i], s->request + at);
    }
    sim_call_send(&s->client->call, slice_of(s->request, at));
    return true;
}

/* The client turns a text that it knows into an error without a status (rpctypes.Error). */
static bool loses_status(const char *text)
{
    static const enum etcd_error known[] = {
        ETCD_E_NO_LEADER,        ETCD_E_STOPPED,        ETCD_E_TIMEOUT,   ETCD_E_TIMEOUT_LEADER,
        ETCD_E_TIMEOUT_TRANSFER, ETCD_E_LEADER_CHANGED, ETCD_E_UNHEALTHY,
    };
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++)
        if (strcmp(text, etcd_error_text(known[i])) == 0)
            return true;
    return false;
}

bool go_stream_halts_watches(const struct sim_call *call)
{
    if (call->outcome != SIM_RESPONDED) /* grpc-go maps these to Canceled and ResourceExhausted */
        return call->reset_code == NGHTTP2_CANCEL ||
               call->reset_code == NGHTTP2_ENHANCE_YOUR_CALM ||
               call->reset_code == NGHTTP2_FLOW_CONTROL_ERROR;
    bool is_stream = call->message != NULL; /* rather than its login */
    if (is_stream ? strcmp(call->text, etcd_error_text(ETCD_E_NO_LEADER)) == 0
                  : loses_status(call->text))
        return true;
    return call->status != GRPC_UNAVAILABLE && call->status != GRPC_INTERNAL;
}
