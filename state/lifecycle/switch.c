#include "state/lifecycle/switch.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"

struct directories {
    struct io *io;
    const char *member;
    char next[PATH_MAX];
    struct node_record member_record, next_record;
    int member_err, next_err; /* from loading them */
};

int switch_next_path(const char *member_dir, char ret_path[PATH_MAX])
{
    int size = (int)strnlen(member_dir, PATH_MAX);
    while (size > 1 && member_dir[size - 1] == '/')
        size--; /* it must be a sibling, not a child */
    size = snprintf(ret_path, PATH_MAX, "%.*s" SWITCH_NEXT_SUFFIX, size, member_dir);
    return size < PATH_MAX ? 0 : -ENAMETOOLONG;
}

/* ---- deleting ---- */

static int remove_durably(struct io *io, int dir_fd, const char *const *names)
{
    int err = 0;
    for (; *names && err == 0; names++)
        err = io->ops->tree_remove(io, dir_fd, *names);
    return err == 0 ? io->ops->dir_sync(io, dir_fd) : err;
}

int switch_clear(struct io *io, int dir_fd)
{
    static const char *const names[] = { LAYOUT_WAL_DIR, "journal", LAYOUT_STORE_DIR,
                                         "keys",         "reserve", NULL };
    return remove_durably(io, dir_fd, names);
}

int switch_remove_blank(struct io *io, const char *path)
{
    static const char *const names[] = { LAYOUT_RECORD_FILE ".new", LAYOUT_LOCK_FILE,
                                         "control.sock", LAYOUT_RECORD_FILE, NULL };
    int fd = io->ops->dir_open(io, AT_FDCWD, path, 0);
    if (fd < 0)
        return fd;
    int err = switch_clear(io, fd);
    if (err == 0)
        err = remove_durably(io, fd, names);
    io->ops->file_close(io, fd);
    return err == 0 ? io->ops->file_remove(io, AT_FDCWD, path) : err;
}

/* In this order, a crash leaves nothing that looks like old data or like a complete build. */
int switch_discard(struct io *io, const char *member_dir)
{
    static const char *const first[] = { LAYOUT_WAL_DIR, LAYOUT_RECORD_FILE, NULL };
    char next[PATH_MAX];
    struct layout_lock lock;
    int err = switch_next_path(member_dir, next);
    if (err == 0)
        err = layout_lock(io, next, &lock);
    if (err != 0)
        return err == -ENOENT ? 0 : err;
    err = remove_durably(io, lock.dir_fd, first);
    layout_unlock(io, &lock); /* NFS and FUSE cannot delete a directory that has an open file */
    return err == 0 ? io->ops->tree_remove(io, AT_FDCWD, next) : err;
}

/* ---- the steps ---- */

/* Step 4. `r` is the record in `path`, or NULL if it has none that can be read. */
static int retire(const struct directories *d, const char *path, const struct node_record *r)
{
    struct io *io = d->io;
    char old[PATH_MAX];
    int err = r && record_is_blank(r) ? switch_remove_blank(io, path)
                                      : io->ops->file_remove(io, AT_FDCWD, path);
    if (err != -ENOTEMPTY && err != -EEXIST)
        return err == -ENOENT ? 0 : err;
    /* A name that is taken moves on to the next second, which keeps the order. */
    for (uint64_t time = io->ops->wall_ms(io) / 1000; err == -ENOTEMPTY || err == -EEXIST; time++) {
        if (snprintf(old, sizeof old, "%s" SWITCH_OLD_SUFFIX "%" PRIu64, d->member, time) >=
            PATH_MAX)
            return -ENAMETOOLONG;
        err = io->ops->file_rename(io, AT_FDCWD, path, old);
    }
    if (err == 0)
        LOG_WARNF(r && r->is_archived
                      ? "set the data directory aside; the old data can be deleted once this node "
                        "has caught up, since the archive has all of its writes"
                      : "set the data directory aside; keep the old data if it may have the only "
                        "copy of writes that were acknowledged",
                  log_text("old-data", old));
    return err;
}

static bool is_unreadable(int err)
{
    return err != 0 && err != -ENOENT && err != -EBADMSG;
}

/* The sync comes first, so that no step builds on a rename that is only in the cache (I6). */
static int records_load(struct directories *d)
{
    int err = layout_sync_parent(d->io, d->member);
    d->member_err = record_load_in(d->io, AT_FDCWD, d->member, &d->member_record);
    d->next_err = record_load_in(d->io, AT_FDCWD, d->next, &d->next_record);
    return is_unreadable(d->member_err) ? d->member_err
           : is_unreadable(d->next_err) ? d->next_err
                                        : err;
}

/* Step 3. */
static int exchange(struct directories *d)
{
    struct io *io = d->io;
    int err = io->ops->dir_exchange(io, AT_FDCWD, d->next, d->member);
    if (err == -EINVAL || err == -ENOSYS || err == -EOPNOTSUPP || err == -ENOENT) {
        err = retire(d, d->member, d->member_err == 0 ? &d->member_record : NULL);
        if (err == 0)
            err = io->ops->file_rename(io, AT_FDCWD, d->next, d->member);
    }
    return err == 0 ? records_load(d) : err;
}

/* Judges member.next by its contents, since an operator may have deleted the new directory after
 * step 3. A build has no `wal` before it has a record, but etcd's directory does. */
static int next_dispose(const struct directories *d)
{
    char wal[PATH_MAX + sizeof LAYOUT_WAL_DIR];
    snprintf(wal, sizeof wal, "%s/" LAYOUT_WAL_DIR, d->next);
    bool is_build = d->next_err == -ENOENT ? layout_find_dir(d->io, AT_FDCWD, wal) == -ENOENT
                                           : d->next_record.staging != STAGING_DONE;
    if (is_build && d->member_record.staging != STAGING_COMMITTED)
        return switch_discard(d->io, d->member);
    return retire(d, d->next, d->next_err == 0 ? &d->next_record : NULL);
}

static int steps_run(struct directories *d, bool is_recovery)
{
    int err = records_load(d);
    if (err != 0)
        return err == -ENOENT ? 0 : err;
    /* etcd knows nothing of a commit, and may have run again since. */
    bool is_stale = is_recovery && d->next_record.origin == ORIGIN_ETCD &&
                    layout_find_dir(d->io, AT_FDCWD, d->member) != -ENOENT;
    if (d->next_record.staging == STAGING_COMMITTED && !is_stale)
        err = exchange(d);
    if (err == 0)
        err = next_dispose(d);
    if (err != 0 || d->member_record.staging != STAGING_COMMITTED)
        return err;
    d->member_record.staging = STAGING_DONE;
    err = layout_sync_parent(d->io, d->member);
    return err == 0 ? record_save_in(d->io, AT_FDCWD, d->member, &d->member_record) : err;
}

static int switch_run(struct io *io, const char *member_dir, bool is_recovery)
{
    struct directories *d = malloc(sizeof *d);
    if (!d)
        return -ENOMEM;
    d->io = io;
    d->member = member_dir;
    int err = switch_next_path(member_dir, d->next);
    if (err == 0)
        err = steps_run(d, is_recovery);
    free(d);
    return err;
}

int switch_finish(struct io *io, const char *member_dir)
{
    return switch_run(io, member_dir, false);
}

int switch_recover(struct io *io, const char *member_dir)
{
    return switch_run(io, member_dir, true);
}
