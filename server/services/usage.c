/* holdfastpb.Operations/Usage: measures a prefix (state/keyspace/usage.h).
 *
 * Each slice is a long read of its own, so other reads take turns with it. The scan belongs to the
 * running job, which may outlive the call, and to the call between jobs. */
#include "state/keyspace/usage.h"

#include <stdlib.h>

#include "proto/pb_value.h"
#include "server/api/job.h"
#include "server/api/long_read.h"
#include "server/services/handlers.h"
#include "usage.pb-c.h"

constexpr uint64_t SLICE_STEPS = 1 << 16;

/* Allocated in the call's arena. */
struct usage_call {
    struct long_read read;
    struct usage_scan *scan; /* NULL: a job has it */
};

struct usage_job {
    struct api_job job;
    struct usage_scan *scan;
    enum kv_err err;
};

static void scan_free(struct usage_scan *scan)
{
    if (scan)
        usage_scan_done(scan);
    free(scan);
}

/* ---- the response ---- */

static Holdfastpb__Usage message_of(const struct usage *usage)
{
    Holdfastpb__Usage m = HOLDFASTPB__USAGE__INIT;
    m.keys = usage->keys;
    m.live_bytes = usage->live_bytes;
    m.history_records = usage->history_records;
    m.history_bytes = usage->history_bytes;
    return m;
}

struct usage_list {
    Holdfastpb__Usage messages[USAGE_RANKS_MAX];
    Holdfastpb__Usage *pointers[USAGE_RANKS_MAX];
};

static Holdfastpb__Usage **list_fill(struct usage_list *list, const struct usage_ranking *ranking,
                                     size_t *ret_count)
{
    for (size_t i = 0; i < ranking->count; i++) {
        const struct usage_entry *e = ranking->order[i];
        list->messages[i] = message_of(&e->usage);
        list->messages[i].name = pb_of_slice(slice_of(e->name, e->name_bytes));
        list->messages[i].depth = (uint32_t)e->depth;
        list->pointers[i] = &list->messages[i];
    }
    *ret_count = ranking->count;
    return list->pointers;
}

static void reply(struct api_call *call, const struct usage_scan *scan)
{
    struct usage_list children, descendants, histories;
    Etcdserverpb__ResponseHeader header = api_header(call->api);
    Holdfastpb__Usage total = message_of(&scan->total);
    Holdfastpb__UsageResponse r = HOLDFASTPB__USAGE_RESPONSE__INIT;
    r.header = &header;
    r.total = &total;
    r.children = list_fill(&children, &scan->children, &r.n_children);
    r.descendants = list_fill(&descendants, &scan->descendants, &r.n_descendants);
    r.histories = list_fill(&histories, &scan->histories, &r.n_histories);
    r.child_count = scan->child_count;
    r.store_bytes = node_used_bytes(call->api->options.node);
    r.quota_bytes = node_status(call->api->options.node).quota_bytes;
    api_call_reply(call, &r.base);
}

/* ---- slices ---- */

static void job_run(struct api_job *job)
{
    struct usage_job *j = (struct usage_job *)job;
    j->err =
        usage_scan_advance(j->scan, &(struct usage_slice){ job->view, job->revision,
                                                           job->compact_revision, SLICE_STEPS });
}

static void job_done(struct api_job *job)
{
    struct usage_job *j = (struct usage_job *)job;
    struct usage_call *u = job->owner;
    if (j->err != KV_OK)
        job->error = node_read_error(job->api->options.node, job->kv, j->err);
    if (job->call && j->err == KV_OK && !j->scan->is_complete) {
        u->scan = j->scan;
        long_read_begin(&u->read);
        return;
    }
    if (job->call && j->err == KV_OK)
        reply(job->call, j->scan);
    else
        api_job_reply(job);
    scan_free(j->scan);
}

static struct api_job *job_prepare(struct long_read *read)
{
    static const struct api_job_type type = {
        .pool = IO_POOL_READ, .run = job_run, .done = job_done, .is_short = true
    };
    struct usage_call *u = LIST_ENTRY(read, struct usage_call, read);
    struct usage_job *j = api_job_new(&type, read->call, u, sizeof *j);
    if (!j || !api_job_open_view(&j->job)) {
        api_job_free(j ? &j->job : nullptr);
        long_read_refuse(read);
        return nullptr;
    }
    j->scan = u->scan;
    u->scan = nullptr;
    return &j->job;
}

static void on_cancel(void *owner, struct api_call *)
{
    struct usage_call *u = owner;
    long_read_cancel(&u->read);
    scan_free(u->scan);
}

void service_operations_usage(struct api_call *call, const ProtobufCMessage *request)
{
    const Holdfastpb__UsageRequest *r = (const Holdfastpb__UsageRequest *)request;
    struct usage_call *u = api_call_zalloc(call, sizeof *u);
    if (!u)
        return;
    u->read = (struct long_read){ .call = call, .prepare = job_prepare };
    u->scan = calloc(1, sizeof *u->scan);
    api_call_on_cancel(call, on_cancel, u);
    if (u->scan && usage_scan_init(u->scan, slice_of_pb(r->prefix)))
        long_read_begin(&u->read);
    else
        long_read_refuse(&u->read);
}
