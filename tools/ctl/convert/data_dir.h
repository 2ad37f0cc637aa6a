/* data_dir.h: converts a data directory of 1.0.0-rc.1. data_dir.c lists the steps.
 *
 * Thread:   main; blocking. Runs the loop, which must have no other work.
 * Bounds:   memory: the entries of the journal, as when a member starts, and one LMDB transaction.
 *           Disk: a copy of the member directory.
 * Errors:   false, with a message and a hint in `error`. The old directory is then unchanged. */
#ifndef TOOLS_CTL_CONVERT_DATA_DIR_H
#define TOOLS_CTL_CONVERT_DATA_DIR_H

#include "base/error.h"
#include "node_record.pb-c.h"
#include "raft/types.h"
#include "storage/disk/cipher.h"

#define RC1_KEPT_SUFFIX ".rc1" /* of the old member directory, afterwards */

struct loop;

/* `encryption_key` is as for holdfastd. Sets *ret_is_changed to false if the directory had been
 * converted before. */
bool rc1_data_dir_convert(struct loop *loop, const char *member_dir, const char *encryption_key,
                          bool *ret_is_changed, struct error *error) MUST_USE;

/* ---- its parts, which change a private copy of the member directory ---- */

#define RC1_RESTART_HINT "start the member with 1.0.0-rc.1, let it catch up, and stop it gracefully"

struct rc1_copy {
    struct loop *loop;
    const char *path;
    int dir_fd;
    const Holdfastpb__NodeRecord *record;
    bool is_formed;                 /* record_is_formed */
    const struct cipher_keys *keys; /* NULL: not encrypted */
    struct raft_pos applied;        /* of the store */
    uint32_t level;                 /* the highest feature level that was found */
    struct error *error;
};

/* Each succeeds if its part does not exist. The store comes first, and sets `applied`. */
bool rc1_store_convert(struct rc1_copy *copy) MUST_USE;
bool rc1_journal_convert(struct rc1_copy *copy) MUST_USE;

/* Durably copies the contents of a directory, except for sockets and the names in `skipped`, which
 * ends with NULL. With a negative to_fd, it only measures. Adds the disk usage to *bytes. Returns 0
 * or -errno. */
int rc1_tree_copy(int from_fd, int to_fd, const char *const *skipped, uint64_t *bytes) MUST_USE;

#endif
