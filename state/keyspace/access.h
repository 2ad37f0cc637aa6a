/* access.h: checks whether a user may make a request.
 *
 * The member that receives a request checks it first. The log entry records the user and the auth
 * epoch (auth.h) of that check. If users or roles have changed since, apply repeats the check, so
 * revoking a permission also affects writes in flight.
 *
 * Thread:   the event loop.
 * Errors:   kv_err as in users.h; *ret_error is returned to the client. */
#ifndef STATE_KEYSPACE_ACCESS_H
#define STATE_KEYSPACE_ACCESS_H

#include "proto/etcd_error.h"
#include "state/keyspace/auth.h"
#include "state/keyspace/users.h"

enum access_need {
    ACCESS_NONE,
    ACCESS_USER,  /* any authenticated user */
    ACCESS_KEYS,  /* may read and write the keys that the request names */
    ACCESS_ADMIN, /* has the root role */
};

/* The identity that a request is checked against. */
struct access_identity {
    struct slice user;      /* empty: anonymous */
    uint64_t auth_revision; /* at which the user was identified */
    /* When the password used for the login was set; UINT64_MAX: no password login. */
    uint64_t password_revision;
};

/* Log entries carry the password revision plus one, so that 0 can mean "no token". Revision 0
 * itself is in use, by users imported from etcd. */
static inline uint64_t access_password_epoch(uint64_t password_revision)
{
    return password_revision == UINT64_MAX ? 0 : password_revision + 1;
}

static inline uint64_t access_password_revision(uint64_t password_epoch)
{
    return password_epoch == 0 ? UINT64_MAX : password_epoch - 1;
}

/* A login is revoked when its user is deleted or given a new password. */
bool access_login_revoked(uint64_t password_revision, const struct user *user);

/* Whether a token may come from before a restore or failover: its revision is ahead of ours, or in
 * another range (auth.h). The revision of the user's current password is always accepted. A login
 * that has passed this check stays bound to its user, so open streams need not repeat it. */
bool access_login_is_foreign(uint64_t password_revision, const struct user *user,
                             const struct auth_status *auth);

/* For ACCESS_KEYS, `request` must be a request of etcd's KV service or a WatchCreateRequest. */
enum kv_err access_check(struct users *users, struct kv_view *view,
                         const struct access_identity *who, enum access_need need,
                         const ProtobufCMessage *request, enum etcd_error *ret_error) MUST_USE;

#endif
