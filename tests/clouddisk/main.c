/* clouddisk FILE: mounts a disk image over FILE that is held in memory, but is only as fast as a
 * cloud provider's network volume. tests/perf/cloud_disk.py puts a file system on it.
 *
 * Requests are served concurrently. Each passes two token buckets, one for operations and one for
 * bytes, and then takes a fixed latency. Adjacent requests that are queued together count as one
 * operation, up to OPERATION_BYTES_MAX.
 *
 * Each byte on stdin is a command: `l` limits the speed, and `u` lifts the limits, as at the start.
 * The response to any byte is a line with the operations and the bytes written so far. At the end
 * of its input, the program unmounts the image and exits. */
#define FUSE_USE_VERSION 34
#include <fuse3/fuse_lowlevel.h>
#include <inttypes.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/clock.h"

enum {
    NS_PER_S = 1000000000,
    OPERATIONS_PER_S = 3000,
    BYTES_PER_S = 125 << 20,
    OPERATION_BYTES_MAX = 256 << 10,
    BURST_NS = NS_PER_S / 10,
    READ_NS = 450000, /* FUSE and the loop device add about 0.2 ms to both */
    WRITE_NS = 800000,
    TIMER_SLACK_NS = 1000,
    QUEUE_SLOTS = 4096,
    ATTRIBUTES_VALID_S = 86400,
};

static const uint64_t image_bytes = (uint64_t)64 << 30;

struct request {
    fuse_req_t handle;
    uint64_t offset;
    size_t size;
    uint64_t due_ns;
};

struct queue {
    struct request slots[QUEUE_SLOTS];
    uint64_t head, tail;
    uint64_t latency_ns;
    uint64_t last_end, last_bytes; /* of the newest operation */
    uint64_t operations, bytes;
};

struct disk {
    char *image;
    struct queue reads, writes;
    bool is_limited;
    uint64_t operations_paid_ns, bytes_paid_ns; /* when each bucket is out of debt */
};

static void admit(struct disk *d, struct queue *q, struct request r)
{
    ASSERT(r.offset + r.size <= image_bytes);
    ASSERT(q->tail - q->head < QUEUE_SLOTS);
    bool merges = q->head != q->tail && r.offset == q->last_end &&
                  q->last_bytes + r.size <= OPERATION_BYTES_MAX;
    uint64_t operations = merges ? 0 : (r.size + OPERATION_BYTES_MAX - 1) / OPERATION_BYTES_MAX;
    q->last_bytes = merges ? q->last_bytes + r.size : r.size;
    q->last_end = r.offset + r.size;
    q->operations += operations;
    q->bytes += r.size;
    if (d->is_limited) {
        uint64_t now_ns = clock_now_ns();
        d->operations_paid_ns = MAX(d->operations_paid_ns, now_ns - BURST_NS) +
                                operations * NS_PER_S / OPERATIONS_PER_S;
        d->bytes_paid_ns =
            MAX(d->bytes_paid_ns, now_ns - BURST_NS) + r.size * NS_PER_S / BYTES_PER_S;
        r.due_ns = MAX(now_ns, MAX(d->operations_paid_ns, d->bytes_paid_ns)) + q->latency_ns;
    }
    q->slots[q->tail++ % QUEUE_SLOTS] = r;
}

/* Responds to the requests that are due, and returns when the next one is. */
static uint64_t complete(struct disk *d, struct queue *q)
{
    for (; q->head != q->tail; q->head++) {
        const struct request *r = &q->slots[q->head % QUEUE_SLOTS];
        if (r->due_ns > clock_now_ns())
            return r->due_ns;
        if (q == &d->writes)
            fuse_reply_write(r->handle, r->size);
        else
            fuse_reply_buf(r->handle, d->image + r->offset, r->size);
    }
    return UINT64_MAX;
}

