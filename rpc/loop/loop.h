/* loop.h: the real implementation of struct io: one io_uring, its thread, and a few threads for
 * jobs.
 *
 * io_uring needs Linux 6.1 (SINGLE_ISSUER, DEFER_TASKRUN, multishot receive, provided
 * buffer rings), and container runtimes forbid it by default. Where it is not available epoll takes
 * its place, and threads write the files: slower, with the same promises.
 *
 * Owner:  the caller.
 * Thread: the one that opened it.
 * Bounds: options. Op slots carry generations, so that a late completion never touches a later
 *         operation in the same slot. An operation past op_count_max and a timer past
 *         timer_count_max are refused and counted. Connections and received bytes wait in the
 *         kernel until the loop gets to them.
 * Idle:   without completions and due timers the thread sleeps; the loop has no periodic wake-ups.
 */
#ifndef RPC_LOOP_LOOP_H
#define RPC_LOOP_LOOP_H

#include "base/assert.h"
#include "base/error.h"
#include "base/histogram.h"
#include "base/io.h"

#define LOOP_ERRORS(X)                                                       \
    X(LOOP_OK, "ok")                                                         \
    X(LOOP_E_NOMEM, "out of memory")                                         \
    X(LOOP_E_OPTIONS, "options out of bounds")                               \
    X(LOOP_E_UNSUPPORTED, "the kernel lacks io_uring or an operation of it") \
    X(LOOP_E_SYSTEM, "a system call failed")

#define LOOP_ENUM_ENTRY(name, text) name,
enum loop_err { LOOP_ERRORS(LOOP_ENUM_ENTRY) };
#undef LOOP_ENUM_ENTRY

const char *loop_strerror(enum loop_err err);

struct loop;

enum loop_engine_choice {
    LOOP_ENGINE_AUTO, /* io_uring, or epoll if that fails */
    LOOP_ENGINE_IO_URING,
    LOOP_ENGINE_EPOLL,
};

struct loop_options {
    enum loop_engine_choice engine;
    uint32_t op_count_max; /* operations in flight, [64, 1 << 20] */
    uint32_t timer_count_max;
    uint32_t recv_buffer_count;            /* power of two, [1, 32768]; shared by all connections */
    uint32_t recv_buffer_bytes;            /* [16, 1 << 20] */
    uint32_t thread_counts[IO_LANE_COUNT]; /* for jobs, [1, 64] per lane */
    bool is_offline;                       /* nobody is served: jobs have the loop's priority */
    /* Runs after each batch of completions, timers and jobs, to send the proposals, frames and
     * responses that gathered during the turn. May be NULL. */
    void (*turn_end)(void *owner);
    void *owner;
};

struct loop_counters {
    uint64_t turns;
    struct histogram turn_times; /* without the waiting in between */
    uint64_t completions;
    uint64_t completions_late;    /* for an operation that had ended: dropped */
    uint64_t operations_refused;  /* because of op_count_max */
    uint64_t timers_refused;      /* because of timer_count_max */
    uint64_t submissions_full;    /* how often the submission queue filled up within a turn */
    uint64_t transfers_short;     /* sends and writes that took more than one request */
    uint64_t recv_without_buffer; /* receives that found no free buffer in the ring */
    uint64_t accept_rests;        /* pauses after a failed accept, such as without descriptors */
    uint64_t jobs_started;
};

/* For a program that serves nobody and has no connections: it works on files, in jobs.
 * IO_LANE_REMOTE has so many threads. */
struct loop_options loop_options_offline(uint32_t remote_threads);

/* The memory that a loop with these options takes when all of it is in use: operations, timers,
 * rings and receive buffers, but not the threads' stacks. For the total at start-up (I8). */
uint64_t loop_memory_bytes(const struct loop_options *options);

/* error: for the operator: which operation is missing or which call failed. After LOOP_OK: why
 * epoll is used instead of io_uring, or empty. */
enum loop_err loop_open(struct loop **ret_loop, const struct loop_options *options,
                        struct error *error) MUST_USE;

struct io *loop_io(struct loop *l);

const char *loop_engine_name(const struct loop *l); /* "io_uring", "epoll" */

const struct loop_counters *loop_counters(const struct loop *l);

/* Runs the loop until loop_stop. turn_end also runs once before the first wait, for the work that
 * gathered since loop_open. LOOP_E_SYSTEM: the ring itself failed. */
enum loop_err loop_run(struct loop *l) MUST_USE;

/* Called from a callback: loop_run returns at the end of this turn. */
void loop_stop(struct loop *l);

/* Calls `fn` on the loop each time the descriptor (a signalfd, an eventfd) becomes readable, until
 * the loop closes. 0 or -errno. */
int loop_watch(struct loop *l, int fd, void (*fn)(void *owner), void *owner);

/* Cancels the operations in flight and waits for them. Their owners get their last callbacks during
 * this call, and must still exist. The same holds for jobs, which all run to their end. Operations
 * that a callback begins are refused with -ECANCELED, and timers no longer run. Operations are
 * abandoned only when the ring itself fails. NULL is fine. */
void loop_close(struct loop *l);

#endif
