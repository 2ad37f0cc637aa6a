#include "server/services/watch_large.h"

#include <stdlib.h>

#include "base/number.h"
#include "proto/watch_response.h"
#include "server/api/api.h"
#include "server/api/job.h"
#include "server/api/traffic.h"

constexpr size_t PART_BYTES = 480 << 10; /* less than any fragment of etcd's */
/* Each part of an event reads all of it, so parts grow with what the client has accepted. */
constexpr uint64_t SENT_TO_PART_RATIO = 8;
/* For a value and its predecessor, which may predate a lower request limit. */
constexpr size_t EVENT_ARENA_BYTES = 16 << 20;
constexpr size_t EVENT_ARENA_REQUESTS = 4;

struct part_job {
    struct api_job base;
    struct revision_part part;
    Etcdserverpb__ResponseHeader header;
    Etcdserverpb__WatchResponse preamble;
    bool begins_message; /* the block then has headroom and the preamble */
    bool is_empty;
    enum kv_err kv_err;
    uint8_t keys[]; /* of part.range */
};

static bool has_begun(const struct watch_large *large)
{
    return large->next.main != 0;
}

static bool is_last(const struct part_job *job)
{
    return job->part.next.main == 0;
}

/* ---- reading a part (any thread) ---- */

/* Only the last fragment lacks its flag, so the events move up once it turns out to be that. */
static void preamble_put(struct part_job *job, struct buffer *block, size_t events_at)
{
    job->preamble.fragment &= job->part.has_later_event;
    uint8_t *to = block->data + GRPC_BLOCK_BYTES_BEFORE;
    to += watch_preamble_pack(&job->preamble, to);
    size_t gap = (size_t)(block->data + events_at - to);
    if (gap > 0)
        memmove(to, to + gap, block->size - events_at);
    block->size -= gap;
}

static void part_run(struct api_job *base)
{
    struct part_job *job = (struct part_job *)base;
    size_t headroom = job->begins_message ? GRPC_BLOCK_BYTES_BEFORE : 0;
    size_t events_at = job->begins_message ? headroom + watch_preamble_size(&job->preamble) : 0;
    struct buffer block = buffer_growable(BUFFER_UNCAPPED); /* bytes_max, or one event */
    bool has_block =
        buffer_reserve(&block, events_at + job->part.bytes_max) && buffer_extend(&block, events_at);
    job->kv_err = has_block ? revision_part_read(&job->part, &base->arena, &block) : KV_E_NOMEM;
    job->is_empty = block.size == events_at;
    if (job->kv_err != KV_OK || job->is_empty) {
        buffer_done(&block);
        return;
    }
    if (job->begins_message)
        preamble_put(job, &block, events_at);
    uint8_t *exact = realloc(block.data, block.size); /* it is charged by its size */
    base->response = exact ? exact : block.data;
    base->response_bytes = block.size - headroom;
}

/* ---- sending it ---- */

/* A client that is told of a compaction lists the range again, and continues from there. */
static enum etcd_error skip_revision(struct watch_large *large)
{
    large->compact_revision = large->header.revision + 1;
    return ETCD_E_COMPACTED;
}

/* A revision never changes, unless the store is damaged or is replaced by another history. */
static bool part_fits(const struct watch_large *large, const struct part_job *job)
{
    size_t size = job->base.response_bytes;
    if (job->begins_message)
        return !job->is_empty || !has_begun(large);
    bool ends_message = large->fragments ? job->part.next_offset == 0 : is_last(job);
    return ends_message ? size == large->missing_bytes : size < large->missing_bytes;
}

static enum etcd_error part_check(struct watch_large *large, const struct part_job *job)
{
    struct api_call *call = job->base.call;
    enum etcd_error error = caller_check_range(call, large->range, &large->auth_epoch);
    if (error != ETCD_OK || job->base.error != ETCD_OK)
        return error != ETCD_OK ? error : job->base.error;
    uint64_t message_bytes = job->base.response_bytes + job->part.rest_bytes;
    uint64_t held_bytes = api_call_accepts_parts(call) ? job->base.response_bytes : message_bytes;
    if (job->kv_err == KV_E_NOMEM || message_bytes > GRPC_MESSAGE_BYTES_MAX ||
        !grpc_call_may_fit(call->grpc, held_bytes))
        return skip_revision(large);
    return part_fits(large, job) ? ETCD_OK : ETCD_E_TOO_MANY_REQUESTS;
}

static bool part_send(struct watch_large *large, struct part_job *job)
{
    struct api_call *call = job->base.call;
    uint8_t *block = job->base.response;
    size_t size = job->base.response_bytes;
    job->base.response = nullptr;
    large->next = job->part.next;
    large->next_offset = job->part.next_offset;
    large->sent_bytes += size;
    large->is_complete = is_last(job);
    if (job->is_empty)
        return true;
    traffic_count_sent(call, large->range, size);
    if (!job->begins_message) {
        large->missing_bytes -= size;
        return api_call_send_part(call, block, size);
    }
    large->missing_bytes = job->part.rest_bytes;
    return api_call_send_block(call, block, size, large->missing_bytes);
}

