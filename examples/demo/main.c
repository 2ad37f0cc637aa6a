/* holdfast-demo: `make demo` and `make cluster`. */
#include <errno.h>
#include <ftw.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/flags.h"
#include "client/client.h"
#include "examples/demo/demo.h"

enum {
    POLL_MS = 5,
    SIGNAL_MS = 1000,
    READY_MS = 60000,
    STATUS_TIMEOUT_MS = 1000,
    TREE_FDS = 16,
    EXIT_USAGE = 2
};

static volatile sig_atomic_t interrupted;
static uint64_t start_ms;

static void on_signal(int signal_number)
{
    if (signal_number != SIGCHLD)
        interrupted = signal_number;
}

bool demo_is_interrupted(void)
{
    return interrupted != 0;
}

void demo_poll_pause(void)
{
    IGNORE(poll(NULL, 0, POLL_MS) < 0, "an interrupted sleep is only shorter");
}

void demo_wait_signal(void)
{
    IGNORE(poll(NULL, 0, SIGNAL_MS) < 0, "a signal is meant to interrupt it");
}

void demo_print(enum demo_style style, const char *format, ...)
{
    static const char *const colours[] = { [DEMO_PLAIN] = "",
                                           [DEMO_BOLD] = "\033[1m",
                                           [DEMO_GOOD] = "\033[1;32m",
                                           [DEMO_BAD] = "\033[1;31m" };
    bool coloured = isatty(STDOUT_FILENO) && getenv("NO_COLOR") == NULL;
    uint64_t ms = clock_now_ms() - start_ms;
    va_list arguments;
    va_start(arguments, format);
    printf("%4u.%03u  %s", (unsigned)(ms / 1000), (unsigned)(ms % 1000),
           coloured ? colours[style] : "");
    vprintf(format, arguments);
    printf("%s\n", coloured && style != DEMO_PLAIN ? "\033[0m" : "");
    va_end(arguments);
    fflush(stdout);
}

struct demo_node *demo_wait_ready(struct demo_nodes *nodes, uint64_t *ret_term)
{
    uint64_t deadline_ms = clock_now_ms() + READY_MS;
    for (size_t i = 0; i < DEMO_NODE_COUNT;) {
        struct demo_node *node = &nodes->items[i];
        struct demo_status status;
        if (demo_is_interrupted() || !demo_node_is_alive(node))
            return NULL;
        if (demo_node_status(node, STATUS_TIMEOUT_MS, &status) && status.leader_id != 0) {
            i++;
            continue;
        }
        if (clock_now_ms() >= deadline_ms) {
            fprintf(stderr, "demo: %s is not ready after %d s; its log is %s\n", node->name,
                    READY_MS / 1000, node->log_path);
            return NULL;
        }
        demo_poll_pause();
    }
    struct demo_node *leader = NULL;
    while (leader == NULL && clock_now_ms() < deadline_ms && !demo_is_interrupted()) {
        leader = demo_nodes_leader(nodes, ret_term);
        if (leader == NULL)
            demo_poll_pause();
    }
    return leader;
}

/* ---- directories ---- */

static int entry_remove(const char *path, const struct stat *status, int type, struct FTW *at)
{
    (void)status;
    (void)type;
    (void)at;
    return remove(path);
}

static bool directory_make(const char *wanted, char *ret_path, size_t size)
{
    const char *temporary = getenv("TMPDIR");
    int length = wanted != NULL
                     ? snprintf(ret_path, size, "%s", wanted)
                     : snprintf(ret_path, size, "%s/holdfast-XXXXXX",
                                temporary != NULL && *temporary != '\0' ? temporary : "/tmp");
    if (length < 0 || (size_t)length >= size) {
        fputs("demo: the directory name is too long\n", stderr);
        return false;
    }
    bool ok =
        wanted != NULL ? mkdir(ret_path, 0700) == 0 || errno == EEXIST : mkdtemp(ret_path) != NULL;
    if (!ok)
        fprintf(stderr, "demo: cannot create %s: %s\n", ret_path, strerror(errno));
    return ok;
}

