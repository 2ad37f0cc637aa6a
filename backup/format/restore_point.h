/* restore_point.h: a named recovery target, which remains restorable after the log around it has
 * been pruned.
 *
 * Anyone who can write to the repository may create one. Since a restore point only causes more
 * data to be kept, unsigned ones count too. A restore to an unsigned one warns, and a fork refuses
 * it.
 *
 * Thread:   that of the repository handle; blocking.
 * Errors:   as in fetch.h. */
#ifndef BACKUP_FORMAT_RESTORE_POINT_H
#define BACKUP_FORMAT_RESTORE_POINT_H

#include "backup/format/fetch.h"
#include "base/error.h"

enum { RESTORE_POINT_NAME_BYTES = 64 };
enum { RESTORE_POINTS_MAX = 1 << 16 }; /* one every hour for seven years */

struct restore_point {
    char name[RESTORE_POINT_NAME_BYTES];
    int64_t revision;
    uint64_t created_ms;
    bool is_authentic; /* set by reads: it matches its path, and is signed if there is a signer */
    /* The last log entry that it includes. A revision alone would omit later changes to users,
     * roles and leases. 0: the operator specified a revision. */
    uint64_t index;
};

/* Returns FETCH_DAMAGED if the timeline already has a different restore point of this name. */
enum fetch_err restore_point_put(struct repository *r, const struct timeline_id *timeline,
                                 const struct restore_point *restore_point, struct error *error)
    MUST_USE;

/* Reads the restore point named restore_point->name. Returns FETCH_ABSENT if there is none. */
enum fetch_err restore_point_read(struct repository *r, const struct timeline_id *timeline,
                                  struct restore_point *restore_point, struct error *error)
    MUST_USE;

/* Reads all restore points of a timeline, sorted by name. The caller frees *ret_restore_points.
 * Fails if one is damaged or there are more than RESTORE_POINTS_MAX, because pruning would
 * otherwise remove too much. */
enum fetch_err restore_points_read(struct repository *r, const struct timeline_id *timeline,
                                   struct restore_point **ret_restore_points, size_t *ret_count,
                                   struct error *error) MUST_USE;

/* Likewise, but unless `cold` is NULL, omits those in cold storage, and adds them to that count. */
enum fetch_err restore_points_read_warm(struct repository *r, const struct timeline_id *timeline,
                                        struct restore_point **ret_restore_points,
                                        size_t *ret_count, size_t *cold, struct error *error)
    MUST_USE;

/* Finds the file of a restore point, intact or not. With `searches_ancestors`, replaces *timeline
 * by the nearest one that has it. Never returns FETCH_DAMAGED. */
enum fetch_err restore_point_locate(struct repository *r, struct timeline_id *timeline,
                                    const char *name, bool searches_ancestors, struct error *error)
    MUST_USE;

/* Whether this timeline or an ancestor has a restore point of this name. False after an error. */
bool restore_point_exists(struct repository *r, const struct timeline_id *timeline,
                          const char *name);

/* Whether the restore point is unsigned and an ancestor of its timeline has a signed one of the
 * same name, which then takes precedence. */
bool restore_point_is_overridden(struct repository *r, const struct timeline_id *timeline,
                                 const struct restore_point *restore_point);

#endif
