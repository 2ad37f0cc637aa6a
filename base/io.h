/* io.h: everything a node does to the outside world, behind one table of functions.
 *
 * rpc/loop/loop.h implements it for real machines. The simulator implements it with virtual time.
 * Code in storage/, rpc/ and server/ reaches clocks, sockets, files and threads only through this
 * table. LMDB, which runs inside jobs, is the exception.
 *
 * Thread:      all calls and all callbacks are on the loop's thread, except io_job.run.
 * Completions: each operation that began (the call returned 0) completes exactly once, from the
 *              loop and never inside the call that began it. io_cancel only hastens that.
 * Lifetime:    owner and buffers of an operation must stay valid until it has completed. An object
 *              that closes cancels its operations, waits for their completions, and frees itself
 *              then. A callback may begin, cancel and close anything.
 * Bounds:      operations in flight, timers and jobs are capped; past a cap the call that would
 *              begin one returns -EAGAIN and begins nothing.
 * Errors:      0 or a positive result, or -errno. The call itself returns -errno when nothing can
 *              begin: no descriptor for connect, an address of another family. */
#ifndef BASE_IO_H
#define BASE_IO_H

#include <netinet/in.h>
#include <sys/socket.h>

#include "base/list.h"
#include "base/slice.h"
#include "base/timer.h"

struct io;

/* Identifies one operation in flight. A reference to a completed operation matches nothing, even
 * when its slot is in use again. */
struct io_ref {
    uint32_t slot;
    uint32_t generation; /* 0: no operation */
};

struct io_addr {
    struct sockaddr_storage sa;
    socklen_t sa_size;
};

/* Who is at the other end of an accepted stream. */
struct io_remote {
    struct io_addr addr; /* sa_size 0: unknown */
    bool is_own_address; /* of this machine: it is the one that was called, too */
    bool has_uid;        /* a process on this machine, on a unix socket */
    uint32_t uid;        /* of its user */
};

/* result >= 0, or -errno (-ECANCELED after io_cancel). */
typedef void io_done_fn(void *owner, int32_t result);

/* fd >= 0: a new connection, now the owner's. fd < 0: -errno, and accepting has ended. */
typedef void io_accept_fn(void *owner, int fd);

/* bytes.size > 0: received bytes, valid during the call only. Otherwise this is the last call:
 * result 0 means end of stream, a negative one is -errno. */
typedef void io_recv_fn(void *owner, struct slice bytes, int32_t result);

/* Jobs of different lanes do not wait for each other: a flush never waits behind long reads. */
enum io_lane {
    IO_LANE_BACKGROUND,
    IO_LANE_READ,      /* takes long */
    IO_LANE_CHUNK,     /* one of many pieces of a long read: some milliseconds */
    IO_LANE_COLD,      /* short, but waits for the disk: many at a time */
    IO_LANE_HANDSHAKE, /* handshakes: short, but they need a core */
    IO_LANE_REMOTE,    /* wait for a service elsewhere, perhaps for minutes */
    IO_LANE_PASSWORD,  /* each takes a core for tens of milliseconds */
    IO_LANE_COUNT
};

/* Work that blocks or takes long. `run` runs on another thread and touches only what the job owns,
 * or what is made for it; then `done` runs on the loop. The owner embeds the job and keeps it until
 * done. */
struct io_job {
    void (*run)(struct io_job *job);
    void (*done)(struct io_job *job);
    enum io_lane lane;
    bool is_first; /* passes those that wait in its lane and are not */
    struct list link;
};

enum io_open_flags {
    IO_OPEN_CREATE = 1, /* create the file when it is missing */
    IO_OPEN_DIRECT = 2, /* bypass the page cache where the file system can; buffers, offsets and
                         * sizes must be multiples of IO_ALIGN_BYTES */
    IO_OPEN_OWN = 4, /* the file is this descriptor's alone until it is closed. A killed process may
                      * have writes under way after all its descriptors are gone: the call returns
                      * when the last of them has ended (I6) */
};

enum io_write_flags {
    IO_WRITE_DURABLE = 1, /* completes when the data, and the metadata needed to find it, are on
                           * stable storage */
};

enum { IO_ALIGN_BYTES = 4096 };

enum io_direction { IO_SEND, IO_RECEIVE, IO_DIRECTION_COUNT };

/* The size of an accepted TCP socket's buffer in each direction, unless it is autotuned. */
enum { IO_SOCKET_BUFFER_BYTES = 64 * 1024 };

/* Kernel memory that a socket holds: unacknowledged output, and unread or out-of-order input. */
struct io_queued {
    uint32_t bytes[IO_DIRECTION_COUNT];
};

struct io_ops {
    /* Time. now_ms never goes back and is constant within a callback. wall_ms is Unix time and may
     * jump: use it only for people and logs. */
    uint64_t (*now_ms)(struct io *io);
    uint64_t (*now_us)(struct io *io); /* read anew at each call, for measuring */
    uint64_t (*cpu_us)(struct io *io); /* the calling thread's CPU time; costs a system call */
    uint64_t (*wall_ms)(struct io *io);
    uint64_t (*page_waits)(struct io *io); /* how often the calling thread has waited for a disk
                                            * because a page that it touched was not in memory */
    uint64_t (*random)(struct io *io); /* from the system, or from the seed of a simulated run */

    bool (*timer_set)(struct io *io, struct timer *t, uint64_t deadline_ms);
    void (*timer_cancel)(struct io *io, struct timer *t);
    void (*wake_at)(struct io *io, uint64_t deadline_ms);

