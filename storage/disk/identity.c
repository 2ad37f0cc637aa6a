#include "storage/disk/identity.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "storage/disk/whole_file.h"

enum {
    AT_CHECKSUM = 0,
    AT_MAGIC = 8,
    AT_FORMAT = 16,
    AT_BOOTSTRAP_BYTES = 20,
    AT_CLUSTER = 24,
    AT_MEMBER = 32,
    AT_INCARNATION = 40,
    AT_FORMED = 56,
    AT_JOINED = 57,
    AT_CREATED_EMPTY = 58,
    AT_SOURCE = 59,
    AT_KEYS_ID = 60,
    AT_BOOTSTRAP = 64,
};

enum { SOURCE_LATEST = 1, SOURCE_ETCD = 2, SOURCE_AUTOMATIC = 3 };

enum { IDENTITY_FORMAT = 2, MAGIC_BYTES = 8 };

static const char magic[MAGIC_BYTES + 1] = "HFIDENT";
static const char file_name[] = "identity";
static const char temp_name[] = "identity.new";

uint64_t identity_replica_id(const uint8_t incarnation[INCARNATION_BYTES])
{
    return checksum(slice_of(incarnation, INCARNATION_BYTES), 0) | 1;
}

DEFINE_STRERROR(identity_strerror, enum identity_err, IDENTITY_ERRORS)

static enum identity_err err_of(int64_t negative_errno)
{
    return negative_errno == -ENOSPC || negative_errno == -EDQUOT ? IDENTITY_E_NOSPACE
                                                                  : IDENTITY_E_IO;
}

static uint64_t checksum_of(const uint8_t *bytes, size_t size)
{
    return checksum(slice_of(bytes + AT_MAGIC, size - AT_MAGIC), 0);
}

/* ---- the directory ---- */

/* Makes a new directory's entry durable. Without this, a power failure could lose the directory
 * along with a properly synced journal and store, leaving an empty member (I7a). */
static int sync_parent(struct io *io, const char *path)
{
    char *copy = strdup(path);
    if (!copy)
        return -ENOMEM;
    int parent_fd = io->ops->dir_open(io, AT_FDCWD, dirname(copy), 0);
    free(copy);
    if (parent_fd == -EACCES)
        return 0; /* we cannot read the parent, so its owner must have created our directory */
    if (parent_fd < 0)
        return parent_fd;
    int err = io->ops->dir_sync(io, parent_fd);
    io->ops->file_close(io, parent_fd);
    return err;
}

static int dir_create(struct io *io, const char *path)
{
    int fd = io->ops->dir_open(io, AT_FDCWD, path, IO_OPEN_CREATE);
    int err = fd < 0 ? fd : sync_parent(io, path);
    if (fd >= 0 && err < 0)
        io->ops->file_close(io, fd);
    return err < 0 ? err : fd;
}

/* An ancestor that exists may be unreadable, so a failure matters only if the directory itself
 * cannot be created afterwards. Returns the reason to report in that case. */
static int ancestors_create(struct io *io, const char *path)
{
    int err = -ENOENT;
    char *copy = strdup(path);
    for (char *at = copy; at && *at != '\0' && (at = strchr(at + 1, '/'));) {
        *at = '\0';
        int fd = dir_create(io, copy);
        if (fd >= 0)
            io->ops->file_close(io, fd);
        else if (fd != -ENOENT)
            err = fd;
        *at = '/';
    }
    free(copy);
    return err;
}

int identity_dir_open(struct io *io, const char *path)
{
    int fd = dir_create(io, path);
    if (fd != -ENOENT)
        return fd;
    int err = ancestors_create(io, path);
    fd = dir_create(io, path);
    return fd == -ENOENT ? err : fd;
}

/* ---- lock ---- */

enum identity_err identity_lock(struct io *io, int dir_fd, int *ret_lock_fd)
{
    int fd = io->ops->file_lock(io, dir_fd, "lock");
    if (fd < 0)
        return fd == -EWOULDBLOCK ? IDENTITY_E_LOCKED : err_of(fd);
    *ret_lock_fd = fd;
    return IDENTITY_OK;
}

/* ---- load ---- */

