/* The thread pools. Each starts with one thread, and a thread that takes a job first starts another
 * if none would be left idle. The event loop therefore never waits for a thread to be created, and
 * new threads inherit their pool's priority and signal mask, as well as the sandbox. If the system
 * has no more threads, jobs wait for those that their pool already has. */
#include <signal.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/thread.h"
#include "rpc/loop/internal.h"

/* The whole stack counts against `ulimit -d`, and THREAD_STACK_BYTES would total over 600 MiB. The
 * largest frames have 64 KiB. */
enum { STACK_BYTES = 512 << 10 };

static void wake(struct loop_jobs *j)
{
    uint64_t one = 1;
    ssize_t n = write(j->wake_fd, &one, sizeof one);
    ASSERT(n == sizeof one); /* would block only after 2^64 - 1 unread wake-ups */
}

static void *thread_main(void *arg);

/* The caller holds the lock, which is released meanwhile. The new thread counts as idle from the
 * start, so no other is added to the pool until this call has succeeded or failed. */
static int thread_add(struct loop_pool *pool)
{
    pthread_t *thread = &pool->threads[pool->thread_count++];
    pool->idle_count++;
    pthread_mutex_unlock(&pool->jobs->lock);
    int err = thread_start(thread, STACK_BYTES, thread_main, pool);
    pthread_mutex_lock(&pool->jobs->lock);
    pool->thread_count -= err != 0;
    pool->idle_count -= err != 0;
    return err;
}

/* Waits for a job. Returns NULL once the loop is closing and the queue is empty. */
static struct io_job *job_next(struct loop_pool *pool)
{
    struct loop_jobs *j = pool->jobs;
    pthread_mutex_lock(&j->lock);
    while (list_is_empty(&pool->queued) && !j->stopping)
        pthread_cond_wait(&pool->has_work, &j->lock);
    struct list *link = list_pop_front(&pool->queued);
    bool grows = link && --pool->idle_count == 0 && pool->thread_count < pool->thread_count_max;
    int err = grows ? thread_add(pool) : 0;
    bool is_first_refusal = err != 0 && j->threads_refused++ == 0;
    pthread_mutex_unlock(&j->lock);
    if (is_first_refusal)
        LOG_WARNF("cannot start another thread, so jobs may have to wait; raise the limit on "
                  "processes (ulimit -u, TasksMax or pids.max)",
                  log_text("why", strerror(err)));
    return link ? LIST_ENTRY(link, struct io_job, link) : NULL;
}

/* When cores are scarce, the loop has priority, since its pending work takes only microseconds.
 * Long reads have priority over flushes, since a client is waiting for them. On Linux, nice values
 * are per thread. */
static void lower_priority(const struct loop_pool *pool)
{
    enum { BACKGROUND_NICE = 10, READ_NICE = 5 };
    const struct loop_pool *pools = pool->jobs->pools;
    bool is_read = pool == &pools[IO_POOL_READ] || pool == &pools[IO_POOL_CHUNK] ||
                   pool == &pools[IO_POOL_HANDSHAKE] || pool == &pools[IO_POOL_PASSWORD];
    bool is_background = pool == &pools[IO_POOL_BACKGROUND] || pool == &pools[IO_POOL_REMOTE];
    int nice = is_background ? BACKGROUND_NICE : is_read ? READ_NICE : 0;
    if (nice > 0 && pool->jobs->yield)
        IGNORE(setpriority(PRIO_PROCESS, (id_t)gettid(),
                           getpriority(PRIO_PROCESS, (id_t)getpid()) + nice),
               "the job runs either way");
}

static void *thread_main(void *arg)
{
    struct loop_pool *pool = arg;
    lower_priority(pool);
    struct loop_jobs *j = pool->jobs;
    for (struct io_job *job = job_next(pool); job; job = job_next(pool)) {
        job->run(job);
        pthread_mutex_lock(&j->lock);
        pool->idle_count++;
        bool first = list_is_empty(&j->finished);
        list_push_back(&j->finished, &job->link);
        pthread_mutex_unlock(&j->lock);
        if (first)
            wake(j);
    }
    return NULL;
}

/* Job threads block all signals except faults, leaving them to the loop's signalfd. A fault is
 * delivered to the thread that caused it. If it were blocked, it would kill the process without
 * running the handler that distinguishes store corruption from disk errors
 * (storage/store/fault_handler.h). */
static int pool_start(struct loop_pool *pool, uint32_t thread_count_max)
{
    pool->thread_count_max = thread_count_max;
    sigset_t all, before;
    sigfillset(&all);
    static const int faults[] = { SIGSEGV, SIGBUS, SIGABRT, SIGFPE, SIGILL };
    for (size_t i = 0; i < sizeof faults / sizeof faults[0]; i++)
        sigdelset(&all, faults[i]);
    int err = pthread_sigmask(SIG_SETMASK, &all, &before);
    pthread_mutex_lock(&pool->jobs->lock);
    if (err == 0 && thread_count_max > 0)
        err = thread_add(pool);
    pthread_mutex_unlock(&pool->jobs->lock);
    IGNORE(pthread_sigmask(SIG_SETMASK, &before, NULL), "fails only for an invalid first argument");
    return -err;
}

