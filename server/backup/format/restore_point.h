/* restore_point.h: a moment with a name, which stays restorable after the log around it has been
 * removed.
 *
 * Anybody who may write to the repository may set one: a mark only makes more stay. So marks count
 * without a signature, too. A restore to such a mark warns, and a fork refuses it.
 *
 * Thread:   that of the repository's handle; blocks.
 * Errors:   as in stored.h, and one line in `error`. */
#ifndef SERVER_BACKUP_FORMAT_RESTORE_POINT_H
#define SERVER_BACKUP_FORMAT_RESTORE_POINT_H

#include "base/error.h"
#include "server/backup/format/stored.h"

enum { RESTORE_POINT_NAME_BYTES = 64, RESTORE_POINT_REASON_BYTES = 160, RESTORE_POINTS_MAX = 1024 };

struct restore_point {
    char name[RESTORE_POINT_NAME_BYTES];
    int64_t revision;
    uint64_t made_ms;
    char reason[RESTORE_POINT_REASON_BYTES]; /* only the guard gives one; stored encrypted */
    bool is_genuine; /* when read: made for this place, and signed if the keys know a signer */
    /* Of the last log entry that it includes. A revision alone leaves out later changes of users,
     * roles and leases. 0: the operator has named a revision. */
    uint64_t index;
};

/* STORED_DAMAGED: the line has another mark of this name. */
enum stored_err restore_point_put(struct repository *r, const struct timeline_id *timeline,
                                  const struct restore_point *restore_point, struct error *error)
    MUST_USE;

/* Reads the mark that has mark->name; STORED_ABSENT if the timeline has none. */
enum stored_err restore_point_read(struct repository *r, const struct timeline_id *timeline,
                                   struct restore_point *restore_point, struct error *error)
    MUST_USE;

/* All marks of a line, by name. The caller frees *ret_restore_points. A damaged one, or one more
 * than RESTORE_POINTS_MAX, is an error: without it too much would be removed. */
enum stored_err restore_points_read(struct repository *r, const struct timeline_id *timeline,
                                    struct restore_point **ret_restore_points, size_t *ret_count,
                                    struct error *error) MUST_USE;

/* Whether this line, or one that it continues, has such a mark. False also after an error. */
bool restore_point_is_known(struct repository *r, const struct timeline_id *timeline,
                            const char *name);

/* Whether the restore point is unsigned and an ancestor of its timeline has a signed one of the
 * same name, which then takes precedence. */
bool restore_point_is_overridden(struct repository *r, const struct timeline_id *timeline,
                                 const struct restore_point *restore_point);

#endif
