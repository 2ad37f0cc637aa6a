#include "server/api/large_response.h"

#include <stdlib.h>

#include "server/api/api.h"

struct packing {
    struct io_job job;
    struct services *services;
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
    struct services *s = p->services;
    s->packing_bytes -= p->arena_bytes;
    if (!p->call)
        free(p->block);
    else if (p->block)
        api_call_reply_block(p->call, p->block, p->bytes);
    else
        api_call_finish(p->call, ETCD_E_RESPONSE_TOO_LARGE);
    free(p);
    services_on_job_done(s);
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
    struct services *s = call->services;
    bool has_room = s->packing_bytes + arena->total_bytes <= s->options.response_bytes_max;
    struct packing *p = has_room ? calloc(1, sizeof *p) : NULL;
    if (!p)
        return false;
    *p = (struct packing){
        .job = { .run = pack_run, .done = pack_done, .lane = IO_LANE_CHUNK },
        .services = s,
        .call = call,
        .response = response,
        .arena = *arena,
        .arena_bytes = arena->total_bytes,
    };
    list_init(&p->job.link);
    s->packing_bytes += p->arena_bytes;
    api_call_on_gone(call, on_gone, p);
    io_offload(s->options.io, &p->job);
    return true;
}
