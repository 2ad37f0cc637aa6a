#include "storage/disk/role.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>

#include "storage/disk/whole_file.h"

enum { TEXT_BYTES_MAX = 64 };

static const char name_of_file[] = "role";
static const char name_of_next[] = "role.new";

struct role role_load_at(struct io *io, int dir_fd)
{
    struct role role = { .kind = ROLE_MEMBER };
    char text[TEXT_BYTES_MAX + 1] = "";
    char sign;
    int64_t got = whole_file_load(io, dir_fd, name_of_file, text, TEXT_BYTES_MAX);
    text[got > 0 ? got : 0] = '\0';
    if (strcmp(text, "follows\n") == 0)
        role.kind = ROLE_STANDBY;
    else if (sscanf(text, "founds %c%" SCNu64 " %" SCNu64, &sign, &role.first_term,
                    &role.fence_index) >= 2)
        role.kind = ROLE_FOUNDER, role.raises = sign == '+';
    else if (sscanf(text, "joins %" SCNx64, &role.member_id) == 1)
        role.kind = ROLE_JOINER;
    return role;
}

struct role role_load(struct io *io, const char *data_dir)
{
    int dir_fd = io->ops->dir_open(io, AT_FDCWD, data_dir, 0);
    if (dir_fd < 0)
        return (struct role){ .kind = ROLE_MEMBER };
    struct role role = role_load_at(io, dir_fd);
    io->ops->file_close(io, dir_fd);
    return role;
}

int role_save_at(struct io *io, int dir_fd, const struct role *role)
{
    char text[TEXT_BYTES_MAX] = "";
    switch (role->kind) {
    case ROLE_MEMBER:
        break;
    case ROLE_STANDBY:
        snprintf(text, sizeof text, "follows\n");
        break;
    case ROLE_FOUNDER:
        snprintf(text, sizeof text, "founds %c%" PRIu64 " %" PRIu64 "\n", role->raises ? '+' : '=',
                 role->first_term, role->fence_index);
        break;
    case ROLE_JOINER:
        snprintf(text, sizeof text, "joins %" PRIx64 "\n", role->member_id);
        break;
    }
    return whole_file_replace(io, dir_fd, name_of_file, name_of_next, slice_of_text(text));
}

int role_save(struct io *io, const char *data_dir, const struct role *role)
{
    int dir_fd = io->ops->dir_open(io, AT_FDCWD, data_dir, 0);
    if (dir_fd < 0)
        return dir_fd;
    int err = role_save_at(io, dir_fd, role);
    io->ops->file_close(io, dir_fd);
    return err;
}
