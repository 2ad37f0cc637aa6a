/* role.h: whether a data directory is a member's or a standby's: the file `role`.
 *
 * A role changes with a restart: the file is replaced, and the next start makes the identity fit it
 * (server/node/open.c). So an interruption leaves the old role or the new one.
 *   (none)            a member
 *   follows           a standby
 *   founds +1000000 k TERM INDEX TIMELINE HASH...
 *                     a member of the cluster that its standby has become: that begins with this
 *                     term; +: its revisions begin higher; k: it keeps its data, d: it has yet to
 *                     set it aside. The rest is the promotion point, in hexadecimal
 *   joins 4f2a...     a member with this id: the standby was away when that cluster was founded
 * Thread:   one at a time; blocking: before the loop runs, or in a job. */
#ifndef STORAGE_DISK_ROLE_H
#define STORAGE_DISK_ROLE_H

#include "base/io.h"
#include "proto/promotion_point.h"

enum role_kind { ROLE_MEMBER, ROLE_STANDBY, ROLE_INITIAL_MEMBER, ROLE_JOINER };

struct role {
    enum role_kind kind;
    uint64_t first_term; /* of a founder's cluster */
    bool raises;         /* its revisions */
    bool discards;       /* its data, which is not known to be of the point's history */
    struct promotion_point point;
    uint64_t member_id; /* a joiner's */
};

/* A file that is damaged, or cannot be read, is none. */
struct role role_load(struct io *io, const char *data_dir);
struct role role_load_at(struct io *io, int dir_fd);

/* Durable when it returns 0; otherwise -errno. */
int role_save(struct io *io, const char *data_dir, const struct role *role);
int role_save_at(struct io *io, int dir_fd, const struct role *role);

#endif
