#include "server/daemon/signal_exit.h"

#include <signal.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/exit_code.h"

/* Defined only in instrumented builds, which otherwise do this work in exit(). */
void __gcov_dump(void) __attribute__((weak));
void __lsan_do_leak_check(void) __attribute__((weak));

void signal_exit_now(int signal_number)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, signal_number);
    IGNORE(signal(signal_number, SIG_DFL) == SIG_ERR, "the number is valid");
    IGNORE(sigprocmask(SIG_UNBLOCK, &set, NULL) != 0, "the set is valid");
    IGNORE(raise(signal_number) != 0, "it returns only in PID 1");
    _exit(EXIT_CODE_OK);
}

void signal_exit_clean(int signal_number)
{
    if (__gcov_dump)
        __gcov_dump();
    if (__lsan_do_leak_check)
        __lsan_do_leak_check();
    signal_exit_now(signal_number);
}
