#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "rpc/loop/ring.h"

/* A single thread submits requests and reaps completions, and the kernel runs completion work only
 * when that thread asks for it. The loop is therefore never interrupted, and submission needs no
 * locks. A bad request does not hold up later ones. */
enum {
    RING_FLAGS = IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN | IORING_SETUP_SUBMIT_ALL |
                 IORING_SETUP_CQSIZE,
};

static const struct {
    uint32_t flag;
    const char *name;
} features[] = {
    { IORING_FEAT_NODROP, "IORING_FEAT_NODROP" },
    { IORING_FEAT_SUBMIT_STABLE, "IORING_FEAT_SUBMIT_STABLE" },
    { IORING_FEAT_FAST_POLL, "IORING_FEAT_FAST_POLL" },
    { IORING_FEAT_EXT_ARG, "IORING_FEAT_EXT_ARG" },
    { IORING_FEAT_CQE_SKIP, "IORING_FEAT_CQE_SKIP" },
};

static const struct {
    int opcode;
    const char *name;
} opcodes[] = {
    { IORING_OP_CONNECT, "IORING_OP_CONNECT" },
    { IORING_OP_RECV, "IORING_OP_RECV" },
    { IORING_OP_SEND, "IORING_OP_SEND" },
    { IORING_OP_READ, "IORING_OP_READ" },
    { IORING_OP_WRITE, "IORING_OP_WRITE" },
    { IORING_OP_FSYNC, "IORING_OP_FSYNC" },
    { IORING_OP_POLL_ADD, "IORING_OP_POLL_ADD" },
    { IORING_OP_ASYNC_CANCEL, "IORING_OP_ASYNC_CANCEL" },
};

static uint32_t power_of_two_above(uint32_t n)
{
    uint32_t power = 1;
    while (power < n)
        power *= 2;
    return power;
}

static uint32_t sq_entries(const struct loop_options *options)
{
    uint32_t n = power_of_two_above(options->op_count_max);
    return n < LOOP_SQ_ENTRIES_MAX ? n : LOOP_SQ_ENTRIES_MAX;
}

uint32_t loop_ring_cq_entries(const struct loop_options *options)
{
    uint32_t n = power_of_two_above(options->op_count_max) * 2;
    return n < LOOP_CQ_ENTRIES_MAX ? n : LOOP_CQ_ENTRIES_MAX;
}

static enum loop_err setup_failed(int error, struct error *detail)
{
    const char *why = "";
    enum loop_err err = LOOP_E_SYSTEM;
    if (error == ENOSYS) {
        why = ": io_uring is missing from this kernel or blocked by a seccomp filter";
        err = LOOP_E_UNSUPPORTED;
    } else if (error == EPERM) {
        why = ": io_uring is disabled; see sysctl kernel.io_uring_disabled and the container's "
              "seccomp profile";
        err = LOOP_E_UNSUPPORTED;
    } else if (error == EINVAL) {
        why = ": IORING_SETUP_DEFER_TASKRUN needs Linux 6.1";
        err = LOOP_E_UNSUPPORTED;
    } else if (error == ENOMEM) {
        why = ": check the locked memory limit (ulimit -l)";
    }
    return FAIL(detail, err, "io_uring_setup: %s%s", strerror(error), why);
}

static enum loop_err ring_probe(struct loop *l, struct error *error)
{
    for (size_t i = 0; i < sizeof features / sizeof *features; i++) {
        if (!(l->ring->uring.features & features[i].flag))
            return FAIL(error, LOOP_E_UNSUPPORTED, "io_uring lacks %s", features[i].name);
    }
    struct io_uring_probe *probe = io_uring_get_probe_ring(&l->ring->uring);
    if (!probe)
        return FAIL(error, LOOP_E_UNSUPPORTED, "cannot probe io_uring for supported operations");
    enum loop_err err = LOOP_OK;
    for (size_t i = 0; err == LOOP_OK && i < sizeof opcodes / sizeof *opcodes; i++) {
        if (!io_uring_opcode_supported(probe, opcodes[i].opcode)) {
            error_set(error, "io_uring lacks %s", opcodes[i].name);
            err = LOOP_E_UNSUPPORTED;
        }
    }
    io_uring_free_probe(probe);
    return err;
}

static uint64_t ring_memory_bytes(const struct loop_options *options)
{
    return sizeof(struct loop_ring) + sq_entries(options) * sizeof(struct io_uring_sqe) +
           loop_ring_cq_entries(options) * sizeof(struct io_uring_cqe) +
           loop_buffers_memory_bytes(options) + options->recv_buffer_bytes;
}

/* The kernel runs syncs and some writes on threads that count against the limit on processes, and
 * cancels a request if it cannot start any. It keeps the last one, so we make it start that before
 * our own pools can use up the limit. */
