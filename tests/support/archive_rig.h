/* archive_rig.h: builds an archive in a temporary directory, without a running cluster.
 *
 * Thread: one. Any error fails the test. */
#ifndef TESTS_SUPPORT_ARCHIVE_RIG_H
#define TESTS_SUPPORT_ARCHIVE_RIG_H

#include "backup/format/catalog.h"
#include "backup/restore/worker_pool.h"

enum { ARCHIVE_RIG_CLUSTER = 0xabc, ARCHIVE_RIG_HISTORY = 0xdef };

struct archive_rig {
    char root[64];
    struct repository *repository;
    struct repository *handles[2]; /* handles[0] is `repository` */
    struct worker_pool worker_pool;
    struct timeline_id timeline;
    uint64_t index; /* index of the last log entry */
    uint64_t checksum;
    uint64_t term;        /* term of new entries; 0 means 1 */
    uint64_t base_term;   /* term of new base backups; 0 means 1 */
    uint64_t stored_ms;   /* the store's clock; 0: it agrees with each new file's timestamp */
    bool omits_revisions; /* new segments omit their revision, as after an outage */
};

void archive_rig_begin(struct archive_rig *rig);
void archive_rig_end(struct archive_rig *rig);

/* Appends a timeline that forks from rig->timeline after parent_index. Fills in its name, number,
 * history, parent and begin_index. */
void archive_rig_fork(struct archive_rig *rig, struct timeline_record timeline);

/* Appends a segment of `entries` entries, timestamped wall_ms. Entry i creates revision i. */
void archive_rig_log(struct archive_rig *rig, size_t entries, uint64_t wall_ms);

/* Adds an empty base backup at the end of the log. */
struct base archive_rig_base(struct archive_rig *rig, uint64_t wall_ms);

/* Lists the objects under `dir` of the current timeline, relative to it and without sort keys
 * and leading zeros, oldest first. Each name is followed by a space. The result is valid until the
 * next call. */
const char *archive_rig_names(const struct archive_rig *rig, const char *dir);

void archive_rig_catalog(struct archive_rig *rig, struct catalog *ret_catalog);

#endif
