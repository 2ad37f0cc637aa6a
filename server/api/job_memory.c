#include "server/api/job_memory.h"

#include "server/api/api.h"

enum { ALLOWANCE_PARTS = 8 };

bool job_memory_admits(struct job_memory *m, size_t total_bytes)
{
    if (total_bytes <= m->allowance_bytes || m->has_permit)
        return true;
    m->has_permit = !atomic_exchange(m->permit_is_taken, true);
    m->was_denied |= !m->has_permit;
    return m->has_permit;
}

static bool arena_admits(struct arena_meter *meter, size_t total_bytes)
{
    return job_memory_admits(LIST_ENTRY(meter, struct job_memory, meter), total_bytes);
}

void job_memory_init(struct job_memory *m, const struct long_read *read, struct arena *arena)
{
    struct api_call *call = read->call;
    struct api *api = call->api;
    bool is_trusted = api_call_account(call)->principal->identity.tier >= BUDGET_ROOT;
    *m = (struct job_memory){
        .meter.admits = arena_admits,
        .permit_is_taken = &api->job_permit_is_taken,
        .allowance_bytes =
            is_trusted ? UINT64_MAX : api->options.response_bytes_max / ALLOWANCE_PARTS,
    };
    m->has_permit = read->needs_permit && !atomic_exchange(m->permit_is_taken, true);
    arena->meter = &m->meter;
}

void job_memory_done(struct job_memory *m)
{
    if (m->has_permit)
        atomic_store(m->permit_is_taken, false);
    m->has_permit = false;
}
