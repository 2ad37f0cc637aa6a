/* Streams a range in chunks, all at one revision. For RangeStream, each chunk is a message. For a
 * large Range, the chunks are the parts of one message, whose size read.c has measured while it
 * built the first one.
 *
 * A chunk is built once the client has received the previous one, so a range of any size needs
 * memory for only one chunk. A short RangeStream is built on the loop, unless the store is cold or
 * the connection is congested; all other chunks are built by jobs. A chunk for which there is no
 * memory is dropped, and built again when there is (L3). Between chunks, the call holds only a pin
 * on its revision (read_pin.h). */
#include <stdlib.h>

#include "proto/field.h"
#include "proto/range_response.h"
#include "server/api/caller.h"
#include "server/api/job.h"
#include "server/api/long_read.h"
#include "server/api/traffic.h"
#include "server/node/replica/read_pin.h"
#include "server/services/handlers.h"
#include "state/keyspace/check.h"
#include "state/keyspace/range.h"

enum {
    LOOP_STEPS_MAX = 64,
    CHUNK_BYTES = 512 << 10,      /* a chunk ends with the record that reaches this size */
    CHUNK_ARENA_BYTES = 16 << 20, /* ample, since a record may predate a lower request limit */
    CHUNK_ARENA_REQUESTS = 4,  /* in addition: the two bounds, the last record and the next key */
    SMALL_KEY_BYTES = 1024,    /* not charged, like a request of this size */
    STREAM_RESPONSE_RANGE = 1, /* a field of RangeStreamResponse */
};

/* Allocated in the call's arena. */
struct range_stream {
    struct read read;
    struct short_read first; /* the first chunk */
    struct api_call *call;
    Etcdserverpb__RangeRequest request; /* of the next chunk */
    uint8_t *key;                       /* start of the next chunk; NULL: the client's start */
    uint64_t key_charged_bytes;         /* as BUDGET_REQUEST_BYTES */
    int64_t sent;                       /* keys sent so far */
    int64_t revision;                   /* as of the first chunk; 0: no chunk yet */
    struct read_pin pin;
    struct long_read long_read;
    struct range_rest rest; /* of a Range: only bytes, more and count. bytes is 0 for RangeStream */
};

struct chunk {
    struct api_job base;
    Etcdserverpb__RangeRequest request; /* keys are in the arena */
    struct range_context context;
    struct range_split split;
    int64_t sent_before;
    struct range_rest rest;
    /* The outcome. */
    enum range_outcome outcome;
    enum kv_err kv_err;
    size_t count;
};

static bool is_part(const struct chunk *c)
{
    return c->rest.bytes > 0;
}

static bool is_last(const struct chunk *c)
{
    return c->split.next_key.size == 0;
}

/* ---- building a chunk (any thread) ---- */

static bool message_pack(struct chunk *c, const Etcdserverpb__RangeResponse *response)
{
    size_t range_bytes = range_response_size(response);
    c->base.response_bytes = field_message_size(range_bytes);
    c->base.response = malloc(GRPC_BLOCK_BYTES_BEFORE + c->base.response_bytes);
    if (!c->base.response)
        return false;
    uint8_t *to = c->base.response + GRPC_BLOCK_BYTES_BEFORE;
    range_response_pack(response, field_length_put(to, STREAM_RESPONSE_RANGE, range_bytes));
    return true;
}

/* A part has no prefix, and therefore no headroom. */
static bool part_pack(struct chunk *c, const Etcdserverpb__RangeResponse *response)
{
    c->base.response_bytes = range_response_size(response);
    c->base.response = malloc(c->base.response_bytes);
    if (!c->base.response)
        return false;
    range_response_pack(response, c->base.response);
    return true;
}

