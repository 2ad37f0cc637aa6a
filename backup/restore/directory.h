/* directory.h: creates the data directory for a member of a new cluster that starts from a given
 * state.
 *
 * Each member is restored separately, with the same state and flags. All get identical stores and a
 * journal that starts where the store ends, but each gets its own identity. The cluster then
 * bootstraps like an empty one, except that all members must have the same state
 * (state/members/bootstrap.h).
 *
 * The directory is built as member.next (state/lifecycle/switch.h), so a member can never start
 * from an interrupted restore.
 *
 * Owner:    the caller (embedded).
 * Lifetime: directory_begin; the caller builds the store in `path`; directory_finish. Always call
 *           directory_done.
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Errors:   false, with a message and a hint in `error`. */
#ifndef BACKUP_RESTORE_DIRECTORY_H
#define BACKUP_RESTORE_DIRECTORY_H

#include "base/error.h"
#include "base/io.h"
#include "state/members/membership.h"
#include "storage/disk/cipher.h"

enum { DIRECTORY_PATH_BYTES_MAX = 4096 };

struct journal_batch;
struct loop;
struct operator_keys;

struct directory_options {
    struct loop *loop; /* borrowed, as are the strings */
    const char *member_dir;
    bool
        is_staged; /* leave it as member.next; otherwise member_dir must be absent or STATE_EMPTY */
    const char *name; /* of this member */
    const char *initial_cluster;
    const char *initial_cluster_token;
    const char *initial_advertise_peer_urls;
    const char *encryption_key; /* as for operator_keys_read; NULL or "": not encrypted */
    const struct operator_keys *operator_keys; /* if not NULL, encryption_key is not read again */
};

struct directory {
    const struct directory_options *options;
    struct error *error;
    struct io *io;
    struct membership members; /* of the new cluster */
    uint64_t cluster_id;
    uint64_t member_id;
    bool is_replica;
    bool is_automatic;
    const struct journal_batch *etcd_log; /* NULL unless it is converted from etcd */
    bool is_latest;                       /* for the node record; the caller sets it */
    char path[DIRECTORY_PATH_BYTES_MAX];  /* of member.next */
    int dir_fd, lock_fd;
    bool is_finished;
    uint8_t incarnation[MEMBERSHIP_INCARNATION_BYTES];
    struct cipher_keys made_keys;
    const struct cipher_keys *keys; /* for the store; NULL: not encrypted */
};

/* Only parses the options, and writes nothing. A cluster_id of 0 derives the ID from them. */
bool directory_open(struct directory *d, const struct directory_options *options,
                    uint64_t cluster_id, struct error *error) MUST_USE;

/* For a standby or fork (server/standby/standby.h), which is not a member and needs no
 * option other than member_dir. */
void directory_open_copy(struct directory *d, const struct directory_options *options,
                         uint64_t cluster_id, struct error *error);

struct directory_origin {
    uint64_t cluster_id;
    uint64_t member_id;
    const struct journal_batch *log; /* borrowed: the hard state, and the entries after the store */
};

/* For a member that continues an etcd member (convert.h). It is the same Raft replica as before, so
 * it needs no bootstrap and may vote at once. The cluster's flags are not used. */
void directory_open_converted(struct directory *d, const struct directory_options *options,
                              const struct directory_origin *origin, struct error *error);

/* For a member that takes its place in the archived membership, which is known only once the store
 * has been built. The cluster's flags are not used. Call directory_set_members before finishing. */
void directory_open_automatic(struct directory *d, const struct directory_options *options,
                              uint64_t cluster_id, struct error *error);

/* Copies the voters, which will form the cluster. `members` includes member_id. */
bool directory_set_members(struct directory *d, const struct membership *members,
                           uint64_t member_id) MUST_USE;

/* Removes the directory if it is empty or unused, and fails if it has data. directory_begin does
 * this too; call it earlier to fail before any other work. */
bool directory_vacate(struct io *io, const char *member_dir, struct error *error) MUST_USE;

bool directory_begin(struct directory *d) MUST_USE;

/* Writes everything except the store. `applied` is the store's position. */
bool directory_finish(struct directory *d, struct raft_pos applied) MUST_USE;

/* Removes the directory if it is unfinished. */
void directory_done(struct directory *d);

/* Removes a directory and everything in it. */
void directory_remove(const char *path);

/* Scripts copy a restored directory over the old one, after deleting what they take for its log.
 * At the first start, this removes the old files that the copy has not replaced. Does nothing to
 * any other directory. Blocks, and returns 0 or -errno. */
int directory_drop_leftovers(struct io *io, const char *member_dir) MUST_USE;

#endif
