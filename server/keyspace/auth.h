/* auth.h: users, roles, and whether they count, as part of the replicated state.
 *
 * The rows are those of etcd's database, with the same keys and messages (user.proto), so that
 * snapshots in either direction take them as they are. Only token keys are our own: members sign
 * simple tokens with them (server/auth/token.h).
 *
 * Thread:   the loop's; rows may be read wherever the view may be read.
 * Bounds:   AUTH_NAME_BYTES_MAX, AUTH_ROLE_BYTES_MAX and AUTH_USER_BYTES_MAX: a change that would
 *           exceed them is refused with ETCD_E_AUTH_TOO_LARGE. */
#ifndef SERVER_KEYSPACE_AUTH_H
#define SERVER_KEYSPACE_AUTH_H

#include "server/keyspace/table.h"
#include "storage/snapshot/etcd_table.h"
#include "user.pb-c.h"

#define AUTH_ROOT "root" /* the user and the role that may do everything */

#define AUTH_REVISION_KEY "authRevision" /* a row of KEYSPACE_TABLE_AUTH: 8 bytes (BE) */

enum {
    AUTH_NAME_BYTES_MAX = 256,
    /* The permissions of a role, and the roles of a user. Parsing so much takes about half a
     * millisecond (I10). */
    AUTH_ROLE_BYTES_MAX = 256 << 10,
    AUTH_USER_BYTES_MAX = 64 << 10,
    AUTH_SECRET_BYTES = 32,
    AUTH_TOKEN_KEYS = 2,
};

struct auth_token_key {
    uint64_t id; /* 0: none */
    uint64_t made_ms;
    uint8_t secret[AUTH_SECRET_BYTES];
};

struct auth_status {
    bool is_enabled;
    uint64_t revision; /* grows with each change of users and roles; from 1 on, as in etcd */
    struct auth_token_key token_keys[AUTH_TOKEN_KEYS]; /* the newest first */
};

/* A number that differs whenever another answer to a check of permissions is possible, and grows.
 * It is in the envelope of each entry that a client causes, and is never 0 there. (The revision is
 * not enough: as in etcd, enabling authentication does not change it.) */
static inline uint64_t auth_epoch(const struct auth_status *status)
{
    return 2 * status->revision + status->is_enabled;
}

/* In place of an epoch, all of which are higher: the write is its user's in every respect, but
 * apply does not check permissions. Only for undoing a write that was authorised. */
enum { AUTH_EPOCH_EXEMPT = 1 };

/* Tokens name an auth revision, so histories that have diverged must never use the same one. Each
 * history therefore counts in a range of its own, which its first leader picks at random, above the
 * previous one. A restore cannot pick it, because every member must compute the same state. It sets
 * AUTH_RANGE_ENDED instead, and a leader that finds this bit picks a range before it accepts any
 * write. A history that uses up its range sets the bit by counting.
 *
 * The steps keep revisions below 2^53, which JWT libraries read exactly, for 500 histories. */
enum { AUTH_RANGE_ENDED = 1 << 20, AUTH_RANGE_SIZE = 1 << 21, AUTH_RANGE_STEPS_MAX = 1 << 23 };

/* Owns decoded rows; starts zeroed. It is not a caller's arena and has no cap, so a row that could
 * be written can always be read, whatever the request looks like. The size of a row bounds it. */
struct auth_reader {
    struct arena arena;
};

/* Return NULL in *ret for a name that does not exist. The result lives until auth_reader_done.
 * KV_E_NOMEM: the heap is exhausted. */
enum kv_err auth_user_read(struct kv_view *view, struct slice name, struct auth_reader *reader,
                           Authpb__User **ret_user) MUST_USE;
enum kv_err auth_role_read(struct kv_view *view, struct slice name, struct auth_reader *reader,
                           Authpb__Role **ret_role) MUST_USE;
void auth_reader_done(struct auth_reader *reader); /* it can be used again */

bool auth_has_role(const Authpb__User *user, const char *role);

/* Converts rows for snapshot files (etcd_table.h). */
bool auth_row_to_etcd(struct slice key, struct slice row, struct arena *arena,
                      struct slice *ret_key, struct slice *ret_value);

#endif
