/* snapshot_restore.h: creates a new member's data directory (directory.h) from a snapshot file,
 * like `etcdutl snapshot restore`.
 *
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Bounds:   those of a snapshot_sink.
 * Errors:   false, with a message and a hint in `error`. */
#ifndef BACKUP_RESTORE_SNAPSHOT_RESTORE_H
#define BACKUP_RESTORE_SNAPSHOT_RESTORE_H

#include "backup/restore/directory.h"
#include "base/error.h"

enum restore_stage {
    RESTORE_READ_ROWS, /* reads all rows and checks the file's hash, before anything is written */
    RESTORE_WRITE_ROWS,
};

struct restore_options {
    struct directory_options directory;
    const char *source;      /* a snapshot, or the data directory of a stopped etcd */
    const int *exported_fd;  /* borrowed; if set, a snapshot that is read instead of `source` */
    bool skip_hash_check;    /* for a copy of a database, which has no hash */
    uint64_t bump_revisions; /* 0: revisions continue unchanged */
    /* Reports bytes out of a total, on one thread at a time; may be NULL. */
    void (*progress)(void *owner, enum restore_stage stage, uint64_t bytes, uint64_t total);
    void *progress_owner;
};

struct restore_result {
    uint64_t cluster_id;
    uint64_t member_id;
    int64_t revision; /* at which the new cluster starts */
};

bool restore_run(const struct restore_options *options, struct restore_result *ret_result,
                 struct error *error) MUST_USE;

#endif
