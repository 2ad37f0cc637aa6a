#include "server/api/slow.h"

#include "base/log.h"
#include "server/api/api.h"

enum { KEY_PREFIX_BYTES = 128 };

void slow_raft_wait_begin(struct api_call *call)
{
    call->raft_began_ms = io_now_ms(call->api->options.io);
}

void slow_raft_wait_end(struct api_call *call)
{
    call->waited_ms += io_now_ms(call->api->options.io) - call->raft_began_ms;
    call->raft_began_ms = 0;
}

void slow_thread_wait_begin(struct api_call *call)
{
    call->thread_began_ms = io_now_ms(call->api->options.io);
}

void slow_thread_wait_end(struct api_call *call)
{
    if (call->thread_began_ms != 0)
        call->thread_ms += io_now_ms(call->api->options.io) - call->thread_began_ms;
    call->thread_began_ms = 0;
}

/* Returns a prefix of the request's key, or an empty slice if it has no key. */
static struct slice key_of(const ProtobufCMessage *request)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field_by_name(request->descriptor, "key");
    if (!field || field->type != PROTOBUF_C_TYPE_BYTES || field->label == PROTOBUF_C_LABEL_REPEATED)
        return slice_of(NULL, 0);
    ProtobufCBinaryData key;
    memcpy(&key, (const uint8_t *)request + field->offset, sizeof key);
    return slice_of(key.data, key.len < KEY_PREFIX_BYTES ? key.len : KEY_PREFIX_BYTES);
}

/* Returns an unused or expired slot, or else the slot of the fastest call. */
static struct slow_call *slot_to_replace(struct api *api, uint64_t now_ms)
{
    struct slow_call *least = &api->slowest[0];
    for (size_t i = 0; i < SLOW_CALLS_MAX; i++) {
        struct slow_call *candidate = &api->slowest[i];
        if (!candidate->method || now_ms - candidate->at_ms > SLOW_CALL_KEPT_MS)
            return candidate;
        if (candidate->took_us < least->took_us)
            least = candidate;
    }
    return least;
}

static void slowest_add(struct api *api, const struct slow_call *call)
{
    struct slow_call *slot = slot_to_replace(api, call->at_ms);
    bool is_free = !slot->method || call->at_ms - slot->at_ms > SLOW_CALL_KEPT_MS;
    if (is_free || slot->took_us < call->took_us)
        *slot = *call;
}

static void log_call(struct api *api, const struct api_call *call, const struct slow_call *slow)
{
    const char *method = call->method->grpc_path;
    uint64_t began_us = api->options.io->ops->now_us(api->options.io) - slow->took_us;
    if (!log_limit_allows(&api->slow_log_limit, slice_of_text(method), slow->at_ms))
        return;
    LOG_WARNF("slow request", log_text("method", method), log_bytes("user", api_call_user(call)),
              log_bytes("key", key_of(call->request)), log_number("took_ms", slow->took_us / 1000),
              log_number("waited_for_members_ms", slow->waited_ms),
              log_number("own_disk_ms", node_slowest_write_us(api->options.node, began_us) / 1000),
              log_number("waited_for_thread_ms", call->thread_ms), log_number("keys", call->keys),
              log_number("request_bytes", call->request_bytes),
              log_number("response_bytes", call->response_bytes),
              log_number("status", (uint64_t)slow->status));
}

static bool is_over(uint64_t ms, uint64_t max_ms)
{
    return max_ms != 0 && ms >= max_ms;
}

void slow_report(struct api *api, const struct grpc_call *grpc, enum grpc_status status,
                 uint64_t took_us)
{
    const struct api_call *call = grpc_call_owner(grpc);
    if (!call || !call->request)
        return;
    uint64_t now_ms = io_now_ms(api->options.io);
    struct slow_call slow = {
        .at_ms = now_ms,
        .wall_ms = api->options.io->ops->wall_ms(api->options.io),
        .method = call->method,
        .took_us = took_us,
        .waited_ms = call->waited_ms,
        .status = status,
    };
    if (call->raft_began_ms != 0)
        slow.waited_ms += now_ms - call->raft_began_ms;
    /* Waits are measured from the start of a turn, which can precede the start of the call. */
    uint64_t took_ms = took_us / 1000;
    if (slow.waited_ms > took_ms)
        slow.waited_ms = took_ms;
    slowest_add(api, &slow);
    uint64_t waited_ms = slow.waited_ms + call->thread_ms;
    uint64_t work_ms = took_ms > waited_ms ? took_ms - waited_ms : 0;
    if (!is_over(took_ms, api->options.slow_request_ms) &&
        !is_over(work_ms, api->options.slow_work_ms))
        return;
    api->slow_calls++;
    log_call(api, call, &slow);
}
