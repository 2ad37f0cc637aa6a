/* timelines.h: the numbered chain of a cluster's timeline records, which decides which timeline is
 * current. Members, standbys and tools all use this code, so that they agree.
 *
 * Whoever starts a timeline appends the next record with a conditional write, so of several
 * competitors exactly one gets each number. The highest record is current, and a cluster that finds
 * another's there is superseded. Who may append is decided in server/archiver/chain_rule.h.
 *
 *   1  |-----+-----+------...     bootstrapped; superseded by 2, so its last entries are lost
 *   2        |     +------...     promoted; superseded by 3
 *   3        +--------------->    restored to a point before the promotion; current
 *
 * As in PostgreSQL, a timeline holds the entries after its fork, and its ancestors the earlier
 * ones.
 *
 * Thread:   that of the repository handle; blocking.
 * Errors:   false or a fetch_err, with a message in `error`. */
#ifndef BACKUP_FORMAT_TIMELINES_H
#define BACKUP_FORMAT_TIMELINES_H

#include "backup/format/fetch.h"
#include "base/error.h"

/* The end of a chain. A file that is not a valid record may be a planted one, which must not stop a
 * cluster, or a damaged one, which readers must not skip. */
struct timeline_head {
    struct timeline_record current; /* the highest valid record; number 0: none */
    uint32_t number_max;            /* the highest number that a file occupies; 0: none */
    struct error unreadable;        /* set if that file is not `current` */
};

/* Costs one listing and, normally, one read. */
bool timelines_head(struct repository *r, uint64_t cluster_id, struct timeline_head *ret_head,
                    struct error *error) MUST_USE;

/* Fails unless there is a current timeline, and nothing suggests that there was a later one. */
bool timelines_current(struct repository *r, uint64_t cluster_id,
                       struct timeline_record *ret_current, struct error *error) MUST_USE;

/* Replaces *timeline by its parent. Returns FETCH_ABSENT, and leaves it unchanged, if it has no
 * parent in the same cluster's chain. Numbers decrease, so a walk always ends. */
enum fetch_err timelines_parent(struct repository *r, struct timeline_record *timeline,
                                struct error *error) MUST_USE;

/* Replaces *timeline by the one, among it and its ancestors, that holds the entry after `index`.
 * Sets *ret_child to the timeline that forks off that one, with number 0 if it is the original. */
enum fetch_err timelines_locate(struct repository *r, struct timeline_record *timeline,
                                uint64_t index, struct timeline_record *ret_child,
                                struct error *error) MUST_USE;

/* Returns the number that follows both the chain and `known`, the highest number that the writer
 * has ever seen, which is higher if the repository was rolled back. Returns 0 if none is left. */
uint32_t timelines_next(const struct timeline_head *head, uint32_t known);

/* Stores a record under its number. That is no proof of success: it also returns true if another
 * writer came first, and after an error the record may exist. Read the head again. */
bool timelines_append(struct repository *r, const struct timeline_record *record,
                      struct error *error) MUST_USE;

/* Likewise for an operator's order, which another thread withdraws by clearing *may_send. Sets
 * *ret_is_in_doubt unless the record has certainly not been stored, and never will be. */
bool timelines_append_while(struct repository *r, const struct timeline_record *record,
                            const atomic_bool *may_send, bool *ret_is_in_doubt, struct error *error)
    MUST_USE;

/* How far a timeline is known to go. */
struct timeline_end {
    struct raft_pos pos;
    int64_t pos_revision; /* after that entry; 0: unknown */
    int64_t revision;     /* the highest that it is known to have used */
    bool is_empty;        /* it has neither a log nor a base backup */
    bool has_both;        /* a log and a base backup */
};

bool timelines_end_find(struct repository *r, const struct timeline_record *timeline,
                        struct timeline_end *ret_end, struct error *error) MUST_USE;

/* Likewise, for a timeline that has probably stored nothing yet. If so, this takes one listing
 * instead of three. */
bool timelines_new_end_find(struct repository *r, const struct timeline_record *timeline,
                            struct timeline_end *ret_end, struct error *error) MUST_USE;

/* Finds the highest-numbered directory above `number` in which a cluster has stored a valid log,
 * base backup or heartbeat. A cluster does that only after its record has become current, so above
 * the head, this shows that the record has been lost. Its name is "" if there is none. */
bool timelines_later_find(struct repository *r, uint64_t cluster_id, uint32_t number,
                          struct timeline_id *ret_later, struct error *error) MUST_USE;

struct timeline_dirs {
    struct timeline_id *items; /* by cluster and name, ascending; the caller frees it */
    size_t count;
    size_t capacity;
    bool is_full;
};

/* Lists the timelines of all clusters by name alone, with one listing per cluster. Free `items`
 * even after a failure. */
bool timelines_dirs_list(struct repository *r, struct timeline_dirs *ret_dirs, struct error *error)
    MUST_USE;

/* Finds the newest timeline that has a directory. Its name is "" if there is none. */
bool timelines_dir_find(struct repository *r, uint64_t cluster_id, struct timeline_id *ret_timeline,
                        struct error *error) MUST_USE;

#endif
