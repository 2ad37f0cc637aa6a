#include "server/services/nested_call.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "proto/pb_arena.h"
#include "server/api/api.h"
#include "watch.pb-c.h"

enum { ERROR_TEXT_BYTES_MAX = 1024 };

void nested_init(struct nested_call *nested, struct api_call *outer, void *owner)
{
    *nested = (struct nested_call){ .outer = outer, .owner = owner };
}

void nested_close(struct nested_call *nested)
{
    grpc_local_close(&nested->local);
}

/* etcd's handlers pass on the error text of their client, without its code (v3lock/lock.go).
 * The audit log still needs the error, to record and rate-limit denials. A fence keeps its code,
 * which sends the client elsewhere. */
static void fail(struct nested_call *nested, struct slice text)
{
    char message[ERROR_TEXT_BYTES_MAX];
    snprintf(message, sizeof message, "%.*s", (int)text.size, (const char *)text.data);
    nested->outer->audit.error = etcd_error_of_text(text);
    if (text_has_prefix(message, etcd_error_text(ETCD_E_MOVED)))
        api_call_abort(nested->outer, ETCD_E_MOVED);
    else
        api_call_abort_unknown(nested->outer, message);
}

/* Returns the reason if this response rejects a watch, else NULL. Watches are rejected with a
 * response rather than a status. */
static const char *watch_refusal(const ProtobufCMessage *result)
{
    if (result->descriptor != &etcdserverpb__watch_response__descriptor)
        return NULL;
    const Etcdserverpb__WatchResponse *r = (const Etcdserverpb__WatchResponse *)result;
    return r->created && r->canceled ? r->cancel_reason : NULL;
}

/* Passes one response to the callback. If it returns false, `nested` may have been freed. The
 * decoded response is not charged to any budget, so it must not outlive the callback: an observer
 * may wait indefinitely for the next one. */
static bool deliver(struct nested_call *nested, struct slice message)
{
    bool is_stream = nested->method->traits & API_SERVER_STREAMS;
    bool continues = false;
    struct arena arena;
    arena_init(&arena, nested->outer->api->options.response_bytes_max);
    const ProtobufCMessage *result = pb_arena_unpack(&arena, nested->method->response, message);
    const char *error = result ? watch_refusal(result) : etcd_error_text(ETCD_E_RESPONSE_TOO_LARGE);
    if (!error) {
        nested->outer->audit.may_have_written = true;
        if (!is_stream)
            grpc_local_close(&nested->local); /* the status that follows is OK */
        continues = nested->fn(nested->owner, result) && is_stream;
    } else {
        fail(nested, slice_of_text(error));
    }
    arena_done(&arena);
    return continues;
}

static void on_response(void *owner)
{
    struct nested_call *nested = owner;
    struct slice message;
    while (grpc_local_next(&nested->local, &message)) {
        if (!deliver(nested, message))
            return;
    }
    enum grpc_status status;
    struct slice text;
    if (grpc_local_has_ended(&nested->local, &status, &text))
        fail(nested, text);
}

static const struct api_method *method_find(const char *grpc_path)
{
    size_t count;
    const struct api_method *methods = service_methods(&count);
    for (size_t i = 0; i < count; i++) {
        if (strcmp(methods[i].grpc_path, grpc_path) == 0)
            return &methods[i];
    }
    ASSERT(false && "unknown method");
    return NULL;
}

void nested_begin(struct nested_call *nested, const char *grpc_path,
                  const ProtobufCMessage *request,
                  bool (*fn)(void *owner, const ProtobufCMessage *result))
{
    size_t size = protobuf_c_message_get_packed_size(request);
    uint8_t *packed = malloc(size + 1);
    grpc_local_close(&nested->local);
    nested->method = method_find(grpc_path);
    nested->fn = fn;
    if (!packed || !grpc_local_open_nested(&nested->local, nested->outer->grpc,
                                           slice_of_text(grpc_path), on_response, nested)) {
        free(packed);
        fail(nested, slice_of_text(etcd_error_text(ETCD_E_TOO_MANY_REQUESTS)));
        return;
    }
    protobuf_c_message_pack(request, packed);
    grpc_local_start(&nested->local);
    if (nested->local.stream) { /* else the outer call was rejected and closed this one */
        grpc_local_send(&nested->local, slice_of(packed, size));
        grpc_local_half_close(&nested->local);
    }
    free(packed);
}