static void on_init(void *owner, struct fuse_conn_info *connection)
{
    (void)owner;
    connection->want &= ~(unsigned)(FUSE_CAP_SPLICE_READ | FUSE_CAP_AUTO_INVAL_DATA);
    connection->max_background = QUEUE_SLOTS / 4;
    connection->congestion_threshold = QUEUE_SLOTS / 4;
}

static void on_getattr(fuse_req_t handle, fuse_ino_t inode, struct fuse_file_info *file)
{
    (void)file;
    struct stat attributes = {
        .st_ino = inode,
        .st_mode = S_IFREG | S_IRUSR | S_IWUSR,
        .st_nlink = 1,
        .st_size = (off_t)image_bytes,
    };
    fuse_reply_attr(handle, &attributes, ATTRIBUTES_VALID_S);
}

static void on_read(fuse_req_t handle, fuse_ino_t inode, size_t size, off_t offset,
                    struct fuse_file_info *file)
{
    (void)inode;
    (void)file;
    struct disk *d = fuse_req_userdata(handle);
    admit(d, &d->reads, (struct request){ handle, (uint64_t)offset, .size = size });
}

static void on_write(fuse_req_t handle, fuse_ino_t inode, const char *bytes, size_t size,
                     off_t offset, struct fuse_file_info *file)
{
    (void)inode;
    (void)file;
    struct disk *d = fuse_req_userdata(handle);
    admit(d, &d->writes, (struct request){ handle, (uint64_t)offset, .size = size });
    memcpy(d->image + offset, bytes, size);
}

/* Returns false at the end of the input. */
static bool run_command(struct disk *d)
{
    char command;
    if (read(STDIN_FILENO, &command, 1) != 1)
        return false;
    if (command == 'l' || command == 'u')
        d->is_limited = command == 'l';
    printf("%" PRIu64 " %" PRIu64 "\n", d->reads.operations + d->writes.operations,
           d->writes.bytes);
    return fflush(stdout) == 0;
}

static void serve(struct disk *d, struct fuse_session *session)
{
    struct fuse_buf buffer = { 0 };
    while (!fuse_session_exited(session)) {
        uint64_t read_ns = complete(d, &d->reads);
        uint64_t write_ns = complete(d, &d->writes);
        uint64_t now_ns = clock_now_ns();
        uint64_t wait_ns = MAX(now_ns, MIN(read_ns, write_ns)) - now_ns;
        struct timespec timeout = { .tv_nsec = (long)MIN(wait_ns, NS_PER_S - 1) };
        struct pollfd fds[] = { { fuse_session_fd(session), .events = POLLIN },
                                { STDIN_FILENO, .events = POLLIN } };
        if (ppoll(fds, 2, &timeout, NULL) <= 0)
            continue;
        if (fds[0].revents != 0 && fuse_session_receive_buf(session, &buffer) > 0)
            fuse_session_process_buf(session, &buffer);
        if (fds[1].revents != 0 && !run_command(d))
            break;
    }
    free(buffer.mem);
}

int main(int argc, char **argv)
{
    static const struct fuse_lowlevel_ops ops = {
        .init = on_init,
        .getattr = on_getattr,
        .read = on_read,
        .write = on_write,
    };
    static struct disk disk = { .reads.latency_ns = READ_NS, .writes.latency_ns = WRITE_NS };
    if (argc != 2) {
        fprintf(stderr, "usage: clouddisk FILE\n");
        return 2;
    }
    disk.image = mmap(NULL, image_bytes, PROT_READ | PROT_WRITE,
                      MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (disk.image == MAP_FAILED || prctl(PR_SET_TIMERSLACK, TIMER_SLACK_NS) != 0) {
        perror("clouddisk");
        return 1;
    }
    struct fuse_args arguments = FUSE_ARGS_INIT(1, argv);
    struct fuse_session *session = fuse_session_new(&arguments, &ops, sizeof ops, &disk);
    fuse_opt_free_args(&arguments);
    if (!session || fuse_session_mount(session, argv[1]) != 0)
        return 1;
    serve(&disk, session);
    fuse_session_unmount(session);
    fuse_session_destroy(session);
    return 0;
}
