/* A process that has changed what a process can change of itself executes a program, here a shell,
 * which says what it was given; beside it the same shell, started in the usual way. */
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

/* What the shell says that `body` becomes, with its descriptors 1 and 2 alone. */
static void output_of(void (*body)(void), char said[OUTPUT_BYTES])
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
    while ((n = read(ends[0], said + size, OUTPUT_BYTES - 1 - size)) > 0)
        size += (size_t)n;
    said[size] = '\0';
    close(ends[0]);
    int status;
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert_eq(status, 0);
}

static void start_as_ever(void)
{
    execve(shell[0], shell, environ);
}

static void change_everything(void)
{
    reexec_note(shell[0], shell);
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
    IGNORE(setpriority(PRIO_PROCESS, (id_t)gettid(), JOB_NICE), "then there is nothing to see");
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

Test(reexec, gives_what_a_fresh_process_has)
{
    char fresh[OUTPUT_BYTES];
    char said[OUTPUT_BYTES];
    output_of(start_as_ever, fresh);
    cr_assert_neq(strstr(fresh, "SigBlk"), NULL);
    output_of(start_from_main, said);
    cr_expect_str_eq(said, fresh);
    output_of(start_from_a_job, said);
    cr_expect_str_eq(said, fresh);
}
