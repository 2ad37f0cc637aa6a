#include "server/daemon/old_data.h"

#include <fts.h>
#include <glob.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/buffer.h"

enum { PATH_BYTES_MAX = 4096, BLOCK_BYTES = 512 /* as stat counts */ };

static uint64_t tree_bytes(char *path)
{
    uint64_t bytes = 0;
    char *const paths[] = { path, NULL };
    FTS *tree = fts_open(paths, FTS_PHYSICAL | FTS_NOCHDIR, NULL);
    for (const FTSENT *entry; tree && (entry = fts_read(tree)) != NULL;)
        if (entry->fts_info == FTS_F)
            bytes += (uint64_t)entry->fts_statp->st_blocks * BLOCK_BYTES;
    if (tree)
        fts_close(tree);
    return bytes;
}

/* The path may have characters that mean something in a pattern. */
static void add_escaped(struct buffer *pattern, const char *path)
{
    for (; *path != '\0'; path++) {
        if (strchr("*?[]\\{}", *path) != NULL)
            buffer_add_byte(pattern, '\\');
        buffer_add_byte(pattern, (uint8_t)*path);
    }
}

uint64_t old_data_bytes(const char *data_dir)
{
    static const char *const kinds[] = { ".strayed-*", ".removed-*" };
    uint64_t bytes = 0;
    char pattern[PATH_BYTES_MAX + 16];
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        glob_t found;
        struct buffer text = buffer_text(pattern, sizeof pattern);
        add_escaped(&text, data_dir);
        if (!buffer_add_text(&text, kinds[i]) || glob(pattern, GLOB_NOSORT, NULL, &found) != 0)
            continue;
        for (size_t k = 0; k < found.gl_pathc; k++)
            bytes += tree_bytes(found.gl_pathv[k]);
        globfree(&found);
    }
    return bytes;
}
