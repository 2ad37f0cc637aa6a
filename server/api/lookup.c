#include "server/api/lookup.h"

#include <stdlib.h>

#include "server/api/slow.h"

/* In its call's arena. */
struct lookup_call {
    struct api_call *call;
    struct read read;
    struct long_read long_read;
    lookup_fn *answer;
    struct slice question;
    struct lookup_job *job; /* NULL: none runs */
};

/* ---- in the job ---- */

void lookup_pack(struct lookup_job *job, const ProtobufCMessage *response)
{
    size_t size = api_message_size(response);
    if (size <= job->api->options.response_bytes_max &&
        job_memory_admits(&job->memory, job->arena.total_bytes + size))
        job->response = malloc(GRPC_BLOCK_BYTES_BEFORE + size);
    if (job->response)
        job->response_bytes =
            api_message_pack(response, size, job->response + GRPC_BLOCK_BYTES_BEFORE);
}

bool lookup_grow(struct lookup_job *job, void **items, size_t item_bytes, size_t count)
{
    enum { FIRST = 64 };
    if (atomic_load_explicit(&job->is_given_up, memory_order_relaxed))
        return false;
    bool is_full = count == 0 || (count >= FIRST && (count & (count - 1)) == 0);
    if (!is_full)
        return true;
    void *grown = arena_alloc(&job->arena, (count < FIRST ? FIRST : 2 * count) * item_bytes);
    if (grown && count > 0)
        memcpy(grown, *items, count * item_bytes);
    *items = grown;
    return grown != NULL;
}

static void job_run(struct io_job *io_job)
{
    struct lookup_job *job = LIST_ENTRY(io_job, struct lookup_job, job);
    job->err = job->answer(job);
    auth_reader_done(&job->auth_reader);
    arena_done(&job->arena); /* freed here, since returning many pages takes time (I10) */
}

/* ---- on the loop ---- */

static void job_free(struct lookup_job *job)
{
    kv_view_close(job->view);
    caller_keys_drop(&job->keys);
    arena_done(&job->arena);
    free(job->response);
    job_memory_done(&job->memory);
    free(job);
}

static void job_answer(struct lookup_job *job, struct api_call *call)
{
    if (job->error != ETCD_OK) {
        api_call_finish(call, job->error);
    } else if (!job->response) {
        api_call_finish(call, ETCD_E_RESPONSE_TOO_LARGE);
    } else {
        api_call_reply_block(call, job->response, job->response_bytes);
        job->response = NULL;
    }
}

static void job_done(struct io_job *io_job)
{
    struct lookup_job *job = LIST_ENTRY(io_job, struct lookup_job, job);
    long_read_job_end(job->api, job->call ? &job->call->long_read : NULL);
    budget_detached_release(&job->slot, 1);
    if (job->err != MACHINE_OK)
        job->error = node_read_error(job->api->options.node, kv_view_kv(job->view),
                                     kv_err_of_machine(job->err));
    struct lookup_call *l = job->call;
    if (l) {
        l->job = NULL;
        l->long_read.needs_permit |= job->memory.was_denied;
        if (job->err != MACHINE_OK || !job->memory.was_denied)
            job_answer(job, l->call);
        else if (!long_read_begin(&l->long_read))
            api_call_finish(l->call, ETCD_E_TOO_MANY_REQUESTS);
    }
    job_free(job);
}

/* NULL: refused. */
static struct lookup_job *job_new(struct lookup_call *l, enum etcd_error *ret_error)
{
    struct api *api = l->call->api;
    struct lookup_job *job = calloc(1, sizeof *job);
    *ret_error = ETCD_E_TOO_MANY_REQUESTS;
    if (!job)
        return NULL;
    arena_init(&job->arena, 2 * api->options.response_bytes_max);
    struct slice question;
    if (arena_copy(&job->arena, l->question, &question) &&
        arena_copy(&job->arena, l->call->user, &job->user) &&
        kv_view_open(node_kv(api->options.node), &job->view) == KV_OK)
        *ret_error = caller_keys_take(l->call, &job->keys);
    if (*ret_error != ETCD_OK) {
        job_free(job);
        return NULL;
    }
    job->question = question.data;
    job_memory_init(&job->memory, &l->long_read, &job->arena);
    return job;
}

static void on_slot(struct long_read *read)
{
    struct lookup_call *l = LIST_ENTRY(read, struct lookup_call, long_read);
    struct api *api = l->call->api;
    enum etcd_error error = caller_check_again(l->call);
    struct lookup_job *job = error == ETCD_OK ? job_new(l, &error) : NULL;
    if (!job) {
        long_read_release(l->call);
        api->jobs_refused += error == ETCD_E_TOO_MANY_REQUESTS;
        api_call_finish(l->call, error);
        return;
    }
    job->job = (struct io_job){ .run = job_run, .done = job_done, .lane = IO_LANE_READ };
    list_init(&job->job.link);
    job->api = api;
    job->call = l;
    job->answer = l->answer;
    etcdserverpb__response_header__init(&job->header);
    api_fill_header(api, &job->header);
    l->job = job;
    long_read_job_begin(read, &job->job);
}

static void on_confirmed(struct read *read, enum etcd_error error)
{
    struct lookup_call *l = LIST_ENTRY(read, struct lookup_call, read);
    api_wait_end(l->call);
    if (error != ETCD_OK)
        api_call_finish(l->call, error);
    else if (!long_read_begin(&l->long_read))
        api_call_finish(l->call, ETCD_E_TOO_MANY_REQUESTS);
}

static void on_gone(void *owner, struct api_call *call)
{
    struct lookup_call *l = owner;
    node_cancel_read(call->api->options.node, &l->read);
    long_read_cancel(&l->long_read);
    if (l->job) {
        budget_detach(&l->job->slot, api_call_account(call), BUDGET_LONG_READS, 1);
        atomic_store_explicit(&l->job->is_given_up, true, memory_order_relaxed);
        l->job->call = NULL;
    }
}

void api_lookup(struct api_call *call, lookup_fn *answer, const void *question,
                size_t question_bytes)
{
    struct lookup_call *l = arena_zalloc(call->arena, sizeof *l);
    if (!l || !arena_copy(call->arena, slice_of(question, question_bytes), &l->question)) {
        api_call_finish(call, ETCD_E_REQUEST_TOO_LARGE);
        return;
    }
    l->call = call;
    l->answer = answer;
    l->read.done = on_confirmed;
    l->long_read = (struct long_read){ .call = call, .begin = on_slot };
    list_init(&l->long_read.link);
    api_call_on_gone(call, on_gone, l);
    api_read(call, &l->read);
}
