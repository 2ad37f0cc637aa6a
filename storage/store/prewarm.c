#include "storage/store/prewarm.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "base/number.h"
#include "base/shortage.h"
#include "storage/disk/layout.h"
#include "storage/tree/readahead.h"

enum { STEP_REQUESTS = 32 };

/* Advances to the next byte that is not in a hole, or completes the pass. */
static int data_find(struct store_prewarm *pass, int fd)
{
    if (pass->offset >= pass->data_end) {
        pass->offset = lseek(fd, pass->offset, SEEK_DATA);
        pass->data_end = pass->offset < 0 ? -1 : lseek(fd, pass->offset, SEEK_HOLE);
        if (pass->data_end < 0 && errno != ENXIO)
            return -errno;
    }
    pass->is_complete = pass->data_end < 0 || pass->offset >= pass->file_end;
    return 0;
}

/* Waits for the request that ends at this offset; 0: there is none. */
static int request_await(int fd, int64_t end)
{
    uint8_t byte;
    return end == 0 || pread(fd, &byte, 1, end - 1) >= 0 ? 0 : -errno;
}

static int requests_run(struct store_prewarm *pass, int fd)
{
    int64_t in_flight[READAHEAD_REQUESTS_MAX] = { 0 };
    int code = 0;
    for (size_t i = 0; code == 0 && i < STEP_REQUESTS; i++) {
        int64_t *slot = &in_flight[i % READAHEAD_REQUESTS_MAX];
        code = request_await(fd, *slot);
        if (code == 0)
            code = data_find(pass, fd);
        if (code != 0 || pass->is_complete)
            break;
        uint64_t size = min_u64((uint64_t)(pass->data_end - pass->offset), READAHEAD_REQUEST_BYTES);
        if (size > 0) /* a hole may just have been punched, and 0 would request the whole file */
            code = -posix_fadvise(fd, pass->offset, (off_t)size, POSIX_FADV_WILLNEED);
        pass->bytes += size;
        pass->offset += (int64_t)size;
        *slot = pass->offset;
    }
    for (size_t i = 0; code == 0 && i < READAHEAD_REQUESTS_MAX; i++)
        code = request_await(fd, in_flight[i]);
    return code;
}

int store_prewarm_step(struct store_prewarm *pass, const char *path)
{
    char name[PATH_MAX];
    if (snprintf(name, sizeof name, "%s/" LAYOUT_STORE_FILE, path) >= PATH_MAX)
        return -ENAMETOOLONG;
    /* Never seek on LMDB's descriptor or a duplicate of it: a flush writes at that position. */
    int fd = shortage_open(AT_FDCWD, name, O_RDONLY, 0);
    if (fd < 0)
        return fd;
    if (pass->file_end == 0)
        pass->file_end = lseek(fd, 0, SEEK_END);
    int code = pass->file_end < 0 ? -errno : requests_run(pass, fd);
    close(fd);
    return code;
}
