/* hidden.h: finds an archive that was removed or overwritten, in a repository that keeps old
 * versions. Such a repository looks empty, but can still be restored from (repository_rewind).
 *
 * Pruning hides objects too, so only what it never removes counts: a timeline record, the newest
 * base backup of the newest timeline, and the last of a cluster's timelines. No object is read.
 *
 * Thread:   that of the repository handle; blocking.
 * Bounds:   a few listings per cluster, with a page for every 1,000 timelines (A1). */
#ifndef BACKUP_FORMAT_HIDDEN_H
#define BACKUP_FORMAT_HIDDEN_H

#include "backup/format/object_path.h"
#include "base/error.h"

struct hidden_archive {
    bool is_found;
    struct timeline_id newest; /* its name is "" if only records are left */
    uint64_t since_ms;         /* the earliest time that was seen; others may be earlier */
};

/* Finds the first such archive, and none if versions cannot be listed. Returns false, with a
 * message in `error`, after a failure that may pass. */
bool hidden_find(struct repository *r, struct hidden_archive *ret_hidden, struct error *error)
    MUST_USE;

/* Says what was found, and where to read on. */
struct error hidden_describe(const struct hidden_archive *hidden);

/* Adds that to the error of a reader, if there is such an archive. Returns false. */
bool hidden_explain(struct repository *r, struct error *error);

#endif
