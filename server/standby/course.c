#include "server/standby/course.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "server/archive/catalog.h"
#include "server/archive/lines.h"

/* ---- where in the current timeline ---- */

static void known_add(struct course *course, struct raft_pos pos)
{
    if (pos.term != 0 && course->known_count < COURSE_KNOWN_MAX)
        course->known[course->known_count++] = pos;
}

/* Terms tell a timeline from its ancestors (server/members/era.h), but not from its siblings
 * (lineage.h). */
static const struct line *line_at(const struct timelines *lines, const struct line *line,
                                  struct raft_pos at, struct course *course, bool *ret_strayed)
{
    course->last_index = UINT64_MAX;
    course->known_count = 0;
    for (size_t depth = 0; line && at.index < line->parent_index && depth < lines->count; depth++) {
        course->last_index = line->parent_index;
        known_add(course, (struct raft_pos){ line->parent_term, line->parent_index });
        line = timelines_parent(lines, line);
    }
    if (!line)
        return NULL;
    *ret_strayed = at.index > line->parent_index && at.term < line->first_term;
    course->line = line->place;
    course->fork_index = line->parent_index;
    course->first_term = line->first_term;
    course->fork_hash = line->parent_hash;
    course->takes_over = line->takes_over;
    course->parent = line->parent;
    return line;
}

static enum course_err gone(struct raft_pos at, char *detail)
{
    snprintf(detail, BACKUP_DETAIL_BYTES,
             "the archive does not have the log from entry %" PRIu64 " on", at.index + 1);
    return COURSE_GONE;
}

/* A timeline may end before the next one forks off: its cluster was lost with entries that only the
 * promoted standby had. A follower then needs a base backup of a later timeline, once there is one.
 */
static enum course_err gap_check(struct repository *r, const struct timelines *lines,
                                 const struct line *current, const struct line *line,
                                 struct raft_pos at, char *detail)
{
    for (const struct line *later = current; later != line;
         later = timelines_parent(lines, later)) {
        struct base base;
        enum stored_err err = stored_base_newest(r, &later->place, UINT64_MAX, &base, detail);
        if (err != STORED_ABSENT)
            return err == STORED_OK ? gone(at, detail) : COURSE_FAILED;
    }
    return COURSE_OK;
}

/* Judges by name alone, and includes the files that the catalog passes over, so that the result
 * does not depend on which of them could be read. */
static struct place_log unreadable_find(const struct catalog *c)
{
    for (size_t i = 0; i < c->segment_count + c->spare_count; i++) {
        struct place_log file = c->segments[i].file;
        if (file.first_index > c->last.last.index || file.last_index > c->last.last.index)
            return file;
    }
    return (struct place_log){ 0 };
}

static enum course_err file_find(struct repository *r, const struct line *line, struct raft_pos at,
                                 struct course *course, char *detail)
{
    struct catalog c = { .repository = r,
                         .detail = detail,
                         .line = *line,
                         .window = catalog_window_from(at.index + 1) };
    struct segment head = { 0 };
    if (!catalog_log_list(&c)) {
        catalog_done(&c);
        return COURSE_FAILED;
    }
    uint64_t next = at.index + 1;
    enum stored_err err = catalog_log_locate(&c, next, &course->file, &head);
    if (err != STORED_OK || head.last.index < next)
        course->file = (struct place_log){ .first_index = next };
    course->end = c.segment_count > 0 ? c.last
                                      : (struct segment){ .line = line->place,
                                                          .last.index = line->begin_index,
                                                          .wall_max_ms = line->began_ms };
    course->listed_index = course->end.last.index;
    course->unreadable = unreadable_find(&c);
    bool is_at_end = course->listed_index < next;
    if (is_at_end &&
        course->end.last.index > 0) /* a follower may be ahead of the archive (tap.h) */
        course->file.first_index = course->end.last.index + 1;
    if (c.last.last.index < course->last_index)
        known_add(course, c.last.last);
    bool has_it = err == STORED_OK && head.last.index >= next;
    catalog_done(&c);
    if (err == STORED_FAILED)
        return COURSE_FAILED;
    return has_it || is_at_end ? COURSE_OK : gone(at, detail);
}

static bool history_check(const struct line *current, const struct history_id *own, char *detail)
{
    const struct history_id history = line_history(current);
    return history_compare(&history, own) != HISTORY_NOT_LATER ||
           backup_fail(detail,
                       "timeline %s does not continue this standby's data, and is not of a later "
                       "history: the repository may have been rolled back. Repair it, or stop the "
                       "standby and delete its data directory to accept that timeline",
                       current->place.name);
}

enum course_err course_find(struct repository *r, uint64_t cluster_id, struct history_id own,
                            struct raft_pos at, struct course *ret_course,
                            char detail[BACKUP_DETAIL_BYTES])
{
    struct timelines lines;
    enum course_err err = COURSE_FAILED;
    bool has_strayed = false;
    const struct line *current = timelines_read(&lines, r, cluster_id, detail)
                                     ? timelines_current(&lines, r, cluster_id, detail)
                                     : NULL;
    if (current && history_check(current, &own, detail)) {
        ret_course->history = current->history;
        const struct line *line = line_at(&lines, current, at, ret_course, &has_strayed);
        err = !line         ? gone(at, detail)
              : has_strayed ? COURSE_STRAYED
                            : file_find(r, line, at, ret_course, detail);
        if (err == COURSE_OK && ret_course->listed_index <= at.index)
            err = gap_check(r, &lines, current, line, at, detail);
    }
    timelines_done(&lines);
    return err;
}

enum course_end course_check_end(const struct course *course, uint64_t index,
                                 char detail[BACKUP_DETAIL_BYTES])
{
    if (index < course->listed_index)
        return COURSE_END_AHEAD;
    if (course->unreadable.first_index == 0 && course->unreadable.last_index == 0)
        return COURSE_END_REACHED;
    snprintf(detail, BACKUP_DETAIL_BYTES,
             "the end of the archive is unknown: %.300s cannot be read and may hold newer entries; "
             "repair it, or remove it if the cluster did not write it",
             place_log(&course->line, course->unreadable).text);
    return COURSE_END_UNKNOWN;
}
