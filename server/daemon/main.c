/* holdfastd: reads the flags, then runs one node and its services on one loop, until a signal
 * comes. */
#include <errno.h>
#include <fcntl.h>
#include <openssl/crypto.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/log.h"
#include "rpc/loop/loop.h"
#include "server/backup/restore/bootstrap.h"
#include "server/cluster/removal.h"
#include "server/daemon/backup_keys.h"
#include "server/daemon/daemon.h"
#include "server/daemon/join.h"
#include "server/daemon/memory.h"
#include "server/daemon/memory_limit.h"
#include "server/daemon/notify.h"
#include "server/daemon/old_data.h"
#include "server/daemon/reexec.h"
#include "server/daemon/sandbox.h"
#include "server/daemon/standby_copy.h"
#include "server/daemon/standby_data.h"
#include "server/daemon/timers.h"
#include "server/monitor/metrics.h"
#include "server/node/flow/read_ahead_window.h"
#include "server/services/services.h"
#include "storage/disk/keyring_owner.h"
#include "storage/store/fault_handler.h"

enum {
    WORK_THREADS = 4,
    PIECE_THREADS = 2,
    /* These wait for the disk and need no core. Clients cannot start enough jobs to occupy the last
     * four, so flushes, the audit log and reads for peers never queue behind them. */
    COLD_THREADS = COLD_JOBS_MAX + SERVICE_LEASE_CHECKS_MAX + READ_AHEAD_WINDOW_JOBS_MAX + 4,
    GREET_THREADS = 2,
    STANDBY_THREADS =
        2,            /* a standby's repository job, and its calls to the other initial members */
    AWAY_THREADS = 2, /* an archive's log, and its base */
    PASSWORD_THREADS = 2,
    RECV_BUFFERS = 512,
    RECV_BUFFER_BYTES = 2048,
    FILES_BESIDE_CONNECTIONS = 512,
    OPERATIONS_OF_NODE = 4096,
    CLOSE_GRACE_MS = 1000,
    SEED_AGAIN_MS = 1000,
    COPY_AGAIN_MS = 5000,
    PATH_BYTES_MAX = 4096,
};

struct main {
    struct options options;
    struct daemon_sizes sizes;
    rlim_t few_files; /* the descriptor limit if lower than wanted; else 0 */
    struct loop *loop;
    struct join join;
    struct standby_copy copy;
    struct keyring_owner encryption;
    struct daemon *daemon; /* NULL: not open yet, or closed */
    struct notify notify;
    struct memory memory;
    int signal_fd;
    int data_dir_fd; /* for the store's guard; below 0: not open yet */
    bool is_stopping;
    struct error why_epoll; /* empty: the engine is the requested one */
};

static void fail(const char *text)
{
    fprintf(stderr, "holdfastd: %s\n", text);
}

/* ---- the end ---- */

/* The old data is kept next to the new, in case somebody still needs something from it. */
static bool data_set_aside(const struct options *flags)
{
    char aside[PATH_BYTES_MAX];
    struct timespec now = { 0 };
    clock_gettime(CLOCK_REALTIME, &now);
    int n =
        snprintf(aside, sizeof aside, "%s.removed-%lld", flags->data_dir, (long long)now.tv_sec);
    if (n < 0 || (size_t)n >= sizeof aside || rename(flags->data_dir, aside) != 0)
        return false;
    LOG_WARNF("this member was removed from the cluster: restarting as a spare",
              log_text("old-data", aside));
    return true;
}

/* The member that this process was is gone for good. With --spare the process starts again as a
 * spare. Returns only if that fails. */
static void begin_as_spare(const struct options *flags)
{
    if (data_set_aside(flags) && join_mark_spare(flags->data_dir))
        reexec();
}

/* The new copy is ready. Returns only if that fails. */
static void begin_with_copy(const struct options *flags, const char *why)
{
    struct error error;
    LOG_WARNF(why);
    if (standby_copy_commit(flags->data_dir, &error))
        reexec();
    fail(error.message);
}

static bool on_copy_wanted(void *owner, uint64_t cluster_id, const struct history_pos *own)
{
    struct main *m = owner;
    return standby_copy_poll(&m->copy, cluster_id, own, io_now_ms(loop_io(m->loop)));
}

/* Fail-stop: nothing may be sent any more, so the process ends at once, without any cleaning up
 * (I6). */