static void pool_init(struct loop_jobs *j, struct loop_pool *pool)
{
    pool->jobs = j;
    list_init(&pool->queued);
    pthread_cond_init(&pool->has_work, NULL);
}

int loop_jobs_open(struct loop *l, const char **ret_call)
{
    struct loop_jobs *j = &l->jobs;
    j->yield = !l->options.is_offline;
    list_init(&j->finished);
    *ret_call = "eventfd";
    j->wake_fd = eventfd(0, EFD_CLOEXEC);
    if (j->wake_fd < 0)
        return -errno;
    pthread_mutex_init(&j->lock, NULL);
    for (size_t i = 0; i < LOOP_POOL_COUNT; i++)
        pool_init(j, &j->pools[i]);
    j->is_open = true;
    *ret_call = "pthread_create";
    int err = 0;
    for (size_t i = 0; i < IO_POOL_COUNT && err == 0; i++)
        err = pool_start(&j->pools[i], l->options.thread_counts[i]);
    if (err == 0)
        err = pool_start(&j->pools[LOOP_POOL_FILE], l->engine->disk_threads);
    if (err < 0)
        return err;
    *ret_call = "watching the eventfd";
    struct loop_op *op;
    err = loop_op_alloc(l, LOOP_OP_WAKE, j->wake_fd, NULL, &op);
    return err < 0 ? err : loop_op_begin(l, op, NULL);
}

/* A thread is started by one that precedes it, so it is in the array by the time we get there. */
static void pool_join(struct loop_pool *pool)
{
    pthread_mutex_lock(&pool->jobs->lock);
    for (uint32_t i = 0; i < pool->thread_count; i++) {
        pthread_mutex_unlock(&pool->jobs->lock);
        pthread_join(pool->threads[i], NULL);
        pthread_mutex_lock(&pool->jobs->lock);
    }
    pthread_mutex_unlock(&pool->jobs->lock);
}

void loop_jobs_close(struct loop *l)
{
    struct loop_jobs *j = &l->jobs;
    if (!j->is_open)
        return;
    pthread_mutex_lock(&j->lock);
    j->stopping = true;
    for (size_t i = 0; i < LOOP_POOL_COUNT; i++)
        pthread_cond_broadcast(&j->pools[i].has_work);
    pthread_mutex_unlock(&j->lock);
    for (size_t i = 0; i < LOOP_POOL_COUNT; i++) {
        pool_join(&j->pools[i]);
        pthread_cond_destroy(&j->pools[i].has_work);
    }
    pthread_mutex_destroy(&j->lock);
    close(j->wake_fd);
    j->is_open = false;
}

/* Returns the position after the is_urgent jobs, of which there are few. */
static struct list *after_urgent(struct loop_pool *pool)
{
    struct list *at = pool->queued.next;
    while (at != &pool->queued && LIST_ENTRY(at, struct io_job, link)->is_urgent)
        at = at->next;
    return at;
}

static void job_queue(struct loop_jobs *j, struct loop_pool *pool, struct io_job *job)
{
    j->unfinished++;
    pthread_mutex_lock(&j->lock);
    list_push_back(job->is_urgent ? after_urgent(pool) : &pool->queued, &job->link);
    pthread_mutex_unlock(&j->lock);
    /* After the unlock, or the thread would wake up only to wait for the lock. */
    pthread_cond_signal(&pool->has_work);
}

void loop_jobs_offload(struct io *io, struct io_job *job)
{
    struct loop *l = loop_of(io);
    l->counters.jobs_started++;
    job_queue(&l->jobs, &l->jobs.pools[job->pool], job);
}

void loop_jobs_queue_disk(struct loop *l, struct io_job *job)
{
    job_queue(&l->jobs, &l->jobs.pools[LOOP_POOL_FILE], job);
}

void loop_jobs_pause(struct io *io, uint32_t us)
{
    (void)io;
    struct timespec left = { .tv_sec = us / 1000000, .tv_nsec = (long)(us % 1000000) * 1000 };
    IGNORE(nanosleep(&left, NULL), "an interrupted pause is good enough");
}

/* Completes the jobs that have finished so far. Any that finish meanwhile signal the eventfd
 * again. */
static void jobs_finish(struct loop *l)
{
    struct loop_jobs *j = &l->jobs;
    struct list done;
    list_init(&done);
    pthread_mutex_lock(&j->lock);
    list_move_all(&done, &j->finished);
    l->counters.threads_refused = j->threads_refused;
    pthread_mutex_unlock(&j->lock);
    for (struct list *link = list_pop_front(&done); link; link = list_pop_front(&done)) {
        struct io_job *job = LIST_ENTRY(link, struct io_job, link);
        ASSERT(j->unfinished > 0);
        j->unfinished--;
        job->done(job);
    }
}

void loop_wake_on_result(struct loop *l, struct loop_op *op, const struct loop_result *result)
{
    if (op->cancelled && result->value < 0) {
        loop_op_finish(l, op, result->value);
        return;
    }
    /* Requeue the op before running the callbacks, so that no job can finish unnoticed in
     * between. */
    if (!result->more)
        loop_op_requeue(l, op);
    jobs_finish(l);
}
