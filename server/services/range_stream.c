/* etcdserverpb.KV/RangeStream: streams a range in chunks, all at one revision.
 *
 * A chunk is built once the client has received the previous one, so a range of any size needs
 * memory for only one chunk. The first chunk is small and built on the loop, unless the store is
 * cold or the connection is congested; the rest are built by jobs. Nothing is pinned between
 * chunks, so if the revision is compacted in the meantime, the stream fails with that error, as in
 * etcd. */
#include <stdlib.h>

#include "proto/field.h"
#include "proto/range_response.h"
#include "server/api/caller.h"
#include "server/api/job.h"
#include "server/api/long_read.h"
#include "server/keyspace/check.h"
#include "server/keyspace/range.h"
#include "server/services/handlers.h"

enum {
    KEYS_FIRST = 10, /* in the first chunk, when key sizes are unknown */
    KEYS_GROWTH = 16,
    LOOP_STEPS_MAX = 64,
    CHUNK_BYTES = 512 << 10,    /* target size */
    CHUNK_BYTES_MAX = 16 << 20, /* a larger chunk is split, unless it is a single key */
    SMALL_KEY_BYTES = 1024,     /* not charged, like a request of this size */
    STREAM_RESPONSE_RANGE = 1,  /* a field of RangeStreamResponse */
};

/* Allocated in the call's arena. */
struct range_stream {
    struct read read;
    struct short_read first; /* the first chunk */
    struct api_call *call;
    Etcdserverpb__RangeRequest request; /* of the next chunk */
    uint8_t *key;                       /* start of the next chunk; NULL: the client's start */
    uint64_t key_charged_bytes;         /* as BUDGET_REQUEST_BYTES */
    int64_t left;                       /* keys left of the client's limit */
    int64_t sent;                       /* keys sent so far */
    int64_t revision;                   /* as of the first chunk; 0: no chunk yet */
    struct long_read long_read;
};

struct chunk {
    struct api_job base;
    Etcdserverpb__RangeRequest request; /* keys are in the arena */
    struct range_context context;
    int64_t sent_before;
    bool may_be_last; /* the client's limit ends with this chunk */
    /* The outcome. */
    enum range_outcome outcome;
    enum kv_err kv_err;
    bool is_last;
    size_t count;
    struct slice last_key;
};

/* ---- building a chunk (any thread) ---- */

static enum range_outcome chunk_pack(struct chunk *c, const Etcdserverpb__RangeResponse *response)
{
    size_t range_bytes = range_response_size(response);
    size_t size = field_message_size(range_bytes);
    if (size > CHUNK_BYTES_MAX && response->n_kvs > 1)
        return RANGE_TOO_LARGE;
    c->base.response = malloc(GRPC_BLOCK_BYTES_BEFORE + size);
    if (!c->base.response)
        return RANGE_TOO_LARGE;
    uint8_t *to = c->base.response + GRPC_BLOCK_BYTES_BEFORE;
    range_response_pack(response, field_length_put(to, STREAM_RESPONSE_RANGE, range_bytes));
    c->base.response_bytes = size;
    return RANGE_DONE;
}

/* Only the last chunk carries the count, the `more` flag and the header. */
static enum range_outcome chunk_build(struct chunk *c)
{
    static const int64_t not_counted = 0;
    Etcdserverpb__RangeResponse *response;
    c->context.precount = c->may_be_last ? NULL : &not_counted;
    enum range_outcome outcome =
        range_execute(&c->context, &c->request, &response, &c->base.error, &c->kv_err);
    if (outcome != RANGE_DONE)
        return outcome;
    c->count = response->n_kvs;
    c->is_last = !response->more || c->may_be_last;
    if (c->count > 0)
        c->last_key = slice_of_pb(response->kvs[c->count - 1]->key);
    if (c->is_last) {
        response->header = &c->base.header;
        response->count =
            c->sent_before +
            (response->more || c->request.count_only ? response->count : (int64_t)c->count);
    } else {
        response->header = NULL;
        response->more = false;
        response->count = 0;
    }
    return chunk_pack(c, response);
}

static void chunk_run(struct api_job *job)
{
    struct chunk *c = (struct chunk *)job;
    c->outcome = chunk_build(c);
}

/* ---- advancing the stream ---- */

static void key_free(struct range_stream *s)
{
    budget_adjust(api_call_account(s->call), BUDGET_REQUEST_BYTES, &s->key_charged_bytes, 0);
    free(s->key);
    s->key = NULL;
}

static void stream_end(struct range_stream *s, enum etcd_error error)
{
    key_free(s);
    api_call_finish(s->call, error);
}

static void on_drained(void *owner, struct api_call *call)
{
    struct range_stream *s = owner;
    (void)call;
    long_read_begin(&s->long_read);
}

/* Advances past the last key sent, and sets the next chunk's limit from the size of this chunk's
 * keys. */
