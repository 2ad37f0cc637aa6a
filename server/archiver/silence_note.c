#include "server/archiver/silence_note.h"

#include <fcntl.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "storage/disk/whole_file.h"

#define FILE_NAME "silence"

enum : size_t { AT_HEARTBEAT = 4, AT_EXPIRES = 12, FILE_BYTES = 20 };

void silence_note_save(struct io *io, const char *member_dir, const struct silence_note *note)
{
    uint8_t bytes[FILE_BYTES];
    int dir_fd = io->ops->dir_open(io, AT_FDCWD, member_dir, 0);
    if (dir_fd < 0)
        return;
    put_le32(bytes, note->record);
    put_le64(bytes + AT_HEARTBEAT, note->heartbeat);
    put_le64(bytes + AT_EXPIRES, note->expires_ms);
    IGNORE(whole_file_replace(io, dir_fd, FILE_NAME, FILE_NAME ".new", slice_of(bytes, FILE_BYTES)),
           "the leader then waits again");
    io->ops->file_close(io, dir_fd);
}

struct silence_note silence_note_take(struct io *io, const char *member_dir)
{
    uint8_t bytes[FILE_BYTES];
    struct silence_note note = {};
    int dir_fd = io->ops->dir_open(io, AT_FDCWD, member_dir, 0);
    if (dir_fd < 0)
        return note;
    if (whole_file_load(io, dir_fd, FILE_NAME, bytes, FILE_BYTES) == (int64_t)FILE_BYTES &&
        io->ops->file_remove(io, dir_fd, FILE_NAME) == 0)
        note = (struct silence_note){ .record = get_le32(bytes),
                                      .heartbeat = get_le64(bytes + AT_HEARTBEAT),
                                      .expires_ms = get_le64(bytes + AT_EXPIRES) };
    io->ops->file_close(io, dir_fd);
    return note;
}
