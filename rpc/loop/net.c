#include <linux/sock_diag.h>
#include <netinet/tcp.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/assert.h"
#include "rpc/loop/internal.h"
#include "rpc/loop/keepalive.h"

#ifndef SO_BUF_LOCK /* musl takes no constants from the kernel's headers */
#define SO_BUF_LOCK 72
#endif

static size_t addr_bytes_min(int family)
{
    if (family == AF_INET)
        return sizeof(struct sockaddr_in);
    return family == AF_INET6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_un);
}

static struct io_addr addr_from(const void *sa, socklen_t size)
{
    struct io_addr addr = { .sa_size = size };
    memcpy(&addr.sa, sa, size);
    return addr;
}

static bool option_set(int fd, int level, int name, int value)
{
    return setsockopt(fd, level, name, &value, sizeof value) == 0;
}

/* An accepted socket inherits these from its listener. */
static bool options_set(int fd)
{
    return option_set(fd, IPPROTO_TCP, TCP_NODELAY, 1) &&
           option_set(fd, IPPROTO_TCP, TCP_KEEPIDLE, KEEPALIVE_IDLE_S) &&
           option_set(fd, IPPROTO_TCP, TCP_KEEPINTVL, KEEPALIVE_INTERVAL_S) &&
           option_set(fd, IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_PROBES) &&
           option_set(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
}

/* ---- socket buffers ---- */

enum { FIXED_BUFFER_BYTES = 64 * 1024 };
enum { SEND_BUFFER = 1, RECEIVE_BUFFER = 2 }; /* the bits of SO_BUF_LOCK */

static bool buffers_lock(int fd, unsigned directions)
{
    return setsockopt(fd, SOL_SOCKET, SO_BUF_LOCK, &directions, sizeof directions) == 0;
}

/* Before Linux 5.14, setting a size disables autotuning permanently, so no size is set there. */
static void buffers_fix(int fd)
{
    int size = FIXED_BUFFER_BYTES / 2; /* the kernel doubles it */
    if (!buffers_lock(fd, SEND_BUFFER | RECEIVE_BUFFER))
        return;
    IGNORE(setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &size, sizeof size) < 0, "it is locked");
    IGNORE(setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &size, sizeof size) < 0, "it is locked");
}

void loop_autotune(struct io *io, int fd)
{
    (void)io;
    IGNORE(buffers_lock(fd, 0), "the buffers were then never fixed");
}

/* Unlike SIOCOUTQ and SIOCINQ, this includes out-of-order data, and is zero after a reset. */
static uint32_t memory_bytes(int fd, size_t field)
{
    uint32_t info[SK_MEMINFO_VARS] = { 0 };
    socklen_t size = sizeof info;
    IGNORE(getsockopt(fd, SOL_SOCKET, SO_MEMINFO, info, &size) < 0,
           "the size is then reported as zero");
    return info[field];
}

uint32_t loop_unacknowledged_bytes(struct io *io, int fd)
{
    (void)io;
    return memory_bytes(fd, SK_MEMINFO_WMEM_QUEUED);
}

void loop_discard(struct io *io, int fd)
{
    struct linger reset = { .l_onoff = 1 };
    if (loop_unacknowledged_bytes(io, fd) > 0 || memory_bytes(fd, SK_MEMINFO_RMEM_ALLOC) > 0)
        IGNORE(setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset) < 0, "cannot fail");
}

/* Connections in the backlog inherit these settings. The receive buffer is locked only after the
 * accept, because locking it during the handshake would cap the window scale permanently. A fixed
 * buffer must hold several segments: with loopback's 64 KiB, the sender would stall on its persist
 * timer. */
static void listener_buffers_set(int fd)
{
    int segment_bytes = FIXED_BUFFER_BYTES / 6; /* more than a jumbo frame */
    buffers_fix(fd);
    if (buffers_lock(fd, SEND_BUFFER))
        IGNORE(setsockopt(fd, IPPROTO_TCP, TCP_MAXSEG, &segment_bytes, sizeof segment_bytes) < 0,
               "only costs throughput");
}

/* ---- listen ---- */