static void on_fatal(void *owner, enum exit_code code, const char *text)
{
    struct main *m = owner;
    const struct node *node = m->daemon ? daemon_node(m->daemon) : NULL;
    if (code == EXIT_CODE_REMOVED && m->options.spare.count > 0 && node &&
        node_removal_is_confirmed(node))
        begin_as_spare(&m->options);
    if (code == EXIT_CODE_REPAIR) {
        LOG_ERRORF(text);
        reexec();
    }
    if (code == EXIT_CODE_STRAYED)
        begin_with_copy(&m->options, text);
    LOG_AT(LOG_FATAL, text);
    fail(text);
    _exit((int)code);
}

/* Runs in a signal handler, when LMDB has hit a page that is damaged or that the disk cannot
 * read. */
static void on_store_fault(enum store_fault fault)
{
    static const struct {
        const char *text;
        enum exit_code code;
    } ends[] = {
        [STORE_FAULT_MARKED] = { "holdfastd: the store is damaged: this node restarts, and repairs "
                                 "it from the other members\n",
                                 EXIT_CODE_REPAIR },
        [STORE_FAULT_UNMARKED] = { "holdfastd: the store is damaged, and the file \"repair\" "
                                   "cannot be written\n",
                                   EXIT_CODE_CORRUPT },
        [STORE_FAULT_DISK] = { "holdfastd: the disk failed to read a page of the store; its data "
                               "was left as it is: start this node again when the disk works\n",
                               EXIT_CODE_IO },
    };
    const char *text = ends[fault].text;
    IGNORE(write(STDERR_FILENO, text, strlen(text)) < 0, "nobody reads it");
    if (ends[fault].code == EXIT_CODE_REPAIR)
        reexec();
    _exit((int)ends[fault].code);
}

static void on_closed(void *owner)
{
    struct main *m = owner;
    m->daemon = NULL;
    loop_stop(m->loop);
}

static void take_signal(struct main *m, uint32_t signal_number)
{
    metrics_log(daemon_pages(m->daemon));
    if (signal_number == SIGUSR1)
        return;
    m->is_stopping = true;
    notify_send(&m->notify, "STOPPING=1\nSTATUS=Handing over");
    LOG_INFOF("received signal; shutting down", log_number("signal", signal_number));
    daemon_close(m->daemon, CLOSE_GRACE_MS, on_closed, m);
}

/* Reads all pending signals: the loop calls when the descriptor becomes readable, not while it
 * stays readable. */
static void on_signal(void *owner)
{
    struct main *m = owner;
    struct signalfd_siginfo info;
    while (read(m->signal_fd, &info, sizeof info) == sizeof info)
        if (!m->is_stopping)
            take_signal(m, info.ssi_signo);
}

/* ---- the start ---- */

static void on_serving(void *owner)
{
    struct main *m = owner;
    notify_send(&m->notify, "READY=1\nSTATUS=Serving clients");
    LOG_INFOF("ready to serve client requests");
}

static void on_turn_end(void *owner)
{
    struct main *m = owner;
    if (m->daemon)
        daemon_turn_end(m->daemon);
}

static uint64_t wall_ms(void *owner)
{
    struct main *m = owner;
    struct io *io = loop_io(m->loop);
    return io->ops->wall_ms(io);
}

static enum log_level level_of(const char *name)
{
    static const struct {
        const char *name;
        enum log_level level;
    } levels[] = { { "debug", LOG_DEBUG }, { "info", LOG_INFO }, { "warn", LOG_WARN } };
    for (size_t i = 0; i < sizeof levels / sizeof levels[0]; i++) {
        if (strcmp(levels[i].name, name) == 0)
            return levels[i].level;
    }
    return LOG_ERROR;
}

