/* gate: an LD_PRELOAD library that makes a file:// repository slow, hung or unreachable for one
 * process, as a network file system may be.
 *
 * HOLDFAST_GATED is the path of the repository. HOLDFAST_GATE names a file with one number, which
 * may change at any time: the delay of each request in milliseconds, GATE_CUT or GATE_HUNG.
 *
 * Every request begins by opening "." in the repository (backup/repository/file.c), and a
 * put takes effect with a hard link, so a put that has begun may land much later. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { GATE_CUT = -1, GATE_HUNG = -2, POLL_MS = 100 };

static const volatile int64_t *setting;
static const char *repository;

static void __attribute__((constructor)) gate_open(void)
{
    const char *name = getenv("HOLDFAST_GATE");
    int fd = name ? open(name, O_RDONLY | O_CLOEXEC) : -1;
    void *map = mmap(NULL, sizeof *setting, PROT_READ, MAP_SHARED, fd, 0);
    repository = getenv("HOLDFAST_GATED");
    if (map != MAP_FAILED && repository)
        setting = map;
    if (fd >= 0)
        close(fd);
}

static bool is_in_repository(int fd)
{
    char link[32];
    char path[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof path - 1) > 0 &&
           strncmp(path, repository, strlen(repository)) == 0;
}

/* Returns false and sets errno if the request fails. */
static bool gate_pass(int dir_fd)
{
    if (!setting || *setting == 0 || !is_in_repository(dir_fd))
        return true;
    int64_t now;
    while ((now = *setting) == GATE_HUNG)
        poll(NULL, 0, POLL_MS);
    if (now > 0)
        poll(NULL, 0, (int)now);
    errno = EHOSTUNREACH;
    return now != GATE_CUT;
}

int openat(int dir_fd, const char *name, int flags, ...)
{
    va_list arguments;
    va_start(arguments, flags);
    bool has_mode = (flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE;
    mode_t mode = has_mode ? va_arg(arguments, mode_t) : 0;
    va_end(arguments);
    if (strcmp(name, ".") == 0 && !gate_pass(dir_fd))
        return -1;
    return (int)syscall(SYS_openat, dir_fd, name, flags, mode);
}

int linkat(int from_fd, const char *from, int to_fd, const char *to, int flags)
{
    return gate_pass(to_fd) ? (int)syscall(SYS_linkat, from_fd, from, to_fd, to, flags) : -1;
}
