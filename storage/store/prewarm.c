#include "storage/store/prewarm.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "base/number.h"
#include "base/shortage.h"
#include "storage/disk/layout.h"
#include "storage/store/fault_handler.h"
#include "storage/store/reader.h"
#include "storage/store/write.h"
#include "storage/tree/readahead.h"

enum { STEP_REQUESTS = 32 };

struct free_read {
    struct free_pages *pages;
    MDB_txn *txn;
    enum store_err err;
};

static void free_read_run(void *owner)
{
    struct free_read *read = owner;
    read->err = free_pages_read(read->pages, read->txn, UINT64_MAX);
}

/* Damage is left for a flush or the scrub to report. */
void store_prewarm_begin(struct store_prewarm *pass, struct store *store)
{
    struct free_read read = { .pages = &pass->free };
    if (!free_pages_are_readable() ||
        mdb_txn_begin(store->env, NULL, MDB_RDONLY, &read.txn) != MDB_SUCCESS)
        return;
    if (!store_fault_handler_try(free_read_run, &read) || read.err != STORE_OK)
        free_pages_done(&pass->free);
    store_reader_abort(read.txn);
}

void store_prewarm_done(struct store_prewarm *pass)
{
    free_pages_done(&pass->free);
}

static bool is_free(const struct store_prewarm *pass, int64_t offset)
{
    return pass->free.page_count > 0 &&
           free_pages_has(&pass->free, (uint64_t)(offset / STORE_PAGE_BYTES));
}

/* Free pages between others are read along with them, which costs less than another request. */
static uint64_t request_bytes(const struct store_prewarm *pass)
{
    int64_t end = pass->offset + (int64_t)min_u64((uint64_t)(pass->data_end - pass->offset),
                                                  READAHEAD_REQUEST_BYTES);
    while (end > pass->offset && is_free(pass, end - 1))
        end -= (int64_t)min_u64(STORE_PAGE_BYTES, (uint64_t)(end - pass->offset));
    return (uint64_t)(end - pass->offset);
}

/* Advances past free pages and then past a hole, or completes the pass. */
static int data_find(struct store_prewarm *pass, int fd)
{
    while (is_free(pass, pass->offset))
        pass->offset += STORE_PAGE_BYTES - pass->offset % STORE_PAGE_BYTES;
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
        uint64_t size = request_bytes(pass);
        if (size > 0) /* 0 would request the whole file */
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
