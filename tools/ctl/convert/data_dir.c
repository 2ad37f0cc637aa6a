/* Converts a data directory of 1.0.0-rc.1.
 *
 *   1. Lock `member`, and refuse it if that version has yet to finish something in it.
 *   2. Copy it to member.converting, and convert the store, the journal and the node record there.
 *   3. Exchange the two directories. This is the point at which the member changes its version.
 *   4. Rename the old one to member.rc1.
 *
 * The old directory is never written. After a crash, the node records tell which step is next: a
 * copy is deleted as long as `member` is the old directory. The copy is not called member.next,
 * since that version would refuse to start beside one that it cannot read. */
#include "tools/ctl/convert/data_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/file_system.h"
#include "proto/pb_arena.h"
#include "rpc/loop/loop.h"
#include "state/lifecycle/switch.h"
#include "storage/disk/operator_keys.h"
#include "storage/disk/repair_marker.h"
#include "storage/disk/whole_file.h"
#include "storage/snapshot/switch.h"
#include "tools/ctl/convert/state.h"

#define COPY_SUFFIX ".converting"

/* The node record (state/lifecycle/record.h). Format 4 has only added fields to its message. */
constexpr uint32_t OLD_RECORD_FORMAT = 3;
constexpr uint32_t NEW_RECORD_FORMAT = 4;
constexpr size_t AT_MAGIC = 8;
constexpr size_t AT_FORMAT = 16;
constexpr size_t AT_SIZE = 20;
constexpr size_t AT_PAYLOAD = 24;
constexpr size_t RECORD_FILE_BYTES_MAX = 256 << 10;

constexpr uint64_t SPARE_BYTES = 64 << 20; /* for the pages that the conversion replaces */

struct conversion {
    struct io *io;
    const char *member;
    char copy_path[PATH_MAX + sizeof COPY_SUFFIX];
    char kept_path[PATH_MAX + sizeof RC1_KEPT_SUFFIX];
    struct layout_lock lock, copy_lock;
    struct rc1_copy copy;
    struct cipher_keys keys;
    struct node_record record;
    uint8_t record_file[RECORD_FILE_BYTES_MAX];
    size_t record_copy_bytes;
    struct arena arena;
    struct error *error;
};

static const char *const uncopied[] = { LAYOUT_LOCK_FILE, LAYOUT_RECORD_FILE, "reserve", nullptr };

static bool exists(int dir_fd, const char *name)
{
    struct stat st;
    return fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) == 0;
}

static bool succeeds(struct conversion *c, int err)
{
    return err == 0 || error_set(c->error, "%s", record_strerror(err));
}

/* ---- the node record ---- */

static uint64_t record_checksum(const uint8_t *copy)
{
    return checksum(slice_of(copy + AT_MAGIC, AT_PAYLOAD - AT_MAGIC + get_le32(copy + AT_SIZE)), 0);
}

static bool record_is_old(const uint8_t *copy, size_t size)
{
    return size >= AT_PAYLOAD && get_le32(copy + AT_SIZE) <= size - AT_PAYLOAD &&
           get_le64(copy) == record_checksum(copy) &&
           get_le32(copy + AT_FORMAT) == OLD_RECORD_FORMAT;
}

/* Leaves the converted file in record_file. */
static bool record_convert(struct conversion *c)
{
    uint8_t *file = c->record_file;
    int64_t size =
        whole_file_load(c->io, c->lock.dir_fd, LAYOUT_RECORD_FILE, file, sizeof c->record_file);
    size_t half = c->record_copy_bytes = size < 0 ? 0 : (size_t)size / 2;
    if (!record_is_old(file, half))
        memcpy(file, file + half, half);
    if (!record_is_old(file, half))
        return error_set(c->error,
                         "it is older than 1.0.0-rc.1; see CHANGELOG.md#earlier-versions");
    put_le32(file + AT_FORMAT, NEW_RECORD_FORMAT);
    put_le64(file, record_checksum(file));
    memcpy(file + half, file, half);
    const Holdfastpb__NodeRecord *r = (const Holdfastpb__NodeRecord *)pb_arena_unpack(
        &c->arena, &holdfastpb__node_record__descriptor,
        slice_of(file + AT_PAYLOAD, get_le32(file + AT_SIZE)));
    if (!r || r->incarnation.len != INCARNATION_BYTES)
        return succeeds(c, -EBADMSG);
    c->copy.record = r;
    c->copy.is_formed = r->state == STATE_MEMBER || r->state == STATE_STANDBY;
    return true;
}

/* ---- step 1 ---- */

