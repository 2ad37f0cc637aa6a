/* A process cannot leave the sandbox, so each check runs in a child. */
#include "server/daemon/sandbox.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/landlock.h>
#include <linux/sched.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

enum { SETUP_FAILED = 255 };

/* Returns what `attempt` returns: 0 or an errno. */
static int in_sandbox(int (*attempt)(void))
{
    if (prctl(PR_GET_SECCOMP) < 0)
        cr_skip_test("needs seccomp, which QEMU lacks");
    int status;
    pid_t pid = fork();
    cr_assert_geq(pid, 0);
    if (pid == 0)
        _exit(sandbox_enter().privileges == 0 ? attempt() : SETUP_FAILED);
    cr_assert_eq(waitpid(pid, &status, 0), pid);
    cr_assert(WIFEXITED(status));
    return WEXITSTATUS(status);
}

static int result_of_clone(long pid)
{
    if (pid == 0)
        _exit(0);
    return pid < 0 ? errno : 0;
}

static int unshare_user(void)
{
    return syscall(SYS_unshare, CLONE_NEWUSER) == 0 ? 0 : errno;
}

static int clone_user(void)
{
    return result_of_clone(syscall(SYS_clone, CLONE_NEWUSER | SIGCHLD, 0, 0, 0, 0));
}

static int clone3_user(void)
{
    struct clone_args args = { .flags = CLONE_NEWUSER, .exit_signal = SIGCHLD };
    return result_of_clone(syscall(SYS_clone3, &args, sizeof args));
}

Test(sandbox, refuses_new_user_namespaces)
{
    cr_expect_eq(in_sandbox(unshare_user), EPERM);
    cr_expect_eq(in_sandbox(clone_user), EPERM);
    cr_expect_eq(in_sandbox(clone3_user), ENOSYS);
}

static void *idle(void *argument)
{
    return argument;
}

static int thread_and_process_start(void)
{
    pthread_t thread;
    int err = pthread_create(&thread, NULL, idle, NULL);
    if (err == 0)
        err = pthread_join(thread, NULL);
    return err != 0 ? err : result_of_clone(fork());
}

static int rename_across_directories(void)
{
    char top[] = "/tmp/holdfast-sandbox-XXXXXX";
    if (!mkdtemp(top) || chdir(top) != 0 || mkdir("a", 0700) != 0 || mkdir("a/b", 0700) != 0)
        return SETUP_FAILED;
    if (rename("a/b", "b") != 0)
        return errno;
    return rmdir("a") == 0 && rmdir("b") == 0 && rmdir(top) == 0 ? 0 : errno;
}

Test(sandbox, allows_what_a_member_needs)
{
    cr_expect_eq(in_sandbox(thread_and_process_start), 0);
    cr_expect_eq(in_sandbox(rename_across_directories), 0);
}

static pid_t victim;

static int victim_memory_open(void)
{
    char path[64];
    snprintf(path, sizeof path, "/proc/%d/mem", (int)victim);
    return open(path, O_RDWR) >= 0 ? 0 : errno;
}

Test(sandbox, denies_access_to_the_memory_of_other_processes)
{
    if (syscall(SYS_landlock_create_ruleset, NULL, 0, LANDLOCK_CREATE_RULESET_VERSION) < 2)
        cr_skip_test("needs Landlock and Linux 5.19");
    int ready[2];
    char byte = 0;
    cr_assert_eq(pipe(ready), 0);
    /* Models a second member. It has the same user and capabilities, so only the sandbox protects
     * it. */
    victim = fork();
    cr_assert_geq(victim, 0);
    if (victim == 0) {
        sandbox_enter();
        _exit(write(ready[1], &byte, 1) == 1 ? pause() : SETUP_FAILED);
    }
    cr_assert_eq(read(ready[0], &byte, 1), 1);
    cr_expect_eq(in_sandbox(victim_memory_open), EACCES);
    kill(victim, SIGKILL);
    cr_assert_eq(waitpid(victim, NULL, 0), victim);
}
