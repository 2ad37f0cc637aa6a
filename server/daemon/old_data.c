#include "server/daemon/old_data.h"

#include <fcntl.h>
#include <ftw.h>
#include <glob.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "backup/restore/directory.h"
#include "base/buffer.h"
#include "base/log.h"
#include "state/lifecycle/switch.h"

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
static bool copies_find(const char *member_dir, glob_t *ret_found)
{
    char pattern[PATH_BYTES_MAX + 32];
    struct buffer text = buffer_text(pattern, sizeof pattern);
    add_escaped(&text, member_dir);
    return buffer_add_text(&text, SWITCH_OLD_SUFFIX "[0-9]*[0-9]") &&
           glob(pattern, 0, NULL, ret_found) == 0;
}

static bool is_archived(struct io *io, const char *path, struct node_record *ret_record)
{
    return record_load_in(io, AT_FDCWD, path, ret_record) == 0 && ret_record->is_archived;
}

void old_data_prune(struct io *io, const char *member_dir)
{
    glob_t found;
    size_t left = 0;
    if (!copies_find(member_dir, &found))
        return;
    struct node_record *r = malloc(sizeof *r);
    for (size_t i = 0; r && i < found.gl_pathc; i++)
        left += is_archived(io, found.gl_pathv[i], r);
    for (int pass = 0; pass < 2; pass++) {
        for (size_t i = 0; i < found.gl_pathc && left > OLD_DATA_ARCHIVED_MAX; i++) {
            if (!is_archived(io, found.gl_pathv[i], r) ||
                (r->caught_up > CAUGHT_UP_INHERITED) != (pass == 1))
                continue;
            LOG_WARNF("deleting an old copy of this standby's data, whose writes are archived",
                      log_text("old-data", found.gl_pathv[i]));
            directory_remove(found.gl_pathv[i]);
            left--;
        }
    }
    free(r);
    globfree(&found);
}

uint64_t old_data_bytes(const char *member_dir)
{
    glob_t found;
    uint64_t bytes = 0;
    if (!copies_find(member_dir, &found))
        return 0;
    for (size_t i = 0; i < found.gl_pathc; i++)
        bytes += tree_bytes(found.gl_pathv[i]);
    globfree(&found);
    return bytes;
}
