#include "storage/disk/role.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/buffer.h"
#include "storage/disk/whole_file.h"

enum { NUMBER_BYTES_MAX = 17, TEXT_BYTES_MAX = 128 + NUMBER_BYTES_MAX * PROMOTION_HASHES_MAX };

static const char file_name[] = "role";
static const char temp_name[] = "role.new";

static void initial_member_parse(const char *text, struct role *role)
{
    struct promotion_point *p = &role->point;
    char sign, data;
    int size;
    if (sscanf(text, "founds %c%" SCNu64 " %c %" SCNx64 " %" SCNx64 "%n", &sign, &role->first_term,
               &data, &p->pos.term, &p->pos.index, &size) != 5)
        return;
    role->kind = ROLE_INITIAL_MEMBER;
    role->bumps = sign == '+';
    role->discards = data != 'k';
    for (text += size; p->hash_count < PROMOTION_HASHES_MAX &&
                       sscanf(text, " %" SCNx64 "%n", &p->hashes[p->hash_count], &size) == 1;
         text += size)
        p->hash_count++;
}

static void initial_member_format(const struct role *role, char text[TEXT_BYTES_MAX])
{
    const struct promotion_point *p = &role->point;
    struct buffer b = buffer_text(text, TEXT_BYTES_MAX);
    buffer_add_format(&b, "founds %c%" PRIu64 " %c %" PRIx64 " %" PRIx64, role->bumps ? '+' : '=',
                      role->first_term, role->discards ? 'd' : 'k', p->pos.term, p->pos.index);
    for (uint32_t i = 0; i < p->hash_count; i++)
        buffer_add_format(&b, " %" PRIx64, p->hashes[i]);
    buffer_add_text(&b, "\n");
}

struct role role_load_at(struct io *io, int dir_fd)
{
    struct role role = { .kind = ROLE_MEMBER };
    char text[TEXT_BYTES_MAX + 1] = "";
    int64_t got = whole_file_load(io, dir_fd, file_name, text, TEXT_BYTES_MAX);
    text[got > 0 ? got : 0] = '\0';
    if (strcmp(text, "follows\n") == 0)
        role.kind = ROLE_STANDBY;
    else if (sscanf(text, "joins %" SCNx64, &role.member_id) == 1)
        role.kind = ROLE_JOINER;
    else
        initial_member_parse(text, &role);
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
    case ROLE_INITIAL_MEMBER:
        initial_member_format(role, text);
        break;
    case ROLE_JOINER:
        snprintf(text, sizeof text, "joins %" PRIx64 "\n", role->member_id);
        break;
    }
    return whole_file_replace(io, dir_fd, file_name, temp_name, slice_of_text(text));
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
