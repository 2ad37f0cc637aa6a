/* auth.h: the replicated auth state: users, roles and whether authentication is enabled.
 *
 * The rows have the same keys and messages (user.proto) as in etcd's database, so snapshots need no
 * conversion in either direction. The only addition is the token keys, with which members sign
 * simple tokens (server/auth/token.h).
 *
 * Thread:   the event loop; rows may be read on any thread that may read the view.
 * Bounds:   a change that would exceed AUTH_NAME_BYTES_MAX, AUTH_ROLE_BYTES_MAX or
 *           AUTH_USER_BYTES_MAX fails with ETCD_E_AUTH_TOO_LARGE. */
#ifndef STATE_KEYSPACE_AUTH_H
#define STATE_KEYSPACE_AUTH_H

#include "state/keyspace/table.h"
#include "user.pb-c.h"

#define AUTH_ROOT "root" /* name of the superuser and its role */

#define AUTH_REVISION_KEY "authRevision" /* a row of KEYSPACE_TABLE_AUTH: 8 bytes (BE) */

enum {
    AUTH_NAME_BYTES_MAX = 256,
    /* Encoded size of a role with its permissions, and of a user with its roles. Parsing this much
     * takes about half a millisecond (I10). */
    AUTH_ROLE_BYTES_MAX = 256 << 10,
    AUTH_USER_BYTES_MAX = 64 << 10,
    AUTH_SECRET_BYTES = 32,
    AUTH_TOKEN_KEYS = 2,
};

struct auth_token_key {
    uint64_t id; /* 0: none */
    uint64_t created_ms;
    uint8_t secret[AUTH_SECRET_BYTES];
};

struct auth_status {
    bool is_enabled;
    uint64_t revision; /* starts at 1, as in etcd; rises with each user or role change */
    struct auth_token_key token_keys[AUTH_TOKEN_KEYS]; /* newest first */
};

/* Returns a number that increases whenever a permission check could give a different result. It is
 * stored, never as 0, in the envelope of each entry proposed for a client. The revision alone is
 * not enough: as in etcd, enabling authentication does not change it. */
static inline uint64_t auth_epoch(const struct auth_status *status)
{
    return 2 * status->revision + status->is_enabled;
}

/* A pseudo-epoch, lower than any real one: the write is attributed to its user, but apply skips the
 * permission check. Used only to undo a write that was authorised. */
enum { AUTH_EPOCH_EXEMPT = 1 };

/* Tokens carry an auth revision, so diverged histories must never use the same one. Each history
 * therefore counts in its own range, which its first leader picks at random above the previous one.
 * A restore cannot pick the range, because every member must compute the same state. It sets
 * AUTH_RANGE_ENDED instead, and a leader that finds this bit picks a range before accepting any
 * write. A history that exhausts its range carries into the same bit.
 *
 * The skip limit keeps revisions below 2^53, which JWT libraries read exactly, for 500
 * histories. */
enum { AUTH_RANGE_ENDED = 1 << 20, AUTH_RANGE_SIZE = 1 << 21, AUTH_RANGE_SKIP_MAX = 1 << 23 };

/* The password revision of a user that was converted from etcd; real ones start at 2. Up to 3.4,
 * each etcd member salted a password itself, so the state hash does not cover such a password. */
enum { AUTH_PASSWORD_CONVERTED = 1 };

/* Owns decoded rows; zero-initialise it. It is separate from the caller's arena and has no cap, so
 * that a row that was written can always be read, whatever the request. The row size bounds it. */
struct auth_reader {
    struct arena arena;
};

/* Set *ret to NULL if the name does not exist. The result lives until auth_reader_done. KV_E_NOMEM
 * means that the heap is exhausted. */
enum kv_err auth_user_read(struct kv_view *view, struct slice name, struct auth_reader *reader,
                           Authpb__User **ret_user) MUST_USE;
enum kv_err auth_role_read(struct kv_view *view, struct slice name, struct auth_reader *reader,
                           Authpb__Role **ret_role) MUST_USE;
void auth_reader_done(struct auth_reader *reader); /* the reader can be reused */

bool auth_has_role(const Authpb__User *user, const char *role);

/* Converts rows for snapshot files (etcd_table.h). */
bool auth_row_to_etcd(struct slice key, struct slice row, struct arena *arena,
                      struct slice *ret_key, struct slice *ret_value);

#endif
