#include "base/file_system.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <linux/magic.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

/* A file system that is stacked on another one, or has a server, never qualifies: its type says
 * nothing about where the data goes. */
static const struct {
    uint32_t magic;
    struct file_system is;
} known[] = {
    { EXT4_SUPER_MAGIC, { "ext4", true } },   { 0x58465342, { "xfs", true } },
    { BTRFS_SUPER_MAGIC, { "btrfs", true } }, { TMPFS_MAGIC, { "tmpfs", true } },
    { RAMFS_MAGIC, { "ramfs", false } },      { OVERLAYFS_SUPER_MAGIC, { "overlayfs", false } },
    { 0x65735546, { "fuse", false } },        { NFS_SUPER_MAGIC, { "nfs", false } },
    { 0x2fc12fc1, { "zfs", false } },
};

struct file_system file_system_of(int fd)
{
    struct statfs disk;
    uint32_t magic = fstatfs(fd, &disk) == 0 ? (uint32_t)disk.f_type : 0;
    for (size_t i = 0; i < sizeof known / sizeof *known; i++) {
        if (known[i].magic == magic)
            return known[i].is;
    }
    return (struct file_system){ .name = "unknown" };
}

bool file_system_is_local(const char *path)
{
    static constexpr uint32_t magics[] = {
        EXT4_SUPER_MAGIC,      XFS_SUPER_MAGIC,      BTRFS_SUPER_MAGIC,
        F2FS_SUPER_MAGIC,      TMPFS_MAGIC,          RAMFS_MAGIC,
        OVERLAYFS_SUPER_MAGIC, 0x2fc12fc1 /* ZFS */, 0xca451a4e /* bcachefs */,
    };
    struct statfs disk;
    if (statfs(path, &disk) != 0)
        return false;
    for (size_t i = 0; i < sizeof magics / sizeof *magics; i++)
        if (magics[i] == (uint32_t)disk.f_type)
            return true;
    return false;
}

/* The root of a user namespace is an ordinary user to the file system. It can be recognized because
 * the kernel's own files appear to belong to another user. */
static bool is_real_root(void)
{
    struct stat file;
    return geteuid() == 0 && stat("/proc/version", &file) == 0 && file.st_uid == 0;
}

static int64_t free_bytes(const struct statfs *disk)
{
    /* ext4 keeps up to this many of its reserved blocks for metadata, even from root. */
    enum { EXT4_OWN_BLOCKS = 4096 };
    if (disk->f_blocks == 0)
        return -1; /* ramfs, tmpfs with size=0, FUSE without statfs */
    uint64_t blocks = disk->f_bavail;
    if ((uint32_t)disk->f_type == EXT4_SUPER_MAGIC && disk->f_bfree > blocks + EXT4_OWN_BLOCKS &&
        is_real_root())
        blocks = disk->f_bfree - EXT4_OWN_BLOCKS;
    int64_t bytes;
    return __builtin_mul_overflow(blocks, disk->f_frsize, &bytes) ? -1 : bytes;
}

int64_t file_system_free_bytes(const char *path)
{
    struct statfs disk;
    return statfs(path, &disk) == 0 ? free_bytes(&disk) : -1;
}

int64_t file_system_free_bytes_of(int fd)
{
    struct statfs disk;
    return fstatfs(fd, &disk) == 0 ? free_bytes(&disk) : -1;
}

bool file_system_sync_parent(const char *path)
{
    char copy[PATH_MAX];
    errno = ENAMETOOLONG;
    if (snprintf(copy, sizeof copy, "%s", path) >= (int)sizeof copy)
        return false;
    int fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool ok = fd >= 0 && fsync(fd) == 0;
    if (fd >= 0)
        close(fd);
    return ok;
}
