/* synthetic.h: builds a synthetic backup from the newest base backup and the log after it.
 *
 * This saves members from uploading base backups, and doubles as a restore test: the state hash is
 * compared with the cluster's, and the files are read back before the backup becomes valid. It must
 * run on a machine that can decrypt the archive.
 *
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Bounds:   those of replay.h, and two copies of a base backup file.
 * Errors:   false, with a message in `error`. `backup prune` removes any files already uploaded. */
#ifndef SERVER_BACKUP_RESTORE_SYNTHETIC_H
#define SERVER_BACKUP_RESTORE_SYNTHETIC_H

#include "base/error.h"
#include "server/backup/format/profile.h"
#include "server/backup/restore/redo.h"

struct synthetic_options {
    const struct redo_options *redo; /* targeting the end of the archive */
    const char *dir;                 /* must exist and be empty */
    uint64_t id;                     /* of the snapshot; chosen at random by the caller */
    /* As in recovery.h. */
    void (*progress)(void *owner, uint64_t bytes, uint64_t total);
    /* Receives the kv_view_hash of the keys at the new revision, before anything is uploaded. To
     * abort, it sets the error and returns false. May be NULL. */
    bool (*confirm)(void *owner, int64_t revision, uint64_t hash);
    void *owner;
};

struct synthetic_result {
    struct base base;               /* the new base backup; file_count 0: nothing had changed */
    struct profile_finding finding; /* the worst anomaly (anomaly.h) */
    struct profile_findings others;
};

bool synthetic_run(const struct synthetic_options *options, struct synthetic_result *ret_result,
                   struct error *error) MUST_USE;

#endif
