#include "tests/fuzz/whole.h"

#include <errno.h>
#include <ftw.h>
#include <netdb.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/log.h"
#include "rpc/wire/addr.h"
#include "tests/support/fake_io.h"
#include "tests/support/store_rig.h"

enum {
    PEER_PORT = 2380,
    OTHER_PORT = 2,
    SIDE_NUMBERS = 1 << 16, /* each side has a range of descriptors and of operations' slots */
    QUIET_TURNS = 3,
    TURNS_MAX = 1000,
    TICK_MS = 100,
};

struct listener {
    io_accept_fn *fn;
    void *owner;
    enum whole_side side;
};

static struct whole {
    struct fake_io *io;
    const struct io_ops *file_ops;
    struct io_ops ops;
    struct fake_net nets[WHOLE_SIDES];
    struct listener listeners[WHOLE_SIDES];
    struct store_rig place;
    struct options flags;
    struct daemon *daemon;
    bool is_dialling;
    bool may_stop;
    bool has_stopped;
} whole;

/* ---- what would leave the process, or take hours (FUZZ_WRAP in the Makefile) ---- */

__typeof__(getaddrinfo) __real_getaddrinfo, __wrap_getaddrinfo;
char *__real_crypt_rn(const char *password, const char *setting, void *data, int size);
__typeof__(__real_crypt_rn) __wrap_crypt_rn;

int __wrap_getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
                       struct addrinfo **ret_found)
{
    struct addrinfo numeric = *hints;
    numeric.ai_flags |= AI_NUMERICHOST;
    return __real_getaddrinfo(host, port, &numeric, ret_found);
}

char *__wrap_crypt_rn(const char *password, const char *setting, void *data, int size)
{
    return strncmp(setting, "$2y$04", 6) == 0 ? __real_crypt_rn(password, setting, data, size)
                                              : NULL;
}

/* ---- the streams of three fake_nets in one fake_io ---- */

static int number_on(enum whole_side side, int number)
{
    return number < 0 ? number : ((int)side + 1) * SIDE_NUMBERS + number;
}

static enum whole_side side_of(int number)
{
    return (enum whole_side)(number / SIDE_NUMBERS - 1);
}

static struct io *net_of(int number)
{
    return &whole.nets[side_of(number)].io;
}

static int begun(int err, int fd, const struct io_ref *ref, struct io_ref *ret_ref)
{
    if (err == 0 && ret_ref)
        *ret_ref = (struct io_ref){ (uint32_t)number_on(side_of(fd), (int)ref->slot), 1 };
    return err;
}

static int net_listen(struct io *io, const struct io_addr *addr, struct io_addr *ret_bound)
{
    enum whole_side side = addr_port(addr) == PEER_PORT ? WHOLE_PEERS : WHOLE_CLIENTS;
    io = &whole.nets[side].io;
    return number_on(side, io->ops->listen(io, addr, ret_bound));
}

static void on_accepted(void *owner, int fd)
{
    const struct listener *l = owner;
    l->fn(l->owner, number_on(l->side, fd));
}

static int net_accept(struct io *io, int fd, io_accept_fn *fn, void *owner, struct io_ref *ret_ref)
{
    struct io_ref ref;
    struct listener *l = &whole.listeners[side_of(fd)];
    *l = (struct listener){ fn, owner, side_of(fd) };
    io = net_of(fd);
    return begun(io->ops->accept(io, fd % SIDE_NUMBERS, on_accepted, l, &ref), fd, &ref, ret_ref);
}

/* The connection is there in the next turn, even if it is cancelled. */
static int net_connect(struct io *io, const struct io_addr *addr, io_done_fn *fn, void *owner,
                       struct io_ref *ret_ref)
{
    if (addr_port(addr) != OTHER_PORT || whole.is_dialling ||
        whole.nets[WHOLE_DIALLED].streams[FAKE_NET_STREAMS - 1].open)
        return -ECONNREFUSED;
    whole.is_dialling = true;
    *ret_ref = (struct io_ref){ 0 };
    return net_accept(io, number_on(WHOLE_DIALLED, 0), fn, owner, NULL);
}

