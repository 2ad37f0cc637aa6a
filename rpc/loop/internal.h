/* internal.h: declarations shared within rpc/loop.
 *
 * Each operation has a slot. It is ARMED while the engine has a request for it, WAITING when the
 * loop must submit another request (the rest of a short send, or a receive that the kernel ended),
 * and in BACKOFF while an accept waits to retry.
 *
 * The engine, io_uring (ring.h) or epoll (epoll.c), executes requests and reports results. Slots,
 * limits, result handling, timers and jobs are common to both.
 *
 * Clients can keep more results pending than many turns can handle, so each turn has two
 * time-limited phases: first the results of priority operations, then all others in order. Every
 * operation has priority except receives and sends, which get it only on request. */
#ifndef RPC_LOOP_INTERNAL_H
#define RPC_LOOP_INTERNAL_H

#include <errno.h>
#include <pthread.h>
#include <sys/un.h>

#include "base/error.h"
#include "rpc/loop/loop.h"

enum {
    LOOP_OPS_MIN = 64,
    LOOP_OPS_MAX = 1 << 20,
    LOOP_BUFFERS_MAX = 1 << 15, /* io_uring's limit for a buffer ring */
    LOOP_BUFFER_BYTES_MIN = 16,
    LOOP_BUFFER_BYTES_MAX = 1 << 20,
    LOOP_THREADS_MAX = 64,
    LOOP_ACCEPT_BACKOFF_MS = 100,
    LOOP_ACCEPTS_PER_TURN = 64,   /* per listener; the rest wait in the kernel's backlog */
    LOOP_COMPLETE_US_MAX = 10000, /* per phase, so that timers and turn_end get to run */
};

enum loop_op_kind {
    LOOP_OP_FREE,
    LOOP_OP_ACCEPT,
    LOOP_OP_CONNECT,
    LOOP_OP_RECV,
    LOOP_OP_SEND,
    LOOP_OP_WRITE,
    LOOP_OP_SYNC,
    LOOP_OP_WATCH,
    LOOP_OP_WAKE, /* reads the eventfd that finished jobs write to */
};

enum loop_op_state { LOOP_OP_ARMED, LOOP_OP_WAITING, LOOP_OP_BACKOFF };

enum loop_durability {
    LOOP_NOT_DURABLE,
    LOOP_DURABLE_BY_FLAG, /* RWF_DSYNC */
    LOOP_DURABLE_BY_SYNC, /* once written, the op becomes a LOOP_OP_SYNC */
};

/* The state of a send or a write. */
struct loop_transfer {
    const uint8_t *data;
    uint32_t size;
    uint32_t done_bytes;
    uint64_t offset; /* file offset */
    enum loop_durability durability;
    int32_t sync_error; /* if negative, this transfer erases a write whose sync has failed */
};

/* A write or sync that the epoll engine runs on a thread. */
struct loop_disk {
    struct loop *loop;
    struct io_job job;
    int32_t result;
};

struct loop_backoff {
    struct loop *loop;
    struct timer timer;
};

/* The address to connect to. It is stored here because the engine reads it at submission time,
 * after the call that started the operation has returned. */
union loop_peer {
    struct sockaddr base;
    struct sockaddr_in ipv4;
    struct sockaddr_in6 ipv6;
    struct sockaddr_un local;
};

static inline socklen_t loop_peer_bytes(const union loop_peer *peer)
{
    if (peer->base.sa_family == AF_UNIX)
        return sizeof peer->local;
    return peer->base.sa_family == AF_INET ? sizeof peer->ipv4 : sizeof peer->ipv6;
}

static inline struct slice loop_transfer_rest(const struct loop_transfer *t)
{
    return slice_of(t->data + t->done_bytes, t->size - t->done_bytes);
}

struct loop_op {
    enum loop_op_kind kind;
    enum loop_op_state state;
    uint32_t generation; /* never 0 */
    uint32_t free_next;  /* slot + 1; 0: none */
    int fd;
    bool cancelled;
    bool is_single_shot;    /* receive one buffer at a time: see recv_report in ring.c */
    uint64_t priority_turn; /* the first turn in which it has priority; UINT64_MAX: none */
    void *owner;
    union {
        io_done_fn *done;
        io_accept_fn *accept;
        io_recv_fn *recv;
        void (*watch)(void *owner);
    } fn;
    union {
        struct {
            struct loop_transfer transfer;
            struct loop_disk disk;
        };
        struct loop_backoff backoff;
        union loop_peer peer;
    } body;
    struct list link; /* on loop.waiting; while ARMED on loop.cancels or an engine's list */
};

struct loop_result {
    int32_t value;        /* the system call's result, or -errno */
    bool more;            /* the request is still active and will report again */
    const uint8_t *bytes; /* for a receive: `value` bytes, valid only during the call */
};