static enum identity_err decode(struct slice in, struct identity *ret_identity)
{
    if (in.size < AT_BOOTSTRAP || memcmp(in.data + AT_MAGIC, magic, MAGIC_BYTES) != 0 ||
        get_le64(in.data + AT_CHECKSUM) != checksum_of(in.data, in.size))
        return IDENTITY_E_CORRUPT;
    /* The checksum is valid, so an unknown format comes from another version. */
    if (get_le32(in.data + AT_FORMAT) != IDENTITY_FORMAT)
        return IDENTITY_E_VERSION;
    size_t bootstrap_bytes = get_le32(in.data + AT_BOOTSTRAP_BYTES);
    if (bootstrap_bytes > IDENTITY_BOOTSTRAP_BYTES_MAX ||
        bootstrap_bytes != in.size - AT_BOOTSTRAP || in.data[AT_FORMED] > 1 ||
        in.data[AT_JOINED] > 1 || in.data[AT_CREATED_EMPTY] > 1 ||
        in.data[AT_SOURCE] > SOURCE_AUTOMATIC)
        return IDENTITY_E_CORRUPT;
    ret_identity->cluster_id = get_le64(in.data + AT_CLUSTER);
    ret_identity->member_id = get_le64(in.data + AT_MEMBER);
    memcpy(ret_identity->incarnation, in.data + AT_INCARNATION, INCARNATION_BYTES);
    ret_identity->formed = in.data[AT_FORMED] == 1;
    ret_identity->joined = in.data[AT_JOINED] == 1;
    ret_identity->was_restored_automatically = in.data[AT_SOURCE] == SOURCE_AUTOMATIC;
    ret_identity->was_restored_to_latest =
        in.data[AT_SOURCE] == SOURCE_LATEST || ret_identity->was_restored_automatically;
    ret_identity->was_converted = in.data[AT_SOURCE] == SOURCE_ETCD;
    ret_identity->was_created_empty = in.data[AT_CREATED_EMPTY] == 1;
    ret_identity->keys_id = get_le32(in.data + AT_KEYS_ID);
    memcpy(ret_identity->bootstrap, in.data + AT_BOOTSTRAP, bootstrap_bytes);
    ret_identity->bootstrap_bytes = bootstrap_bytes;
    return IDENTITY_OK;
}

enum identity_err identity_load(struct io *io, int dir_fd, struct identity *ret_identity)
{
    /* Read one extra byte, so that an oversized file fails verification. */
    enum { BYTES_MAX = AT_BOOTSTRAP + IDENTITY_BOOTSTRAP_BYTES_MAX + 1 };
    uint8_t *bytes = malloc(BYTES_MAX);
    if (!bytes)
        return IDENTITY_E_IO;
    int64_t got = whole_file_load(io, dir_fd, file_name, bytes, BYTES_MAX);
    enum identity_err err = got == -ENOENT ? IDENTITY_E_ABSENT : IDENTITY_E_IO;
    if (got >= 0)
        err = decode(slice_of(bytes, (size_t)got), ret_identity);
    free(bytes);
    return err;
}

/* ---- save ---- */

static size_t encode(uint8_t *to, const struct identity *identity)
{
    size_t size = AT_BOOTSTRAP + identity->bootstrap_bytes;
    memset(to, 0, AT_BOOTSTRAP);
    memcpy(to + AT_MAGIC, magic, MAGIC_BYTES);
    put_le32(to + AT_FORMAT, IDENTITY_FORMAT);
    put_le32(to + AT_BOOTSTRAP_BYTES, (uint32_t)identity->bootstrap_bytes);
    put_le64(to + AT_CLUSTER, identity->cluster_id);
    put_le64(to + AT_MEMBER, identity->member_id);
    memcpy(to + AT_INCARNATION, identity->incarnation, INCARNATION_BYTES);
    to[AT_FORMED] = identity->formed ? 1 : 0;
    to[AT_JOINED] = identity->joined;
    to[AT_CREATED_EMPTY] = identity->was_created_empty;
    if (identity->was_converted)
        to[AT_SOURCE] = SOURCE_ETCD;
    else if (identity->was_restored_to_latest)
        to[AT_SOURCE] = identity->was_restored_automatically ? SOURCE_AUTOMATIC : SOURCE_LATEST;
    put_le32(to + AT_KEYS_ID, identity->keys_id);
    memcpy(to + AT_BOOTSTRAP, identity->bootstrap, identity->bootstrap_bytes);
    put_le64(to + AT_CHECKSUM, checksum_of(to, size));
    return size;
}

enum identity_err identity_save(struct io *io, int dir_fd, const struct identity *identity)
{
    ASSERT(identity->bootstrap_bytes <= IDENTITY_BOOTSTRAP_BYTES_MAX);
    uint8_t *bytes = malloc(AT_BOOTSTRAP + identity->bootstrap_bytes);
    if (!bytes)
        return IDENTITY_E_IO;
    size_t size = encode(bytes, identity);
    int err = whole_file_replace(io, dir_fd, file_name, temp_name, slice_of(bytes, size));
    free(bytes);
    return err == 0 ? IDENTITY_OK : err_of(err);
}