static enum exit_code open_log(struct main *m)
{
    const char *output = m->options.log_outputs;
    int fd = STDERR_FILENO;
    if (strcmp(output, "stdout") == 0)
        fd = STDOUT_FILENO;
    else if (strcmp(output, "default") != 0 && strcmp(output, "stderr") != 0)
        fd = open(output, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (fd < 0) {
        fprintf(stderr, "holdfastd: --log-outputs: cannot open %s: %s\n", output, strerror(errno));
        return EXIT_CODE_USAGE;
    }
    log_setup(&(struct log_options){
        .level_min = level_of(m->options.log_level),
        .format = strcmp(m->options.log_format, "json") == 0 ? LOG_JSON : LOG_CONSOLE,
        .fd = fd,
        .wall_ms = wall_ms,
        .wall_owner = m,
    });
    for (size_t i = 0; i < m->options.warning_count; i++)
        LOG_WARNF(m->options.warnings[i]);
    if (error_is_set(&m->why_epoll))
        LOG_WARNF("io_uring cannot be used here: epoll takes its place, which is slower",
                  log_text("reason", m->why_epoll.message));
    return EXIT_CODE_OK;
}

static void limit_strangers(struct main *m, uint64_t max)
{
    if (max < m->sizes.peer_strangers_max)
        m->sizes.peer_strangers_max = max > PEER_STRANGERS_MIN ? (uint32_t)max : PEER_STRANGERS_MIN;
}

/* 10,000 clients need as many descriptors, so the limit is raised as far as the hard limit allows.
 * When that is too low, fewer clients and strangers may connect, and the node keeps the descriptors
 * that it needs for its files and its peers. */
static void limit_connections(struct main *m)
{
    enum { STRANGERS_SHARE = 16 };
    struct rlimit limit;
    m->sizes = daemon_sizes_default();
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return;
    rlim_t wanted = m->sizes.connections_max + FILES_BESIDE_CONNECTIONS +
                    peer_stranger_files(m->sizes.peer_strangers_max);
    limit.rlim_cur = limit.rlim_max < wanted ? limit.rlim_max : wanted;
    if (setrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= wanted)
        return;
    rlim_t reserve = limit.rlim_cur / 2 < FILES_BESIDE_CONNECTIONS ? limit.rlim_cur / 2
                                                                   : FILES_BESIDE_CONNECTIONS;
    limit_strangers(m, (limit.rlim_cur - reserve) / STRANGERS_SHARE);
    reserve += peer_stranger_files(m->sizes.peer_strangers_max);
    m->sizes.connections_max = (uint32_t)(limit.rlim_cur - reserve);
    m->few_files = limit.rlim_cur;
}

/* On a small machine, or in a small container, requests, answers and memtables get less memory.
 * Otherwise a burst of them would end the process. */
static void limit_memory(struct main *m)
{
    enum { REQUESTS_SHARE = 32, RESPONSES_SHARE = 4, MEMTABLE_SHARE = 24, STRANGERS_SHARE = 4 };
    uint64_t limit = memory_limit("/proc/self/cgroup", "/sys/fs/cgroup");
    limit_strangers(m, limit / STRANGERS_SHARE / PEER_HANDSHAKE_BYTES_MAX);
    if (limit / REQUESTS_SHARE < m->sizes.requests_bytes_max)
        m->sizes.requests_bytes_max = limit / REQUESTS_SHARE;
    if (limit / RESPONSES_SHARE < m->sizes.responses_bytes_max)
        m->sizes.responses_bytes_max = limit / RESPONSES_SHARE;
    if (limit / MEMTABLE_SHARE < m->sizes.memtable_bytes_max)
        m->sizes.memtable_bytes_max = limit / MEMTABLE_SHARE;
    /* A member that catches up fills its window of entries, and applies all of them. */
    if (limit / MEMTABLE_SHARE < m->sizes.unflushed_bytes_max)
        m->sizes.unflushed_bytes_max = limit / MEMTABLE_SHARE;
}

static void tell_of_few_files(const struct main *m)
{
    if (m->few_files == 0)
        return;
    uint32_t connections = m->sizes.connections_max;
    LOG_WARNF("few file descriptors: raise the hard limit (ulimit -Hn) for more clients",
              log_number("limit", m->few_files),
              log_number("kept-for-the-node", m->few_files - connections),
              log_number("connections-max", connections));
}

static enum loop_engine_choice engine_of(const char *name)
{
    if (strcmp(name, "io_uring") == 0)
        return LOOP_ENGINE_IO_URING;
    return strcmp(name, "epoll") == 0 ? LOOP_ENGINE_EPOLL : LOOP_ENGINE_AUTO;
}

/* A repository that does not answer must not hold up another, nor a promotion. */
static uint32_t remote_threads(const struct options *o)
{
    uint32_t archives = (uint32_t)o->backup_repositories.count;
    return (archives > 1 ? archives : 1) * AWAY_THREADS +
           (o->standby_of[0] != '\0' ? STANDBY_THREADS : 0);
}

static enum exit_code open_loop(struct main *m)
{
    const struct daemon_sizes *sizes = &m->sizes;
    struct loop_options options = {
        .engine = engine_of(m->options.io_engine),
        .op_count_max =
            4 * (sizes->connections_max + peer_stranger_files(sizes->peer_strangers_max)) +
            OPERATIONS_OF_NODE,
        .timer_count_max = timers_needed(sizes),
        .recv_buffer_count = RECV_BUFFERS,
        .recv_buffer_bytes = RECV_BUFFER_BYTES,
        .thread_counts = { [IO_LANE_BACKGROUND] = WORK_THREADS,
                           [IO_LANE_READ] = sizes->read_jobs_max,
                           [IO_LANE_CHUNK] = PIECE_THREADS,
                           [IO_LANE_COLD] = COLD_THREADS,
                           [IO_LANE_HANDSHAKE] = GREET_THREADS,
                           [IO_LANE_REMOTE] = remote_threads(&m->options),
                           [IO_LANE_PASSWORD] = PASSWORD_THREADS },
        .turn_end = on_turn_end,
        .owner = m,
    };
    struct error *error = &m->why_epoll;
    enum loop_err err = loop_open(&m->loop, &options, error);
    if (err == LOOP_OK)
        return EXIT_CODE_OK;
    fprintf(stderr, "holdfastd: cannot start the event loop: %s: %s\n", loop_strerror(err),
            error->message);
    return err == LOOP_E_UNSUPPORTED ? EXIT_CODE_KERNEL : EXIT_CODE_FAILURE;
}

/* A fault may come as soon as the store is opened. On a first start there is no directory yet, but
 * no damage either. */
static void guard_store(struct main *m)
{
    if (m->data_dir_fd >= 0)
        return;
    m->data_dir_fd = open(m->options.data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (m->data_dir_fd < 0)
        return;
    struct store_fault_handler_options options = { .dir_fd = m->data_dir_fd,
                                                   .then = on_store_fault };
    if (!store_fault_handler_install(&options))
        LOG_WARNF("damage in the store will end this process without a repair: its signal handler "
                  "cannot be installed");
}

/* False: a signal came, and the process must end. SIGUSR1 asks for figures, and there are none
 * yet. */
static bool rest(void *owner, uint32_t ms)
{
    struct main *m = owner;
    struct pollfd signals = { .fd = m->signal_fd, .events = POLLIN };
    struct signalfd_siginfo info;
    return poll(&signals, 1, (int)ms) <= 0 ||
           read(m->signal_fd, &info, sizeof info) != sizeof info || info.ssi_signo == SIGUSR1;
}

static int64_t disk_space(const char *path)
{
    struct statvfs disk;
    return statvfs(path, &disk) == 0 ? (int64_t)(disk.f_bavail * disk.f_frsize) : -1;
}

/* A core dump would contain the keys that this process reads. */
static void forbid_dumps(const struct options *o)
{
    const char *const keys[] = { o->encryption_key, o->backup_keys, o->client_tls.key_file,
                                 o->peer_tls.key_file };
    bool has_keys =
        o->client_tls.is_auto || o->peer_tls.is_auto || strcmp(o->auth_token, "simple") != 0;
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++)
        has_keys |= keys[i][0] != '\0';
    if (has_keys)
        IGNORE(prctl(PR_SET_DUMPABLE, 0, 0, 0, 0) != 0, "it takes 0 everywhere");
}

static void on_stop_while_seeding(int signal_number)
{
    (void)signal_number;
    _exit(EXIT_CODE_OK);
}

/* The repository decides how long a copy takes, and no event loop reads signals meanwhile. So they
 * end the process at once; the next start removes the unfinished copy (directory.h). */
static void seed_signals_allow(bool is_allowed)
{
    static const int numbers[] = { SIGTERM, SIGINT };
    sigset_t set;
    sigemptyset(&set);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        sigaddset(&set, numbers[i]);
        IGNORE(signal(numbers[i], on_stop_while_seeding) == SIG_ERR, "the number is valid");
    }
    IGNORE(sigprocmask(is_allowed ? SIG_UNBLOCK : SIG_BLOCK, &set, NULL) != 0, "so is the set");
}

