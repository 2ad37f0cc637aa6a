#include "server/api/large_response.h"

#include <stdlib.h>

#include "server/api/api.h"

struct packing {
    struct io_job job;
    struct api *api;
    struct api_call *call; /* NULL: it is gone */
    const ProtobufCMessage *response;
    struct arena arena;
    size_t arena_bytes;
    uint8_t *block; /* from malloc */
    size_t bytes;
};

static void pack_run(struct io_job *job)
{
    struct packing *p = LIST_ENTRY(job, struct packing, job);
    size_t size = api_message_size(p->response);
    p->block = malloc(GRPC_BLOCK_BYTES_BEFORE + size);
    if (p->block)
        p->bytes = api_message_pack(p->response, size, p->block + GRPC_BLOCK_BYTES_BEFORE);
    arena_done(&p->arena);
}

static void pack_done(struct io_job *job)
{
    struct packing *p = LIST_ENTRY(job, struct packing, job);
    struct api *api = p->api;
    api->packing_bytes -= p->arena_bytes;
    if (!p->call)
        free(p->block);
    else if (p->block)
        api_call_reply_block(p->call, p->block, p->bytes);
    else
        api_call_finish(p->call, ETCD_E_RESPONSE_TOO_LARGE);
    free(p);
    api_on_job_done(api);
}

static void on_gone(void *owner, struct api_call *call)
{
    struct packing *p = owner;
    (void)call;
    p->call = NULL;
}

bool api_reply_large(struct api_call *call, const ProtobufCMessage *response,
                     const struct arena *arena)
{
    struct api *api = call->api;
    bool has_room = api->packing_bytes + arena->total_bytes <= api->options.response_bytes_max;
    struct packing *p = has_room ? calloc(1, sizeof *p) : NULL;
    if (!p)
        return false;
    *p = (struct packing){
        .job = { .run = pack_run, .done = pack_done, .lane = IO_LANE_CHUNK },
        .api = api,
        .call = call,
        .response = response,
        .arena = *arena,
        .arena_bytes = arena->total_bytes,
    };
    list_init(&p->job.link);
    api->packing_bytes += p->arena_bytes;
    api_call_on_gone(call, on_gone, p);
    io_offload(api->options.io, &p->job);
    return true;
}
