/* catalog.h: an index of the base backups and log files that a repository holds for a cluster,
 * built without reading their content.
 *
 * A catalog covers only the end of a timeline, so that its cost does not depend on the timeline's
 * age (A1). It begins with the newest base backup and the log after it, and catalog_extend adds
 * older ones. The files that a bundle contains are listed only once that bundle proves damaged.
 *
 * Before a timeline's first base backup, a replay has to start on an ancestor. catalog_inherit adds
 * the ancestors' base backups and log, each up to its fork, so that readers see a single history:
 *
 *   timeline 1  B-----B---+....       B: a base backup; what follows the fork is left out
 *   timeline 2            +---+..     lost before its first base backup
 *   timeline 3                +----B---
 *   catalog     B-----B------------B---
 *
 * Owner:    the caller (embedded); catalog_done frees what it holds.
 * Thread:   one at a time; blocking.
 * Bounds:   memory: 32 bytes per log file, and twice that during sorting. Members and standbys set
 *           a window, which limits the total to 128 MiB for each timeline. At most 4096 ancestors.
 * Errors:   false; `error` names the object, or lists the available choices. */
#ifndef BACKUP_FORMAT_CATALOG_H
#define BACKUP_FORMAT_CATALOG_H

#include "backup/format/fetch.h"
#include "base/error.h"

struct catalog_segment {
    struct path_log file;
    uint64_t bytes;        /* stored size */
    uint64_t signed_index; /* the last entry according to its header; 0: not read yet */
};

/* The part of the log that is listed: from the file that holds from_index to the end. A listing
 * fails if that takes more than files_max files. If zeroed, covers the whole log, up to
 * REPOSITORY_LIST_OBJECTS_MAX files. */
struct catalog_window {
    uint64_t from_index;
    size_t files_max;
};

static inline struct catalog_window catalog_window_from(uint64_t index)
{
    return (struct catalog_window){ .from_index = index, .files_max = 1 << 21 };
}

/* How far back the base backups are read: until `spare` + 1 in a row are at or before all three
 * coordinates. */
struct catalog_horizon {
    uint64_t index;
    int64_t revision;
    uint64_t wall_ms;
    size_t spare;
};

#define CATALOG_NEWEST ((struct catalog_horizon){ UINT64_MAX, INT64_MAX, UINT64_MAX, 0 })
#define CATALOG_ALL    ((struct catalog_horizon){ 0, 0, 0, SIZE_MAX })

/* A timeline from which the catalog's inherits a part of its history. */
struct catalog_ancestor {
    struct timeline_id id;
    struct timeline_record child; /* that forks off it, toward the catalog's timeline */
    struct raft_pos last;         /* the last inherited entry; term 0: unknown */
    uint64_t files_below;         /* log files that start earlier are its own, or an older one's */
};

/* Whether an entry of the ancestor's log is part of that history. */
static inline bool catalog_is_inherited(const struct catalog_ancestor *a, struct raft_pos pos)
{
    return pos.index <= a->last.index && (a->last.term == 0 || pos.term <= a->last.term);
}

/* Whether the timeline is the first of a restored cluster, which may have been forced since. */
static inline bool timeline_begins_restore(const struct timeline_record *timeline)
{
    return (!timeline->continues && timeline->reason == EPOCH_RESTORE) ||
           (timeline->restore_revision > 0 && timeline->begin_index == timeline->parent_index + 1);
}

struct catalog {
    struct repository *repository;
    struct error *error;
    struct timeline_record timeline;
    struct catalog_window window;
    struct catalog_horizon horizon;
    bool is_partial;          /* there may be base backups before bases[0] */
    bool stops_at_cold;       /* set by the user: extend no further than a cold manifest */
    uint64_t cold_index;      /* of that manifest; 0: none was found */
    uint64_t until_index;     /* if set, later log is not listed, and `last` is not read */
    bool is_chosen;           /* the caller named the timeline */
    bool is_empty;            /* the repository has no cluster */
    bool is_ambiguous;        /* there are several clusters, and the caller named none */
    bool has_no_base;         /* catalog_open has found the timeline, but no base backup */
    struct catalog_ancestor *ancestors; /* the parent first; none unless the catalog inherits */
    size_t ancestor_count;
    struct base *bases;                 /* valid ones, in ascending index order; at least one */
    size_t base_count;
    struct error damaged;  /* why a base backup was skipped; unset: none was */
    struct error fallback; /* why an older base backup was used (fallback.h), if one was */
    struct catalog_segment *segments; /* in ascending index order */
    size_t segment_count;
    size_t redundant_count; /* after them: files that a bundle also contains */
    bool is_out_of_memory;
    struct path_log *damaged_log; /* sorted; see catalog_mark_bad */
    size_t damaged_log_count;
    bool has_too_much_damage; /* more than damaged_log can hold, so every listing fails */
    bool has_too_many_files;  /* likewise for the window */
    uint64_t max_index;       /* the highest last.index that any listing has found */
    struct segment last;      /* the last segment; last.index 0: none */
};

