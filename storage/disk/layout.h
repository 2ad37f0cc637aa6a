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
#define LAYOUT_STORE_DIR  "snap"
#define LAYOUT_STORE_FILE "db"
#define LAYOUT_WAL_DIR    "wal"

bool layout_member_dir(const char *data_dir, char ret_path[PATH_MAX], struct error *error) MUST_USE;

/* For tools that read a stopped member. Also accepts a member directory, such as one that was set
 * aside. */
bool layout_find_member_dir(const char *dir, char ret_path[PATH_MAX], struct error *error) MUST_USE;

/* Also finds the store in a directory that layout_upgrade_store has not seen yet. */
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

/* If a member's files are in `data_dir` itself, moves them to the member directory. That is the
 * case for versions up to 0.9, and for a directory that was set aside. Resumes after a crash. */
bool layout_upgrade(struct io *io, const char *data_dir, struct error *error) MUST_USE;

/* Moves store/data.mdb, where earlier builds kept it, to snap/db. Resumes after a crash. */
bool layout_upgrade_store(struct io *io, const char *member_dir, struct error *error) MUST_USE;

#endif
