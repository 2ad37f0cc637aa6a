/* users.h: users and their permissions, as the checks of each request need them.
 *
 * The rows of users and roles (auth.h) are read when a user makes the first request, and kept in a
 * parsed form. Apply drops what a change concerns. Roles are shared by their users, so a changed
 * role is parsed once.
 *
 * Owner:    the keyspace.
 * Thread:   the loop's.
 * Bounds:   USERS_BYTES_MAX; beyond it, users and roles are dropped, and read again when needed.
 * Errors:   kv_err. KV_E_BUSY: no view is free. */
#ifndef SERVER_KEYSPACE_USERS_H
#define SERVER_KEYSPACE_USERS_H

#include "base/assert.h"
#include "server/keyspace/permits.h"
#include "storage/kv/kv.h"

enum { USERS_BYTES_MAX = 256 << 20 };

struct users;
struct auth_status;

/* The parts of a user that checks need. The name is not kept for those who do not exist. */
struct user {
    bool exists;
    bool is_root; /* has the role root: may do everything */
    uint64_t password_revision;
    struct permits *permits; /* of all roles together */
};

/* auth: the keyspace's, which outlives them. NULL: no memory. */
struct users *users_open(struct kv *kv, const struct auth_status *auth);
void users_close(struct users *u); /* NULL is fine */

/* Call when the status has moved to another address. */
void users_move_auth(struct users *u, const struct auth_status *auth);

/* Whether users count at all. */
const struct auth_status *users_auth(const struct users *u);

/* view: NULL, or the one in which an entry is being applied. *ret_user is valid until the next
 * call. */
enum kv_err users_find(struct users *u, struct kv_view *view, struct slice name,
                       const struct user **ret_user) MUST_USE;

/* Their rows have changed. */
void users_forget_user(struct users *u, struct slice name);
void users_forget_role(struct users *u, struct slice name);
void users_forget_all(struct users *u);

#endif