static bool fork_prepare(struct main *m, const struct bootstrap_options *seed, struct error *error)
{
    struct io *io = loop_io(m->loop);
    seed_signals_allow(true);
    bool ok = bootstrap_fork(seed, m->options.fork_at, io->ops->wall_ms(io), error);
    seed_signals_allow(false);
    return ok;
}

/* Waits while there is nothing to follow yet. */
static bool seed_standby_wait(struct main *m, const struct bootstrap_options *seed,
                              struct error *error)
{
    bool ok = false;
    bool is_early = true;
    struct history_pos made;
    for (bool is_first = true; is_early && !m->is_stopping; is_first = false) {
        seed_signals_allow(true);
        ok = bootstrap_standby(seed, &made, &is_early, error);
        seed_signals_allow(false);
        if (is_early && is_first)
            LOG_WARNF("there is nothing to follow yet; this standby waits",
                      log_text("why", error->message));
        m->is_stopping = is_early && !rest(m, SEED_AGAIN_MS);
    }
    return ok || m->is_stopping;
}

static bool standby_prepare(struct main *m, const struct bootstrap_options *seed,
                            struct error *error)
{
    if (!join_has_data(loop_io(m->loop), seed->data_dir) && !seed_standby_wait(m, seed, error))
        return false;
    return m->is_stopping || standby_data_attach(seed->data_dir, seed->keys != NULL, error);
}

