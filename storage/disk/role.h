/* role.h: the file `role`, which records whether a data directory belongs to a member or a standby.
 *
 * Changing the role takes a restart: the file is replaced atomically, and the next startup updates
 * the identity to match (server/node/open.c). A crash leaves either the old role or the new one.
 *   (none)            a member
 *   follows           a standby
 *   founds +1000000 k TERM INDEX HASH...
 *                     an initial member of a promoted cluster that starts at the given term.
 *                     "+" bumps the revision; "k" keeps the data, "d" has yet to set it aside.
 *                     The rest is the promotion point, in hexadecimal.
 *   joins 4f2a...     a member with this ID, whose standby was unreachable during the promotion
 *
 * Thread: one at a time. Blocking: call before the loop starts, or from a job. */
#ifndef STORAGE_DISK_ROLE_H
#define STORAGE_DISK_ROLE_H

#include "base/io.h"
#include "proto/promotion_point.h"

enum role_kind { ROLE_MEMBER, ROLE_STANDBY, ROLE_INITIAL_MEMBER, ROLE_JOINER };

struct role {
    enum role_kind kind;
    uint64_t first_term; /* of the promoted cluster */
    bool bumps;          /* bump the revision */
    bool discards;       /* discard the data: its history may differ from the promotion point's */
    struct promotion_point point;
    uint64_t member_id; /* for ROLE_JOINER */
};

/* A damaged or unreadable file is treated as absent. */
struct role role_load(struct io *io, const char *data_dir);
struct role role_load_at(struct io *io, int dir_fd);

/* Returns 0 once the file is durable, or -errno. */
int role_save(struct io *io, const char *data_dir, const struct role *role);
int role_save_at(struct io *io, int dir_fd, const struct role *role);

#endif