/* Executes requests. Each request reports through loop_op_on_result, only from within the engine's
 * completion functions, until it delivers a result without `more`. */
struct loop_engine {
    const char *name;
    enum loop_err (*open)(struct loop *l, struct error *error);
    void (*close)(struct loop *l); /* also safe after a partial open */
    uint64_t (*memory_bytes)(const struct loop_options *options);
    /* These return false if the engine cannot accept more requests for now. */
    bool (*arm)(struct loop *l, struct loop_op *op);
    bool (*cancel)(struct loop *l, struct loop_op *op);
    /* Waits up to wait_us (UINT64_MAX: forever) for something to complete. */
    enum loop_err (*wait)(struct loop *l, uint64_t wait_us);
    /* Handles the results of priority operations until loop_phase_expired. Their streams keep
     * receiving and sending in the meantime, as long as they would not block. */
    void (*complete_priority)(struct loop *l);
    /* Handles the results that are ready on entry, until loop_phase_expired. The rest, and any that
     * callbacks cause, wait for the next turn, so that timers and turn_end get to run. */
    void (*complete)(struct loop *l);
    /* Called just before a stream's descriptor is closed. */
    void (*forget)(struct loop *l, int fd);
    int socket_flags;      /* SOCK_NONBLOCK, or 0 */
    uint32_t disk_threads; /* threads in LOOP_POOL_FILE */
};

extern const struct loop_engine loop_ring_engine;
extern const struct loop_engine loop_epoll_engine;

/* Jobs of one kind and the threads that run them. */
struct loop_pool {
    struct loop_jobs *jobs;
    pthread_cond_t has_work;
    uint32_t thread_count_max;
    struct list queued; /* protected by jobs->lock, like both counts */
    uint32_t thread_count;
    uint32_t idle_count;
    pthread_t threads[LOOP_THREADS_MAX];
};

/* An extra pool for file writes, used if the engine needs threads for them. */
enum { LOOP_POOL_FILE = IO_POOL_COUNT, LOOP_POOL_COUNT };

struct loop_jobs {
    bool yield;           /* run jobs at a lower CPU priority than the loop */
    pthread_mutex_t lock; /* held only for list operations (I10) */
    struct loop_pool pools[LOOP_POOL_COUNT];
    struct list finished;     /* protected by lock */
    bool stopping;            /* protected by lock */
    uint64_t threads_refused; /* protected by lock */
    bool is_open;
    int wake_fd;
    uint32_t unfinished; /* loop thread only: offloaded jobs whose `done` has not run */
};

/* The connection currently being passed to an accept callback. */
struct loop_accepted {
    int fd;
    struct io_addr from;
};

struct loop {
    struct io io; /* must be first: struct io * is struct loop * */
    struct loop_options options;
    const struct loop_engine *engine;
    struct loop_ring *ring;   /* io_uring engine state, or NULL */
    struct loop_epoll *epoll; /* epoll engine state, or NULL */
    bool stopping;
    bool closing;
    bool in_turn; /* now_ms is frozen */
    uint64_t now_ms;
    uint64_t phase_end_us;                /* see loop_phase_expired */
    const struct loop_accepted *accepted; /* NULL outside an accept callback */
    struct loop_op *ops;
    uint32_t ops_high_water; /* high-water mark; the free list holds only slots below it */
    uint32_t ops_free;       /* slot + 1; 0: none */
    uint32_t ops_live;
    struct list waiting;
    struct list cancels;
    struct timer_heap timers;
    struct timer_heap backoffs; /* accept backoff timers, which run even while closing */
    struct loop_jobs jobs;
    struct loop_counters counters;
};

static inline struct loop *loop_of(struct io *io)
{
    return (struct loop *)(void *)io;
}

/* Returns whether the current phase has used up LOOP_COMPLETE_US_MAX. */
bool loop_phase_expired(const struct loop *l);

static inline bool loop_has_priority(const struct loop *l, const struct loop_op *op)
{
    return op->priority_turn <= l->counters.turns;
}

/* ---- op.c: slots ---- */

/* Allocates a slot. Returns 0, -EAGAIN at the limit, or -ECANCELED while closing. */
int loop_op_alloc(struct loop *l, enum loop_op_kind kind, int fd, void *owner,
                  struct loop_op **ret_op);
void loop_op_free(struct loop *l, struct loop_op *op);

/* Submits a newly allocated op, or drops it and returns -EAGAIN. ret_ref may be NULL. */
int loop_op_begin(struct loop *l, struct loop_op *op, struct io_ref *ret_ref);

/* Schedules an op whose engine request has ended for resubmission later in this turn. */
void loop_op_requeue(struct loop *l, struct loop_op *op);

/* Frees the slot, then calls the owner for the last time. */
void loop_op_finish(struct loop *l, struct loop_op *op, int32_t result);