/* ---- the command line ---- */

struct demo_options {
    bool help;
    bool cluster;
    const char *server;
    const char *data_dir; /* NULL: a temporary directory, removed at the end */
};

static const char usage[] =
    "usage: holdfast-demo [--cluster] [--server PROGRAM] [--data-dir DIR]\n"
    "\n"
    "Without --cluster: starts three members on loopback, writes to them, kills the leader and\n"
    "then a follower, restarts both, and checks that no acknowledged write is lost.\n"
    "With --cluster: runs the three members in the foreground until Ctrl-C.\n"
    "\n"
    "  --server PROGRAM  default: holdfastd in this program's directory\n"
    "  --data-dir DIR    default: a temporary directory, removed on exit\n";

static const struct flag *const flags[] = {
    FLAG_FIELD(struct demo_options, cluster, "cluster", FLAG_BOOL, NULL, ""),
    FLAG_FIELD(struct demo_options, server, "server", FLAG_TEXT, NULL, ""),
    FLAG_FIELD(struct demo_options, data_dir, "data-dir", FLAG_TEXT, NULL, ""),
    FLAG_FIELD(struct demo_options, help, "help", FLAG_BOOL, NULL, "", .letter = 'h'),
};
static const struct flag_set flag_set = { .flags = flags, .count = sizeof flags / sizeof flags[0] };

/* Finds holdfastd in the directory of this program. */
static bool server_find(char *ret_path, size_t size)
{
    char self[PATH_MAX];
    ssize_t got = readlink("/proc/self/exe", self, sizeof self - 1);
    if (got <= 0)
        return false;
    self[got] = '\0';
    char *slash = strrchr(self, '/');
    if (slash == NULL)
        return false;
    *slash = '\0';
    int length = snprintf(ret_path, size, "%s/holdfastd", self);
    return length > 0 && (size_t)length < size;
}

int main(int argc, char **argv)
{
    struct demo_options options = { 0 };
    static struct demo_nodes nodes;
    char server[PATH_MAX];
    char directory[PATH_MAX];
    struct error error;
    start_ms = clock_now_ms();
    if (!flags_parse(&flag_set, argc - 1, argv + 1, &options, NULL, &error)) {
        fprintf(stderr, "demo: %s\n%s", error.message, usage);
        return EXIT_USAGE;
    }
    if (options.help) {
        fputs(usage, stdout);
        return EXIT_SUCCESS;
    }
    if (options.server == NULL && !server_find(server, sizeof server)) {
        fputs("demo: cannot find holdfastd; specify its path with --server\n", stderr);
        return EXIT_FAILURE;
    }
    const struct sigaction action = { .sa_handler = on_signal };
    static const int handled[] = { SIGINT, SIGTERM, SIGHUP, SIGCHLD };
    for (size_t i = 0; i < sizeof handled / sizeof handled[0]; i++)
        sigaction(handled[i], &action, NULL);
    if (!directory_make(options.data_dir, directory, sizeof directory))
        return EXIT_FAILURE;
    int code = EXIT_FAILURE;
    if (demo_nodes_init(&nodes, options.server != NULL ? options.server : server, directory,
                        options.cluster))
        code = options.cluster ? demo_cluster_run(&nodes) : demo_scenario_run(&nodes);
    demo_nodes_stop(&nodes);
    /* After a failure the data is kept for inspection. */
    if (options.data_dir == NULL && (code == EXIT_SUCCESS || demo_is_interrupted()))
        nftw(directory, entry_remove, TREE_FDS, FTW_DEPTH | FTW_PHYS);
    else if (options.data_dir == NULL && rmdir(directory) != 0)
        fprintf(stderr, "demo: data and logs are in %s\n", directory);
    return code;
}
