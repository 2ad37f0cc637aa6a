/* meta.h: timeline metadata: named numbers for later runs of `backup prune` and `verify`.
 *
 * Objects are never overwritten, so each value is a new object and the last one counts. It holds
 * its numbers as a line of text, and is not signed.
 *
 * Thread:   that of the repository handle; blocking.
 * Errors:   as in repository.h. */
#ifndef BACKUP_FORMAT_META_H
#define BACKUP_FORMAT_META_H

#include "backup/format/timeline.h"
#include "base/assert.h"

#define META_WINDOW   "window"   /* the retention policy, in the order of struct retention_rules */
#define META_PRUNED   "pruned"   /* the last complete run, in the order of enum meta_pruned */
#define META_SCRUBBED "scrubbed" /* the timeline number and the index that scrub.h has reached */
#define META_INCIDENT "incident" /* from the leader: when the oldest open one began; 0: none */
#define META_ENDED    "ended"    /* an enum meta_ended, for a timeline that has a successor */
#define META_EXPIRY                                                              \
    "expiry" /* of the first timeline: 1: ended timelines expire; 0: they do not \
              */

enum meta_ended {
    ENDED_UNKNOWN,
    ENDED_KEPT,    /* it may hold lost writes */
    ENDED_EXPIRED, /* it holds none, and the removal of all its data has begun */
    ENDED_REMOVED,
};

enum meta_pruned {
    PRUNED_WALL_MS,
    PRUNED_WINDOW_MS,
    PRUNED_HEARTBEAT, /* the older ones have been removed */
    PRUNED_INDEX,     /* so has the expired log before this entry */
    PRUNED_HOLDS,     /* a checksum of the reasons for which some of that log was kept */
    PRUNED_VALUES,
};

enum { META_VALUES_MAX = PRUNED_VALUES };

struct meta {
    const char *key;
    size_t count;
    uint64_t values[META_VALUES_MAX]; /* a load leaves those that are not stored unchanged */
    uint64_t version;                 /* of the timeline's own object; 0: it has none */
};

/* If the timeline lacks the key, tries up to `predecessors` earlier ones, newest first. */
enum repository_err meta_load(struct repository *r, const struct timeline_id *timeline,
                              uint32_t predecessors, struct meta *meta) MUST_USE;
/* Returns REPOSITORY_E_EXISTS if another writer has stored other values since the load. */
enum repository_err meta_store(struct repository *r, const struct timeline_id *timeline,
                               struct meta *meta) MUST_USE;

/* Returns the time since which expired files have been accumulating, or 0 if that is unknown. */
uint64_t meta_prune_due_ms(struct repository *r, const struct timeline_record *timeline);

/* For keys with one number. Leaves *value unchanged if the key does not exist or holds no number.
 */
enum repository_err meta_read(struct repository *r, const struct timeline_id *timeline,
                              const char *key, uint64_t *value) MUST_USE;
enum repository_err meta_write(struct repository *r, const struct timeline_id *timeline,
                               const char *key, uint64_t value) MUST_USE;

#endif