void loop_op_cancel(struct loop *l, struct loop_op *op);
void loop_op_cancel_ref(struct io *io, struct io_ref ref);
void loop_op_prioritize(struct io *io, struct io_ref ref);

/* Submits the waiting ops, and finishes those that were cancelled. */
void loop_op_resume(struct loop *l);

void loop_op_on_result(struct loop *l, struct loop_op *op, const struct loop_result *result);

/* Returns NULL if the reference is stale. */
struct loop_op *loop_op_find(struct loop *l, struct io_ref ref);

static inline struct io_ref loop_op_ref(const struct loop *l, const struct loop_op *op)
{
    return (struct io_ref){ .slot = (uint32_t)(op - l->ops), .generation = op->generation };
}

static inline bool loop_is_transient(int32_t result)
{
    return result == -EINTR || result == -EAGAIN;
}

/* ---- net.c, file.c: starting operations and handling their results ---- */

/* Engines only report that a listener is readable (result >= 0); they never accept themselves. */
void loop_accept_on_result(struct loop *l, struct loop_op *op, int32_t result);

void loop_recv_on_result(struct loop *l, struct loop_op *op, const struct loop_result *result);

/* Handles the result of a send or write, which continues until all bytes are written. */
void loop_transfer_on_result(struct loop *l, struct loop_op *op, int32_t result);

void loop_write_on_result(struct loop *l, struct loop_op *op, int32_t result);
void loop_sync_on_result(struct loop *l, struct loop_op *op, int32_t result);

int loop_listen(struct io *io, const struct io_addr *addr, struct io_addr *ret_bound);
int loop_accept(struct io *io, int fd, io_accept_fn *fn, void *owner, struct io_ref *ret_ref);
int loop_connect(struct io *io, const struct io_addr *addr, io_done_fn *fn, void *owner,
                 struct io_ref *ret_ref);
int loop_recv(struct io *io, int fd, io_recv_fn *fn, void *owner, struct io_ref *ret_ref);
int loop_send(struct io *io, int fd, struct slice bytes, io_done_fn *fn, void *owner,
              struct io_ref *ret_ref);
void loop_autotune(struct io *io, int fd);
uint32_t loop_unacknowledged_bytes(struct io *io, int fd);
void loop_discard(struct io *io, int fd);
void loop_shutdown(struct io *io, int fd);
void loop_close_stream(struct io *io, int fd);
void loop_remote(struct io *io, int fd, struct io_remote *ret_remote);

int loop_file_write(struct io *io, int fd, struct slice bytes, uint64_t offset,
                    enum io_write_flags flags, io_done_fn *fn, void *owner, struct io_ref *ret_ref);
int loop_file_sync(struct io *io, int fd, io_done_fn *fn, void *owner, struct io_ref *ret_ref);

/* ---- disk.c: blocking calls that use no loop state, safe on any thread ---- */

/* True only for a file that is open with IO_OPEN_DIRECT on a file system that honours RWF_DSYNC.
 * Does not block. */
bool loop_file_honours_dsync(int fd);

/* Switches to the page cache if `error`, an errno from a read or write, may be a rejection of
 * O_DIRECT. Returns whether it did, in which case the call should be retried. */
bool loop_file_drop_direct(int fd, int error);

int loop_file_open(struct io *io, int dir_fd, const char *name, enum io_open_flags flags);
void loop_file_close(struct io *io, int fd);
int64_t loop_file_size(struct io *io, int fd);
int64_t loop_file_read(struct io *io, int fd, void *to, size_t size, uint64_t offset);
int loop_file_write_now(struct io *io, int fd, struct slice bytes, uint64_t offset);
int loop_file_sync_now(struct io *io, int fd);
int loop_file_rename(struct io *io, int dir_fd, const char *from, const char *to);
int loop_file_remove(struct io *io, int dir_fd, const char *name);
int loop_file_lock(struct io *io, int dir_fd, const char *name);
int loop_dir_open(struct io *io, int dir_fd, const char *name, enum io_open_flags flags);
int loop_dir_sync(struct io *io, int dir_fd);
int loop_dir_exchange(struct io *io, int dir_fd, const char *one, const char *other);
int loop_tree_remove(struct io *io, int dir_fd, const char *name);
uint64_t loop_random(struct io *io); /* in loop.c */

/* ---- jobs.c ---- */

/* Returns 0, or -errno with the name of the failed call in *ret_call. */
int loop_jobs_open(struct loop *l, const char **ret_call);
void loop_jobs_close(struct loop *l); /* safe after a partial open; no jobs may remain */
void loop_jobs_offload(struct io *io, struct io_job *job);
void loop_jobs_pause(struct io *io, uint32_t us);
void loop_jobs_queue_disk(struct loop *l, struct io_job *job);
void loop_wake_on_result(struct loop *l, struct loop_op *op, const struct loop_result *result);

#endif
