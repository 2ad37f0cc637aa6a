/* The journal's subdirectories in the data directory:
 *   journal       the active journal
 *   journal.new   the replacement that a salvage is writing
 *   journal.lost  the damaged journal, as the first salvage found it
 *   journal.old   about to be removed
 * A salvage ends with two renames: journal -> journal.lost, then journal.new -> journal. A crash
 * between them leaves no `journal`, but a complete journal.new. If journal.lost already exists, the
 * active journal is itself a replacement and is renamed to journal.old instead. */
#include <errno.h>

#include "storage/journal/internal.h"

#define DIR_ACTIVE     "journal"
#define DIR_NEW        "journal.new"
#define DIR_QUARANTINE "journal.lost"
#define DIR_OLD        "journal.old"

static enum journal_err outcome(int err)
{
    return err == 0 ? JOURNAL_OK : journal_err_of(err);
}

/* Converts the result of an open call into whether the file exists. Other errors are returned. */
static int open_result(struct io *io, int fd, bool *ret_exists)
{
    *ret_exists = fd >= 0;
    if (fd >= 0)
        io->ops->file_close(io, fd);
    return fd >= 0 || fd == -ENOENT ? 0 : fd;
}

static int dir_find(struct io *io, int parent_fd, const char *name, bool *ret_exists)
{
    return open_result(io, io->ops->dir_open(io, parent_fd, name, 0), ret_exists);
}

static int file_remove(struct io *io, int dir_fd, const char *name)
{
    int err = io->ops->file_remove(io, dir_fd, name);
    return err == -ENOENT ? 0 : err;
}

/* Removes the hard state first: without it, the remaining files no longer count as a journal
 * (quarantine_find). */
static int files_remove(struct io *io, int dir_fd)
{
    int err = file_remove(io, dir_fd, journal_slots_name(JOURNAL_PAGE_HARD));
    if (err == 0)
        err = io->ops->dir_sync(io, dir_fd);
    if (err == 0)
        err = file_remove(io, dir_fd, journal_slots_name(JOURNAL_PAGE_WATERMARK));
    if (err == 0)
        err = file_remove(io, dir_fd, journal_segment_name_unfinished);
    if (err == 0)
        err = file_remove(io, dir_fd, journal_grow_name);
    for (uint32_t id = 1; id <= JOURNAL_SEGMENT_IDS_MAX && err == 0; id++) {
        char name[JOURNAL_SEGMENT_NAME_BYTES];
        journal_segment_name(name, id);
        err = file_remove(io, dir_fd, name);
    }
    return err == 0 ? io->ops->dir_sync(io, dir_fd) : err;
}

static int dir_remove(struct io *io, int parent_fd, const char *name)
{
    int fd = io->ops->dir_open(io, parent_fd, name, 0);
    if (fd == -ENOENT)
        return 0;
    if (fd < 0)
        return fd;
    int err = files_remove(io, fd);
    io->ops->file_close(io, fd);
    if (err == 0)
        err = io->ops->file_remove(io, parent_fd, name);
    return err == 0 ? io->ops->dir_sync(io, parent_fd) : err;
}

static int dir_rename(struct io *io, int parent_fd, const char *from, const char *to)
{
    int err = io->ops->file_rename(io, parent_fd, from, to);
    return err == 0 ? io->ops->dir_sync(io, parent_fd) : err;
}

/* ---- salvage ---- */

/* Completes a switch that was interrupted between its two renames. */
static int switch_finish(struct io *io, int parent_fd)
{
    bool exists;
    bool new_exists = false;
    int err = dir_find(io, parent_fd, DIR_ACTIVE, &exists);
    if (err == 0 && !exists)
        err = dir_find(io, parent_fd, DIR_NEW, &new_exists);
    return err == 0 && new_exists ? dir_rename(io, parent_fd, DIR_NEW, DIR_ACTIVE) : err;
}

