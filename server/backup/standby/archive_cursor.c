#include "server/backup/standby/archive_cursor.h"

#include <inttypes.h>

#include "server/backup/format/catalog.h"
#include "server/backup/format/timelines.h"

static void match_add(struct archive_cursor *cursor, struct raft_pos pos)
{
    if (pos.term != 0 && cursor->match_count < ARCHIVE_CURSOR_MATCHES_MAX)
        cursor->matches[cursor->match_count++] = pos;
}

/* Terms distinguish a timeline from its ancestors (server/members/epoch.h), but not from its
 * siblings (lineage.h). */
static const struct timeline_record *timeline_at(const struct timelines *timelines,
                                                 const struct timeline_record *timeline,
                                                 struct raft_pos at, struct archive_cursor *cursor,
                                                 bool *ret_diverged)
{
    cursor->last_index = UINT64_MAX;
    cursor->match_count = 0;
    for (size_t depth = 0;
         timeline && at.index < timeline->parent_index && depth < timelines->count; depth++) {
        cursor->last_index = timeline->parent_index;
        match_add(cursor, (struct raft_pos){ timeline->parent_term, timeline->parent_index });
        timeline = timelines_parent(timelines, timeline);
    }
    if (!timeline)
        return NULL;
    *ret_diverged = at.index > timeline->parent_index && at.term < timeline->first_term;
    cursor->timeline = timeline->id;
    cursor->fork_index = timeline->parent_index;
    cursor->first_term = timeline->first_term;
    cursor->fork_hash = timeline->parent_hash;
    cursor->is_failover = timeline->is_failover;
    cursor->parent = timeline->parent;
    return timeline;
}

static enum cursor_err log_missing(struct raft_pos at, struct error *error)
{
    return FAIL(error, ARCHIVE_CURSOR_GONE,
                "the archive is missing the log from entry %" PRIu64 " on", at.index + 1);
}

/* A timeline may end before its child forks off, if its cluster was lost with entries that only the
 * promoted standby had. Other standbys then need a base backup of a later timeline, once there is
 * one. */
static enum cursor_err gap_check(struct repository *r, const struct timelines *timelines,
                                 const struct timeline_record *current,
                                 const struct timeline_record *timeline, struct raft_pos at,
                                 struct error *error)
{
    for (const struct timeline_record *later = current; later != timeline;
         later = timelines_parent(timelines, later)) {
        struct base base;
        enum fetch_err err = fetch_base_newest(r, &later->id, UINT64_MAX, &base, error);
        if (err != FETCH_ABSENT)
            return err == FETCH_OK ? log_missing(at, error) : ARCHIVE_CURSOR_FAILED;
    }
    return ARCHIVE_CURSOR_OK;
}

/* Goes by name alone, and includes the files that the catalog skips, so that the result does not
 * depend on which of them could be read. */
static struct path_log unreadable_find(const struct catalog *c)
{
    for (size_t i = 0; i < c->segment_count + c->redundant_count; i++) {
        struct path_log file = c->segments[i].file;
        if (file.first_index > c->last.last.index || file.last_index > c->last.last.index)
            return file;
    }
    return (struct path_log){ 0 };
}

static enum cursor_err file_find(struct repository *r, const struct timeline_record *timeline,
                                 struct raft_pos at, struct archive_cursor *cursor,
                                 struct error *error)
{
    struct catalog c = { .repository = r,
                         .error = error,
                         .timeline = *timeline,
                         .window = catalog_window_from(at.index + 1) };
    struct segment head = { 0 };
    if (!catalog_log_list(&c)) {
        catalog_done(&c);
        return ARCHIVE_CURSOR_FAILED;
    }
    uint64_t next = at.index + 1;
    enum fetch_err err = catalog_log_locate(&c, next, &cursor->file, &head);
    if (err != FETCH_OK || head.last.index < next)
        cursor->file = (struct path_log){ .first_index = next };
    cursor->end = c.segment_count > 0 ? c.last
                                      : (struct segment){ .timeline = timeline->id,
                                                          .last.index = timeline->begin_index,
                                                          .wall_max_ms = timeline->began_ms };
    cursor->listed_index = cursor->end.last.index;
    cursor->unreadable = unreadable_find(&c);
    bool is_at_end = cursor->listed_index < next;
    if (is_at_end && cursor->end.last.index > 0) /* a standby may be ahead of the archive */
        cursor->file.first_index = cursor->end.last.index + 1;
    if (c.last.last.index < cursor->last_index)
        match_add(cursor, c.last.last);
    bool has_it = err == FETCH_OK && head.last.index >= next;
    catalog_done(&c);
    if (err == FETCH_FAILED)
        return ARCHIVE_CURSOR_FAILED;
    return has_it || is_at_end ? ARCHIVE_CURSOR_OK : log_missing(at, error);
}

static enum cursor_err base_find(struct repository *r, struct raft_pos at,
                                 struct archive_cursor *cursor, struct error *error)
{
    struct base base;
    enum fetch_err err = fetch_base_newest(r, &cursor->timeline, UINT64_MAX, &base, error);
    if (err == FETCH_OK && base.pos.index > at.index)
        cursor->base_revision = base.revision;
    return err == FETCH_FAILED ? ARCHIVE_CURSOR_FAILED : ARCHIVE_CURSOR_OK;
}

static bool history_check(const struct timeline_record *current, const struct history_id *own,
                          struct error *error)
{
    const struct history_id history = timeline_history_id(current);
    return history_compare(&history, own) != HISTORY_NOT_LATER ||
           error_set(error,
                     "timeline %s does not continue this standby's data, and does not belong to a "
                     "later history: the repository may have been rolled back. Repair it, or stop "
                     "the standby and delete its data directory to accept that timeline",
                     current->id.name);
}

enum cursor_err archive_cursor_find(struct repository *r, uint64_t cluster_id,
                                    struct history_id own, struct raft_pos at,
                                    struct archive_cursor *ret_cursor, struct error *error)
{
    struct timelines timelines;
    enum cursor_err err = ARCHIVE_CURSOR_FAILED;
    bool has_diverged = false;
    const struct timeline_record *current =
        timelines_read(&timelines, r, cluster_id, error)
            ? timelines_current(&timelines, r, cluster_id, error)
            : NULL;
    if (current && history_check(current, &own, error)) {
        ret_cursor->history = current->history;
        ret_cursor->base_revision = 0;
        const struct timeline_record *timeline =
            timeline_at(&timelines, current, at, ret_cursor, &has_diverged);
        err = !timeline      ? log_missing(at, error)
              : has_diverged ? ARCHIVE_CURSOR_DIVERGED
                             : file_find(r, timeline, at, ret_cursor, error);
        if (err == ARCHIVE_CURSOR_OK && ret_cursor->listed_index <= at.index)
            err = timeline == current ? base_find(r, at, ret_cursor, error)
                                      : gap_check(r, &timelines, current, timeline, at, error);
    }
    timelines_done(&timelines);
    return err;
}

enum archive_cursor_end archive_cursor_check_end(const struct archive_cursor *cursor,
                                                 uint64_t index, struct error *error)
{
    if (index < cursor->listed_index)
        return ARCHIVE_CURSOR_END_AHEAD;
    if (cursor->unreadable.first_index == 0 && cursor->unreadable.last_index == 0)
        return ARCHIVE_CURSOR_END_REACHED;
    return FAIL(
        error, ARCHIVE_CURSOR_END_UNKNOWN,
        "the end of the archive is unknown: %.300s cannot be read and may hold newer entries; "
        "repair it, or remove it if the cluster did not write it",
        path_log(&cursor->timeline, cursor->unreadable).text);
}
