#include "server/daemon/old_data.h"

#include <errno.h>
#include <ftw.h>
#include <glob.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/buffer.h"
#include "base/log.h"
#include "server/backup/restore/directory.h"
#include "server/node/auth_state.h"

enum { PATH_BYTES_MAX = 4096, BLOCK_BYTES = 512 /* unit of st_blocks */ };

static _Thread_local uint64_t walked_bytes; /* nftw passes no argument to its callback */

static int file_count(const char *path, const struct stat *st, int kind, struct FTW *at)
{
    (void)path, (void)at;
    if (kind == FTW_F)
        walked_bytes += (uint64_t)st->st_blocks * BLOCK_BYTES;
    return 0;
}

static uint64_t tree_bytes(const char *path)
{
    enum { DIRECTORIES_OPEN = 4 };
    walked_bytes = 0;
    IGNORE(nftw(path, file_count, DIRECTORIES_OPEN, FTW_PHYS), "the size is only reported");
    return walked_bytes;
}

/* Appends the path with its glob metacharacters escaped. */
static void add_escaped(struct buffer *pattern, const char *path)
{
    for (; *path != '\0'; path++) {
        if (strchr("*?[]\\{}", *path) != NULL)
            buffer_add_byte(pattern, '\\');
        buffer_add_byte(pattern, (uint8_t)*path);
    }
}

/* Finds the copies, sorted by name and thus by time. On success, the caller frees *ret_found. */
static bool copies_find(const char *member_dir, const char *suffix, glob_t *ret_found)
{
    char pattern[PATH_BYTES_MAX + 16];
    struct buffer text = buffer_text(pattern, sizeof pattern);
    add_escaped(&text, member_dir);
    return buffer_add_text(&text, suffix) && glob(pattern, 0, NULL, ret_found) == 0;
}

static bool has_file(const char *copy, const char *name)
{
    char path[PATH_BYTES_MAX];
    return snprintf(path, sizeof path, "%s/%s", copy, name) < PATH_BYTES_MAX &&
           access(path, F_OK) == 0;
}

bool old_data_keep(const char *member_dir, const char *kind)
{
    char aside[PATH_BYTES_MAX];
    struct timespec now = { 0 };
    clock_gettime(CLOCK_REALTIME, &now);
    size_t size = strlen(member_dir);
    while (size > 1 && member_dir[size - 1] == '/')
        size--; /* the new name must be a sibling, not a child */
    struct stat st;
    snprintf(aside, sizeof aside, "%.*s", (int)size, member_dir);
    if (lstat(aside, &st) == 0 && S_ISLNK(st.st_mode)) {
        LOG_WARNF("cannot set the data aside: DATA_DIR/member is a symbolic link, and the new one "
                  "would be on another volume; link DATA_DIR instead");
        return false;
    }
    int n;
    do /* a name that is taken moves on to the next second, which keeps the order */
        n = snprintf(aside, sizeof aside, "%.*s.%s-%lld", (int)size, member_dir, kind,
                     (long long)now.tv_sec++);
    while ((size_t)n < sizeof aside && access(aside, F_OK) == 0);
    errno = ENAMETOOLONG;
    if (n < 0 || (size_t)n >= sizeof aside || rename(member_dir, aside) != 0) {
        LOG_WARNF("cannot set the data directory aside", log_text("why", strerror(errno)));
        return false;
    }
    LOG_WARNF("set the data directory aside", log_text("old-data", aside));
    return true;
}

/* Only the directory's own data counts, not that of the one that it replaced. */
static bool has_caught_up(const char *dir)
{
    char path[PATH_BYTES_MAX];
    struct stat status;
    return (size_t)snprintf(path, sizeof path, "%s/" CAUGHT_UP_FILE, dir) < sizeof path &&
           stat(path, &status) == 0 && status.st_size != CAUGHT_UP_INHERITED_BYTES;
}

void old_data_prune(const char *member_dir)
{
    glob_t found;
    size_t left = 0;
    if (!copies_find(member_dir, ".diverged-[0-9]*[0-9]", &found))
        return;
    for (size_t i = 0; i < found.gl_pathc; i++)
        left += has_file(found.gl_pathv[i], OLD_DATA_ARCHIVED_FILE);
    for (int pass = 0; pass < 2; pass++) {
        for (size_t i = 0; i < found.gl_pathc && left > OLD_DATA_DIVERGED_MAX; i++) {
            if (!has_file(found.gl_pathv[i], OLD_DATA_ARCHIVED_FILE) ||
                has_caught_up(found.gl_pathv[i]) != (pass == 1))
                continue;
            LOG_WARNF("deleting an old copy of this standby's data, whose writes are archived",
                      log_text("old-data", found.gl_pathv[i]));
            directory_remove(found.gl_pathv[i]);
            left--;
        }
    }
    globfree(&found);
}

uint64_t old_data_bytes(const char *member_dir)
{
    static const char *const kinds[] = { ".diverged-*", ".removed-*", ".yielded-*", ".unused-*" };
    uint64_t bytes = 0;
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        glob_t found;
        if (!copies_find(member_dir, kinds[i], &found))
            continue;
        for (size_t k = 0; k < found.gl_pathc; k++)
            bytes += tree_bytes(found.gl_pathv[k]);
        globfree(&found);
    }
    return bytes;
}
