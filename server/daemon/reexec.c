#include "server/daemon/reexec.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/exit_code.h"

enum {
    SIGNAL_TO_MAIN = SIGUSR2, /* otherwise unused */
    INHERITED_MAX = 1024,
    RANGE_ON_EXEC = 1 << 2, /* CLOSE_RANGE_CLOEXEC, since Linux 5.11 */
};

static struct {
    const char *program;
    char **arguments;
    sigset_t blocked;
    struct sigaction on_pipe;
    struct rlimit files;
    bool has_files;
    bool was_open[INHERITED_MAX];
} initial;

void reexec_init(const char *program, char **arguments)
{
    initial.program = program;
    initial.arguments = arguments;
    /* After a restart through /proc/self/exe, ps, pgrep and journald would call the process
     * "exe". */
    IGNORE(prctl(PR_SET_NAME, program_invocation_short_name, 0, 0, 0), "any name is accepted");
    sigset_t to_main;
    sigemptyset(&to_main);
    sigaddset(&to_main, SIGNAL_TO_MAIN);
    IGNORE(sigprocmask(SIG_UNBLOCK, &to_main, &initial.blocked), "any mask is accepted");
    IGNORE(sigaction(SIGPIPE, NULL, &initial.on_pipe), "only a query");
    initial.has_files = getrlimit(RLIMIT_NOFILE, &initial.files) == 0;
    for (int fd = 0; fd < INHERITED_MAX; fd++)
        initial.was_open[fd] = fcntl(fd, F_GETFD) >= 0;
}

/* libcurl opens its sockets without close-on-exec. A flag may name a descriptor that we have
 * inherited, such as /dev/fd/3, so those stay. */
static void descriptors_mark(void)
{
    for (int fd = STDERR_FILENO + 1; fd < INHERITED_MAX; fd++)
        if (!initial.was_open[fd])
            IGNORE(fcntl(fd, F_SETFD, FD_CLOEXEC), "most are not open");
    IGNORE(syscall(SYS_close_range, INHERITED_MAX, ~0U, RANGE_ON_EXEC), "they leak otherwise");
}

static _Noreturn void execute(void)
{
    descriptors_mark();
    if (initial.has_files)
        IGNORE(setrlimit(RLIMIT_NOFILE, &initial.files), "a higher limit is harmless");
    IGNORE(sigaction(SIGPIPE, &initial.on_pipe, NULL), "it was valid before");
    IGNORE(sigprocmask(SIG_SETMASK, &initial.blocked, NULL), "it was valid before");
    execve(initial.program, initial.arguments, environ);
    _exit(EXIT_CODE_RESTART);
}

static void on_signal(int number)
{
    (void)number;
    execute();
}

_Noreturn void reexec(void)
{
    if (gettid() == getpid())
        execute();
    struct sigaction action = { .sa_handler = on_signal };
    sigemptyset(&action.sa_mask);
    if (sigaction(SIGNAL_TO_MAIN, &action, NULL) != 0 ||
        syscall(SYS_tgkill, getpid(), getpid(), SIGNAL_TO_MAIN) != 0)
        _exit(EXIT_CODE_RESTART);
    for (;;)
        pause();
}
