#include "server/standby/archive_cursor.h"

#include <inttypes.h>
#include <stdlib.h>

#include "backup/format/catalog.h"
#include "backup/format/timelines.h"
#include "proto/entry.h"
#include "state/members/epoch.h"

static void match_add(struct archive_cursor *cursor, struct raft_pos pos)
{
    if (pos.term != 0 && cursor->match_count < ARCHIVE_CURSOR_MATCHES_MAX)
        cursor->matches[cursor->match_count++] = pos;
}

static enum cursor_err log_missing(struct raft_pos at, struct error *error)
{
    return FAIL(error, ARCHIVE_CURSOR_GONE,
                "the archive is missing the log from entry %" PRIu64 " on", at.index + 1);
}

/* A timeline may end before its child forks off, if its cluster was lost with entries that only the
 * promoted standby had. Other standbys then need a base backup of a later timeline, once there is
 * one. */
static enum cursor_err gap_check(struct repository *r, struct timeline_record later,
                                 const struct timeline_record *timeline, struct raft_pos at,
                                 struct error *error)
{
    while (strcmp(later.id.name, timeline->id.name) != 0) {
        struct base base;
        enum fetch_err err = fetch_base_newest(r, &later.id, UINT64_MAX, &base, error);
        if (err != FETCH_ABSENT)
            return err == FETCH_OK ? log_missing(at, error) : ARCHIVE_CURSOR_FAILED;
        if (timelines_parent(r, &later, error) != FETCH_OK)
            return ARCHIVE_CURSOR_FAILED;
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

/* Returns the first readable entry after a gap at `index`, or zero. A file's header has only the
 * term of its last entry, so this reads the content. */
static struct raft_pos gap_end_find(const struct catalog *c, uint64_t index)
{
    for (size_t i = 0; i < c->segment_count; i++) {
        const struct path_log file = c->segments[i].file;
        if (file.first_index <= index)
            continue;
        struct segment head;
        struct error ignored;
        uint8_t *bytes;
        size_t size;
        enum fetch_err err =
            fetch_log(c->repository, &c->timeline.id, file, &head, &bytes, &size, &ignored);
        if (err == FETCH_FAILED) /* the next attempt tries again */
            break;
        if (err != FETCH_OK)
            continue;
        struct entry_header first;
        struct slice payload;
        bool ok = entry_decode(slice_of(bytes, size), &first, &payload, &size) == ENTRY_OK;
        free(bytes);
        if (ok)
            return first.pos;
    }
    return (struct raft_pos){ 0 };
}

/* After a restart, a standby's unconfirmed log may cross a gap that no base backup closes. It then
 * has the first entry after the gap, or ends just before it. In that case an equal term is proof
 * enough: one leader appended both entries, so every log with the second also has the first. */
static void gap_matches_add(const struct catalog *c, uint64_t index, struct archive_cursor *cursor)
{
    struct raft_pos first = gap_end_find(c, index);
    if (first.index == 0 || first.index > cursor->last_index)
        return;
    match_add(cursor, first);
    match_add(cursor, (struct raft_pos){ first.term, first.index - 1 });
}

static void bundles_remember(struct archive_cursor *cursor, const struct catalog *c)
{
    cursor->bundle_count = 0;
    for (size_t i = 0; i < c->segment_count && cursor->bundle_count < ARCHIVE_CURSOR_BUNDLES_MAX;
         i++)
        if (c->segments[i].file.last_index > 0 && !catalog_is_marked_bad(c, c->segments[i].file))
            cursor->bundles[cursor->bundle_count++] = c->segments[i].file;
}

struct path_log archive_cursor_next(const struct archive_cursor *cursor, uint64_t index)
{
    for (size_t i = cursor->bundle_count; i-- > 0;)
        if (cursor->bundles[i].first_index <= index + 1 && cursor->bundles[i].last_index > index)
            return cursor->bundles[i];
    return (struct path_log){ .first_index = index + 1 };
}

static enum fetch_err file_locate(struct catalog *c, uint64_t index, struct archive_cursor *cursor,
                                  struct segment *ret_head)
{
    size_t i = catalog_find(c, index);
    if (!cursor->trusts_bundles || c->damaged_log_count > 0 || i == c->segment_count ||
        c->segments[i].file.last_index < index)
        return catalog_log_locate(c, index, &cursor->file, ret_head);
    cursor->file = c->segments[i].file;
    ret_head->last.index = cursor->file.last_index;
    return FETCH_OK;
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
    enum fetch_err err = file_locate(&c, next, cursor, &head);
    if (err != FETCH_OK || head.last.index < next)
        cursor->file = (struct path_log){ .first_index = next };
    cursor->end = c.segment_count > 0 ? c.last
                                      : (struct segment){ .timeline = timeline->id,
                                                          .last.index = timeline->begin_index,
                                                          .wall_max_ms = timeline->began_ms };
    cursor->listed_index = cursor->end.last.index;
    cursor->unreadable = unreadable_find(&c);
    bundles_remember(cursor, &c);
    bool is_at_end = cursor->listed_index < next;
    if (is_at_end && cursor->end.last.index > 0) /* a standby may be ahead of the archive */
        cursor->file.first_index = cursor->end.last.index + 1;
    if (c.last.last.index < cursor->last_index)
        match_add(cursor, c.last.last);
    bool has_it = err == FETCH_OK && head.last.index >= next;
    if (!has_it && !is_at_end && err != FETCH_FAILED)
        gap_matches_add(&c, next, cursor);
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
    if (err == FETCH_OK && base.pos.index - base.slot_entries > at.index)
        cursor->base_index = base.pos.index - base.slot_entries;
    return err == FETCH_FAILED ? ARCHIVE_CURSOR_FAILED : ARCHIVE_CURSOR_OK;
}

/* A standby takes a new copy only from a base backup that is later than its log. One that has the
 * base backup's last entry must therefore get past a gap in the archive with its own log:
 *   1. it receives entries 101 to 110, which the archive never gets or loses;
 *   2. the cluster closes the gap with a base backup at 110, and archives from 111 on;
 *   3. the standby restarts from its last flush at 100, with the rest of its log unconfirmed.
 * If no manifest can be read, the next attempt tries again. */
static void base_match_add(struct repository *r, struct archive_cursor *cursor)
{
    struct base base;
    struct error ignored;
    if (fetch_base_newest(r, &cursor->timeline, cursor->last_index, &base, &ignored) == FETCH_OK)
        match_add(cursor, base.pos);
}

static bool lineage_check(const struct timeline_record *current, const struct lineage *own,
                          struct error *error)
{
    const struct lineage lineage = timeline_lineage(current);
    if (lineage_compare(&lineage, own) != LINEAGE_NOT_LATER)
        return true;
    /* A member reports a new epoch at once, but may store its record only after a long wait. */
    if (current->history == own->history && own->unrecorded > 0 && current->number == own->timeline)
        return error_set(error,
                         "timeline %s does not continue this standby's data: the cluster was "
                         "restored, promoted or restarted by force, and this repository has no "
                         "record of that yet. The standby continues once it has. If that takes "
                         "more than a minute, see the log of the cluster's leader",
                         current->id.name);
    return error_set(error,
                     "timeline %s does not continue this standby's data: %s. To accept that "
                     "timeline, and give up this data, stop the standby and move its data "
                     "directory away",
                     current->id.name,
                     current->history != own->history
                         ? "it belongs to another history"
                         : "it is an earlier one, so the repository may have been rolled back");
}

/* An entry has been superseded if the timeline that holds its index is of another epoch. */
enum cursor_err archive_cursor_find_to(struct repository *r, const struct timeline_record *target,
                                       struct lineage own, struct raft_pos at,
                                       struct archive_cursor *ret_cursor, struct error *error)
{
    struct timeline_record timeline = *target, child;
    struct archive_cursor *c = ret_cursor;
    if (!lineage_check(target, &own, error))
        return ARCHIVE_CURSOR_FAILED;
    enum fetch_err found = timelines_locate(r, &timeline, at.index, &child, error);
    if (found == FETCH_FAILED)
        return ARCHIVE_CURSOR_FAILED;
    c->target = *target;
    c->base_index = 0;
    c->match_count = 0;
    c->last_index = child.number > 0 ? child.parent_index : UINT64_MAX;
    match_add(c, (struct raft_pos){ child.parent_term, child.parent_index });
    if (found == FETCH_ABSENT)
        return log_missing(at, error);
    if (found == FETCH_DAMAGED) /* or unsigned, from before encryption was turned on */
        return ARCHIVE_CURSOR_GONE;
    c->timeline = timeline.id;
    c->epoch = timeline.epoch;
    c->fork_index = timeline.parent_index;
    c->fork_hash = timeline.parent_hash;
    uint64_t epoch =
        at.index > timeline.parent_index ? timeline.epoch : epoch_of(timeline.parent_term);
    bool is_known = at.index > timeline.parent_index || timeline.parent_term != 0;
    if (is_known && epoch_of(at.term) != epoch)
        return ARCHIVE_CURSOR_DIVERGED;
    enum cursor_err err = file_find(r, &timeline, at, c, error);
    if (err == ARCHIVE_CURSOR_OK && c->listed_index <= at.index)
        err = child.number == 0 ? base_find(r, at, c, error)
                                : gap_check(r, *target, &timeline, at, error);
    if (err == ARCHIVE_CURSOR_GONE || c->base_index > 0)
        base_match_add(r, c);
    return err;
}

enum cursor_err archive_cursor_find(struct repository *r, uint64_t cluster_id, struct lineage own,
                                    struct raft_pos at, struct archive_cursor *ret_cursor,
                                    struct error *error)
{
    struct timeline_record current;
    return timelines_current(r, cluster_id, &current, error)
               ? archive_cursor_find_to(r, &current, own, at, ret_cursor, error)
               : ARCHIVE_CURSOR_FAILED;
}

/* The header is verified separately from the content. If it is damaged too, the next listing treats
 * the file as a gap. */
void archive_cursor_on_damage(struct repository *r, struct archive_cursor *cursor)
{
    struct segment head;
    struct error ignored;
    if (fetch_log_header(r, &cursor->timeline, cursor->file, &head, &ignored) == FETCH_OK &&
        head.last.index <= cursor->last_index)
        match_add(cursor, head.last);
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
