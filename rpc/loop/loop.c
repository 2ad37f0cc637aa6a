#include "rpc/loop/loop.h"

#include <stdlib.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <time.h>

#include "base/clock.h"
#include "rpc/loop/internal.h"

DEFINE_STRERROR(loop_strerror, enum loop_err, LOOP_ERRORS)

/* ---- time and randomness ---- */

static uint64_t clock_us(clockid_t clock)
{
    return clock_read_ns(clock) / 1000;
}

static uint64_t loop_now_ms(struct io *io)
{
    struct loop *l = loop_of(io);
    if (!l->in_turn)
        l->now_ms = clock_us(CLOCK_MONOTONIC) / 1000;
    return l->now_ms;
}

static uint64_t loop_cpu_us(struct io *io)
{
    (void)io;
    return clock_us(CLOCK_THREAD_CPUTIME_ID);
}

static uint64_t loop_now_us(struct io *io)
{
    (void)io;
    return clock_us(CLOCK_MONOTONIC);
}

static uint64_t loop_wall_ms(struct io *io)
{
    (void)io;
    return clock_us(CLOCK_REALTIME) / 1000;
}

uint64_t loop_random(struct io *io)
{
    (void)io;
    uint64_t value;
    ssize_t n;
    do
        n = getrandom(&value, sizeof value, 0);
    while (n < 0 && errno == EINTR);
    ASSERT(n == sizeof value); /* getrandom(2) never returns short for up to 256 bytes */
    return value;
}

static void loop_timer_set(struct io *io, struct timer *t, uint64_t deadline_ms)
{
    struct loop *l = loop_of(io);
    if (!l->closing)
        timer_heap_set(&l->timers, t, deadline_ms);
}

static void loop_timer_cancel(struct io *io, struct timer *t)
{
    timer_heap_cancel(&loop_of(io)->timers, t);
}

static void loop_wake_at(struct io *io, uint64_t deadline_ms)
{
    timer_heap_wake_at(&loop_of(io)->timers, deadline_ms);
}

static uint64_t loop_page_faults(struct io *io)
{
    (void)io;
    struct rusage usage;
    return getrusage(RUSAGE_THREAD, &usage) == 0 ? (uint64_t)usage.ru_majflt : 0;
}

static const struct io_ops loop_ops = {
    .now_ms = loop_now_ms,
    .now_us = loop_now_us,
    .cpu_us = loop_cpu_us,
    .page_faults = loop_page_faults,
    .wall_ms = loop_wall_ms,
    .random = loop_random,
    .timer_set = loop_timer_set,
    .timer_cancel = loop_timer_cancel,
    .wake_at = loop_wake_at,
    .listen = loop_listen,
    .accept = loop_accept,
    .connect = loop_connect,
    .recv = loop_recv,
    .send = loop_send,
    .shutdown = loop_shutdown,
    .close = loop_close_stream,
    .remote = loop_remote,
    .autotune = loop_autotune,
    .unacknowledged_bytes = loop_unacknowledged_bytes,
    .discard = loop_discard,
    .file_write = loop_file_write,
    .file_sync = loop_file_sync,
    .file_open = loop_file_open,
    .file_close = loop_file_close,
    .file_size = loop_file_size,
    .file_read = loop_file_read,
    .file_write_now = loop_file_write_now,
    .file_sync_now = loop_file_sync_now,
    .file_rename = loop_file_rename,
    .file_remove = loop_file_remove,
    .file_lock = loop_file_lock,
    .dir_open = loop_dir_open,
    .dir_sync = loop_dir_sync,
    .dir_exchange = loop_dir_exchange,
    .tree_remove = loop_tree_remove,
    .offload = loop_jobs_offload,
    .pause = loop_jobs_pause,
    .cancel = loop_op_cancel_ref,
    .prioritize = loop_op_prioritize,
};

/* ---- open ---- */

static bool is_within(uint32_t value, uint32_t min, uint32_t max)
{
    return value >= min && value <= max;
}