/* Only the last chunk carries the count and the `more` flag, and for RangeStream the header. */
static enum range_outcome chunk_build(struct chunk *c)
{
    Etcdserverpb__RangeResponse *response;
    enum range_outcome outcome =
        range_execute(&c->context, &c->request, &response, &c->base.error, &c->kv_err);
    if (outcome != RANGE_DONE)
        return outcome;
    c->count = response->n_kvs;
    response->header = NULL;
    if (!is_last(c)) {
        response->more = false;
        response->count = 0;
    } else if (is_part(c)) {
        response->more = c->rest.more;
        response->count = c->rest.count;
    } else {
        response->header = &c->base.header;
        response->count += c->sent_before;
    }
    bool is_packed = is_part(c) ? part_pack(c, response) : message_pack(c, response);
    return is_packed ? RANGE_DONE : RANGE_TOO_LARGE;
}

static void chunk_run(struct api_job *job)
{
    struct chunk *c = (struct chunk *)job;
    c->outcome = chunk_build(c);
}

/* ---- advancing the stream ---- */

static void stream_release(struct range_stream *s)
{
    read_pin_release(&s->pin);
    budget_adjust(api_call_account(s->call), BUDGET_REQUEST_BYTES, &s->key_charged_bytes, 0);
    free(s->key);
    s->key = NULL;
}

static void stream_end(struct range_stream *s, enum etcd_error error)
{
    stream_release(s);
    api_call_finish(s->call, error);
}

/* The client has read the last chunk, or there is memory for the next one. */
static void on_ready(void *owner, struct api_call *call)
{
    struct range_stream *s = owner;
    (void)call;
    long_read_begin(&s->long_read);
}

/* Advances past a chunk of `count` records. Some of the client's limit is always left. */
static bool stream_advance(struct range_stream *s, uint64_t count, struct slice next_key)
{
    size_t charge = next_key.size > SMALL_KEY_BYTES ? next_key.size : 0;
    if (!budget_resize(api_call_account(s->call), BUDGET_REQUEST_BYTES, &s->key_charged_bytes,
                       charge))
        return false;
    uint8_t *key = malloc(next_key.size);
    if (!key)
        return false;
    memcpy(key, next_key.data, next_key.size);
    free(s->key);
    s->key = key;
    s->request.key = (ProtobufCBinaryData){ .len = next_key.size, .data = key };
    s->sent += (int64_t)count;
    if (s->request.limit > 0)
        s->request.limit -= (int64_t)count;
    return true;
}

/* A revision's records never change, unless the store is damaged or is replaced by another history.
 * The message must then stay incomplete, or the client could take it for a valid response. */
static bool part_fits(const struct chunk *c)
{
    size_t size = c->base.response_bytes;
    return is_last(c) ? size == c->rest.bytes : size < c->rest.bytes;
}

static bool chunk_send(struct range_stream *s, struct chunk *c)
{
    uint8_t *block = c->base.response;
    c->base.response = NULL;
    if (!is_part(c)) {
        const struct key_range range = key_range_of(s->request.key, s->request.range_end);
        traffic_count_sent(s->call, &range, c->base.response_bytes);
        return api_call_send_block(s->call, block, c->base.response_bytes, 0);
    }
    s->rest.bytes -= c->base.response_bytes;
    s->call->keys += c->count;
    return api_call_send_part(s->call, block, c->base.response_bytes);
}

static void stream_on_chunk(struct range_stream *s, struct chunk *c)
{
    if (is_part(c) && !part_fits(c))
        api_call_abort_unknown(s->call, "holdfast: the range changed while it was being sent");
    else if ((!is_last(c) && !stream_advance(s, c->count, c->split.next_key)) || !chunk_send(s, c))
        stream_end(s, ETCD_E_TOO_MANY_REQUESTS);
    else if (is_last(c))
        stream_end(s, ETCD_OK);
    else
        api_call_on_drained(s->call, on_ready);
}