    /* Streams. ret_ref may be NULL wherever it appears.
     *   listen: on a port or a unix socket.
     *   It returns the fd at once; ret_bound (or NULL) says which port 0 became. Descriptors
     *   are close-on-exec and TCP_NODELAY. Use them only through this table: they may be in
     *   blocking mode, or not be descriptors of the system at all.
     *   accept: continues after passing errors (no descriptors left, a client that gave up).
     *   connect: completes with the new fd, which then belongs to the owner.
     *   recv: continues until it is cancelled, the stream ends or an error occurs. Bytes that were
     *   taken off the stream before a cancel took effect are still delivered, then -ECANCELED.
     *   send: completes with the size when all bytes are out, or with an error. At most one at a
     *   time per fd, and at most INT32_MAX bytes, as in file_write.
     *   close: no operation may be in flight on fd. shutdown ends both directions at once. */
    int (*listen)(struct io *io, const struct io_addr *addr, struct io_addr *ret_bound);
    int (*accept)(struct io *io, int fd, io_accept_fn *fn, void *owner, struct io_ref *ret_ref);
    int (*connect)(struct io *io, const struct io_addr *addr, io_done_fn *fn, void *owner,
                   struct io_ref *ret_ref);
    int (*recv)(struct io *io, int fd, io_recv_fn *fn, void *owner, struct io_ref *ret_ref);
    int (*send)(struct io *io, int fd, struct slice bytes, io_done_fn *fn, void *owner,
                struct io_ref *ret_ref);
    void (*shutdown)(struct io *io, int fd);
    void (*close)(struct io *io, int fd);
    void (*remote)(struct io *io, int fd, struct io_remote *ret_remote);

    /* The kernel's buffers of a TCP stream. All three are NULL where there is no kernel.
     *   autotune: lets the buffers grow in these directions (bits, 1 << enum io_direction), and
     *   fixes the others at IO_SOCKET_BUFFER_BYTES. An accepted stream begins with none.
     *   discard: if anything is queued now, the close will reset the stream and free it. */
    void (*autotune)(struct io *io, int fd, unsigned directions);
    struct io_queued (*queued)(struct io *io, int fd);
    void (*discard)(struct io *io, int fd);

    /* Asynchronous file writes. A write completes with its full size or an error. */
    int (*file_write)(struct io *io, int fd, struct slice bytes, uint64_t offset,
                      enum io_write_flags flags, io_done_fn *fn, void *owner,
                      struct io_ref *ret_ref);
    int (*file_sync)(struct io *io, int fd, io_done_fn *fn, void *owner, struct io_ref *ret_ref);

    /* Blocking calls: only before the loop runs, or inside a job. dir_fd and names work as in
     * openat; a data directory is opened with AT_FDCWD and a path. file_read returns the number of
     * bytes, which is smaller than asked only at the end of the file. */
    int (*file_open)(struct io *io, int dir_fd, const char *name, enum io_open_flags flags);
    void (*file_close)(struct io *io, int fd);
    int64_t (*file_size)(struct io *io, int fd);
    int64_t (*file_read)(struct io *io, int fd, void *to, size_t size, uint64_t offset);
    int (*file_write_now)(struct io *io, int fd, struct slice bytes, uint64_t offset);
    int (*file_sync_now)(struct io *io, int fd);
    int (*file_rename)(struct io *io, int dir_fd, const char *from, const char *to);
    int (*file_remove)(struct io *io, int dir_fd, const char *name); /* or an empty directory */
    /* Locks the file, which is created when missing, for this process until its fd is closed or the
     * process ends. -EWOULDBLOCK: another process has it. */
    int (*file_lock)(struct io *io, int dir_fd, const char *name);
    int (*dir_open)(struct io *io, int dir_fd, const char *name, enum io_open_flags flags);
    int (*dir_sync)(struct io *io, int dir_fd);

    /* Jobs start in order, a few at a time. There is no cap: each owner embeds its own job. */
    void (*offload)(struct io *io, struct io_job *job);
    /* Only inside a job: its thread rests for this long. Simulated time does not pass. */
    void (*pause)(struct io *io, uint32_t us);

    /* The operation still completes, with -ECANCELED or with its result if that came first. */
    void (*cancel)(struct io *io, struct io_ref ref);
    /* Gives a receive or a send priority over those of other streams, so that its throughput does
     * not depend on how busy they are. Only for trusted streams. NULL where nothing is queued. */
    void (*prioritize)(struct io *io, struct io_ref ref);
};

/* The first member of each implementation. */
struct io {
    const struct io_ops *ops;
};

/* For implementations in which no page is ever missing. */
static inline uint64_t io_no_page_waits(struct io *io)
{
    (void)io;
    return 0;
}

/* For implementations whose streams have no addresses. */
static inline void io_unknown_remote(struct io *io, int fd, struct io_remote *ret_remote)
{
    (void)io, (void)fd;
    *ret_remote = (struct io_remote){ 0 };
}

static inline uint64_t io_now_ms(struct io *io)
{
    return io->ops->now_ms(io);
}

static inline bool io_timer_set(struct io *io, struct timer *t, uint64_t deadline_ms)
{
    return io->ops->timer_set(io, t, deadline_ms);
}

static inline void io_timer_cancel(struct io *io, struct timer *t)
{
    io->ops->timer_cancel(io, t);
}

/* Requests a turn of the loop no later than deadline_ms, for work that is done at the end of a
 * turn. The loop keeps only the earliest request, so a caller that is not due yet must repeat its
 * request in every turn. It cannot fail and needs no cancellation. UINT64_MAX requests nothing. */
static inline void io_wake_at(struct io *io, uint64_t deadline_ms)
{
    io->ops->wake_at(io, deadline_ms);
}

static inline void io_offload(struct io *io, struct io_job *job)
{
    io->ops->offload(io, job);
}

static inline void io_cancel(struct io *io, struct io_ref ref)
{
    io->ops->cancel(io, ref);
}

#endif
