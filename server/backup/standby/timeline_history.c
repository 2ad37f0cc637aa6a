#include "server/backup/standby/timeline_history.h"

#include <inttypes.h>

#include "server/backup/format/catalog.h"
#include "server/backup/format/timelines.h"

static void known_add(struct timeline_history *timeline_history, struct raft_pos pos)
{
    if (pos.term != 0 && timeline_history->known_count < TIMELINE_HISTORY_KNOWN_MAX)
        timeline_history->known[timeline_history->known_count++] = pos;
}

/* Terms distinguish a timeline from its ancestors (server/members/epoch.h), but not from its
 * siblings (lineage.h). */
static const struct timeline_record *timeline_at(const struct timelines *timelines,
                                                 const struct timeline_record *timeline,
                                                 struct raft_pos at,
                                                 struct timeline_history *timeline_history,
                                                 bool *ret_diverged)
{
    timeline_history->last_index = UINT64_MAX;
    timeline_history->known_count = 0;
    for (size_t depth = 0;
         timeline && at.index < timeline->parent_index && depth < timelines->count; depth++) {
        timeline_history->last_index = timeline->parent_index;
        known_add(timeline_history,
                  (struct raft_pos){ timeline->parent_term, timeline->parent_index });
        timeline = timelines_parent(timelines, timeline);
    }
    if (!timeline)
        return NULL;
    *ret_diverged = at.index > timeline->parent_index && at.term < timeline->first_term;
    timeline_history->timeline = timeline->id;
    timeline_history->fork_index = timeline->parent_index;
    timeline_history->first_term = timeline->first_term;
    timeline_history->fork_hash = timeline->parent_hash;
    timeline_history->is_failover = timeline->is_failover;
    timeline_history->parent = timeline->parent;
    return timeline;
}

static enum timeline_history_err gone(struct raft_pos at, struct error *error)
{
    return FAIL(error, TIMELINE_HISTORY_GONE,
                "the archive is missing the log from entry %" PRIu64 " on", at.index + 1);
}

/* A timeline may end before its child forks off, if its cluster was lost with entries that only the
 * promoted standby had. Other standbys then need a base backup of a later timeline, once there is
 * one. */
static enum timeline_history_err gap_check(struct repository *r, const struct timelines *timelines,
                                           const struct timeline_record *current,
                                           const struct timeline_record *timeline,
                                           struct raft_pos at, struct error *error)
{
    for (const struct timeline_record *later = current; later != timeline;
         later = timelines_parent(timelines, later)) {
        struct base base;
        enum fetch_err err = fetch_base_newest(r, &later->id, UINT64_MAX, &base, error);
        if (err != FETCH_ABSENT)
            return err == FETCH_OK ? gone(at, error) : TIMELINE_HISTORY_FAILED;
    }
    return TIMELINE_HISTORY_OK;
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

static enum timeline_history_err file_find(struct repository *r,
                                           const struct timeline_record *timeline,
                                           struct raft_pos at,
                                           struct timeline_history *timeline_history,
                                           struct error *error)
{
    struct catalog c = { .repository = r,
                         .error = error,
                         .timeline = *timeline,
                         .window = catalog_window_from(at.index + 1) };
    struct segment head = { 0 };
    if (!catalog_log_list(&c)) {
        catalog_done(&c);
        return TIMELINE_HISTORY_FAILED;
    }
    uint64_t next = at.index + 1;
    enum fetch_err err = catalog_log_locate(&c, next, &timeline_history->file, &head);
    if (err != FETCH_OK || head.last.index < next)
        timeline_history->file = (struct path_log){ .first_index = next };
    timeline_history->end = c.segment_count > 0
                                ? c.last
                                : (struct segment){ .timeline = timeline->id,
                                                    .last.index = timeline->begin_index,
                                                    .wall_max_ms = timeline->began_ms };
    timeline_history->listed_index = timeline_history->end.last.index;
    timeline_history->unreadable = unreadable_find(&c);
    bool is_at_end = timeline_history->listed_index < next;
    if (is_at_end &&
        timeline_history->end.last.index > 0) /* a standby may be ahead of the archive */
        timeline_history->file.first_index = timeline_history->end.last.index + 1;
    if (c.last.last.index < timeline_history->last_index)
        known_add(timeline_history, c.last.last);
    bool has_it = err == FETCH_OK && head.last.index >= next;
    catalog_done(&c);
    if (err == FETCH_FAILED)
        return TIMELINE_HISTORY_FAILED;
    return has_it || is_at_end ? TIMELINE_HISTORY_OK : gone(at, error);
}

static enum timeline_history_err base_find(struct repository *r, struct raft_pos at,
                                           struct timeline_history *history, struct error *error)
{
    struct base base;
    enum fetch_err err = fetch_base_newest(r, &history->timeline, UINT64_MAX, &base, error);
    if (err == FETCH_OK && base.pos.index > at.index)
        history->base_revision = base.revision;
    return err == FETCH_FAILED ? TIMELINE_HISTORY_FAILED : TIMELINE_HISTORY_OK;
}

static bool history_check(const struct timeline_record *current, const struct history_id *own,
                          struct error *error)
{
    const struct history_id history = timeline_history(current);
    return history_compare(&history, own) != HISTORY_NOT_LATER ||
           error_set(error,
                     "timeline %s does not continue this standby's data, and does not belong to a "
                     "later history: the repository may have been rolled back. Repair it, or stop "
                     "the standby and delete its data directory to accept that timeline",
                     current->id.name);
}

enum timeline_history_err timeline_history_find(struct repository *r, uint64_t cluster_id,
                                                struct history_id own, struct raft_pos at,
                                                struct timeline_history *ret_history,
                                                struct error *error)
{
    struct timelines timelines;
    enum timeline_history_err err = TIMELINE_HISTORY_FAILED;
    bool has_diverged = false;
    const struct timeline_record *current =
        timelines_read(&timelines, r, cluster_id, error)
            ? timelines_current(&timelines, r, cluster_id, error)
            : NULL;
    if (current && history_check(current, &own, error)) {
        ret_history->history = current->history;
        ret_history->base_revision = 0;
        const struct timeline_record *timeline =
            timeline_at(&timelines, current, at, ret_history, &has_diverged);
        err = !timeline      ? gone(at, error)
              : has_diverged ? TIMELINE_HISTORY_DIVERGED
                             : file_find(r, timeline, at, ret_history, error);
        if (err == TIMELINE_HISTORY_OK && ret_history->listed_index <= at.index)
            err = timeline == current ? base_find(r, at, ret_history, error)
                                      : gap_check(r, &timelines, current, timeline, at, error);
    }
    timelines_done(&timelines);
    return err;
}

enum timeline_history_end timeline_history_check_end(
    const struct timeline_history *timeline_history, uint64_t index, struct error *error)
{
    if (index < timeline_history->listed_index)
        return TIMELINE_HISTORY_END_AHEAD;
    if (timeline_history->unreadable.first_index == 0 &&
        timeline_history->unreadable.last_index == 0)
        return TIMELINE_HISTORY_END_REACHED;
    return FAIL(
        error, TIMELINE_HISTORY_END_UNKNOWN,
        "the end of the archive is unknown: %.300s cannot be read and may hold newer entries; "
        "repair it, or remove it if the cluster did not write it",
        path_log(&timeline_history->timeline, timeline_history->unreadable).text);
}