static void chunk_done(struct api_job *job)
{
    struct chunk *c = (struct chunk *)job;
    struct range_stream *s = job->owner;
    if (c->outcome == RANGE_FAILED)
        job->error = node_read_error(job->api->options.node, job->kv, c->kv_err);
    if (!job->call)
        return;
    if (api_job_await_memory(job, on_ready)) {
        if (!s->key) /* it starts over, at a later revision */
            read_pin_release(&s->pin);
    } else if (c->outcome == RANGE_DONE) {
        stream_on_chunk(s, c);
    } else if (job->error == ETCD_E_COMPACTED && s->request.revision <= 0) {
        /* The pin was revoked. The client has named no revision, so it can simply try again. */
        stream_end(s, ETCD_E_TIMEOUT);
    } else {
        bool has_error = c->outcome == RANGE_REFUSED || c->outcome == RANGE_FAILED;
        stream_end(s, has_error ? job->error : ETCD_E_RESPONSE_TOO_LARGE);
    }
}

/* Returns NULL if out of memory or all views are in use. */
static struct chunk *chunk_new(struct range_stream *s)
{
    static const struct api_job_type type = {
        .pool = IO_POOL_READ, .run = chunk_run, .done = chunk_done, .keeps_data = true
    };
    struct chunk *c = api_job_new(&type, s->call, s, sizeof *c);
    if (!c)
        return NULL;
    struct api_job *job = &c->base;
    arena_init(&job->arena, CHUNK_ARENA_BYTES +
                                CHUNK_ARENA_REQUESTS * (size_t)job->api->options.request_bytes_max);
    c->request = s->request;
    if (c->request.revision <= 0)
        c->request.revision = s->revision;
    struct slice key;
    struct slice end;
    if (!arena_copy(&job->arena, slice_of_pb(s->request.key), &key) ||
        !arena_copy(&job->arena, slice_of_pb(s->request.range_end), &end) ||
        !api_job_open_view(job)) {
        api_job_free(job);
        return NULL;
    }
    c->request.key.data = (uint8_t *)(uintptr_t)key.data;
    c->request.range_end.data = (uint8_t *)(uintptr_t)end.data;
    c->split.bytes_max = CHUNK_BYTES;
    c->sent_before = s->sent;
    c->rest = s->rest;
    c->context = (struct range_context){ .view = job->view,
                                         .arena = &job->arena,
                                         .is_cancelled = &job->is_cancelled,
                                         .revision = job->revision,
                                         .compact_revision = job->compact_revision,
                                         .steps_max = UINT64_MAX,
                                         /* The rest of a Range has been counted already. */
                                         .precount = is_part(c) ? &c->rest.count : NULL,
                                         .split = &c->split };
    if (!s->key)
        read_pin_take(node_read_pins(job->api->options.node), &s->pin, c->request.revision,
                      job->compact_revision);
    if (s->pin.revision != 0)
        c->context.compact_revision = s->pin.revision;
    job->header.revision = s->revision;
    return c;
}

static bool may_overtake(const struct read *read)
{
    const struct range_stream *s = LIST_ENTRY(read, struct range_stream, read);
    return !keyspace_read_must_wait(s->call->keyspace, &s->request.base);
}

/* Chooses the revision that is current when the first chunk's view opens; a revision in
 * the request takes precedence. Returns false if the stream must first wait for a background
 * delete. */
static bool revision_choose(struct range_stream *s)
{
    if (!may_overtake(&s->read)) {
        api_read_after_delete(s->call, &s->read);
        return false;
    }
    s->revision = keyspace_state(s->call->keyspace)->revision;
    return true;
}

/* Returns NULL if the stream has ended or is waiting for a background delete. */
static struct chunk *chunk_next(struct range_stream *s)
{
    if (!s->key && !revision_choose(s))
        return NULL;
    struct chunk *c = chunk_new(s);
    if (!c)
        stream_end(s, ETCD_E_TOO_MANY_REQUESTS);
    return c;
}

