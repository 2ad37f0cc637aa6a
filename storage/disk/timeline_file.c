#include "storage/disk/timeline_file.h"

#include <errno.h>

#include "storage/disk/whole_file.h"

static const char file_name[] = "timeline";
static const char temp_name[] = "timeline.new";

int timeline_file_load(struct io *io, int dir_fd, char *ret_name, size_t size)
{
    int64_t got = whole_file_load(io, dir_fd, file_name, ret_name, size - 1);
    ret_name[got > 0 ? got : 0] = '\0';
    return got >= 0 || got == -ENOENT ? 0 : (int)got;
}

int timeline_file_save(struct io *io, int dir_fd, const char *name)
{
    return whole_file_replace(io, dir_fd, file_name, temp_name, slice_of_text(name));
}