static int net_recv(struct io *io, int fd, io_recv_fn *fn, void *owner, struct io_ref *ret_ref)
{
    struct io_ref ref;
    io = net_of(fd);
    return begun(io->ops->recv(io, fd % SIDE_NUMBERS, fn, owner, &ref), fd, &ref, ret_ref);
}

static int net_send(struct io *io, int fd, struct slice bytes, io_done_fn *fn, void *owner,
                    struct io_ref *ret_ref)
{
    struct io_ref ref;
    io = net_of(fd);
    return begun(io->ops->send(io, fd % SIDE_NUMBERS, bytes, fn, owner, &ref), fd, &ref, ret_ref);
}

static void net_shutdown(struct io *io, int fd)
{
    io = net_of(fd);
    io->ops->shutdown(io, fd % SIDE_NUMBERS);
}

static void net_close(struct io *io, int fd)
{
    io = net_of(fd);
    io->ops->close(io, fd % SIDE_NUMBERS);
}

static void any_cancel(struct io *io, struct io_ref ref)
{
    if (ref.slot < SIDE_NUMBERS)
        whole.file_ops->cancel(io, ref);
    else
        io_cancel(net_of((int)ref.slot), (struct io_ref){ ref.slot % SIDE_NUMBERS, 1 });
}

static struct io *io_make(void)
{
    whole.io = fake_io_new(1);
    struct io *io = fake_io_io(whole.io);
    for (int side = 0; side < WHOLE_SIDES; side++)
        fake_net_init(&whole.nets[side]);
    whole.file_ops = io->ops;
    whole.ops = *io->ops;
    whole.ops.listen = net_listen;
    whole.ops.accept = net_accept;
    whole.ops.connect = net_connect;
    whole.ops.recv = net_recv;
    whole.ops.send = net_send;
    whole.ops.shutdown = net_shutdown;
    whole.ops.close = net_close;
    whole.ops.remote = io_unknown_remote;
    whole.ops.cancel = any_cancel;
    io->ops = &whole.ops;
    return io;
}

/* ---- driving it ---- */

struct node *whole_node(void)
{
    return daemon_node(whole.daemon);
}

struct fake_net *whole_net(enum whole_side side)
{
    return &whole.nets[side];
}

void whole_allow_stop(void)
{
    whole.may_stop = true;
}

bool whole_has_stopped(void)
{
    return whole.has_stopped;
}

bool whole_is_connected(enum whole_side side, int fd)
{
    return fd >= 0 && whole.nets[side].streams[fd].open && !whole.nets[side].streams[fd].shut;
}

void whole_send(enum whole_side side, int fd, struct slice bytes)
{
    if (fd >= 0 && bytes.size > 0)
        IGNORE(!fake_net_bytes(&whole.nets[side], fd, bytes), "it may be closed");
}

void whole_hang_up(enum whole_side side, int fd)
{
    if (fd >= 0)
        fake_net_end(&whole.nets[side], fd);
}

void whole_turn(void)
{
    if (whole.daemon)
        daemon_turn_end(whole.daemon);
    if (whole.is_dialling) {
        whole.is_dialling = false;
        IGNORE(fake_net_connect(&whole.nets[WHOLE_DIALLED]) < 0, "it may be closed at once");
    }
    for (int side = 0; side < WHOLE_SIDES; side++)
        fake_net_turn(&whole.nets[side]);
    IGNORE(!fake_io_step(whole.io), "nothing may wait");
    fake_io_advance(whole.io, 0);
}

void whole_settle(void)
{
    for (int i = 0, quiet = 0; i < TURNS_MAX && quiet < QUIET_TURNS; i++) {
        whole_turn();
        quiet = fake_io_waiting(whole.io) > 0 ? 0 : quiet + 1;
    }
}

