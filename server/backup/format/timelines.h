/* timelines.h: decides which timelines of a cluster are superseded, and which one is current.
 *
 * Members, standbys and tools all use this code, so that they agree.
 *
 * A bootstrap, a restore and a promotion each start an incarnation of the cluster. Timelines that
 * the cluster then starts on its own (record.continues) belong to the same incarnation. Anyone who
 * can write to the repository can provoke those, at an index of their choice, by planting a
 * segment. Both rules therefore apply to incarnations, and ignore fork indexes:
 *
 * - A promotion from any timeline of an incarnation supersedes all of its timelines. A promotion
 *   that lost to another one from the same incarnation is superseded as well.
 * - The current timeline is the newest one of the newest incarnation that is not superseded.
 *
 *   A  |-----+-----+--+-...       superseded by B
 *   A2       |     |  +--...      continues A, so it is superseded too, although it is newer than B
 *   B        |     +-------...    promoted; current until R starts
 *   R        +--------------...   restored by the operator to a point before the promotion
 *
 * Each of a cluster's archives has its own timelines. A repository holds those of several if the
 * operator has reordered --backup-repository, or if files were copied from another repository. The
 * chosen timeline must then have started after all those of other archives, and none of them may
 * have later changes. Otherwise readers refuse to choose.
 *
 * Thread:   that of the repository handle; blocking. */
#ifndef SERVER_BACKUP_FORMAT_TIMELINES_H
#define SERVER_BACKUP_FORMAT_TIMELINES_H

#include "base/error.h"
#include "server/backup/format/fetch.h"

struct timeline {
    struct timeline_record record;
    struct timeline_id origin; /* the first timeline of its incarnation */
    struct timeline_id source; /* the incarnation that it was promoted from; name "": none */
    bool lost_race;            /* its incarnation lost to another promotion, or descends from one */
    bool precedes_live;        /* it is an ancestor of a timeline that is not superseded */
};

enum { TIMELINES_MAX = 4096 };

/* The valid timeline records of one cluster. More than TIMELINES_MAX are an error, so that none is
 * ignored silently. Owned by the caller; timelines_done frees the items. */
struct timelines {
    struct timeline *items; /* by name, so parents come before their children */
    size_t count;
};

/* Returns false if a listing or a record could not be read. *t then holds the readable records,
 * which can prove that a timeline is superseded, but not that it is current. Call timelines_done in
 * either case. */
bool timelines_read(struct timelines *t, struct repository *r, uint64_t cluster_id,
                    struct error *error) MUST_USE;
void timelines_done(struct timelines *t);

/* The result is borrowed from `t`, or NULL if there is no valid record. */
const struct timeline_record *timelines_find(const struct timelines *t,
                                             const struct timeline_id *id);
const struct timeline_record *timelines_parent(const struct timelines *t,
                                               const struct timeline_record *record);

/* Whether the cluster that writes this timeline must refuse writes. `id` needs no record. */
bool timelines_is_superseded(const struct timelines *t, const struct timeline_id *id);

/* Sorts `ids` so that the current timeline is last, and returns how many remain. Superseded
 * timelines are removed, unless they are ancestors of one that is not superseded. */
size_t timelines_rank(const struct timelines *t, struct timeline_id *ids, size_t count);

/* Call before using a timeline that timelines_rank chose. Fails if a timeline of another archive
 * started later or has later changes. A timeline without a valid record could belong to any
 * archive. */
bool timelines_check_choice(const struct timelines *t, struct repository *r,
                            const struct timeline_id *id, struct error *error) MUST_USE;

/* Returns the timeline that standbys follow, borrowed from `timelines`, or NULL with the reason in
 * `error`. */
const struct timeline_record *timelines_current(const struct timelines *timelines,
                                                struct repository *r, uint64_t cluster_id,
                                                struct error *error);

/* For the fence: reads the records and applies timelines_is_superseded. An unreadable record is an
 * error only if the others do not settle the question, so a planted one cannot hide a promotion. */
bool timelines_check_superseded(struct repository *r, const struct timeline_id *id, bool *ret_is,
                                struct error *error) MUST_USE;

/* Likewise, but finds the timeline of the promotion that superseded this one. */
bool timelines_find_successor(struct repository *r, const struct timeline_id *id,
                              struct timeline_record *ret_timeline, bool *ret_found,
                              struct error *error) MUST_USE;

/* Finds a cluster with another ID that was restored from this one after `after_ms`. *ret_id is 0 if
 * there is none. */
enum repository_err timelines_find_restored(struct repository *r, uint64_t cluster_id,
                                            uint64_t after_ms, uint64_t *ret_id) MUST_USE;

/* A leader that crashes right after starting a timeline leaves it empty, and the next leader starts
 * another. Which name sorts later depends on their clocks. Sets *ret_is if `record` is the empty
 * timeline and `other` the one in use. An attacker can empty a timeline, so both must have the same
 * history ID. */
enum repository_err timelines_is_abandoned(struct repository *r,
                                           const struct timeline_record *record,
                                           const struct timeline_record *other, bool *ret_is)
    MUST_USE;

#endif
