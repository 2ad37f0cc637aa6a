/* users.h: a cache of users and their permissions, for per-request checks.
 *
 * User and role rows (auth.h) are read on a user's first request and cached in parsed form. Apply
 * invalidates the entries that a change affects. Roles are shared between users, so a changed role
 * is parsed only once.
 *
 * Owner:    the keyspace.
 * Thread:   the event loop.
 * Bounds:   beyond USERS_BYTES_MAX, users and roles are evicted and reloaded on demand.
 * Errors:   kv_err. KV_E_BUSY: no view is available. */
#ifndef STATE_KEYSPACE_USERS_H
#define STATE_KEYSPACE_USERS_H

#include "base/assert.h"
#include "state/keyspace/permissions.h"
#include "storage/kv/kv.h"

enum { USERS_BYTES_MAX = 256 << 20 };

struct users;
struct auth_status;

/* The attributes of a user that permission checks need. */
struct user {
    bool exists;
    bool is_root; /* has the root role, which allows everything */
    uint64_t password_revision;
    struct permissions *permissions; /* the union of all its roles */
};

/* `auth` belongs to the keyspace and must outlive the cache. Returns NULL if out of memory. */
struct users *users_open(struct kv *kv, const struct auth_status *auth);
void users_close(struct users *u); /* accepts NULL */

/* Call when the status has moved to another address. */
void users_move_auth(struct users *u, const struct auth_status *auth);

/* Returns the auth state, including whether authentication is enabled. */
const struct auth_status *users_auth(const struct users *u);

/* Looks up a user. `view` is the view of the entry being applied, or NULL. *ret_user is valid until
 * the next call. */
enum kv_err users_find(struct users *u, struct kv_view *view, struct slice name,
                       const struct user **ret_user) MUST_USE;

/* Invalidate cache entries whose rows have changed. */
void users_forget_user(struct users *u, struct slice name);
void users_forget_role(struct users *u, struct slice name);
void users_forget_all(struct users *u);

#endif