static enum loop_err kernel_worker_start(struct io_uring *uring, struct error *error)
{
    struct io_uring_sqe *sqe = io_uring_get_sqe(uring);
    struct io_uring_cqe *cqe = NULL;
    io_uring_prep_nop(sqe);
    io_uring_sqe_set_flags(sqe, IOSQE_ASYNC);
    int rc = io_uring_submit(uring);
    while (rc > 0 || rc == -EINTR)
        rc = io_uring_wait_cqe(uring, &cqe);
    if (rc == 0 && cqe) {
        rc = cqe->res;
        io_uring_cqe_seen(uring, cqe);
    }
    return rc == 0
               ? LOOP_OK
               : FAIL(error, LOOP_E_SYSTEM, "io_uring cannot start a thread: %s", strerror(-rc));
}

static enum loop_err ring_open(struct loop *l, struct error *error)
{
    struct loop_ring *r = l->ring = calloc(1, sizeof *r);
    if (!r || !(r->spare_buffer = malloc(l->options.recv_buffer_bytes)))
        return LOOP_E_NOMEM;
    struct io_uring_params params = {
        .flags = RING_FLAGS,
        .cq_entries = loop_ring_cq_entries(&l->options),
    };
    int rc = io_uring_queue_init_params(sq_entries(&l->options), &r->uring, &params);
    if (rc < 0)
        return setup_failed(-rc, error);
    r->is_open = true;
    enum loop_err err = ring_probe(l, error);
    if (err != LOOP_OK)
        return err;
    IGNORE(io_uring_register_ring_fd(&r->uring) < 0, "it only saves a lookup per io_uring_enter");
    rc = loop_buffers_open(l);
    if (rc < 0) {
        error_set(error, "provided buffer ring: %s", strerror(-rc));
        return rc == -EINVAL ? LOOP_E_UNSUPPORTED : LOOP_E_SYSTEM;
    }
    return kernel_worker_start(&r->uring, error);
}

static void ring_close(struct loop *l)
{
    struct loop_ring *r = l->ring;
    if (!r)
        return;
    if (r->is_open)
        io_uring_queue_exit(&r->uring);
    loop_buffers_close(r);
    free(r->spare_buffer);
    free(r);
    l->ring = NULL;
}

/* ---- requests ---- */

/* The user data of cancellations and already handled entries. No op has generation 0. */
enum { USER_DATA_NONE = 0 };

static uint64_t op_user_data(const struct loop *l, const struct loop_op *op)
{
    struct io_ref ref = loop_op_ref(l, op);
    return (uint64_t)ref.generation << 32 | ref.slot;
}

struct io_uring_sqe *loop_ring_sqe(struct loop *l)
{
    struct io_uring *uring = &l->ring->uring;
    struct io_uring_sqe *sqe = io_uring_get_sqe(uring);
    if (sqe)
        return sqe;
    l->counters.submissions_full++;
    IGNORE(io_uring_submit(uring), "on failure the requests stay queued and we return NULL");
    return io_uring_get_sqe(uring);
}

static bool ring_arm(struct loop *l, struct loop_op *op)
{
    struct io_uring_sqe *sqe = loop_ring_sqe(l);
    if (!sqe)
        return false;
    loop_ring_prepare(l, op, sqe);
    io_uring_sqe_set_data64(sqe, op_user_data(l, op));
    return true;
}

static bool ring_cancel(struct loop *l, struct loop_op *op)
{
    struct io_uring_sqe *sqe = loop_ring_sqe(l);
    if (!sqe)
        return false;
    io_uring_prep_cancel64(sqe, op_user_data(l, op), 0);
    io_uring_sqe_set_flags(sqe, IOSQE_CQE_SKIP_SUCCESS);
    io_uring_sqe_set_data64(sqe, USER_DATA_NONE);
    return true;
}

/* ---- completions ---- */

/* Since Linux 6.13, one system call posts only about 20 deferred completions. A turn can cause many
 * more, and the rest would pile up in the kernel ahead of messages from members. */
static void ring_collect(struct io_uring *uring)
{
    enum { BUSY_COUNT = 4, CALLS_MAX = 128 };
    uint32_t count = io_uring_cq_ready(uring);
    for (int i = 0; i < CALLS_MAX && count >= BUSY_COUNT; i++) {
        if (io_uring_get_events(uring) < 0 || io_uring_cq_ready(uring) == count)
            return;
        count = io_uring_cq_ready(uring);
    }
}

/* Submits the queued requests and waits for a completion or a timer. */
static enum loop_err ring_wait(struct loop *l, uint64_t wait_us)
{
    struct __kernel_timespec ts = {
        .tv_sec = (int64_t)(wait_us / 1000000),
        .tv_nsec = (int64_t)(wait_us % 1000000) * 1000,
    };
    struct io_uring *uring = &l->ring->uring;
    struct io_uring_cqe *cqe;
    /* If completions are left over from the last turn, the waiting call would return without asking
     * the kernel for new ones, such as those from members. */
    int rc = io_uring_cq_ready(uring) > 0
                 ? io_uring_submit_and_get_events(uring)
                 : io_uring_submit_and_wait_timeout(uring, &cqe, 1,
                                                    wait_us == UINT64_MAX ? NULL : &ts, NULL);
    ring_collect(uring);
    /* EAGAIN and EBUSY mean that completions must be reaped before the kernel accepts more. */
    bool is_ok = rc >= 0 || rc == -ETIME || loop_is_transient(rc) || rc == -EBUSY;
    return is_ok ? LOOP_OK : LOOP_E_SYSTEM;
}