static bool is_settled(struct conversion *c)
{
    static const char *const leftovers[] = { REPAIR_MARKER_NAME, STORE_DIR_NEW, STORE_DIR_OLD,
                                             STORE_DIR_QUARANTINE, "journal.lost" };
    const Holdfastpb__NodeRecord *r = c->copy.record;
    char next[PATH_MAX];
    bool is_busy = r->state == STATE_PROMOTED || r->state == STATE_REJOINING ||
                   r->staging == STAGING_COMMITTED ||
                   (switch_next_path(c->member, next) == 0 && exists(AT_FDCWD, next));
    for (size_t i = 0; i < sizeof leftovers / sizeof *leftovers; i++)
        is_busy |= exists(c->lock.dir_fd, leftovers[i]);
    if (is_busy)
        return error_set(
            c->error,
            "it was stopped during a repair, a snapshot or a promotion; " RC1_RESTART_HINT);
    return !c->copy.is_formed ||
           (exists(c->lock.dir_fd, "journal") &&
            exists(c->lock.dir_fd, LAYOUT_STORE_DIR "/" LAYOUT_STORE_FILE)) ||
           error_set(c->error, "its journal or its store is missing; " RC1_RESTART_HINT);
}

/* The copy of a link would lead to the old files. */
static bool is_self_contained(struct conversion *c)
{
    static const char *const parts[] = { "", "/journal", "/" LAYOUT_STORE_DIR,
                                         "/" LAYOUT_STORE_DIR "/" LAYOUT_STORE_FILE };
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
        char path[2 * PATH_MAX];
        snprintf(path, sizeof path, "%s%s", c->member, parts[i]);
        if (layout_is_link_or_mount(path))
            return error_set(c->error,
                             "%.300s is a mount point or a symbolic link; mount or link the data "
                             "directory instead",
                             path);
    }
    return true;
}

static bool keys_load(struct conversion *c, const char *source)
{
    struct operator_keys keks = {};
    if (c->copy.record->keys_id == 0)
        return true;
    if (source[0] == '\0')
        return error_set(c->error, "it is encrypted; pass the member's --encryption-key");
    if (!operator_keys_read(source, &keks, c->error))
        return false;
    enum keyring_err err = keyring_load(c->io, c->lock.dir_fd, &keks, &c->keys, &(bool){ false });
    err = keyring_check(err, &c->keys, c->copy.record->keys_id);
    c->copy.keys = &c->keys;
    return err == KEYRING_OK || error_set(c->error, "%s", keyring_strerror(err));
}

static bool has_space(struct conversion *c)
{
    struct stat store;
    uint64_t bytes = SPARE_BYTES;
    if (fstatat(c->lock.dir_fd, LAYOUT_STORE_DIR "/" LAYOUT_STORE_FILE, &store, 0) == 0)
        bytes += (uint64_t)store.st_blocks * 512; /* the copy of the store is rewritten */
    if (!succeeds(c, rc1_tree_copy(c->lock.dir_fd, -1, uncopied, &bytes)))
        return false;
    int64_t free_bytes = file_system_free_bytes(c->member);
    return free_bytes < 0 || (uint64_t)free_bytes >= bytes ||
           error_set(c->error,
                     "a copy of it needs %" PRIu64 " MiB, but only %" PRId64
                     " MiB are free; make space, or convert it on another disk",
                     bytes >> 20, free_bytes >> 20);
}

/* ---- step 2 ---- */

static bool copy_remove(struct conversion *c)
{
    layout_unlock(c->io, &c->copy_lock);
    return c->io->ops->tree_remove(c->io, AT_FDCWD, c->copy_path) == 0;
}

static bool copy_make(struct conversion *c)
{
    struct stat st;
    if (fstat(c->lock.dir_fd, &st) != 0 || mkdir(c->copy_path, st.st_mode & ACCESSPERMS) != 0)
        return succeeds(c, -errno);
    int err = layout_lock(c->io, c->copy_path, &c->copy_lock);
    c->copy.dir_fd = c->copy_lock.dir_fd;
    return succeeds(c, err) &&
           succeeds(c, rc1_tree_copy(c->lock.dir_fd, c->copy.dir_fd, uncopied, &(uint64_t){ 0 }));
}

