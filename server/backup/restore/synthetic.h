/* synthetic.h: makes the next complete state of the archive from the newest one and the log behind
 * it.
 *
 * So members need not upload theirs, and each such state is a restore that has worked: its hash was
 * compared with the one that the cluster had, and its files were read back before it became valid.
 * It takes a machine that can read the archive.
 *
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Bounds:   those of replay.h, and a file of the state twice.
 * Errors:   false, and one line in `error`. The files that were put until then are worthless;
 *           `backup prune` removes them. */
#ifndef SERVER_BACKUP_RESTORE_SYNTHETIC_H
#define SERVER_BACKUP_RESTORE_SYNTHETIC_H

#include "base/error.h"
#include "server/backup/format/profile.h"
#include "server/backup/restore/play.h"

struct synthetic_options {
    const struct play_options *play; /* up to the newest moment */
    const char *dir;                 /* exists, and is empty */
    uint64_t id;                     /* of the snapshot; chosen at random by the caller */
    /* As in recovery.h. */
    void (*progress)(void *owner, uint64_t bytes, uint64_t total);
    /* Gets kv_view_hash of the keys at the new state's revision, before anything is put. A false
     * ends the run: it has written the error. May be NULL. */
    bool (*confirm)(void *owner, int64_t revision, uint64_t hash);
    void *owner;
};

struct synthetic_result {
    struct base base;               /* the new one; file_count 0: there was nothing new */
    struct profile_finding finding; /* whether it looks like after a disaster (anomaly.h) */
    struct profile_findings others;
};

bool synthetic_run(const struct synthetic_options *options, struct synthetic_result *ret_result,
                   struct error *error) MUST_USE;

#endif
