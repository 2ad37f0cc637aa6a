#include "rpc/loop/plain_files.h"

#include "rpc/loop/internal.h"

struct io *plain_files_io(void)
{
    static const struct io_ops ops = {
        .random = loop_random,
        .file_open = loop_file_open,
        .file_close = loop_file_close,
        .file_size = loop_file_size,
        .file_read = loop_file_read,
        .file_write_now = loop_file_write_now,
        .file_sync_now = loop_file_sync_now,
        .file_rename = loop_file_rename,
        .file_remove = loop_file_remove,
        .file_lock = loop_file_lock,
        .dir_open = loop_dir_open,
        .dir_sync = loop_dir_sync,
        .dir_exchange = loop_dir_exchange,
        .tree_remove = loop_tree_remove,
    };
    static struct io io = { .ops = &ops };
    return &io;
}
