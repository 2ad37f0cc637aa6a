/* A process changes its signal handling, limits and priority, and then re-executes as a shell that
 * prints what it inherited. The output must match that of a shell started normally. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/assert.h"
#include "server/daemon/reexec.h"

enum { OUTPUT_BYTES = 4096, JOB_NICE = 10 };

static char *shell[] = {
    "/bin/sh", "-c", "nice; ulimit -Sn; grep -E '^Sig(Blk|Ign)' /proc/self/status; ls /proc/$$/fd",
    NULL
};

/* Forks, runs `body`, which executes the shell, and captures the shell's standard output. */
static void output_of(void (*body)(void), char output[OUTPUT_BYTES])
{
    int ends[2];
    cr_assert_eq(pipe2(ends, O_CLOEXEC), 0);
    pid_t child = fork();
    if (child == 0) {
        dup2(ends[1], STDOUT_FILENO);
        body();
        _exit(1);
    }
    close(ends[1]);
    size_t size = 0;
    ssize_t n;
    while ((n = read(ends[0], output + size, OUTPUT_BYTES - 1 - size)) > 0)
        size += (size_t)n;
    output[size] = '\0';
    close(ends[0]);
    int status;
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert_eq(status, 0);
}

static void start_normally(void)
{
    execve(shell[0], shell, environ);
}

static void change_everything(void)
{
    reexec_init(shell[0], shell);
    sigset_t set;
    sigfillset(&set);
    sigdelset(&set, SIGUSR2);
    sigprocmask(SIG_BLOCK, &set, NULL);
    signal(SIGPIPE, SIG_IGN);
    struct rlimit limit;
    getrlimit(RLIMIT_NOFILE, &limit);
    limit.rlim_cur = limit.rlim_cur / 2;
    setrlimit(RLIMIT_NOFILE, &limit);
}

static void start_from_main(void)
{
    change_everything();
    reexec();
}

static void *job(void *unused)
{
    IGNORE(setpriority(PRIO_PROCESS, (id_t)gettid(), JOB_NICE),
           "the test then does not cover the priority");
    reexec();
    return unused;
}

static void start_from_a_job(void)
{
    change_everything();
    pthread_t thread;
    pthread_create(&thread, NULL, job, NULL);
    for (;;)
        pause();
}

Test(reexec, restores_the_state_of_a_fresh_process)
{
    char fresh[OUTPUT_BYTES];
    char output[OUTPUT_BYTES];
    output_of(start_normally, fresh);
    cr_assert_neq(strstr(fresh, "SigBlk"), NULL);
    output_of(start_from_main, output);
    cr_expect_str_eq(output, fresh);
    output_of(start_from_a_job, output);
    cr_expect_str_eq(output, fresh);
}