void whole_pass(uint64_t ms)
{
    fake_io_advance(whole.io, ms);
    whole_settle();
}

/* ---- life ---- */

static void on_fatal(void *owner, enum exit_code code, const char *text)
{
    (void)owner;
    if (!whole.may_stop)
        fprintf(stderr, "the member stops with code %d: %s\n", (int)code, text);
    ASSERT(whole.may_stop);
    whole.has_stopped = true;
}

static void on_serving(void *owner)
{
    (void)owner;
}

static struct daemon_sizes sizes_small(void)
{
    struct daemon_sizes sizes = daemon_sizes_default();
    sizes.connections_max = FAKE_NET_STREAMS;
    sizes.calls_max = sizes.requests_max = 64;
    sizes.window_entries_max = 1024;
    sizes.journal_segment_count_max = 12;
    sizes.journal_segment_bytes = 128 << 10;
    sizes.memtable_bytes_max = 256 << 10;
    sizes.map_bytes = 64 << 20;
    sizes.watch_waiting_bytes = 200;
    return sizes;
}

void whole_open(void)
{
    char *arguments[] = { "holdfastd",
                          "--data-dir=data",
                          "--listen-client-urls=http://127.0.0.1:2379",
                          "--advertise-client-urls=http://127.0.0.1:2379",
                          "--listen-peer-urls=http://127.0.0.1:2380",
                          "--max-request-bytes=8192",
                          "--max-learners=3",
                          "--bcrypt-cost=4",
                          "--audit-log=audit",
                          "--audit-level=all",
                          "--console=on",
                          "--cors=http://a",
                          "--watch-progress-notify-interval=1s",
                          NULL };
    char *environment[] = { NULL };
    char detail[DAEMON_DETAIL_BYTES + OPTIONS_DETAIL_BYTES] = "";
    whole = (struct whole){ 0 };
    /* Warnings quote what others have sent. They are made, and written nowhere. */
    log_setup(&(struct log_options){ .level_min = LOG_WARN, .fd = -1 });
    store_rig_init(&whole.place);
    struct daemon_options options = { .io = io_make(),
                                      .flags = &whole.flags,
                                      .store_path = whole.place.path,
                                      .sizes = sizes_small(),
                                      .on_fatal = on_fatal,
                                      .on_serving = on_serving };
    int count = sizeof arguments / sizeof arguments[0] - 1;
    bool is_open = options_parse(&whole.flags, count, arguments, environment, detail) &&
                   daemon_open(&whole.daemon, &options, detail) == EXIT_CODE_OK;
    if (!is_open)
        fprintf(stderr, "%s\n", detail);
    ASSERT(is_open);
    for (int i = 0; !node_status(whole_node()).is_serving ||
                    node_machine_state(whole_node())->feature_level < MACHINE_FEATURE_LEVEL_MAX;
         i++) {
        ASSERT(i < TURNS_MAX);
        whole_pass(TICK_MS);
    }
}

static void on_closed(void *owner)
{
    (void)owner;
    whole.daemon = NULL;
}

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    (void)st, (void)type, (void)ftw;
    return remove(path);
}

void whole_close(void)
{
    if (whole.has_stopped)
        daemon_halt(whole.daemon);
    daemon_close(whole.daemon, 0, on_closed, NULL);
    for (int i = 0; whole.daemon; i++) {
        ASSERT(i < TURNS_MAX);
        whole_pass(TICK_MS);
    }
    for (int side = 0; side < WHOLE_SIDES; side++)
        fake_net_done(&whole.nets[side]);
    fake_io_free(whole.io);
    options_done(&whole.flags);
    *strrchr(whole.place.path, '/') = '\0';
    ASSERT(nftw(whole.place.path, remove_one, 4, FTW_DEPTH | FTW_PHYS) == 0);
}
