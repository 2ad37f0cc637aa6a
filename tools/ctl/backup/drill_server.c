#include "tools/ctl/backup/drill_server.h"

#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "backup/restore/directory.h"
#include "client/methods.h"
#include "cluster.pb-c.h"
#include "tools/ctl/cli/program.h"

enum { POLL_MS = 20, TIMEOUT_MS = 10 * 60 * 1000 };

/* Finds holdfastd next to this executable, or else in PATH. */
static void program_find(char path[PATH_MAX])
{
    static const char name[] = "holdfastd";
    ssize_t size = readlink("/proc/self/exe", path, PATH_MAX - sizeof name);
    path[size > 0 ? size : 0] = '\0';
    char *slash = strrchr(path, '/');
    memcpy(slash != NULL ? slash + 1 : path, name, sizeof name);
    if (access(path, X_OK) != 0)
        memcpy(path, name, sizeof name);
}

/* Sends a linearizable request, which succeeds only once the cluster is serving. */
static bool is_serving(const struct ctl *ctl)
{
    CTL_ARENA(arena);
    struct ctl_error error;
    Etcdserverpb__MemberListRequest request = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;
    request.linearizable = true;
    return ctl_call(ctl, &client_cluster_member_list, &request.base, &arena, &error);
}

/* The server must not outlive this command. */
static volatile sig_atomic_t is_interrupted;

static void on_signal(int number)
{
    (void)number;
    is_interrupted = 1;
}

static void signals_handle(void)
{
    static const int numbers[] = { SIGINT, SIGTERM, SIGHUP };
    const struct sigaction action = { .sa_handler = on_signal };
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        sigaction(numbers[i], &action, NULL);
}

static bool wait_until_serving(const struct ctl *ctl, int pid)
{
    uint64_t end_ms = clock_now_ms() + TIMEOUT_MS;
    while (!is_serving(ctl)) {
        if (is_interrupted || ctl_program_has_exited(pid) || clock_now_ms() > end_ms)
            return false;
        clock_sleep_ms(POLL_MS);
    }
    return true;
}

static bool server_probe(const struct ctl *ctl, const char *data_dir, const char *sockets,
                         struct ctl_error *ret_error)
{
    static struct ctl local; /* large */
    char program[PATH_MAX], dir[PATH_MAX + 16], client[128], control[128], peer[128];
    program_find(program);
    snprintf(dir, sizeof dir, "--data-dir=%s", data_dir);
    snprintf(client, sizeof client, "--listen-client-urls=unix://%s/client", sockets);
    snprintf(control, sizeof control, "--control-socket=%s/control", sockets);
    /* Other local users can reach any TCP port, and this server holds decrypted data. */
    snprintf(peer, sizeof peer, "--listen-peer-urls=unix://%s/peer", sockets);
    char *words[] = { program,
                      dir,
                      client,
                      control,
                      peer,
                      (char[]){ "--advertise-client-urls=http://localhost:2379" },
                      (char[]){ "--name=" DRILL_NAME },
                      (char[]){ "--initial-cluster=" DRILL_CLUSTER },
                      (char[]){ "--initial-cluster-token=" DRILL_NAME },
                      (char[]){ "--initial-advertise-peer-urls=" DRILL_PEER },
                      (char[]){ "--log-level=error" },
                      NULL };
    int pid;
    local = *ctl;
    ctl_flag_override(&local.args, &ctl_dial_timeout_flag)->ms = 4 * POLL_MS;
    snprintf(local.control, sizeof local.control, "unix://%s/control", sockets);
    local.args.endpoints[0] = slice_of_text(local.control); /* needs no password */
    local.args.endpoint_count = 1;
    signals_handle();
    if (!ctl_program_start(words, &pid))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot start %s", program);
    bool ok = wait_until_serving(&local, pid);
    ctl_program_kill(pid);
    if (is_interrupted)
        return ctl_fail(ret_error, CTL_EXIT_INTERRUPTED, "interrupted");
    return ok ||
           ctl_fail(
               ret_error, CTL_EXIT_ERROR,
               "the restore succeeded, but a server started on the restored data did not respond");
}

/* The sockets get their own directory, because their paths are limited to 107 bytes. */
bool drill_probe(const struct ctl *ctl, const char *data_dir, struct ctl_error *ret_error)
{
    char sockets[] = "/tmp/holdfast-XXXXXX";
    if (mkdtemp(sockets) == NULL)
        return ctl_fail(ret_error, CTL_EXIT_IO, "cannot create a directory in /tmp: %s",
                        strerror(errno));
    bool ok = server_probe(ctl, data_dir, sockets, ret_error);
    directory_remove(sockets);
    return ok;
}