/* When buffers are scarce, a stream gets one at a time until it is drained. Otherwise the busiest
 * streams would take all the buffers every time and starve the quiet ones. */
static void recv_report(struct loop *l, struct loop_op *op, const struct loop_result *result)
{
    if (result->value > 0 && (uint32_t)result->value < l->options.recv_buffer_bytes)
        op->is_single_shot = false;
    op->is_single_shot &= !loop_has_priority(l, op);
    loop_op_on_result(l, op, result);
}

/* All buffers are held by undelivered completions. A stream that simply retried could lose to the
 * same streams every time, so read it directly: once, or until drained if it has priority. The
 * kernel has no request for it, so no bytes can be reordered. */
static void recv_without_buffer(struct loop *l, struct loop_op *op)
{
    uint8_t *buffer = l->ring->spare_buffer;
    struct loop_result result = { .bytes = buffer };
    l->counters.recv_without_buffer++;
    op->is_single_shot = true;
    do {
        result.value = -ECANCELED;
        if (!op->cancelled) {
            ssize_t size = recv(op->fd, buffer, l->options.recv_buffer_bytes, MSG_DONTWAIT);
            result.value = size < 0 ? -errno : (int32_t)size;
        }
        recv_report(l, op, &result);
    } while (result.value == (int32_t)l->options.recv_buffer_bytes && loop_has_priority(l, op) &&
             !loop_phase_expired(l));
}

static struct loop_op *op_of(struct loop *l, const struct io_uring_cqe *cqe)
{
    return loop_op_find(l, (struct io_ref){ .slot = (uint32_t)cqe->user_data,
                                            .generation = (uint32_t)(cqe->user_data >> 32) });
}

void loop_ring_on_cqe(struct loop *l, const struct io_uring_cqe *cqe)
{
    struct loop_op *op = op_of(l, cqe);
    struct loop_result result = {
        .value = cqe->res,
        .more = cqe->flags & IORING_CQE_F_MORE,
        .bytes = loop_buffers_find(l->ring, cqe->flags),
    };
    if (!op)
        l->counters.completions_late++;
    else if (op->kind != LOOP_OP_RECV)
        loop_op_on_result(l, op, &result);
    else if (result.value == -ENOBUFS && !result.more)
        recv_without_buffer(l, op);
    else
        recv_report(l, op, &result);
    loop_buffers_return(l->ring, cqe->flags);
}

/* Entries are handled in place and blanked; ring_complete consumes them later.
 * io_uring_cq_ready loads the tail with acquire, which pairs with the kernel's release. The kernel
 * reuses an entry only after io_uring_cq_advance has stored the head with release. */
static void ring_complete_priority(struct loop *l)
{
    struct io_uring *uring = &l->ring->uring;
    for (uint32_t i = 0; i < io_uring_cq_ready(uring); i++) {
        struct io_uring_cqe *entry = &uring->cq.cqes[(*uring->cq.khead + i) & uring->cq.ring_mask];
        struct loop_op *op = op_of(l, entry);
        if (!op || !loop_has_priority(l, op))
            continue;
        struct io_uring_cqe cqe = *entry;
        bool is_send = op->kind == LOOP_OP_SEND;
        uint32_t unsubmitted = io_uring_sq_ready(uring);
        entry->user_data = USER_DATA_NONE;
        loop_ring_on_cqe(l, &cqe);
        if (loop_phase_expired(l))
            break;
        if (is_send && io_uring_sq_ready(uring) > unsubmitted)
            IGNORE(io_uring_submit(uring), "on failure the requests stay queued");
    }
}

/* Each entry is consumed before its callback runs, since the callback may submit requests that need
 * the space. */
static void ring_complete(struct loop *l)
{
    struct io_uring *uring = &l->ring->uring;
    for (uint32_t left = io_uring_cq_ready(uring); left > 0; left--) {
        struct io_uring_cqe *next;
        if (io_uring_peek_cqe(uring, &next) != 0)
            break;
        struct io_uring_cqe cqe = *next;
        io_uring_cq_advance(uring, 1);
        l->counters.completions++;
        if (cqe.user_data == USER_DATA_NONE)
            continue;
        loop_ring_on_cqe(l, &cqe);
        if (loop_phase_expired(l))
            break;
    }
}

static void ring_forget(struct loop *l, int fd)
{
    (void)l;
    (void)fd;
}

/* Sockets stay in blocking mode: with O_NONBLOCK, io_uring would return EAGAIN instead of
 * waiting. */
const struct loop_engine loop_ring_engine = {
    .name = "io_uring",
    .open = ring_open,
    .close = ring_close,
    .memory_bytes = ring_memory_bytes,
    .arm = ring_arm,
    .cancel = ring_cancel,
    .wait = ring_wait,
    .complete_priority = ring_complete_priority,
    .complete = ring_complete,
    .forget = ring_forget,
    .socket_flags = 0,
    .disk_threads = 0,
};
