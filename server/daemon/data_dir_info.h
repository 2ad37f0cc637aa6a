/* data_dir_info.h: inspects offline data directories, and picks the best one to recover from after
 * a loss of quorum. Does not modify them.
 *
 * Thread:   any; blocking. Strings live in the arena until data_dir_info_done. */
#ifndef SERVER_DAEMON_DATA_DIR_INFO_H
#define SERVER_DAEMON_DATA_DIR_INFO_H

#include "base/error.h"
#include "base/io.h"
#include "server/standby/remainder.h"
#include "state/members/membership.h"
#include "storage/disk/keyring.h"
#include "storage/disk/layout.h"

enum { DATA_DIR_INFO_KEYS_MAX = 5 };

struct data_dir_info {
    char member_dir[PATH_MAX];
    const char *dir;
    struct error why;     /* why the directory is unusable; unset if it is usable */
    bool is_inaccessible; /* locked, etcd's, or its key is missing: it could still be the best */
    bool has_split_brain; /* server/cluster/split_brain.h */
    uint64_t cluster_id;
    uint64_t member_id;
    struct raft_pos last; /* of the log */
    int64_t revision;     /* in the store; the log may contain newer ones */
    uint64_t last_ms;     /* Unix time of the last entry; 0: the journal has none */
    struct slice keys[DATA_DIR_INFO_KEYS_MAX]; /* most recently written, newest first */
    size_t key_count;
    struct membership members; /* the newest in the log; empty: still that of the flags */
    uint32_t initial_voters;   /* if `members` is empty; 0: unknown */
    struct local_log log;
    struct arena arena;
};

/* `master` holds the keys for encrypted directories, and may be empty. */
void data_dir_inspect(struct data_dir_info *s, struct io *io, const char *dir,
                      const struct operator_keys *master);
void data_dir_info_done(struct data_dir_info *s);

/* Returns the one with the most up-to-date log, as an election would decide. Returns NULL and sets
 * `error` if none is usable, or if their logs cannot be compared: terms order the logs of one epoch
 * only (state/members/epoch.h). */
const struct data_dir_info *data_dir_info_best(const struct data_dir_info *all, size_t count,
                                               struct error *error);

/* Whether the usable directories include a majority of the voters that `best` knows of. During a
 * joint membership change, that takes a majority of both sets. */
bool data_dir_info_has_quorum(const struct data_dir_info *all, size_t count,
                              const struct data_dir_info *best);

#endif
