#include "server/daemon/former_peers.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>

#include "base/buffer.h"
#include "base/log.h"
#include "server/backup/restore/directory.h"
#include "server/daemon/old_data.h"
#include "storage/disk/identity.h"
#include "storage/disk/whole_file.h"

enum {
    FILE_BYTES_MAX = sizeof((struct former_peers *)0)->urls + sizeof "removed=0123456789abcdef"
};

static const char file_name[] = "former-peers";
static const char temp_name[] = "former-peers.new";

void former_peers_add(struct former_peers *peers, const char *url)
{
    if (url[0] != '\0' && peers->count < RAFT_MEMBERS_MAX)
        snprintf(peers->urls[peers->count++], sizeof peers->urls[0], "%s", url);
}

/* The new directory is complete before the old one moves, so that no crash leaves a blank one. */
static bool staged_path(const char *member_dir, char path[PATH_MAX])
{
    size_t size = strlen(member_dir);
    while (size > 1 && member_dir[size - 1] == '/')
        size--;
    return snprintf(path, PATH_MAX, "%.*s.holdfast-rejoin", (int)size, member_dir) < PATH_MAX;
}

static int stage(struct io *io, const char *path, const struct former_peers *peers,
                 const char *marker)
{
    char storage[FILE_BYTES_MAX + 1];
    struct buffer text = buffer_text(storage, sizeof storage);
    for (uint32_t i = 0; i < peers->count; i++)
        buffer_add_format(&text, "%s\n", peers->urls[i]);
    if (peers->removed_id != 0)
        buffer_add_format(&text, "removed=%" PRIx64 "\n", peers->removed_id);
    int fd = identity_dir_open(io, path);
    if (fd < 0)
        return fd;
    int err = whole_file_replace(io, fd, file_name, temp_name, slice_of(text.data, text.size));
    if (err == 0 && marker)
        err = whole_file_replace(io, fd, marker, temp_name, slice_of_text(""));
    io->ops->file_close(io, fd);
    return err;
}

bool former_peers_leave(struct io *io, const char *member_dir, const char *kind,
                        const struct former_peers *peers, const char *marker)
{
    char path[PATH_MAX];
    int err = staged_path(member_dir, path) ? stage(io, path, peers, marker) : -ENAMETOOLONG;
    if (err != 0)
        LOG_WARNF("cannot set the data directory aside", log_text("why", strerror(-err)));
    bool is_aside = err == 0 && old_data_keep(member_dir, kind);
    return former_peers_recover(io, member_dir) == 0 && is_aside;
}

/* A rename only replaces a directory that is empty. After any other failure, the staged one is all
 * that keeps the member from bootstrapping. */
int former_peers_recover(struct io *io, const char *member_dir)
{
    char path[PATH_MAX];
    int fd = staged_path(member_dir, path) ? io->ops->dir_open(io, AT_FDCWD, path, 0) : -ENOENT;
    if (fd < 0)
        return 0;
    io->ops->file_close(io, fd);
    int err = io->ops->file_rename(io, AT_FDCWD, path, member_dir);
    bool has_not_moved = err == -ENOTEMPTY || err == -EEXIST || err == -ENOTDIR || err == -EBUSY;
    if (has_not_moved)
        directory_remove(path);
    return has_not_moved ? 0 : err;
}

void former_peers_load(struct io *io, const char *member_dir, struct former_peers *ret_peers)
{
    char text[FILE_BYTES_MAX + 1] = "";
    *ret_peers = (struct former_peers){ .exists = false };
    int fd = io->ops->dir_open(io, AT_FDCWD, member_dir, 0);
    if (fd < 0)
        return;
    int64_t size = whole_file_load(io, fd, file_name, (uint8_t *)text, FILE_BYTES_MAX);
    io->ops->file_close(io, fd);
    ret_peers->exists = size != -ENOENT;
    for (char *rest = size > 0 ? text : NULL; rest;) {
        const char *line = strsep(&rest, "\n");
        if (sscanf(line, "removed=%" SCNx64, &ret_peers->removed_id) != 1)
            former_peers_add(ret_peers, line);
    }
}