/* A standby begins with a copy of the cluster that it follows, a fork with one of a past moment. */
static enum exit_code seed_copy(struct main *m, struct error *error)
{
    const struct options *flags = &m->options;
    struct error cause = { 0 };
    struct backup_keys keys = { 0 };
    bool is_fork = flags->fork_of[0] != '\0';
    bool has_keys = flags->backup_keys[0] != '\0';
    if (!is_fork && flags->standby_of[0] == '\0')
        return EXIT_CODE_OK;
    const struct bootstrap_options seed = { .url = is_fork ? flags->fork_of : flags->standby_of,
                                            .keys = has_keys ? &keys : NULL,
                                            .cluster = flags->archive_cluster,
                                            .data_dir = flags->data_dir,
                                            .encryption_key = flags->encryption_key };
    if (backup_keys_load(&keys, flags, &cause) &&
        (is_fork ? fork_prepare(m, &seed, &cause) : standby_prepare(m, &seed, &cause)))
        return EXIT_CODE_OK;
    error_set(error, "%s: %.480s", is_fork ? "--fork-of" : "--standby-of", cause.message);
    return EXIT_CODE_USAGE;
}

/* A standby with damaged data has nothing to serve, so it waits for its new copy. Returns only if
 * that cannot be made, or after a signal. */
static enum exit_code damaged_data_replace(struct main *m, const char *why)
{
    struct error error;
    uint64_t cluster_id;
    struct history_pos own, made;
    if (!standby_copy_find_origin(loop_io(m->loop), &m->options, &cluster_id, &own, &error)) {
        fail(error.message);
        return EXIT_CODE_STRAYED;
    }
    do {
        seed_signals_allow(true);
        bool ok = standby_copy_build(&m->options, cluster_id, &own, &made, &error);
        seed_signals_allow(false);
        if (ok) {
            begin_with_copy(&m->options, why);
            return EXIT_CODE_STRAYED;
        }
        LOG_WARNF("cannot replace the damaged data of this standby; retrying",
                  log_text("why", error.message));
    } while (rest(m, COPY_AGAIN_MS));
    m->is_stopping = true;
    return EXIT_CODE_OK;
}

static enum exit_code swap_copy(struct main *m)
{
    struct error error;
    m->copy.flags = &m->options;
    if (standby_copy_swap(m->options.data_dir, &error))
        return EXIT_CODE_OK;
    fail(error.message);
    return EXIT_CODE_IO;
}