/* Returns the name of an out-of-bounds option, or NULL. */
static const char *option_out_of_bounds(const struct loop_options *o)
{
    if (!is_within(o->op_count_max, LOOP_OPS_MIN, LOOP_OPS_MAX))
        return "op_count_max";
    if (!is_within(o->recv_buffer_count, 1, LOOP_BUFFERS_MAX) ||
        (o->recv_buffer_count & (o->recv_buffer_count - 1)) != 0)
        return "recv_buffer_count";
    if (!is_within(o->recv_buffer_bytes, LOOP_BUFFER_BYTES_MIN, LOOP_BUFFER_BYTES_MAX))
        return "recv_buffer_bytes";
    for (size_t i = 0; i < IO_POOL_COUNT; i++)
        if (!is_within(o->thread_counts[i], 1, LOOP_THREADS_MAX))
            return "thread_counts";
    return NULL;
}

/* Returns the engine to try first. */
static const struct loop_engine *engine_wanted(const struct loop_options *options)
{
    return options->engine == LOOP_ENGINE_EPOLL ? &loop_epoll_engine : &loop_ring_engine;
}

struct loop_options loop_options_offline(uint32_t remote_threads)
{
    struct loop_options options = {
        .op_count_max = 64,
        .recv_buffer_count = 1,
        .recv_buffer_bytes = 4096,
        .is_offline = true,
    };
    for (size_t i = 0; i < IO_POOL_COUNT; i++)
        options.thread_counts[i] = i == IO_POOL_REMOTE ? remote_threads : 1;
    return options;
}

uint64_t loop_memory_bytes(const struct loop_options *options)
{
    return sizeof(struct loop) + options->op_count_max * sizeof(struct loop_op) +
           engine_wanted(options)->memory_bytes(options);
}

/* `error` reports why the first engine failed, even if the fallback fails too. */
static enum loop_err engine_open(struct loop *l, struct error *error)
{
    l->engine = engine_wanted(&l->options);
    enum loop_err err = l->engine->open(l, error);
    if (err == LOOP_OK || l->options.engine != LOOP_ENGINE_AUTO)
        return err;
    l->engine->close(l);
    l->engine = &loop_epoll_engine;
    struct error epoll_detail = { 0 };
    if (l->engine->open(l, &epoll_detail) == LOOP_OK)
        return LOOP_OK;
    return err;
}

static enum loop_err loop_fill(struct loop *l, struct error *error)
{
    l->ops = calloc(l->options.op_count_max, sizeof *l->ops);
    if (!l->ops)
        return LOOP_E_NOMEM;
    enum loop_err err = engine_open(l, error);
    if (err != LOOP_OK)
        return err;
    const char *call = "";
    int rc = loop_jobs_open(l, &call);
    if (rc < 0)
        return FAIL(error, LOOP_E_SYSTEM, "%s: %s", call, strerror(-rc));
    return LOOP_OK;
}

enum loop_err loop_open(struct loop **ret_loop, const struct loop_options *options,
                        struct error *error)
{
    error_clear(error);
    const char *option = option_out_of_bounds(options);
    if (option)
        return FAIL(error, LOOP_E_OPTIONS, "%s", option);
    struct loop *l = calloc(1, sizeof *l);
    if (!l)
        return LOOP_E_NOMEM;
    l->io.ops = &loop_ops;
    l->options = *options;
    list_init(&l->waiting);
    list_init(&l->cancels);
    timer_heap_init(&l->timers, options->is_offline ? 0 : loop_random(&l->io));
    timer_heap_init(&l->backoffs, 0);
    enum loop_err err = loop_fill(l, error);
    if (err != LOOP_OK) {
        loop_close(l);
        return err;
    }
    *ret_loop = l;
    return LOOP_OK;
}

const char *loop_engine_name(const struct loop *l)
{
    return l->engine->name;
}

struct io *loop_io(struct loop *l)
{
    return &l->io;
}

const struct loop_counters *loop_counters(const struct loop *l)
{
    return &l->counters;
}

