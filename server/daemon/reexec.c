#include "server/daemon/reexec.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/assert.h"
#include "server/node/exit_code.h"

enum { SIGNAL_TO_MAIN = SIGUSR2 }; /* otherwise unused */
enum { STATE_BYTES_MAX = 128 };

#define STATE_VARIABLE "HOLDFAST_REEXEC_STATE"

static struct {
    const char *program;
    char **arguments;
    sigset_t blocked;
    struct sigaction on_pipe;
    struct rlimit files;
    bool has_files;
    char state[STATE_BYTES_MAX];
} initial;

void reexec_init(const char *program, char **arguments)
{
    initial.program = program;
    initial.arguments = arguments;
    const char *state = getenv(STATE_VARIABLE);
    snprintf(initial.state, sizeof initial.state, "%s", state ? state : "");
    IGNORE(unsetenv(STATE_VARIABLE), "the name is valid");
    /* After a restart through /proc/self/exe, ps, pgrep and journald would call the process
     * "exe". */
    IGNORE(prctl(PR_SET_NAME, program_invocation_short_name, 0, 0, 0), "any name is accepted");
    sigset_t to_main;
    sigemptyset(&to_main);
    sigaddset(&to_main, SIGNAL_TO_MAIN);
    IGNORE(sigprocmask(SIG_UNBLOCK, &to_main, &initial.blocked), "any mask is accepted");
    IGNORE(sigaction(SIGPIPE, NULL, &initial.on_pipe), "only a query");
    initial.has_files = getrlimit(RLIMIT_NOFILE, &initial.files) == 0;
}

static _Noreturn void execute(char **environment)
{
    if (initial.has_files)
        IGNORE(setrlimit(RLIMIT_NOFILE, &initial.files), "a higher limit is harmless");
    IGNORE(sigaction(SIGPIPE, &initial.on_pipe, NULL), "it was valid before");
    IGNORE(sigprocmask(SIG_SETMASK, &initial.blocked, NULL), "it was valid before");
    execve(initial.program, initial.arguments, environment);
    _exit(EXIT_CODE_REPAIR);
}

static void on_signal(int number)
{
    (void)number;
    execute(environ);
}

_Noreturn void reexec(void)
{
    if (gettid() == getpid())
        execute(environ);
    struct sigaction action = { .sa_handler = on_signal };
    sigemptyset(&action.sa_mask);
    if (sigaction(SIGNAL_TO_MAIN, &action, NULL) != 0 ||
        syscall(SYS_tgkill, getpid(), getpid(), SIGNAL_TO_MAIN) != 0)
        _exit(EXIT_CODE_REPAIR);
    for (;;)
        pause();
}

/* Avoids setenv, because other threads may be reading the environment. */
_Noreturn void reexec_with_state(const char *state)
{
    char variable[sizeof STATE_VARIABLE + STATE_BYTES_MAX];
    size_t count = 0;
    while (environ[count])
        count++;
    char **environment = calloc(count + 2, sizeof *environment);
    if (!environment)
        _exit(EXIT_CODE_REPAIR);
    memcpy(environment, environ, count * sizeof *environment);
    snprintf(variable, sizeof variable, STATE_VARIABLE "=%s", state);
    environment[count] = variable;
    execute(environment);
}

char *reexec_state(void)
{
    return initial.state;
}