static int socket_open(const struct io_addr *addr, int flags)
{
    int family = addr->sa.ss_family;
    bool is_known = family == AF_INET || family == AF_INET6 || family == AF_UNIX;
    if (!is_known || addr->sa_size < addr_bytes_min(family))
        return -EAFNOSUPPORT;
    int fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC | flags, 0);
    if (fd < 0)
        return -errno;
    if (family != AF_UNIX && !options_set(fd)) {
        int err = -errno;
        close(fd);
        return err;
    }
    return fd;
}

/* Removes a socket file left by a dead process, which would make bind fail. A socket that still has
 * a listener is left alone. */
static void unix_remove_stale(const struct io_addr *addr)
{
    struct sockaddr_un local;
    struct stat st;
    memcpy(&local, &addr->sa, sizeof local);
    if (lstat(local.sun_path, &st) != 0 || !S_ISSOCK(st.st_mode))
        return;
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return;
    bool is_stale = connect(fd, (const struct sockaddr *)&addr->sa, addr->sa_size) != 0 &&
                    errno == ECONNREFUSED;
    close(fd);
    if (is_stale)
        IGNORE(unlink(local.sun_path) != 0, "bind reports the error");
}

static int socket_listen(int fd, const struct io_addr *addr, struct io_addr *ret_bound)
{
    int on = 1;
    int off = 0;
    if (addr->sa.ss_family == AF_UNIX)
        unix_remove_stale(addr);
    if (addr->sa.ss_family == AF_INET6 &&
        setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off) < 0)
        return -errno;
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) < 0 ||
        bind(fd, (const struct sockaddr *)&addr->sa, addr->sa_size) < 0 ||
        listen(fd, SOMAXCONN) < 0)
        return -errno;
    if (!ret_bound)
        return 0;
    struct io_addr bound = { .sa_size = sizeof bound.sa };
    if (getsockname(fd, (struct sockaddr *)&bound.sa, &bound.sa_size) < 0)
        return -errno;
    *ret_bound = bound;
    return 0;
}

/* Accepted sockets inherit the listener's options, but not O_NONBLOCK. */
static int listener_open(const struct io_addr *addr, struct io_addr *ret_bound)
{
    int fd = socket_open(addr, SOCK_NONBLOCK);
    if (fd < 0)
        return fd;
    if (addr->sa.ss_family != AF_UNIX)
        listener_buffers_set(fd);
    int err = socket_listen(fd, addr, ret_bound);
    if (err < 0) {
        close(fd);
        return err;
    }
    return fd;
}

/* As in Go, 0.0.0.0 and :: both mean every address of every family that the kernel supports. */
int loop_listen(struct io *io, const struct io_addr *addr, struct io_addr *ret_bound)
{
    (void)io;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
    memcpy(&v4, &addr->sa, sizeof v4);
    memcpy(&v6, &addr->sa, sizeof v6);
    if (addr->sa.ss_family == AF_INET && v4.sin_addr.s_addr == INADDR_ANY)
        v6 = (struct sockaddr_in6){ .sin6_family = AF_INET6, .sin6_port = v4.sin_port };
    else if (addr->sa.ss_family == AF_INET6 && IN6_IS_ADDR_UNSPECIFIED(&v6.sin6_addr))
        v4 = (struct sockaddr_in){ .sin_family = AF_INET, .sin_port = v6.sin6_port };
    else
        return listener_open(addr, ret_bound);
    struct io_addr any = addr_from(&v6, sizeof v6);
    int fd = listener_open(&any, ret_bound);
    any = addr_from(&v4, sizeof v4);
    return fd == -EAFNOSUPPORT ? listener_open(&any, ret_bound) : fd;
}

/* ---- accept ---- */

int loop_accept(struct io *io, int fd, io_accept_fn *fn, void *owner, struct io_ref *ret_ref)
{
    struct loop *l = loop_of(io);
    struct loop_op *op;
    int err = loop_op_alloc(l, LOOP_OP_ACCEPT, fd, owner, &op);
    if (err < 0)
        return err;
    op->fn.accept = fn;
    return loop_op_begin(l, op, ret_ref);
}

/* Returns whether the error means that the listening socket itself is unusable. Other errors are
 * temporary (out of descriptors or memory) or affect only one departed client. */
static bool accept_is_fatal(int32_t result)
{
    return result == -EBADF || result == -EINVAL || result == -ENOTSOCK || result == -EOPNOTSUPP ||
           result == -EFAULT;
}

