/* Jobs on other threads, and descriptors watched by the loop. */
#include <criterion/criterion.h>
#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "tests/support/loop_fixture.h"

enum { JOBS = 500 };

struct job_pool;

struct task {
    struct job_pool *job_pool;
    struct io_job job;
    unsigned number;
    unsigned run_order;
    bool ran_on_worker;
};

struct job_pool {
    struct loop *loop;
    pthread_t loop_thread;
    struct task tasks[JOBS];
    atomic_uint started;
    unsigned done;
    unsigned again; /* how many times `done` resubmits a job */
    bool done_on_loop;
};

static void task_run(struct io_job *job)
{
    struct task *t = LIST_ENTRY(job, struct task, job);
    t->run_order = atomic_fetch_add(&t->job_pool->started, 1);
    t->ran_on_worker = !pthread_equal(pthread_self(), t->job_pool->loop_thread);
}

static void task_done(struct io_job *job)
{
    struct task *t = LIST_ENTRY(job, struct task, job);
    struct job_pool *b = t->job_pool;
    b->done_on_loop = b->done_on_loop && pthread_equal(pthread_self(), b->loop_thread);
    b->done++;
    if (b->again > 0) {
        b->again--;
        io_offload(loop_io(b->loop), job);
    } else if (b->done == JOBS) {
        loop_stop(b->loop);
    }
}

static struct job_pool *job_pool_open(uint32_t thread_count)
{
    struct loop_options options = loop_fixture_options();
    options.thread_counts[IO_POOL_BACKGROUND] = thread_count;
    struct job_pool *b = calloc(1, sizeof *b);
    cr_assert(b);
    b->loop = loop_fixture_open(&options);
    b->loop_thread = pthread_self();
    b->done_on_loop = true;
    for (unsigned i = 0; i < JOBS; i++) {
        b->tasks[i] = (struct task){ .job_pool = b, .number = i };
        b->tasks[i].job = (struct io_job){ .run = task_run, .done = task_done };
    }
    return b;
}

/* ---- signals ---- */

struct masked {
    struct loop *loop;
    struct io_job job;
    sigset_t blocked;
};

static void masked_run(struct io_job *job)
{
    pthread_sigmask(SIG_BLOCK, NULL, &LIST_ENTRY(job, struct masked, job)->blocked);
}

static void masked_done(struct io_job *job)
{
    loop_stop(LIST_ENTRY(job, struct masked, job)->loop);
}

/* A blocked fault signal would kill the process without running its handler. */
LOOP_TEST(loop_jobs, workers_block_all_signals_except_faults)
{
    struct loop_options options = loop_fixture_options();
    struct loop *l = loop_fixture_open(&options);
    struct masked m = { .loop = l, .job = { .run = masked_run, .done = masked_done } };
    io_offload(loop_io(l), &m.job);
    loop_fixture_run(l);
    cr_expect(sigismember(&m.blocked, SIGTERM));
    cr_expect(sigismember(&m.blocked, SIGUSR1));
    cr_expect_not(sigismember(&m.blocked, SIGSEGV));
    cr_expect_not(sigismember(&m.blocked, SIGBUS));
    cr_expect_not(sigismember(&m.blocked, SIGABRT));
    loop_close(l);
}

/* ---- order ---- */

LOOP_TEST(loop_jobs, run_in_order_on_a_worker_and_complete_on_the_loop, .timeout = 600)
{
    struct job_pool *b = job_pool_open(1);
    for (unsigned i = 0; i < JOBS; i++)
        io_offload(loop_io(b->loop), &b->tasks[i].job);
    cr_expect_eq(b->done, 0, "never completes synchronously");
    loop_fixture_run(b->loop);
    cr_expect_eq(b->done, JOBS);
    cr_expect(b->done_on_loop);
    for (unsigned i = 0; i < JOBS; i++) {
        cr_assert_eq(b->tasks[i].run_order, i, "a single thread runs jobs in order");
        cr_assert(b->tasks[i].ran_on_worker);
    }
    cr_expect_eq(loop_counters(b->loop)->jobs_started, JOBS);
    loop_close(b->loop);
    free(b);
}

LOOP_TEST(loop_jobs, several_threads_complete_all_jobs, .timeout = 600)
{
    struct job_pool *b = job_pool_open(8);
    for (unsigned i = 0; i < JOBS; i++)
        io_offload(loop_io(b->loop), &b->tasks[i].job);
    loop_fixture_run(b->loop);
    cr_expect_eq(b->done, JOBS);
    cr_expect(b->done_on_loop);
    loop_close(b->loop);
    free(b);
}

static atomic_bool all_are_queued;

static void wait_for_others(struct io_job *job)
{
    task_run(job);
    while (!atomic_load(&all_are_queued))
        sched_yield();
}

LOOP_TEST(loop_jobs, priority_jobs_jump_the_queue, .timeout = 600)
{
    struct job_pool *b = job_pool_open(1);
    b->tasks[0].job.run = wait_for_others;
    b->tasks[JOBS - 2].job.is_urgent = true;
    b->tasks[JOBS - 1].job.is_urgent = true;
    io_offload(loop_io(b->loop), &b->tasks[0].job);
    while (atomic_load(&b->started) == 0)
        sched_yield();
    for (unsigned i = 1; i < JOBS; i++)
        io_offload(loop_io(b->loop), &b->tasks[i].job);
    atomic_store(&all_are_queued, true);
    loop_fixture_run(b->loop);
    cr_expect_eq(b->tasks[JOBS - 2].run_order, 1);
    cr_expect_eq(b->tasks[JOBS - 1].run_order, 2, "priority jobs keep their order");
    cr_expect_eq(b->tasks[1].run_order, 3);
    loop_close(b->loop);
    free(b);
}