/* `cluster` is a cluster ID in hexadecimal, or "" for the only cluster. `timeline` is a timeline's
 * name or number, or "" for the current timeline (timelines.h). While that has no base backup,
 * the catalog inherits one, unless the timeline has expired. */
bool catalog_open(struct catalog *c, struct repository *repository, const char *cluster,
                  const char *timeline, struct error *error) MUST_USE;
/* Opens any timeline, even one without a base backup, where base_count is 0. Reads all base backups
 * if the window covers the whole log, and otherwise the newest. */
bool catalog_open_timeline(struct catalog *c, struct repository *repository,
                           const struct timeline_id *id, struct catalog_window window,
                           struct error *error) MUST_USE;
void catalog_done(struct catalog *c);

/* Adds older base backups and their log, also on the timelines that the catalog switches to later.
 * Invalidates all pointers into the catalog, unless it already had that horizon. */
bool catalog_extend(struct catalog *c, struct catalog_horizon horizon) MUST_USE;
/* Its two halves. The second lists the log from bases[base] on, and leaves `bases` in place. */
bool catalog_extend_bases(struct catalog *c, struct catalog_horizon horizon) MUST_USE;
bool catalog_extend_log(struct catalog *c, size_t base) MUST_USE;

/* If the catalog has reached the start of its timeline, continues to the horizon on the ancestors,
 * as catalog_extend does from then on. Invalidates all pointers into the catalog. */
bool catalog_inherit(struct catalog *c) MUST_USE;

/* Return the ancestor that an entry or a listed file is inherited from, or NULL. */
const struct catalog_ancestor *catalog_ancestor_at(const struct catalog *c, uint64_t index);
const struct catalog_ancestor *catalog_ancestor_of(const struct catalog *c, struct path_log file);
/* Returns the timeline in whose directory a listed file is. */
const struct timeline_id *catalog_timeline_of(const struct catalog *c, struct path_log file);

/* Ends the header of an ancestor's file at the fork, where its revision is unknown. `ancestor` may
 * be NULL. */
void catalog_clip(const struct catalog_ancestor *ancestor, struct segment *head);

/* Whether a restore took this index, which no log has an entry for (replay_restore), and the log of
 * the restored cluster begins right after it. */
bool catalog_has_restore_at(const struct catalog *c, uint64_t index);

/* Switches to the whole of another timeline, and keeps the horizon. base_count may be 0. */
bool catalog_switch_to(struct catalog *c, struct timeline_id id) MUST_USE;

/* Likewise to the parent of `timeline`. *ret_found is false if there is none. Fails if that is the
 * first timeline, and has no base backup although it has not expired. */
bool catalog_open_parent(struct catalog *c, const struct timeline_record *timeline, bool *ret_found)
    MUST_USE;

/* Switches to the timeline that was current until this one began, if that is not its parent: a
 * restore to an older timeline undoes the later ones. Otherwise sets *ret_found to false, and
 * leaves the catalog unchanged. */
bool catalog_open_undone(struct catalog *c, const struct timeline_record *timeline, bool *ret_found)
    MUST_USE;

/* Whether the base backups and the log files are sorted and free of duplicates. */
bool catalog_is_ordered(const struct catalog *c);

/* Lists the log files again, since the leader may have bundled some (merge.h). */
bool catalog_log_list(struct catalog *c) MUST_USE;

/* Records that a log file is damaged. From the next listing on, it hides no other file, and it is
 * omitted if another file has its first entry. Returns whether to list again, which is false if the
 * damage was already known. Beyond 1024 damaged files all listings fail, because a partial result
 * would pass for the end of the log. Does not access the repository. */
bool catalog_mark_bad(struct catalog *c, struct path_log file);
bool catalog_is_marked_bad(const struct catalog *c, struct path_log file);

/* Finds the last file that starts at or before an entry, skipping damaged files that others
 * replace. Returns FETCH_ABSENT if there is none. Needs the keys that decrypt the log. */
enum fetch_err catalog_log_locate(struct catalog *c, uint64_t index, struct path_log *ret_file,
                                  struct segment *ret_head) MUST_USE;

/* The revision, time and entry up to which this timeline can be restored. */
struct catalog_end {
    int64_t revision; /* 0: unknown without reading the log */
    uint64_t wall_ms;
    uint64_t index;
};
struct catalog_end catalog_end(const struct catalog *c);

/* Returns where a replay from `base` ends, if the contiguous log ends at `log`. */
struct catalog_end catalog_end_after(const struct base *base, struct catalog_end log);

/* Returns the position of the file that should contain an entry, or segment_count if there is
 * none. */
size_t catalog_find(const struct catalog *c, uint64_t index);

/* Computes the revision bump for a restore from `base`: a multiple of `step` that ends at least
 * half a step above every revision in the cluster's recent timelines. Rounding to whole steps gives
 * each new member the same result, even if the old cluster is still writing. */
bool catalog_bump_find(const struct catalog *c, const struct base *base, uint64_t step,
                       uint64_t *ret_bump) MUST_USE;

#endif
