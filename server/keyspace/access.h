/* access.h: whether a user may make a request.
 *
 * The member that a client asks checks first. An entry of the log says for whom it is, and at which
 * epoch (auth.h) it was checked. If users or roles have changed since, apply checks it again: so a
 * permission that was taken away is gone for writes that are on their way, too.
 *
 * Thread:   the loop's.
 * Errors:   kv_err of users.h; *ret_error is for the client. */
#ifndef SERVER_KEYSPACE_ACCESS_H
#define SERVER_KEYSPACE_ACCESS_H

#include "proto/etcd_error.h"
#include "server/keyspace/auth.h"
#include "server/keyspace/users.h"

enum access_need {
    ACCESS_NONE,
    ACCESS_USER,  /* any user */
    ACCESS_KEYS,  /* may read and write the keys that the request names */
    ACCESS_ADMIN, /* has the role root */
};

/* Somebody who asks. */
struct access_who {
    struct slice user;      /* empty: nobody logged in */
    uint64_t auth_revision; /* at which the user was identified */
    /* When the password was set that was used to log in; UINT64_MAX: no log-in. */
    uint64_t password_revision;
};

/* Log entries carry the password revision plus one, so that 0 stands for "no token". Revision 0 is
 * taken: users imported from etcd have it. */
static inline uint64_t access_password_epoch(uint64_t password_revision)
{
    return password_revision == UINT64_MAX ? 0 : password_revision + 1;
}

static inline uint64_t access_password_revision(uint64_t password_epoch)
{
    return password_epoch == 0 ? UINT64_MAX : password_epoch - 1;
}

/* Log-ins end when the user is deleted, or gets another password. */
bool access_login_has_ended(uint64_t password_revision, const struct user *user);

/* Whether a token's revision is not known to be of this history: it is ahead, or in the range of
 * another history (auth.h). The revision of the user's current password is always known. A login
 * that has passed this check once stays bound to its user, so open streams need not repeat it. */
bool access_login_is_foreign(uint64_t password_revision, const struct user *user,
                             const struct auth_status *auth);

/* request: a message of etcd's KV service, or a WatchCreateRequest; others name no keys. */
enum kv_err access_check(struct users *users, struct kv_view *view, const struct access_who *who,
                         enum access_need need, const ProtobufCMessage *request,
                         enum etcd_error *ret_error) MUST_USE;

#endif
