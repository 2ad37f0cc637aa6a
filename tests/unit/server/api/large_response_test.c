#include "server/api/large_response.h"

#include <criterion/criterion.h>

#include "server/api/api.h"
#include "server/api/job.h"

Test(large_response, total_arena_memory_is_capped_across_clients)
{
    static struct api api = { .options.response_bytes_max = 1 << 20,
                              .packing_bytes = (1 << 20) - 1 };
    struct api_call call = { .api = &api };
    struct arena arena;
    arena_init(&arena, 4096);
    cr_assert_not_null(arena_alloc(&arena, 1));
    cr_assert_not(api_reply_large(&call, NULL, &arena));
    cr_assert_eq(api.packing_bytes, (1 << 20) - 1);
    arena_done(&arena);
}

static struct io_job *offloaded;

static void keep_job(struct io *io, struct io_job *job)
{
    (void)io;
    offloaded = job;
}

Test(large_response, the_api_is_not_idle_until_a_cancelled_job_finishes)
{
    static const struct io_ops ops = { .offload = keep_job };
    static struct io io = { .ops = &ops };
    static struct api api = { .options = { .io = &io, .response_bytes_max = 1 << 20 } };
    Etcdserverpb__DeleteRangeResponse response = ETCDSERVERPB__DELETE_RANGE_RESPONSE__INIT;
    struct api_call call = { .api = &api };
    struct arena arena;
    list_init(&api.jobs);
    list_init(&call.jobs);
    arena_init(&arena, 4096);
    cr_assert_not_null(arena_alloc(&arena, 1));
    cr_assert(api_reply_large(&call, &response.base, &arena));
    api_jobs_cancel(&call);
    cr_assert_not(api_is_idle(&api));
    offloaded->run(offloaded);
    offloaded->done(offloaded);
    cr_assert(api_is_idle(&api));
}
