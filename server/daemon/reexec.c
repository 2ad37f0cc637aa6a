#include "server/daemon/reexec.h"

#include <errno.h>
#include <signal.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/assert.h"
#include "server/node/exit_code.h"

enum { SIGNAL_TO_MAIN = SIGUSR2 }; /* the process does not use this signal otherwise */

static struct {
    const char *program;
    char **arguments;
    sigset_t blocked;
    struct sigaction on_pipe;
    struct rlimit files;
    bool has_files;
} fresh;

void reexec_note(const char *program, char **arguments)
{
    fresh.program = program;
    fresh.arguments = arguments;
    /* After a restart by /proc/self/exe, ps, pgrep and the journal would call the process "exe". */
    IGNORE(prctl(PR_SET_NAME, program_invocation_short_name, 0, 0, 0), "it takes any name");
    sigset_t to_main;
    sigemptyset(&to_main);
    sigaddset(&to_main, SIGNAL_TO_MAIN);
    IGNORE(sigprocmask(SIG_UNBLOCK, &to_main, &fresh.blocked), "it takes any mask");
    IGNORE(sigaction(SIGPIPE, NULL, &fresh.on_pipe), "it only asks");
    fresh.has_files = getrlimit(RLIMIT_NOFILE, &fresh.files) == 0;
}

static _Noreturn void execute(void)
{
    if (fresh.has_files)
        IGNORE(setrlimit(RLIMIT_NOFILE, &fresh.files), "a higher one does no harm");
    IGNORE(sigaction(SIGPIPE, &fresh.on_pipe, NULL), "as it was before");
    IGNORE(sigprocmask(SIG_SETMASK, &fresh.blocked, NULL), "as it was before");
    execve(fresh.program, fresh.arguments, environ);
    _exit(EXIT_CODE_REPAIR);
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
        tgkill(getpid(), getpid(), SIGNAL_TO_MAIN) != 0)
        _exit(EXIT_CODE_REPAIR);
    for (;;)
        pause();
}
