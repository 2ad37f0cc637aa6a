#include "server/api/job.h"

#include <criterion/criterion.h>

#include "rpc/http/grpc_internal.h"
#include "server/api/api.h"
#include "server/api/long_read.h"

enum { RESPONSE_BYTES_MAX = 800 << 10, ALLOWANCE_BYTES = RESPONSE_BYTES_MAX / 8 };

static struct api api;
static struct budget budget;
static struct conn conn;
static struct http2 session = { .conn = &conn };
static struct grpc_call grpc = { .stream.session = &session };
static struct api_call call = { .grpc = &grpc, .api = &api };
static int cancelled_count;

static void ignore_job(struct io *io, struct io_job *job)
{
    (void)io, (void)job;
}

static void run(struct api_job *job)
{
    (void)job;
}

static void done(struct api_job *job)
{
    cancelled_count += !job->call && atomic_load(&job->is_cancelled);
}

static const struct api_job_type type = { .pool = IO_POOL_READ, .run = run, .done = done };

static void set_up(void)
{
    static const struct io_ops ops = { .offload = ignore_job };
    static struct io io = { .ops = &ops };
    api.options = (struct api_options){ .io = &io, .response_bytes_max = RESPONSE_BYTES_MAX };
    list_init(&api.jobs);
    list_init(&call.jobs);
    budget_init(&budget, hash_seed_fixed(1));
    budget_set_limit(&budget, BUDGET_LONG_READS, (struct budget_limit){ .max = 8 });
    cr_assert(budget_open(conn_account(&conn), &budget,
                          (struct budget_identity){ .tier = BUDGET_USER, .id = 1 }));
}

static void tear_down(void)
{
    budget_close(conn_account(&conn));
    budget_done(&budget);
}

TestSuite(api_job, .init = set_up, .fini = tear_down);

static struct api_job *job_new(void)
{
    struct api_job *job = api_job_new(&type, &call, NULL, sizeof *job);
    cr_assert_not_null(job);
    api_job_limit_memory(job, false);
    return job;
}

static struct api_job *start_with_permit(struct long_read *read)
{
    struct api_job *job = job_new();
    cr_assert(budget_take(conn_account(&conn), BUDGET_LONG_READS, 1));
    job->long_read = read;
    api_job_start(job);
    return job;
}

static void complete(struct api_job *job)
{
    job->io.run(&job->io);
    job->io.done(&job->io);
}

static bool admits(struct api_job *job, size_t bytes)
{
    return job->arena.meter->admits(job->arena.meter, bytes);
}

Test(api_job, one_job_at_a_time_exceeds_its_allowance)
{
    struct api_job *first = job_new();
    struct api_job *second = job_new();
    cr_assert(admits(first, ALLOWANCE_BYTES + 1));
    cr_assert(admits(second, ALLOWANCE_BYTES));
    cr_assert_not(second->needs_oversize);
    cr_assert_not(admits(second, ALLOWANCE_BYTES + 1));
    cr_assert(second->needs_oversize);
    api_job_free(second);
    cr_assert(api.oversize_is_taken);
    cr_assert(admits(first, 10 * ALLOWANCE_BYTES));
    api_job_free(first);
    second = job_new();
    cr_assert(admits(second, ALLOWANCE_BYTES + 1));
    api_job_free(second);
}

Test(api_job, a_completed_job_releases_its_permit)
{
    complete(start_with_permit(&(struct long_read){ .call = &call }));
    cr_assert_eq(cancelled_count, 0);
    cr_assert_eq(budget_used(&budget, BUDGET_LONG_READS), 0);
    cr_assert(api.has_job_ended);
    cr_assert(list_is_empty(&call.jobs) && list_is_empty(&api.jobs));
}

Test(api_job, cancelled_jobs_keep_their_permits_until_they_are_done)
{
    struct long_read read = { .call = &call };
    struct api_job *first = start_with_permit(&read);
    struct api_job *second = start_with_permit(&read);
    api_jobs_cancel(&call);
    cr_assert_eq(conn_account(&conn)->held[BUDGET_LONG_READS], 0);
    cr_assert_eq(budget_used(&budget, BUDGET_LONG_READS), 2);
    complete(first);
    complete(second);
    cr_assert_eq(cancelled_count, 2);
    cr_assert_eq(budget_used(&budget, BUDGET_LONG_READS), 0);
    cr_assert_eq(api.jobs_running, 0);
}
