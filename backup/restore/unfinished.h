/* unfinished.h: keeps a node from starting empty because its restore was interrupted.
 *
 * A restore command creates the empty directory member.restoring before it reads the backup, and
 * removes it on success. The build in member.next cannot serve as that marker: it appears late,
 * and every attempt begins by deleting it. An automatic restore, or the first copy of a standby,
 * needs no marker while the node has its repository, because it then starts over.
 *
 * Owner:    the caller (embedded); zeroed initially.
 * Thread:   one at a time; blocking.
 * Errors:   false, with a message and a hint in `error`. */
#ifndef BACKUP_RESTORE_UNFINISHED_H
#define BACKUP_RESTORE_UNFINISHED_H

#include <limits.h>

#include "base/assert.h"
#include "base/error.h"

struct unfinished {
    char path[PATH_MAX]; /* of the marker; "": there is none */
    char member_dir[PATH_MAX];
    bool is_new; /* no earlier attempt was interrupted */
    bool has_new_parent;
};

bool unfinished_begin(struct unfinished *u, const char *member_dir, struct error *error) MUST_USE;

/* After a failure, this leaves things as it found them, as etcd does for a snapshot. Accepts a
 * zeroed `u`. */
void unfinished_end(const struct unfinished *u, bool is_restored);

/* Keeps the marker after a failure, unless the node has data. Accepts a zeroed `u`. */
void unfinished_keep(const struct unfinished *u);

/* Call before lifecycle_start, which deletes the build. Fails if the node has no data, and a
 * restore has yet to give it some. `has_source` says whether its flags name a repository. */
bool unfinished_check(const char *member_dir, bool has_source, struct error *error) MUST_USE;

#endif
