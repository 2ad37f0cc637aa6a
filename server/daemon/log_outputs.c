#include "server/daemon/log_outputs.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "rpc/wire/addr.h"

_Static_assert((int)OPTIONS_URLS_MAX <= (int)LOG_OUTPUTS_MAX, "every output needs a descriptor");

/* Speaks the protocol of sd_journal_stream_fd(3). The header has the identifier, the unit, the
 * priority (info) and four options. */
static int journal_open(void)
{
    static const char header[] = "holdfastd\n\n6\n0\n0\n0\n0\n";
    struct io_addr addr;
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || (addr_of_path("/run/systemd/journal/stdout", &addr) &&
                   connect(fd, (const struct sockaddr *)&addr.sa, addr.sa_size) == 0 &&
                   write(fd, header, sizeof header - 1) == sizeof header - 1))
        return fd;
    int err = errno;
    close(fd);
    errno = err;
    return -1;
}

static int output_open(const char *output)
{
    static const char scheme[] = "file://";
    if (strcmp(output, "default") == 0 || strcmp(output, "stderr") == 0)
        return STDERR_FILENO;
    if (strcmp(output, "stdout") == 0)
        return STDOUT_FILENO;
    if (strcmp(output, "systemd/journal") == 0)
        return journal_open();
    if (strncmp(output, scheme, sizeof scheme - 1) == 0)
        output += sizeof scheme - 1;
    return open(output, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
}

/* The log checks that a pipe or terminal has space, but another writer may take it first. Setting
 * O_NONBLOCK would affect every process that shares the descriptor, so open it again instead. That
 * fails without /proc, or if the pipe belongs to another user, and then the check has to do. */
static int nonblocking_open(int fd)
{
    struct stat st;
    char path[32];
    if (fstat(fd, &st) != 0 || !(S_ISFIFO(st.st_mode) || isatty(fd)))
        return fd;
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    int own = open(path, O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    return own >= 0 ? own : fd;
}

bool log_outputs_open(const struct options_urls *outputs, struct log_options *log,
                      struct error *error)
{
    log->fds[0] = STDERR_FILENO;
    log->fd_count = outputs->count > 0 ? outputs->count : 1;
    for (size_t i = 0; i < outputs->count; i++) {
        log->fds[i] = output_open(outputs->texts[i]);
        if (log->fds[i] < 0)
            return error_set(error, "--log-outputs: cannot open %.300s: %s", outputs->texts[i],
                             strerror(errno));
    }
    for (size_t i = 0; i < log->fd_count; i++)
        log->fds[i] = nonblocking_open(log->fds[i]);
    return true;
}