enum journal_err journal_dir_open(struct journal *j, bool create)
{
    struct io *io = j->io;
    int err = switch_finish(io, j->parent_fd);
    if (err != 0)
        return journal_err_of(err);
    int fd = io->ops->dir_open(io, j->parent_fd, DIR_ACTIVE, create ? IO_OPEN_CREATE : 0);
    if (fd == -ENOENT && !create)
        return JOURNAL_OK;
    if (fd < 0)
        return journal_err_of(fd);
    j->dir_fd = fd;
    return outcome(create ? io->ops->dir_sync(io, j->parent_fd) : 0);
}

enum journal_err journal_dir_begin(struct journal *j)
{
    struct io *io = j->io;
    int err = dir_remove(io, j->parent_fd, DIR_NEW);
    if (err != 0)
        return journal_err_of(err);
    int fd = io->ops->dir_open(io, j->parent_fd, DIR_NEW, IO_OPEN_CREATE);
    if (fd < 0)
        return journal_err_of(fd);
    io->ops->file_close(io, j->dir_fd);
    j->dir_fd = fd;
    return JOURNAL_OK;
}

enum journal_err journal_dir_switch(struct journal *j)
{
    struct io *io = j->io;
    bool is_replacement;
    int err = dir_find(io, j->parent_fd, DIR_QUARANTINE, &is_replacement);
    if (err == 0)
        err = io->ops->dir_sync(io, j->dir_fd);
    if (err == 0)
        err = io->ops->dir_sync(io, j->parent_fd);
    if (err == 0)
        err = dir_remove(io, j->parent_fd, DIR_OLD);
    if (err == 0)
        err = dir_rename(io, j->parent_fd, DIR_ACTIVE, is_replacement ? DIR_OLD : DIR_QUARANTINE);
    if (err == 0)
        err = dir_rename(io, j->parent_fd, DIR_NEW, DIR_ACTIVE);
    if (err == 0)
        err = dir_remove(io, j->parent_fd, DIR_OLD);
    return outcome(err);
}

/* ---- journal.lost ---- */

static int quarantine_find(struct io *io, int parent_fd, bool *ret_is_complete)
{
    *ret_is_complete = false;
    int dir_fd = io->ops->dir_open(io, parent_fd, DIR_QUARANTINE, 0);
    if (dir_fd < 0)
        return dir_fd == -ENOENT ? 0 : dir_fd;
    const char *name = journal_slots_name(JOURNAL_PAGE_HARD);
    int err = open_result(io, io->ops->file_open(io, dir_fd, name, 0), ret_is_complete);
    io->ops->file_close(io, dir_fd);
    return err;
}

enum journal_err journal_dir_open_lost(struct journal *j)
{
    bool is_complete;
    int err = quarantine_find(j->io, j->parent_fd, &is_complete);
    if (err != 0 || !is_complete)
        return outcome(err);
    j->dir_fd = j->io->ops->dir_open(j->io, j->parent_fd, DIR_QUARANTINE, 0);
    return outcome(j->dir_fd < 0 ? j->dir_fd : 0);
}

enum journal_err journal_quarantine_undo(struct io *io, int parent_fd, bool *ret_undone)
{
    int err = quarantine_find(io, parent_fd, ret_undone);
    if (err == 0 && *ret_undone)
        err = dir_remove(io, parent_fd, DIR_NEW);
    if (err == 0 && *ret_undone)
        err = dir_remove(io, parent_fd, DIR_ACTIVE);
    if (err == 0 && *ret_undone)
        err = dir_rename(io, parent_fd, DIR_QUARANTINE, DIR_ACTIVE);
    return err == 0 ? journal_quarantine_remove(io, parent_fd) : journal_err_of(err);
}

enum journal_err journal_quarantine_remove(struct io *io, int parent_fd)
{
    int err = dir_remove(io, parent_fd, DIR_QUARANTINE);
    if (err == 0)
        err = dir_remove(io, parent_fd, DIR_OLD);
    return outcome(err);
}
