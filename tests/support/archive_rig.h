/* archive_rig.h: an archive of a cluster in a folder, made without a cluster.
 *
 * Thread: one. A failure ends the test. */
#ifndef TESTS_SUPPORT_ARCHIVE_RIG_H
#define TESTS_SUPPORT_ARCHIVE_RIG_H

#include "server/backup/format/catalog.h"
#include "server/backup/restore/worker_pool.h"

struct archive_rig {
    char root[64];
    struct repository *repository;
    struct repository *handles[2]; /* the first is `repository` */
    struct worker_pool worker_pool;
    struct timeline_id timeline;
    uint64_t index; /* of the newest entry in the log */
    uint64_t sum;
    uint64_t term;          /* of the next entries; 0: 1 */
    uint64_t base_term;     /* of the next base backups; 0: 1 */
    bool forgets_revisions; /* the next segments do not say theirs, as after an outage */
};

void archive_rig_begin(struct archive_rig *rig);
void archive_rig_end(struct archive_rig *rig);

/* Goes on in a new line, which forks off the present one behind parent_index. Its name begins with
 * began_ms. The other fields are filled. */
void archive_rig_fork(struct archive_rig *rig, struct timeline_record timeline);

/* Adds a segment with so many entries. Entry i makes revision i, at this time. */
void archive_rig_log(struct archive_rig *rig, size_t entries, uint64_t wall_ms);

/* Adds a complete state at the end of the log. It has no keys. */
struct base archive_rig_base(struct archive_rig *rig, uint64_t wall_ms);

/* The names of all objects behind the line's folder, but for the line's own: "base/7/manifest ".
 * Numbers have no leading zeros. Valid until the next call. */
const char *archive_rig_names(const struct archive_rig *rig, const char *folder);

void archive_rig_catalog(struct archive_rig *rig, struct catalog *ret_catalog);

#endif
