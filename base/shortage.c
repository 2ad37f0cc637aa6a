#include "base/shortage.h"

#include <errno.h>
#include <fcntl.h>
#include <time.h>

enum { PAUSE_MS = 20 };

bool shortage_wait(struct shortage *s, int code)
{
    if ((code != EMFILE && code != ENFILE && code != ENOMEM) || s->waited_ms >= SHORTAGE_WAIT_MS)
        return false;
    nanosleep(&(struct timespec){ .tv_nsec = PAUSE_MS * 1000000L }, NULL);
    s->waited_ms += PAUSE_MS;
    return true;
}

int shortage_open(int dir_fd, const char *name, int flags, unsigned mode)
{
    struct shortage shortage = { 0 };
    int fd;
    do
        fd = openat(dir_fd, name, flags | O_CLOEXEC, mode);
    while (fd < 0 && (errno == EINTR || shortage_wait(&shortage, errno)));
    return fd < 0 ? -errno : fd;
}
