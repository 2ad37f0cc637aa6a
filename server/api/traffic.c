#include "server/api/traffic.h"

#include "base/number.h"
#include "base/prefix.h"
#include "server/api/api.h"
#include "server/api/sketch.h"

/* ---- the key ---- */

static struct slice common_prefix(struct slice a, struct slice b)
{
    size_t size = 0, size_max = min_u64(min_u64(a.size, b.size), FLOW_PREFIX_BYTES_MAX);
    while (size < size_max && a.data[size] == b.data[size])
        size++;
    return slice_of(a.data, size);
}

/* Returns what all keys of the range begin with. A prefix ends at its own successor. */
static struct slice prefix_of(const struct key_range *range)
{
    struct slice start = range->start, end = range->end;
    if (range->is_point)
        return start;
    size_t size = range->is_open ? 0 : common_prefix(start, end).size;
    if (size < start.size && size + 1 == end.size && start.data[size] + 1 == end.data[size])
        size++;
    return slice_of(start.data, size);
}

struct target {
    bool has_range;
    struct key_range range; /* of the largest put, or else the first */
    size_t largest_bytes;
    size_t put_bytes;
    struct slice put_prefix; /* of all puts */
};

static void target_offer(struct target *t, struct key_range range, size_t put_bytes)
{
    if (!t->has_range || put_bytes > t->largest_bytes) {
        t->has_range = true;
        t->range = range;
        t->largest_bytes = put_bytes;
    }
    if (put_bytes > 0)
        t->put_prefix = t->put_bytes > 0 ? common_prefix(t->put_prefix, range.start) : range.start;
    t->put_bytes += put_bytes;
}

/* The decoder has limited the depth. */
static void target_find(struct target *t, const ProtobufCMessage *request)
{
    const ProtobufCMessageDescriptor *type = request->descriptor;
    if (type == &etcdserverpb__range_request__descriptor) {
        const Etcdserverpb__RangeRequest *r = (const void *)request;
        target_offer(t, key_range_of(r->key, r->range_end), 0);
    } else if (type == &etcdserverpb__put_request__descriptor) {
        const Etcdserverpb__PutRequest *r = (const void *)request;
        target_offer(t, key_range_point(slice_of_pb(r->key)), r->key.len + r->value.len);
    } else if (type == &etcdserverpb__delete_range_request__descriptor) {
        const Etcdserverpb__DeleteRangeRequest *r = (const void *)request;
        target_offer(t, key_range_of(r->key, r->range_end), 0);
    } else if (type == &etcdserverpb__request_op__descriptor) {
        const Etcdserverpb__RequestOp *op = (const void *)request;
        if (op->request_case != ETCDSERVERPB__REQUEST_OP__REQUEST__NOT_SET && op->request_range)
            target_find(t, (const void *)op->request_range); /* any member of the union */
    } else if (type == &etcdserverpb__txn_request__descriptor) {
        const Etcdserverpb__TxnRequest *r = (const void *)request;
        for (size_t i = 0; i < r->n_success; i++)
            target_find(t, &r->success[i]->base);
        for (size_t i = 0; i < r->n_failure; i++)
            target_find(t, &r->failure[i]->base);
        if (r->n_compare > 0)
            target_offer(t, key_range_of(r->compare[0]->key, r->compare[0]->range_end), 0);
    }
}

/* A batch in which no put dominates belongs to the prefix that they share, if there is one. */
static void target_widen(struct target *t)
{
    struct slice shared = t->put_prefix;
    if (2 * t->largest_bytes >= t->put_bytes)
        return;
    while (shared.size > 1 && !prefix_is_separator(shared.data[shared.size - 1]))
        shared.size--;
    if (shared.size > 1)
        t->range = key_range_point(shared);
}

/* ---- events ---- */

static struct sketch_event *offer(const struct api_call *call, enum sketch_kind kind,
                                  const double counts[static FLOW_COUNTS])
{
    return sketch_offer(call->api->sketch, io_now_ms(call->api->options.io), kind,
                        flow_load(counts));
}

static uint8_t name_copy(uint8_t *to, size_t to_bytes, struct slice name)
{
    name.size = min_u64(name.size, to_bytes);
    slice_copy(to, name);
    return (uint8_t)name.size;
}

static void event_fill(struct sketch_event *e, const struct api_call *call,
                       const struct key_range *range, const double counts[static FLOW_COUNTS])
{
    struct io_remote remote;
    grpc_call_remote(call->grpc, &remote);
    memcpy(e->counts, counts, sizeof e->counts);
    e->host = addr_host_of(&remote);
    e->user_bytes = name_copy(e->user, sizeof e->user, api_call_user(call));
    e->has_key = range != nullptr;
    if (range)
        e->key_bytes = name_copy(e->key, sizeof e->key, prefix_of(range));
}

void traffic_count_call(const struct api_call *call, bool is_slow)
{
    enum etcd_error error = call->audit.error;
    bool may_write =
        (call->method->traits & API_USES_QUOTA) && (error == ETCD_OK || error == ETCD_E_NO_SPACE);
    double counts[FLOW_COUNTS] = {
        [FLOW_REQUESTS] = 1,
        [FLOW_WRITTEN_BYTES] = may_write ? (double)call->request_bytes : 0,
        [FLOW_SENT_BYTES] = (double)call->response_bytes,
        [FLOW_SLOW_REQUESTS] = is_slow,
    };
    struct sketch_event *e = offer(call, may_write ? SKETCH_WRITES : SKETCH_READS, counts);
    if (!e || text_has_prefix(call->method->grpc_path, "/holdfastpb."))
        return;
    struct target target = {};
    target_find(&target, call->request);
    if (target.put_bytes == 0)
        counts[FLOW_WRITTEN_BYTES] = 0;
    target_widen(&target);
    event_fill(e, call, target.has_range ? &target.range : nullptr, counts);
}

static void count(const struct api_call *call, enum sketch_kind kind, const struct key_range *range,
                  const double counts[static FLOW_COUNTS])
{
    struct sketch_event *e = offer(call, kind, counts);
    if (e)
        event_fill(e, call, range, counts);
}

void traffic_count_request(const struct api_call *call, const struct key_range *range)
{
    count(call, SKETCH_READS, range, (double[FLOW_COUNTS]){ [FLOW_REQUESTS] = 1 });
}

void traffic_count_watch(const struct api_call *call, const struct key_range *range)
{
    count(call, SKETCH_READS, range,
          (double[FLOW_COUNTS]){ [FLOW_REQUESTS] = 1, [FLOW_WATCHES] = 1 });
}

void traffic_count_sent(const struct api_call *call, const struct key_range *range, size_t bytes)
{
    if (bytes > 0)
        count(call, SKETCH_EVENTS, range,
              (double[FLOW_COUNTS]){ [FLOW_SENT_BYTES] = (double)bytes });
}
