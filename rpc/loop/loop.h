/* loop.h: the production implementation of struct io: an io_uring event loop, plus thread pools for
 * jobs.
 *
 * The io_uring engine needs Linux 6.1 (SINGLE_ISSUER, DEFER_TASKRUN, multishot receive, provided
 * buffer rings), and container runtimes forbid io_uring by default. Without it, the loop falls back
 * to epoll and writes files on threads, which is slower but gives the same guarantees.
 *
 * Owner:    the caller.
 * Thread:   the one that opened the loop.
 * Bounds:   see loop_options. Op slots have generations, so a late completion never affects a newer
 *           operation in the same slot. Operations beyond op_count_max are rejected and counted.
 *           Connections and received bytes wait in the kernel until the loop gets to them.
 * Idle:     the thread sleeps until a completion or timer is due; there are no periodic
 *           wake-ups. */
#ifndef RPC_LOOP_LOOP_H
#define RPC_LOOP_LOOP_H

#include "base/assert.h"
#include "base/error.h"
#include "base/histogram.h"
#include "base/io.h"

#define LOOP_ERRORS(X)                                                         \
    X(LOOP_OK, "ok")                                                           \
    X(LOOP_E_NOMEM, "out of memory")                                           \
    X(LOOP_E_OPTIONS, "options out of bounds")                                 \
    X(LOOP_E_UNSUPPORTED, "the kernel lacks io_uring or a required operation") \
    X(LOOP_E_SYSTEM, "a system call failed")

enum loop_err { LOOP_ERRORS(ERROR_CONSTANT) };

const char *loop_strerror(enum loop_err err);

struct loop;

enum loop_engine_choice {
    LOOP_ENGINE_AUTO, /* io_uring, or epoll if that fails */
    LOOP_ENGINE_IO_URING,
    LOOP_ENGINE_EPOLL,
};

struct loop_options {
    enum loop_engine_choice engine;
    uint32_t op_count_max;                 /* operations in flight, [64, 1 << 20] */
    uint32_t recv_buffer_count;            /* power of two, [1, 32768]; shared by all connections */
    uint32_t recv_buffer_bytes;            /* [16, 1 << 20] */
    uint32_t thread_counts[IO_POOL_COUNT]; /* at most, for jobs; [1, 64] per pool */
    bool is_offline; /* no clients are served, so jobs run at normal priority */
    /* Optional. Runs after each batch of completions, timers and jobs, to send the proposals,
     * frames and responses that accumulated during the turn. */
    void (*turn_end)(void *owner);
    void *owner;
};

struct loop_counters {
    uint64_t turns;
    struct histogram turn_times; /* excludes the time spent waiting between turns */
    uint64_t completions;
    uint64_t completions_late;    /* dropped because the operation had already finished */
    uint64_t operations_refused;  /* because of op_count_max */
    uint64_t submissions_full;    /* times the submission queue filled up within a turn */
    uint64_t transfers_short;     /* sends and writes that took more than one request */
    uint64_t recv_without_buffer; /* receives that found no free buffer in the ring */
    uint64_t accept_pauses;       /* backoffs after a failed accept, such as EMFILE */
    uint64_t jobs_started;
    uint64_t threads_refused; /* by the system, when a pool tried to grow */
};

/* Returns options for an offline tool, which has no connections and works on files in jobs.
 * `remote_threads` is the size of IO_POOL_REMOTE. */
struct loop_options loop_options_offline(uint32_t remote_threads);

/* Returns the maximum memory use of a loop with these options, for the startup total (I8). It
 * covers operations, rings and receive buffers, but not thread stacks. */
uint64_t loop_memory_bytes(const struct loop_options *options);

/* On failure, `error` names the missing operation or the failed call. On success, it explains why
 * epoll is used instead of io_uring, or is empty. */
enum loop_err loop_open(struct loop **ret_loop, const struct loop_options *options,
                        struct error *error) MUST_USE;

struct io *loop_io(struct loop *l);

const char *loop_engine_name(const struct loop *l); /* "io_uring", "epoll" */

const struct loop_counters *loop_counters(const struct loop *l);

/* Runs the loop until loop_stop. turn_end also runs once before the first wait, for work queued
 * since loop_open. Returns LOOP_E_SYSTEM if the engine itself fails. */
enum loop_err loop_run(struct loop *l) MUST_USE;

/* Makes loop_run return at the end of this turn. Call it from a callback. */
void loop_stop(struct loop *l);

/* Calls `fn` on the loop whenever the descriptor (such as a signalfd or eventfd) becomes readable,
 * until the loop closes. Returns 0 or -errno. */
int loop_watch(struct loop *l, int fd, void (*fn)(void *owner), void *owner);

/* Cancels all in-flight operations and waits for them and for all jobs to finish. Their owners get
 * their final callbacks during this call, so they must still exist. New operations fail with
 * -ECANCELED, and timers no longer fire. Operations are abandoned only if the engine itself fails.
 * Accepts NULL. */
void loop_close(struct loop *l);

#endif