static atomic_bool read_ran;

static void wait_for_read(struct io_job *job)
{
    while (!atomic_load(&read_ran))
        sched_yield();
    task_run(job);
}

static void read_run(struct io_job *job)
{
    atomic_store(&read_ran, true);
    task_run(job);
}

/* Every thread of one pool blocks until a job in another pool has run. */
LOOP_TEST(loop_jobs, pools_do_not_wait_for_each_other, .timeout = 600)
{
    struct job_pool *b = job_pool_open(2);
    for (unsigned i = 0; i < JOBS; i++) {
        b->tasks[i].job.run = wait_for_read;
        if (i == JOBS - 1) {
            b->tasks[i].job.run = read_run;
            b->tasks[i].job.pool = IO_POOL_READ;
        }
        io_offload(loop_io(b->loop), &b->tasks[i].job);
    }
    loop_fixture_run(b->loop);
    cr_expect_eq(b->done, JOBS);
    loop_close(b->loop);
    free(b);
}

/* A lost wakeup between two jobs would hang this test. */
LOOP_TEST(loop_jobs, a_job_may_be_resubmitted_from_its_callback, .timeout = 600)
{
    struct job_pool *b = job_pool_open(2);
    b->again = JOBS - 1;
    io_offload(loop_io(b->loop), &b->tasks[0].job);
    loop_fixture_run(b->loop);
    cr_expect_eq(b->done, JOBS);
    loop_close(b->loop);
    free(b);
}

LOOP_TEST(loop_jobs, close_waits_for_queued_jobs, .timeout = 600)
{
    struct job_pool *b = job_pool_open(2);
    b->again = 3;
    for (unsigned i = 0; i < JOBS; i++)
        io_offload(loop_io(b->loop), &b->tasks[i].job);
    loop_close(b->loop);
    cr_expect_eq(b->done, JOBS + 3);
    cr_expect(b->done_on_loop);
    free(b);
}

static void mask_run(struct io_job *job)
{
    struct task *t = LIST_ENTRY(job, struct task, job);
    sigset_t mask;
    pthread_sigmask(SIG_SETMASK, NULL, &mask);
    t->run_order = (unsigned)sigismember(&mask, SIGTERM);
}

LOOP_TEST(loop_jobs, workers_leave_signals_to_the_loop, .timeout = 600)
{
    struct job_pool *b = job_pool_open(1);
    struct task *t = &b->tasks[0];
    t->job.run = mask_run;
    b->done = JOBS - 1;
    io_offload(loop_io(b->loop), &t->job);
    loop_fixture_run(b->loop);
    cr_expect_eq(t->run_order, 1);
    loop_close(b->loop);
    free(b);
}

/* ---- watched descriptors ---- */

struct watch {
    struct loop *loop;
    int fd;
    uint64_t sum;
    unsigned calls;
    uint64_t stop_at;
};

static void watch_on_event(void *owner)
{
    struct watch *w = owner;
    uint64_t count = 0;
    w->calls++;
    if (read(w->fd, &count, sizeof count) == sizeof count)
        w->sum += count;
    if (w->sum >= w->stop_at)
        loop_stop(w->loop);
}

static void event_run(struct io_job *job)
{
    struct task *t = LIST_ENTRY(job, struct task, job);
    uint64_t one = 1;
    cr_assert_eq(write((int)t->number, &one, sizeof one), sizeof one);
}

LOOP_TEST(loop_watch, every_event_is_seen, .timeout = 600)
{
    struct job_pool *b = job_pool_open(4);
    struct watch w = { .loop = b->loop, .stop_at = JOBS };
    w.fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    cr_assert_eq(loop_watch(b->loop, w.fd, watch_on_event, &w), 0);
    b->done = JOBS; /* only the watch stops the loop */
    for (unsigned i = 0; i < JOBS; i++) {
        b->tasks[i].number = (unsigned)w.fd;
        b->tasks[i].job.run = event_run;
        io_offload(loop_io(b->loop), &b->tasks[i].job);
    }
    loop_fixture_run(b->loop);
    cr_expect_eq(w.sum, JOBS);
    loop_fixture_settle(b->loop);
    unsigned calls = w.calls;
    loop_fixture_settle(b->loop);
    cr_expect_eq(w.calls, calls, "no callbacks without events");
    loop_close(b->loop);
    close(w.fd);
    free(b);
}

static void watch_on_signal(void *owner)
{
    struct watch *w = owner;
    struct signalfd_siginfo info;
    cr_assert_eq(read(w->fd, &info, sizeof info), sizeof info);
    w->sum = info.ssi_signo;
    loop_stop(w->loop);
}

LOOP_TEST(loop_watch, a_signal_arrives_as_an_event)
{
    sigset_t mask;
    sigemptyset(&mask);
    sigaddset(&mask, SIGTERM);
    cr_assert_eq(pthread_sigmask(SIG_BLOCK, &mask, NULL), 0);
    struct watch w = { .loop = loop_fixture_open(NULL) };
    w.fd = signalfd(-1, &mask, SFD_CLOEXEC);
    cr_assert_eq(loop_watch(w.loop, w.fd, watch_on_signal, &w), 0);
    for (int again = 0; again < 3; again++) {
        w.sum = 0;
        cr_assert_eq(kill(getpid(), SIGTERM), 0);
        loop_fixture_run(w.loop);
        cr_expect_eq(w.sum, SIGTERM);
    }
    loop_close(w.loop);
    close(w.fd);
}
