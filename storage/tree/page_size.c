#include "storage/tree/page_size.h"

#include <errno.h>
#include <lmdb.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/shortage.h"

/* An empty environment is two meta pages, and only this field of MDB_meta depends on their size. */
enum { META_PAGES = 2, META_AT_PAGE_BYTES = 40 };

static int meta_pages_shrink(int fd, unsigned page_bytes)
{
    uint8_t pages[META_PAGES][STORE_PAGE_BYTES];
    for (size_t i = 0; i < META_PAGES; i++) {
        ssize_t size = pread(fd, pages[i], STORE_PAGE_BYTES, (off_t)(i * page_bytes));
        if (size != STORE_PAGE_BYTES)
            return size < 0 ? errno : EIO;
        if (get_le32(pages[i] + META_AT_PAGE_BYTES) != page_bytes)
            return ENOTSUP; /* an LMDB with another layout */
        put_le32(pages[i] + META_AT_PAGE_BYTES, STORE_PAGE_BYTES);
    }
    ssize_t size = pwrite(fd, pages, sizeof pages, 0);
    if (size != sizeof pages)
        return size < 0 ? errno : ENOSPC;
    return ftruncate(fd, sizeof pages) == 0 ? MDB_SUCCESS : errno;
}

static int file_create_once(const char *path)
{
    MDB_env *env;
    MDB_stat stat;
    int fd;
    int rc = mdb_env_create(&env);
    if (rc != MDB_SUCCESS)
        return rc;
    rc = mdb_env_open(env, path, MDB_NOSUBDIR | MDB_NOLOCK, 0600);
    if (rc == MDB_SUCCESS)
        rc = mdb_env_stat(env, &stat);
    if (rc == MDB_SUCCESS)
        rc = mdb_env_get_fd(env, &fd);
    if (rc == MDB_SUCCESS && stat.ms_psize != STORE_PAGE_BYTES)
        rc = meta_pages_shrink(fd, stat.ms_psize);
    mdb_env_close(env);
    return rc;
}

int page_size_file_create(const char *path)
{
    struct shortage shortage = {};
    int rc = file_create_once(path);
    while (shortage_wait(&shortage, rc))
        rc = file_create_once(path);
    return rc;
}