/* Returns the steps taken (short_reads.h). */
static uint64_t chunk_try_on_loop(struct range_stream *s)
{
    enum etcd_error error = caller_check_again(s->call);
    if (error != ETCD_OK) {
        stream_end(s, error);
        return 0;
    }
    struct chunk *c = chunk_next(s);
    if (!c)
        return 0;
    c->context.on_loop = true;
    c->context.steps_max = LOOP_STEPS_MAX;
    c->outcome = chunk_build(c);
    uint64_t steps = LOOP_STEPS_MAX - c->context.steps_max + c->context.steps_overrun +
                     c->base.response_bytes / SHORT_READ_STEP_BYTES;
    bool needs_job = c->outcome == RANGE_NO_STEPS;
    if (!needs_job)
        chunk_done(&c->base);
    api_job_free(&c->base);
    if (needs_job)
        long_read_begin(&s->long_read);
    return steps;
}

static struct api_job *chunk_prepare(struct long_read *read)
{
    return (struct api_job *)chunk_next(LIST_ENTRY(read, struct range_stream, long_read));
}

/* ---- the call ---- */

static uint64_t first_run(struct short_read *read)
{
    struct range_stream *s = LIST_ENTRY(read, struct range_stream, first);
    if (!s->call->api->cold.is_cold && !api_call_is_congested(s->call))
        return chunk_try_on_loop(s);
    long_read_begin(&s->long_read);
    return 0;
}

static void stream_begin(struct range_stream *s)
{
    s->first = (struct short_read){
        .conn = api_call_usage(s->call),
        .run = first_run,
    };
    short_reads_add(&s->call->api->short_reads, &s->first);
}

static void on_confirmed(struct read *read, enum etcd_error error)
{
    struct range_stream *s = LIST_ENTRY(read, struct range_stream, read);
    api_wait_end(s->call);
    if (error != ETCD_OK)
        stream_end(s, error);
    else
        stream_begin(s);
}

static void on_cancel(void *owner, struct api_call *call)
{
    struct range_stream *s = owner;
    node_cancel_read(call->api->options.node, &s->read);
    short_reads_cancel(&s->call->api->short_reads, &s->first);
    long_read_cancel(&s->long_read);
    stream_release(s);
}

/* Fails the call and returns NULL if its arena is full. */
static struct range_stream *stream_new(struct api_call *call, const ProtobufCMessage *request)
{
    struct range_stream *s = api_call_zalloc(call, sizeof *s);
    if (!s)
        return NULL;
    s->call = call;
    s->request = *(const Etcdserverpb__RangeRequest *)request;
    s->read.done = on_confirmed;
    s->read.may_overtake = may_overtake;
    s->long_read = (struct long_read){ .call = call, .prepare = chunk_prepare };
    api_call_on_cancel(call, on_cancel, s);
    return s;
}

void service_range_continue(struct api_job *first, uint64_t keys, const struct range_rest *rest)
{
    struct range_stream *s = stream_new(first->call, first->call->request);
    if (!s)
        return;
    s->revision = rest->revision;
    read_pin_move(&s->pin, rest->pin);
    s->rest = (struct range_rest){ .bytes = rest->bytes, .more = rest->more, .count = rest->count };
    if (!stream_advance(s, keys, rest->key)) {
        stream_end(s, ETCD_E_TOO_MANY_REQUESTS);
        return;
    }
    uint8_t *block = first->response;
    first->response = NULL;
    if (api_call_send_block(s->call, block, first->response_bytes, rest->bytes))
        api_call_on_drained(s->call, on_ready);
    else
        stream_end(s, ETCD_E_RESPONSE_TOO_LARGE);
}

void service_kv_range_stream(struct api_call *call, const ProtobufCMessage *request)
{
    const Etcdserverpb__RangeRequest *r = (const Etcdserverpb__RangeRequest *)request;
    enum etcd_error error = check_range_stream(r);
    if (error != ETCD_OK) {
        api_call_finish(call, error);
        return;
    }
    struct range_stream *s = stream_new(call, request);
    if (!s)
        return;
    const struct key_range range = key_range_of(r->key, r->range_end);
    traffic_count_request(call, &range);
    if (r->serializable) {
        stream_begin(s);
        return;
    }
    api_read(call, &s->read);
}
