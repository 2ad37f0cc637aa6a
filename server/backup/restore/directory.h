/* directory.h: the data directory of a new cluster's member, which begins with a given state.
 *
 * Each member is made separately, with the same state and the same flags. All get equal stores, and
 * a journal that begins where the store ends; each gets its own identity. Then the cluster forms
 * like a blank one, but only from members that begin with the same state
 * (server/members/formation.h).
 *
 * The directory has another name until it is complete. So an interruption leaves nothing that a
 * member would start from.
 *
 *   directory_begin, then the caller makes the store in `path`, then directory_finish;
 *   directory_done in any case.
 * Owner:    the caller, in place.
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Errors:   false, and `error` says what is wrong and what to do. */
#ifndef SERVER_BACKUP_RESTORE_DIRECTORY_H
#define SERVER_BACKUP_RESTORE_DIRECTORY_H

#include "base/error.h"
#include "base/io.h"
#include "server/members/membership.h"
#include "storage/disk/cipher.h"

enum { DIRECTORY_PATH_BYTES_MAX = 4096 };

struct loop;

struct directory_options {
    struct loop *loop;    /* borrowed, like the texts */
    const char *data_dir; /* blank, or does not exist yet */
    const char *name;     /* of this member */
    const char *initial_cluster;
    const char *initial_cluster_token;
    const char *initial_advertise_peer_urls;
    const char *encryption_key; /* as for keyring_owner_read; NULL or "": it is not encrypted */
};

struct directory {
    const struct directory_options *options;
    struct error *error;
    struct io *io;
    struct membership members; /* of the new cluster */
    uint64_t cluster_id;
    uint64_t member_id;
    bool is_copy;
    char path[DIRECTORY_PATH_BYTES_MAX]; /* while it is unfinished; empty: not made */
    int dir_fd;
    uint8_t incarnation[MEMBERSHIP_INCARNATION_BYTES];
    struct cipher_keys made_keys;
    const struct cipher_keys *keys; /* for the store; NULL: it is not encrypted */
};

/* Only reads the flags: nothing is on the disk yet. */
bool directory_open(struct directory *d, const struct directory_options *options,
                    struct error *error) MUST_USE;

/* For a copy of a cluster (server/backup/standby/standby.h): it is no member, and needs no flag but
 * data_dir. */
void directory_open_copy(struct directory *d, const struct directory_options *options,
                         uint64_t cluster_id, struct error *error);

bool directory_begin(struct directory *d) MUST_USE;

/* Adds everything but the store. `applied` is the store's position. */
bool directory_finish(struct directory *d, struct raft_pos applied) MUST_USE;

/* Removes what is unfinished. */
void directory_done(struct directory *d);

/* Removes a directory and everything in it. */
void directory_remove(const char *path);

#endif
