/* catalog.h: what a repository holds of a cluster: complete states and log, without reading them
 * all.
 *
 * Owner:    the caller, in place; catalog_done frees what it holds.
 * Thread:   one at a time; blocking.
 * Bounds:   memory: 32 bytes for each file of the log, and as much again while they are sorted.
 *           Members and standbys set a window, which limits that to 128 MiB in all.
 * Errors:   false, and `error` names the object, or what to choose from. */
#ifndef SERVER_BACKUP_FORMAT_CATALOG_H
#define SERVER_BACKUP_FORMAT_CATALOG_H

#include "base/error.h"
#include "server/backup/format/stored.h"

struct catalog_segment {
    struct path_log file;
    uint64_t bytes;        /* as it is stored */
    uint64_t signed_index; /* the last entry according to its header; 0: not read yet */
};

/* For a reader that needs no entries before from_index. Once files_max files are listed, the
 * catalog forgets older ones. It fails if that does not help, or if no signed file takes their
 * place. Zeroed: the whole log, up to REPOSITORY_LIST_OBJECTS_MAX files. */
struct catalog_window {
    uint64_t from_index;
    size_t files_max; /* a power of two, at least 16 */
};

static inline struct catalog_window catalog_window_from(uint64_t index)
{
    return (struct catalog_window){ .from_index = index, .files_max = 1 << 21 };
}

struct catalog {
    struct repository *repository;
    struct error *error;
    struct timeline_record timeline;
    struct catalog_window window;
    bool is_chosen;           /* the caller has named it */
    bool is_ambiguous;        /* there are several clusters, and the caller has named none */
    struct timeline_id newer; /* a newer line without a complete state; name "": there is none */
    struct timeline_record first_newer; /* the earliest one, if there are several like `newer` */
    struct base *bases;                 /* complete ones, by index, ascending; > 0 */
    size_t base_count;
    struct error damaged;  /* what is wrong with a state that is left out; unset: nothing */
    struct error fallback; /* why an older state was used (fallback.h); unset: none was */
    struct catalog_segment *segments; /* by index, ascending */
    size_t segment_count;
    size_t spare_count;           /* behind them: single ones that are also in a file of many */
    bool is_short;                /* of memory, while it lists */
    struct path_log *damaged_log; /* sorted; see catalog_log_avoid */
    size_t damaged_log_count;
    bool has_too_much_damage; /* more than damaged_log can hold, so every listing fails */
    bool has_too_many_files;  /* likewise for the window */
    uint64_t dropped_index;   /* the highest entry in the name of a file that the window dropped */
    uint64_t known_index;     /* the highest last.index that any listing has found */
    struct segment last;      /* the last segment; last.index 0: there is none */
};

/* `cluster` is its id in hexadecimal digits, `timeline` a line's name. "": the only cluster that
 * there is, and its current timeline (timelines.h) or, while that has no base backup, the next in
 * rank. */
bool catalog_open(struct catalog *c, struct repository *repository, const char *cluster,
                  const char *timeline, struct error *error) MUST_USE;
/* The same for the current timeline, with a window that begins after its newest base backup. */
bool catalog_open_newest(struct catalog *c, struct repository *repository, const char *cluster,
                         struct error *error) MUST_USE;
void catalog_done(struct catalog *c);

/* Goes on with the line that the present one continues: what was before a restore. *ret_index is
 * the last entry that both have. *ret_found is false if there is no such line, or if the caller has
 * chosen the present one by its name. */
bool catalog_go_back(struct catalog *c, uint64_t *ret_index, bool *ret_found) MUST_USE;

/* Like catalog_go_back, but also stops at an intermediate timeline that has no base backup, where
 * base_count is 0 and the log is not listed. For searches that can tell that their target is not on
 * that timeline; any other would silently miss its changes. */
bool catalog_go_back_any(struct catalog *c, uint64_t *ret_index, bool *ret_found) MUST_USE;

/* Whether the base backups and the files of the log are sorted and free of duplicates. */
bool catalog_is_ordered(const struct catalog *c);

/* Reads again which files the log has: `backup prune` may have put some together (merge.h). */
bool catalog_log_list(struct catalog *c) MUST_USE;

/* Records that a file of the log is damaged. From the next listing on it hides no other file, and
 * it is left out if another file has its first entry. Returns whether to list again: false the
 * second time. Beyond 1024 files that listing fails, as do all later ones: a partial answer would
 * pass for the end of the log. Does not use the repository. */
bool catalog_log_avoid(struct catalog *c, struct path_log file);

/* Finds the last file that begins at or before an entry, passing over damaged files that others
 * replace. STORED_ABSENT: there is none. Needs the keys that decrypt the log. */
enum stored_err catalog_log_locate(struct catalog *c, uint64_t index, struct path_log *ret_file,
                                   struct segment *ret_head) MUST_USE;

/* The revision, the time and the entry up to which this line can be restored. */
struct catalog_end {
    int64_t revision; /* 0: not known without reading the log */
    uint64_t wall_ms;
    uint64_t index;
};
struct catalog_end catalog_end(const struct catalog *c);

/* The position of the segment in which an entry is, if nothing is missing. segment_count: none. */
size_t catalog_find(const struct catalog *c, uint64_t index);

/* By how much a restore that begins with this state raises the revision: a multiple of `step`. The
 * result is at least half a step above all that any line of the cluster has, also under the ids
 * that restores gave it. Whole steps make it the same for each new member, although the old cluster
 * may still write. */
bool catalog_bump_find(const struct catalog *c, const struct base *base, uint64_t step,
                       uint64_t *ret_bump) MUST_USE;

#endif
