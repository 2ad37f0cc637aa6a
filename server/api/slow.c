#include "server/api/slow.h"

#include "base/buffer.h"
#include "base/log.h"
#include "server/api/api.h"

/* Together, these keep the keys well within a log line. */
enum { KEY_PREFIX_BYTES = 128, KEYS_MAX = 4 };

/* The prefixes of a request's first distinct keys, which point into the request. */
struct keys {
    struct slice of[KEYS_MAX];
    size_t count;
    bool has_more;
};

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

static void keys_add(struct keys *keys, ProtobufCBinaryData key)
{
    struct slice prefix =
        slice_of(key.data, key.len < KEY_PREFIX_BYTES ? key.len : KEY_PREFIX_BYTES);
    for (size_t i = 0; i < keys->count; i++) {
        if (slice_equal(keys->of[i], prefix))
            return;
    }
    if (keys->count < KEYS_MAX)
        keys->of[keys->count++] = prefix;
    else
        keys->has_more = true;
}

/* Adds the keys of a message and of those nested in it, such as a transaction's comparisons and
 * operations. The decoder has limited the depth. */
static void keys_collect(struct keys *keys, const ProtobufCMessage *request)
{
    const ProtobufCMessageDescriptor *type = request->descriptor;
    if (type == &etcdserverpb__txn_request__descriptor) {
        const Etcdserverpb__TxnRequest *txn = (const void *)request;
        for (size_t i = 0; i < txn->n_compare && !keys->has_more; i++)
            keys_add(keys, txn->compare[i]->key);
        for (size_t i = 0; i < txn->n_success && !keys->has_more; i++)
            keys_collect(keys, &txn->success[i]->base);
        for (size_t i = 0; i < txn->n_failure && !keys->has_more; i++)
            keys_collect(keys, &txn->failure[i]->base);
    } else if (type == &etcdserverpb__request_op__descriptor) {
        const Etcdserverpb__RequestOp *op = (const void *)request;
        /* The members of the union are all messages, so any of them will do. */
        if (op->request_case != ETCDSERVERPB__REQUEST_OP__REQUEST__NOT_SET && op->request_range)
            keys_collect(keys, (const void *)op->request_range);
    } else {
        const ProtobufCFieldDescriptor *field =
            protobuf_c_message_descriptor_get_field_by_name(type, "key");
        if (!field || field->type != PROTOBUF_C_TYPE_BYTES ||
            field->label == PROTOBUF_C_LABEL_REPEATED)
            return;
        ProtobufCBinaryData key;
        memcpy(&key, (const uint8_t *)request + field->offset, sizeof key);
        keys_add(keys, key);
    }
}

/* Writes the keys after the first as "b, c, d, ...". */
static void keys_format_others(const struct keys *keys, struct buffer *text)
{
    for (size_t i = 1; i < keys->count; i++) {
        buffer_add_format(text, "%s", i > 1 ? ", " : "");
        IGNORE(!buffer_add(text, keys->of[i]), "the buffer is sized for all keys");
    }
    buffer_add_format(text, "%s", keys->has_more ? ", ..." : "");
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
    uint64_t now_us = api->options.io->ops->now_us(api->options.io);
    if (!log_limit_allows(&api->slow_log_limit, slice_of_text(method), slow->at_ms))
        return;
    struct keys keys = { 0 };
    char storage[KEYS_MAX * KEY_PREFIX_BYTES];
    struct buffer others = buffer_text(storage, sizeof storage);
    keys_collect(&keys, call->request);
    keys_format_others(&keys, &others);
    uint64_t disk_us = node_slowest_write_us(api->options.node, now_us - slow->took_us, now_us);
    LOG_WARNF("slow request", log_text("method", method), log_bytes("user", api_call_user(call)),
              log_bytes("key", keys.of[0]), log_number("took_ms", slow->took_us / 1000),
              log_number("waited_for_members_ms", slow->waited_ms),
              log_number("own_disk_ms", disk_us / 1000),
              log_number("waited_for_thread_ms", call->thread_ms), log_number("keys", call->keys),
              log_number("request_bytes", call->request_bytes),
              log_number("response_bytes", call->response_bytes),
              log_number("status", (uint64_t)slow->status),
              log_bytes("other_keys", buffer_slice(&others)));
}

static bool is_over(uint64_t ms, uint64_t max_ms)
{
    return max_ms != 0 && ms >= max_ms;
}

bool slow_report(struct api *api, const struct grpc_call *grpc, enum grpc_status status,
                 uint64_t took_us)
{
    const struct api_call *call = grpc_call_owner(grpc);
    if (!call || !call->request)
        return false;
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
        return false;
    api->slow_calls++;
    log_call(api, call, &slow);
    return true;
}
