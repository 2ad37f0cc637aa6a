#include "server/api/large_response.h"

#include "server/api/api.h"
#include "server/api/job.h"

struct pack_job {
    struct api_job base;
    const ProtobufCMessage *response;
    size_t arena_bytes;
};

static void pack_run(struct api_job *job)
{
    api_job_pack(job, ((struct pack_job *)job)->response, UINT64_MAX);
}

static void pack_done(struct api_job *job)
{
    job->api->packing_bytes -= ((struct pack_job *)job)->arena_bytes;
    api_job_reply(job);
}

bool api_reply_large(struct api_call *call, const ProtobufCMessage *response,
                     const struct arena *arena)
{
    static const struct api_job_type type = { .pool = IO_POOL_CHUNK,
                                              .run = pack_run,
                                              .done = pack_done };
    struct api *api = call->api;
    bool fits = api->packing_bytes + arena->total_bytes <= api->options.response_bytes_max;
    struct pack_job *job = fits ? api_job_new(&type, call, NULL, sizeof *job) : NULL;
    if (!job)
        return false;
    job->base.arena = *arena;
    job->response = response;
    job->arena_bytes = arena->total_bytes;
    api->packing_bytes += job->arena_bytes;
    api_call_on_cancel(call, NULL, NULL);
    api_job_start(&job->base);
    return true;
}