static bool copy_convert(struct conversion *c)
{
    if (!rc1_store_convert(&c->copy) || !rc1_journal_convert(&c->copy))
        return false;
    if (c->copy.is_formed && c->copy.level < RC1_LEVEL_MIN)
        return error_set(c->error,
                         "its last upgrade is unfinished; start the cluster with "
                         "1.0.0-rc.1, and run that version's `holdfastctl upgrade finish`");
    return succeeds(c, whole_file_replace(c->io, c->copy.dir_fd, LAYOUT_RECORD_FILE,
                                          LAYOUT_RECORD_FILE ".new",
                                          slice_of(c->record_file, 2 * c->record_copy_bytes))) &&
           succeeds(c, record_load(c->io, c->copy.dir_fd, &c->record)) &&
           succeeds(c, layout_sync_parent(c->io, c->copy_path));
}

/* ---- steps 3 and 4 ---- */

static bool rename_durably(struct conversion *c, const char *from, const char *to)
{
    return succeeds(c, layout_sync_parent(c->io, from)) &&
           succeeds(c, c->io->ops->file_rename(c->io, AT_FDCWD, from, to)) &&
           succeeds(c, layout_sync_parent(c->io, to));
}

/* A file system that cannot exchange two directories gets step 4 first. */
static bool directories_switch(struct conversion *c)
{
    int err = c->io->ops->dir_exchange(c->io, AT_FDCWD, c->copy_path, c->member);
    if (err == -EINVAL || err == -ENOSYS || err == -EOPNOTSUPP)
        return rename_durably(c, c->member, c->kept_path) &&
               rename_durably(c, c->copy_path, c->member);
    return succeeds(c, err) && rename_durably(c, c->copy_path, c->kept_path);
}

/* ---- all steps ---- */

static bool old_convert(struct conversion *c, const char *encryption_key)
{
    if (exists(AT_FDCWD, c->kept_path))
        return error_set(c->error, "%.300s is left from an earlier conversion; move it away",
                         c->kept_path);
    if (!record_convert(c) || !is_settled(c) || !is_self_contained(c) ||
        !keys_load(c, encryption_key))
        return false;
    if (!copy_remove(c))
        return error_set(c->error, "cannot remove %.300s", c->copy_path);
    if (has_space(c) && copy_make(c) && copy_convert(c))
        return directories_switch(c);
    IGNORE(!copy_remove(c), "the next run tries again");
    return false;
}

static bool directory_convert(struct conversion *c, const char *encryption_key,
                              bool *ret_is_changed)
{
    struct stat st;
    bool has_copy = exists(AT_FDCWD, c->copy_path);
    *ret_is_changed = true;
    if (!exists(AT_FDCWD, c->member) && has_copy && exists(AT_FDCWD, c->kept_path) &&
        record_load_in(c->io, AT_FDCWD, c->copy_path, &c->record) == 0)
        return rename_durably(c, c->copy_path, c->member);
    int err = record_load_in(c->io, AT_FDCWD, c->member, &c->record);
    if (err == -ENOENT)
        return error_set(c->error, "it has no identity file, so it is not Holdfast's");
    if (stat(c->member, &st) == 0 && st.st_uid != geteuid())
        return error_set(c->error, "run this command as its owner; with the package, that is "
                                   "`sudo -u holdfast`");
    if (!succeeds(c, layout_lock(c->io, c->member, &c->lock)))
        return false;
    err = record_load(c->io, c->lock.dir_fd, &c->record); /* the valid one, under the lock */
    if (err == -EPROTONOSUPPORT)
        return old_convert(c, encryption_key);
    *ret_is_changed = err == 0 && has_copy &&
                      record_load_in(c->io, AT_FDCWD, c->copy_path, &c->record) == -EPROTONOSUPPORT;
    return *ret_is_changed ? rename_durably(c, c->copy_path, c->kept_path) : succeeds(c, err);
}

bool rc1_data_dir_convert(struct loop *loop, const char *member_dir, const char *encryption_key,
                          bool *ret_is_changed, struct error *error)
{
    static struct conversion c; /* large */
    c = (struct conversion){ .io = loop_io(loop),
                             .member = member_dir,
                             .lock = { -1, -1 },
                             .copy_lock = { -1, -1 },
                             .copy = { .loop = loop, .path = c.copy_path, .error = error },
                             .error = error };
    snprintf(c.copy_path, sizeof c.copy_path, "%s" COPY_SUFFIX, member_dir);
    snprintf(c.kept_path, sizeof c.kept_path, "%s" RC1_KEPT_SUFFIX, member_dir);
    arena_init(&c.arena, 4 * RECORD_FILE_BYTES_MAX);
    bool ok = directory_convert(&c, encryption_key, ret_is_changed);
    layout_unlock(c.io, &c.copy_lock);
    layout_unlock(c.io, &c.lock);
    arena_done(&c.arena);
    return ok || error_wrap(error, "cannot convert %.300s", member_dir);
}