int loop_watch(struct loop *l, int fd, void (*fn)(void *owner), void *owner)
{
    struct loop_op *op;
    int err = loop_op_alloc(l, LOOP_OP_WATCH, fd, owner, &op);
    if (err < 0)
        return err;
    op->fn.watch = fn;
    return loop_op_begin(l, op, NULL);
}

/* ---- turns ---- */

/* Returns UINT64_MAX for no limit. Rereads the clock, since the turn may have been long. */
static uint64_t wait_until_due_us(struct loop *l)
{
    if (l->stopping || !list_is_empty(&l->waiting) || !list_is_empty(&l->cancels))
        return 0;
    uint64_t due_ms = l->closing ? UINT64_MAX : timer_heap_next_ms(&l->timers);
    uint64_t backoff_ms = timer_heap_next_ms(&l->backoffs);
    if (backoff_ms < due_ms)
        due_ms = backoff_ms;
    if (due_ms > UINT64_MAX / 1000)
        return UINT64_MAX;
    uint64_t now_us = clock_us(CLOCK_MONOTONIC);
    return due_ms <= now_us / 1000 ? 0 : due_ms * 1000 - now_us;
}

bool loop_phase_expired(const struct loop *l)
{
    return clock_us(CLOCK_MONOTONIC) >= l->phase_end_us;
}

static enum loop_err turn(struct loop *l)
{
    enum loop_err err = l->engine->wait(l, wait_until_due_us(l));
    if (err != LOOP_OK)
        return err;
    l->counters.turns++;
    uint64_t now_us = clock_us(CLOCK_MONOTONIC);
    l->now_ms = now_us / 1000;
    l->phase_end_us = now_us + LOOP_COMPLETE_US_MAX;
    l->in_turn = true;
    l->engine->complete_priority(l);
    l->phase_end_us = clock_us(CLOCK_MONOTONIC) + LOOP_COMPLETE_US_MAX;
    l->engine->complete(l);
    timer_heap_run(&l->backoffs, l->now_ms);
    if (!l->closing)
        timer_heap_run(&l->timers, l->now_ms);
    loop_op_resume(l); /* before turn_end, since this may also run callbacks */
    if (!l->closing && l->options.turn_end)
        l->options.turn_end(l->options.owner);
    l->in_turn = false;
    histogram_add(&l->counters.turn_times, clock_us(CLOCK_MONOTONIC) - now_us);
    return LOOP_OK;
}

enum loop_err loop_run(struct loop *l)
{
    enum loop_err err = LOOP_OK;
    if (l->options.turn_end)
        l->options.turn_end(l->options.owner);
    do
        err = turn(l);
    while (err == LOOP_OK && !l->stopping);
    l->stopping = false;
    return err;
}

void loop_stop(struct loop *l)
{
    l->stopping = true;
}

/* ---- close ---- */

static void cancel_all(struct loop *l, bool also_wake)
{
    for (uint32_t slot = 0; slot < l->ops_high_water; slot++) {
        struct loop_op *op = &l->ops[slot];
        if (op->kind != LOOP_OP_FREE && (also_wake || op->kind != LOOP_OP_WAKE))
            loop_op_cancel(l, op);
    }
}

/* Finished jobs are reported through the wake operation, so cancel it last. */
static void loop_drain(struct loop *l)
{
    enum loop_err err = LOOP_OK;
    cancel_all(l, false);
    loop_op_resume(l);
    while (err == LOOP_OK && (l->ops_live > 1 || l->jobs.unfinished > 0))
        err = turn(l);
    cancel_all(l, true);
    loop_op_resume(l);
    while (err == LOOP_OK && l->ops_live > 0)
        err = turn(l);
}

void loop_close(struct loop *l)
{
    if (!l)
        return;
    l->closing = true;
    if (l->ops_live > 0)
        loop_drain(l);
    loop_jobs_close(l);
    if (l->engine)
        l->engine->close(l);
    free(l->ops);
    free(l);
}