static void accept_on_backoff_end(void *owner)
{
    struct loop_op *op = owner;
    loop_op_requeue(op->body.backoff.loop, op);
}

static void accept_back_off(struct loop *l, struct loop_op *op)
{
    struct loop_backoff *backoff = &op->body.backoff;
    backoff->loop = l;
    timer_init(&backoff->timer, accept_on_backoff_end, op);
    timer_heap_set(&l->backoffs, &backoff->timer, l->now_ms + LOOP_ACCEPT_BACKOFF_MS);
    op->state = LOOP_OP_BACKOFF;
    l->counters.accept_pauses++;
}

/* The owner admits or closes each connection before the next is accepted, so no descriptor ever
 * escapes the owner's limit. Returns 0 or -errno. */
static int32_t accept_batch(struct loop *l, struct loop_op *op)
{
    for (unsigned i = 0; i < LOOP_ACCEPTS_PER_TURN && !op->cancelled; i++) {
        struct loop_accepted a = { .from.sa_size = sizeof a.from.sa };
        a.fd = accept4(op->fd, (struct sockaddr *)&a.from.sa, &a.from.sa_size,
                       SOCK_CLOEXEC | l->engine->socket_flags);
        if (a.fd < 0)
            return -errno;
        if (a.from.sa.ss_family != AF_UNIX)
            buffers_fix(a.fd);
        l->accepted = &a;
        op->fn.accept(op->owner, a.fd);
        l->accepted = NULL;
    }
    return 0;
}

void loop_accept_on_result(struct loop *l, struct loop_op *op, int32_t result)
{
    loop_op_requeue(l, op); /* before the callbacks, which may cancel it */
    if (result >= 0)
        result = accept_batch(l, op);
    if (op->cancelled || result == 0 || loop_is_transient(result) || result == -ECONNABORTED)
        return;
    list_remove(&op->link);
    if (accept_is_fatal(result))
        loop_op_finish(l, op, result);
    else
        accept_back_off(l, op);
}

/* ---- connect ---- */

int loop_connect(struct io *io, const struct io_addr *addr, io_done_fn *fn, void *owner,
                 struct io_ref *ret_ref)
{
    struct loop *l = loop_of(io);
    int fd = socket_open(addr, l->engine->socket_flags);
    if (fd < 0)
        return fd;
    struct loop_op *op;
    int err = loop_op_alloc(l, LOOP_OP_CONNECT, fd, owner, &op);
    if (err == 0) {
        op->fn.done = fn;
        memcpy(&op->body.peer, &addr->sa, sizeof op->body.peer);
        err = loop_op_begin(l, op, ret_ref);
    }
    if (err < 0)
        close(fd);
    return err;
}

/* ---- receive ---- */

int loop_recv(struct io *io, int fd, io_recv_fn *fn, void *owner, struct io_ref *ret_ref)
{
    struct loop *l = loop_of(io);
    struct loop_op *op;
    int err = loop_op_alloc(l, LOOP_OP_RECV, fd, owner, &op);
    if (err < 0)
        return err;
    op->fn.recv = fn;
    return loop_op_begin(l, op, ret_ref);
}

void loop_recv_on_result(struct loop *l, struct loop_op *op, const struct loop_result *result)
{
    if (result->value > 0) {
        /* The kernel may end a multishot request after any number of receives. Requeue the op
         * before the callback, so that a cancel from there finds it waiting. Bytes that the kernel
         * consumed before a cancel are still delivered, since they cannot be read again. */
        if (!result->more)
            loop_op_requeue(l, op);
        op->fn.recv(op->owner, slice_of(result->bytes, (size_t)result->value), result->value);
        return;
    }
    if (result->more)
        return;
    if (loop_is_transient(result->value))
        loop_op_requeue(l, op);
    else
        loop_op_finish(l, op, result->value);
}

/* ---- send, and result handling shared with file writes ---- */