static bool stream_advance(struct range_stream *s, const struct chunk *c)
{
    size_t charge = c->last_key.size > SMALL_KEY_BYTES ? c->last_key.size : 0;
    if (!budget_resize(api_call_account(s->call), BUDGET_REQUEST_BYTES, &s->key_charged_bytes,
                       charge))
        return false;
    uint8_t *key = malloc(c->last_key.size + 1);
    if (!key)
        return false;
    memcpy(key, c->last_key.data, c->last_key.size);
    key[c->last_key.size] = 0;
    free(s->key);
    s->key = key;
    s->request.key = (ProtobufCBinaryData){ .len = c->last_key.size + 1, .data = key };
    s->sent += (int64_t)c->count;
    s->left -= (int64_t)c->count;
    int64_t fitting = (int64_t)((uint64_t)CHUNK_BYTES * c->count / c->base.response_bytes);
    int64_t most = (int64_t)c->count * KEYS_GROWTH;
    s->request.limit = fitting < 1 ? 1 : fitting < most ? fitting : most;
    return true;
}

static void stream_on_chunk(struct range_stream *s, struct chunk *c)
{
    bool is_last = c->is_last;
    if (!is_last && !stream_advance(s, c)) {
        stream_end(s, ETCD_E_TOO_MANY_REQUESTS);
        return;
    }
    uint8_t *block = c->base.response;
    c->base.response = NULL;
    if (!api_call_send_block(s->call, block, c->base.response_bytes))
        stream_end(s, ETCD_E_TOO_MANY_REQUESTS);
    else if (is_last)
        stream_end(s, ETCD_OK);
    else
        api_call_on_drained(s->call, on_drained);
}

static void chunk_done(struct api_job *job)
{
    struct chunk *c = (struct chunk *)job;
    struct range_stream *s = job->owner;
    if (c->outcome == RANGE_FAILED)
        node_fail_store(job->api->options.node, job->kv, c->kv_err);
    if (!job->call)
        return;
    if (c->outcome == RANGE_DONE) {
        stream_on_chunk(s, c);
    } else if (c->outcome == RANGE_TOO_LARGE && c->request.limit > 1) {
        s->request.limit = 1 + c->request.limit / KEYS_GROWTH;
        long_read_begin(&s->long_read);
    } else {
        stream_end(s, c->outcome == RANGE_REFUSED  ? job->error
                      : c->outcome == RANGE_FAILED ? ETCD_E_STOPPED
                                                   : ETCD_E_RESPONSE_TOO_LARGE);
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
    arena_init(&job->arena, CHUNK_BYTES_MAX + 2 * (size_t)job->api->options.request_bytes_max);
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
    c->context = (struct range_context){ .view = job->view,
                                         .arena = &job->arena,
                                         .is_cancelled = &job->is_cancelled,
                                         .revision = job->revision,
                                         .compact_revision = job->compact_revision,
                                         .steps_max = UINT64_MAX };
    job->header.revision = s->revision;
    return c;
}

static bool may_overtake(const struct read *read)
{
    const struct range_stream *s = LIST_ENTRY(read, struct range_stream, read);
    return !keyspace_read_must_wait(s->call->keyspace, &s->request.base);
}

/* Pins the stream to the revision that is current when the first chunk's view opens; a revision in
 * the request takes precedence. Returns false if the stream must first wait for a background
 * delete. */
static bool revision_pin(struct range_stream *s)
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
    if (!s->key && !revision_pin(s))
        return NULL;
    if (s->request.limit >= s->left)
        s->request.limit = s->left;
    struct chunk *c = chunk_new(s);
    if (!c) {
        stream_end(s, ETCD_E_TOO_MANY_REQUESTS);
        return NULL;
    }
    c->sent_before = s->sent;
    c->may_be_last = s->request.limit == s->left || s->request.count_only;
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

static bool first_is_blocked(const struct short_read *read)
{
    return api_call_is_blocked(LIST_ENTRY(read, struct range_stream, first)->call);
}

static void stream_begin(struct range_stream *s)
{
    s->first = (struct short_read){
        .conn = api_call_usage(s->call),
        .run = first_run,
        .is_blocked = first_is_blocked,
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
    key_free(s);
}

void service_kv_range_stream(struct api_call *call, const ProtobufCMessage *request)
{
    const Etcdserverpb__RangeRequest *r = (const Etcdserverpb__RangeRequest *)request;
    enum etcd_error error = check_range_stream(r);
    struct range_stream *s = error == ETCD_OK ? arena_zalloc(call->arena, sizeof *s) : NULL;
    if (!s) {
        api_call_finish(call, error != ETCD_OK ? error : ETCD_E_REQUEST_TOO_LARGE);
        return;
    }
    s->call = call;
    s->request = *r;
    s->left = r->limit > 0 ? r->limit : INT64_MAX;
    s->request.limit = KEYS_FIRST;
    s->read.done = on_confirmed;
    s->read.may_overtake = may_overtake;
    s->long_read = (struct long_read){ .call = call, .prepare = chunk_prepare };
    api_call_on_cancel(call, on_cancel, s);
    if (r->serializable) {
        stream_begin(s);
        return;
    }
    api_read(call, &s->read);
}