/* Once a revision is partly sent, only the end of the stream makes its client discard that part. */
static void report(struct watch_large *large, enum etcd_error error)
{
    bool ends_watch = error == ETCD_E_COMPACTED || error == ETCD_E_PERMISSION_DENIED;
    large->on_part(large->read.call->owner,
                   ends_watch && has_begun(large) ? ETCD_E_TOO_MANY_REQUESTS : error);
}

static void part_done(struct api_job *base)
{
    struct part_job *job = (struct part_job *)base;
    struct watch_large *large = base->owner;
    if (job->kv_err != KV_OK && job->kv_err != KV_E_NOMEM)
        base->error = node_read_error(base->api->options.node, base->kv, job->kv_err);
    if (!base->call)
        return;
    enum etcd_error error = part_check(large, job);
    if (error != ETCD_OK) {
        report(large, error);
    } else if (job->part.rest_bytes > 0 && !api_call_accepts_parts(base->call)) {
        large->whole_bytes = base->response_bytes + job->part.rest_bytes;
        read_pin_release(&large->pin);
        if (!api_call_await_memory(base->call, large->whole_bytes, GRPC_PACED, large->on_memory))
            watch_large_advance(large);
    } else if (!api_job_await_memory(base, large->on_memory)) {
        bool is_sent = part_send(large, job);
        grpc_call_forgo_memory(base->call->grpc); /* the part may have shrunk since it waited */
        report(large, is_sent ? ETCD_OK : ETCD_E_TOO_MANY_REQUESTS);
    } else if (!has_begun(large)) {
        read_pin_release(&large->pin);
    }
}

/* ---- starting its job ---- */

/* Previous values belong to the revision before, and all parts must agree on whether they exist. */
static enum etcd_error revision_hold(struct watch_large *large, const struct api_job *job)
{
    int64_t revision = large->header.revision;
    if (has_begun(large))
        return large->pin.revision != 0 ? ETCD_OK : ETCD_E_TOO_MANY_REQUESTS;
    large->history_start = hub_history_start(large->hub);
    large->compact_revision = job->compact_revision;
    if (revision < large->history_start)
        return ETCD_E_COMPACTED;
    read_pin_take(node_read_pins(job->api->options.node), &large->pin,
                  revision > large->history_start ? revision - 1 : revision, large->history_start);
    return ETCD_OK;
}

/* A part that exceeded the client's window by one byte would stay in memory as a whole. */
static void part_limit(struct part_job *job, const struct watch_large *large)
{
    uint64_t bytes = grpc_call_pace_bytes(large->read.call->grpc);
    job->part.splits_event = bytes < UINT64_MAX;
    if (job->begins_message)
        bytes -= GRPC_BLOCK_BYTES_BEFORE + watch_preamble_size(&job->preamble);
    bytes = max_u64(bytes, large->sent_bytes / SENT_TO_PART_RATIO);
    job->part.bytes_max = large->whole_bytes > 0 ? large->whole_bytes : min_u64(bytes, PART_BYTES);
}

static void job_fill(struct part_job *job, const struct watch_large *large, struct slice end)
{
    struct key_range range = *large->range;
    slice_copy(job->keys, range.start);
    slice_copy(job->keys + range.start.size, end);
    range.start.data = job->keys;
    range.end = slice_of(job->keys + range.start.size, end.size);
    job->part = (struct revision_part){
        .range = range,
        .kind = large->kind,
        .compact_revision = large->history_start,
        .from =
            has_begun(large) ? large->next : (struct kv_revision){ .main = large->header.revision },
        .from_offset = large->next_offset,
        .measures_rest = !large->fragments && !has_begun(large),
        .is_cancelled = &job->base.is_cancelled,
    };
    revision_part_begin(&job->part, job->base.view);
    job->begins_message = large->missing_bytes == 0;
    job->header = large->header;
    etcdserverpb__watch_response__init(&job->preamble);
    job->preamble.header = &job->header;
    job->preamble.watch_id = large->watch_id;
    job->preamble.fragment = large->fragments;
    part_limit(job, large);
    size_t request_bytes_max = job->base.api->options.request_bytes_max;
    arena_init(&job->base.arena, EVENT_ARENA_BYTES + (EVENT_ARENA_REQUESTS * request_bytes_max));
}

static struct api_job *job_prepare(struct long_read *read)
{
    static const struct api_job_type type = { .pool = IO_POOL_READ,
                                              .run = part_run,
                                              .done = part_done };
    struct watch_large *large = LIST_ENTRY(read, struct watch_large, read);
    const struct key_range *range = large->range;
    struct slice end = range->is_point || range->is_open ? slice_of(nullptr, 0) : range->end;
    struct api_job *job = api_job_new(&type, read->call, large,
                                      sizeof(struct part_job) + range->start.size + end.size);
    enum etcd_error error =
        job && api_job_open_view(job) ? revision_hold(large, job) : ETCD_E_TOO_MANY_REQUESTS;
    if (error != ETCD_OK) {
        api_job_free(job);
        report(large, error);
        return nullptr;
    }
    job_fill((struct part_job *)job, large, end);
    return job;
}

void watch_large_advance(struct watch_large *large)
{
    large->read.prepare = job_prepare;
    large->read.checks_itself = true;
    long_read_begin(&large->read);
}

void watch_large_end(struct watch_large *large)
{
    long_read_cancel(&large->read);
    read_pin_release(&large->pin);
}