static enum exit_code open_daemon(struct main *m)
{
    struct error error = { 0 };
    forbid_dumps(&m->options);
    enum exit_code code =
        join_ask(&m->join, loop_io(m->loop), &m->options, rest, m, &m->is_stopping, &error);
    if (code == EXIT_CODE_OK && !m->is_stopping)
        code = seed_copy(m, &error);
    if (code != EXIT_CODE_OK)
        fail(error.message);
    if (code != EXIT_CODE_OK || m->is_stopping)
        return code;
    const char *key = m->options.encryption_key;
    if (key[0] != '\0' && !keyring_owner_read(key, &m->encryption, &error)) {
        fail(error.message);
        return EXIT_CODE_USAGE;
    }
    struct daemon_options options = {
        .io = loop_io(m->loop),
        .flags = &m->options,
        .control_socket = m->options.control_socket,
        .encryption = key[0] != '\0' ? &m->encryption : NULL,
        .sizes = m->sizes,
        .join = m->join.as.cluster_id != 0 ? &m->join.as : NULL,
        .loop = loop_counters(m->loop),
        .disk_space = disk_space,
        .old_data = old_data_bytes,
        .open_repository = repository_open,
        .ask = peer_join_request,
        .copy = on_copy_wanted,
        .on_fatal = on_fatal,
        .on_serving = on_serving,
        .owner = m,
    };
    guard_store(m);
    code = daemon_open(&m->daemon, &options, &error);
    OPENSSL_cleanse(&m->encryption, sizeof m->encryption);
    if (code == EXIT_CODE_REMOVED && m->options.spare.count > 0)
        begin_as_spare(&m->options);
    if (code == EXIT_CODE_STRAYED)
        return damaged_data_replace(m, error.message);
    if (code == EXIT_CODE_OK && m->options.standby_of[0] != '\0')
        standby_copy_discard(m->options.data_dir);
    if (code != EXIT_CODE_OK)
        fail(error.message);
    guard_store(m);
    return code;
}

static enum exit_code open_signals(struct main *m)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    sigaddset(&set, SIGUSR1);
    if (sigprocmask(SIG_BLOCK, &set, NULL) != 0 || signal(SIGPIPE, SIG_IGN) == SIG_ERR)
        return EXIT_CODE_FAILURE;
    m->signal_fd = signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC);
    return m->signal_fd >= 0 ? EXIT_CODE_OK : EXIT_CODE_FAILURE;
}

static enum exit_code start(struct main *m)
{
    /* Signals first: the job threads inherit the mask. */
    limit_connections(m);
    limit_memory(m);
    struct sandbox_result sandbox =
        m->options.no_sandbox ? (struct sandbox_result){ 0 } : sandbox_enter();
    enum exit_code code = open_signals(m);
    if (code == EXIT_CODE_OK)
        code = open_loop(m);
    if (code == EXIT_CODE_OK)
        code = open_log(m);
    if (code == EXIT_CODE_OK)
        code = swap_copy(m);
    if (code != EXIT_CODE_OK)
        return code;
    tell_of_few_files(m);
    if (sandbox.privileges != 0)
        LOG_WARNF(
            "this kernel cannot limit what the process may do; --no-sandbox ends this warning",
            log_text("why", strerror(-sandbox.privileges)));
    if (sandbox.landlock != 0)
        LOG_INFOF(
            "Landlock is unavailable: the sandbox does not protect other processes of this user",
            log_text("why", strerror(-sandbox.landlock)));
    notify_open(&m->notify, loop_io(m->loop));
    memory_begin(&m->memory, loop_io(m->loop));
    notify_send(&m->notify, "STATUS=Waiting for a leader and a majority");
    code = open_daemon(m);
    if (code == EXIT_CODE_OK && !m->is_stopping &&
        loop_watch(m->loop, m->signal_fd, on_signal, m) < 0) {
        fail("cannot watch for signals");
        code = EXIT_CODE_FAILURE;
    }
    return code;
}

static enum exit_code serve(struct main *m)
{
    enum exit_code code = start(m);
    if (code != EXIT_CODE_OK || m->is_stopping)
        return code;
    if (loop_run(m->loop) != LOOP_OK) {
        fail("the event loop failed");
        return EXIT_CODE_FAILURE;
    }
    if (m->copy.has_thread) /* it may still use what the rest would free */
        _exit(EXIT_CODE_OK);
    notify_close(&m->notify);
    memory_end(&m->memory);
    loop_close(m->loop);
    store_fault_handler_uninstall();
    if (m->data_dir_fd >= 0)
        close(m->data_dir_fd);
    join_done(&m->join);
    options_done(&m->options);
    return EXIT_CODE_OK;
}

int main(int argc, char **argv)
{
    static struct main m = { .data_dir_fd = -1 };
    struct error error;
    memory_init();
    reexec_note("/proc/self/exe", argv);
    if (!options_parse(&m.options, argc, argv, environ, &error)) {
        fail(error.message);
        return EXIT_CODE_USAGE;
    }
    if (m.options.wants_help) {
        options_print_help(STDOUT_FILENO);
        return EXIT_CODE_OK;
    }
    if (m.options.wants_version) {
        printf("etcd Version: %s\nHoldfast Version: %s\n", DAEMON_API_VERSION, HOLDFAST_VERSION);
        return EXIT_CODE_OK;
    }
    return (int)serve(&m);
}