int loop_send(struct io *io, int fd, struct slice bytes, io_done_fn *fn, void *owner,
              struct io_ref *ret_ref)
{
    struct loop *l = loop_of(io);
    if (bytes.size > INT32_MAX)
        return -EINVAL;
    struct loop_op *op;
    int err = loop_op_alloc(l, LOOP_OP_SEND, fd, owner, &op);
    if (err < 0)
        return err;
    op->fn.done = fn;
    op->body.transfer = (struct loop_transfer){ .data = bytes.data, .size = (uint32_t)bytes.size };
    return loop_op_begin(l, op, ret_ref);
}

void loop_transfer_on_result(struct loop *l, struct loop_op *op, int32_t result)
{
    struct loop_transfer *t = &op->body.transfer;
    if (loop_is_transient(result)) {
        loop_op_requeue(l, op);
        return;
    }
    if (result < 0) {
        loop_op_finish(l, op, result);
        return;
    }
    ASSERT((uint32_t)result <= t->size - t->done_bytes);
    t->done_bytes += (uint32_t)result;
    if (t->done_bytes == t->size) {
        loop_op_finish(l, op, (int32_t)t->size);
    } else if (result == 0) {
        loop_op_finish(l, op, -EIO); /* no progress, and no error to report */
    } else {
        l->counters.transfers_short++;
        loop_op_requeue(l, op);
    }
}

/* ---- remote address ---- */

static bool is_same_host(const struct io_addr *a, const struct io_addr *b)
{
    struct sockaddr_in a4, b4;
    struct sockaddr_in6 a6, b6;
    memcpy(&a4, &a->sa, sizeof a4);
    memcpy(&b4, &b->sa, sizeof b4);
    memcpy(&a6, &a->sa, sizeof a6);
    memcpy(&b6, &b->sa, sizeof b6);
    if (a->sa.ss_family != b->sa.ss_family)
        return false;
    if (a->sa.ss_family == AF_INET)
        return a4.sin_addr.s_addr == b4.sin_addr.s_addr;
    return a->sa.ss_family == AF_INET6 && IN6_ARE_ADDR_EQUAL(&a6.sin6_addr, &b6.sin6_addr);
}

/* An IPv4 client has the same address whether or not the listener also accepts IPv6. */
static struct io_addr unmapped(const struct io_addr *addr)
{
    struct sockaddr_in6 v6;
    memcpy(&v6, &addr->sa, sizeof v6);
    if (addr->sa_size == 0 || v6.sin6_family != AF_INET6 || !IN6_IS_ADDR_V4MAPPED(&v6.sin6_addr))
        return *addr;
    struct sockaddr_in v4 = { .sin_family = AF_INET, .sin_port = v6.sin6_port };
    memcpy(&v4.sin_addr, v6.sin6_addr.s6_addr + 12, sizeof v4.sin_addr);
    return addr_from(&v4, sizeof v4);
}

void loop_remote(struct io *io, int fd, struct io_remote *ret_remote)
{
    struct io_remote remote = { .addr.sa_size = sizeof remote.addr.sa };
    struct ucred process;
    socklen_t size = sizeof process;
    const struct loop_accepted *accepted = loop_of(io)->accepted;
    /* getpeername fails once the client has reset the connection, which it can do at any time. */
    if (accepted && accepted->fd == fd)
        remote.addr = accepted->from;
    else if (getpeername(fd, (struct sockaddr *)&remote.addr.sa, &remote.addr.sa_size) < 0)
        remote.addr.sa_size = 0;
    if (remote.addr.sa_size > 0 && remote.addr.sa.ss_family == AF_UNIX &&
        getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &process, &size) == 0) {
        remote.has_uid = true;
        remote.uid = process.uid;
    }
    struct io_addr own = { .sa_size = sizeof own.sa };
    remote.is_own_address = remote.addr.sa_size > 0 &&
                            getsockname(fd, (struct sockaddr *)&own.sa, &own.sa_size) == 0 &&
                            is_same_host(&remote.addr, &own);
    remote.addr = unmapped(&remote.addr);
    *ret_remote = remote;
}

/* ---- closing ---- */

void loop_shutdown(struct io *io, int fd)
{
    (void)io;
    IGNORE(shutdown(fd, SHUT_RDWR) < 0, "the peer may already have disconnected");
}

void loop_close_stream(struct io *io, int fd)
{
    struct loop *l = loop_of(io);
    l->engine->forget(l, fd);
    IGNORE(close(fd) < 0, "Linux releases the descriptor even on error");
}
