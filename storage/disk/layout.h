/* layout.h: where a member's files are within --data-dir.
 *
 * As in etcd, they are all in DATA_DIR/member, the *member directory*, which scripts test, move and
 * delete. Directories that replace it are built next to it, and old ones are kept there, so
 * DATA_DIR itself is never renamed and may be a mount point.
 *
 * Thread: any. Blocking.
 * Errors: false, with a message and a hint in `error`. */
#ifndef STORAGE_DISK_LAYOUT_H
#define STORAGE_DISK_LAYOUT_H

#include <limits.h>

#include "base/assert.h"
#include "base/error.h"
#include "base/io.h"

#define LAYOUT_MEMBER_DIR "member"
/* The store is where etcd has its database, since scripts test for that file and copy it. etcd
 * rejects its format, and exits before it has written anything. */
#define LAYOUT_STORE_DIR   "snap"
#define LAYOUT_STORE_FILE  "db"
#define LAYOUT_WAL_DIR     "wal"
#define LAYOUT_RECORD_FILE "identity"
#define LAYOUT_LOCK_FILE   "lock"

enum { INCARNATION_BYTES = 16 }; /* the random ID of a member directory (I7a) */

/* `data_dir` may itself be a member directory, such as one that was set aside. */
bool layout_member_dir(const char *data_dir, char ret_path[PATH_MAX], struct error *error) MUST_USE;

/* For tools that read a stopped member. Also accepts etcd's member directory. */
bool layout_find_member_dir(const char *dir, char ret_path[PATH_MAX], struct error *error) MUST_USE;

bool layout_find_store_file(const char *member_dir, char ret_path[PATH_MAX]) MUST_USE;

/* Whether the file starts like a store. */
bool layout_is_store_file(const char *path);

/* Durably creates wal/journal.wal, unless it exists. That tells scripts what etcd's log files do:
 * the member has a log and belongs to a cluster. Returns 0 or -errno. */
int layout_mark_log(const char *member_dir) MUST_USE;

/* Whether the member directory has etcd's log or database. */
bool layout_has_etcd_data(const char *member_dir);

/* Whether it has Holdfast's identity, journal or store. */
bool layout_has_own_data(const char *member_dir);

/* Whether it has a store, but neither an identity nor a journal. */
bool layout_has_only_store(const char *member_dir);

/* Reports that a restore cannot use the directory because of the errno `err`, and returns false.
 * The message begins with etcdutl's. */
bool layout_unusable(const char *path, int err, struct error *error);

/* Fails if the directory has anything that neither a member nor a file system leaves there. It need
 * not exist. */
bool layout_check_dedicated(const char *data_dir, struct error *error) MUST_USE;

/* Whether the path is a symbolic link or a mount point, which a rename cannot replace. */
bool layout_is_link_or_mount(const char *path);

/* ---- through struct io; these return -errno ---- */

/* Makes the directory's name durable. Without this, a power failure could lose it along with a
 * properly synced journal and store, leaving an empty member (I7a). */
int layout_sync_parent(struct io *io, const char *path) MUST_USE;

/* Durably creates the directory and its ancestors if necessary, and returns a descriptor. */
int layout_dir_create(struct io *io, const char *path) MUST_USE;

/* Returns 0 if the directory exists. */
int layout_find_dir(struct io *io, int parent_fd, const char *name);

struct layout_lock {
    int dir_fd, lock_fd; /* negative: not held */
};

/* Opens and locks a member directory. Returns -EWOULDBLOCK if another process is using it. */
int layout_lock(struct io *io, const char *path, struct layout_lock *ret_lock) MUST_USE;
void layout_unlock(struct io *io, struct layout_lock *lock);

#endif
