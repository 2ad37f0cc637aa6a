/* Joins the logs of a timeline and its ancestors into one (catalog.h). */
#include "backup/format/catalog_internal.h"
#include "base/number.h"

constexpr size_t ANCESTORS_MAX = 4096;

/* ---- ancestors ---- */

/* A snapshot file starts a new history, whose record names no shared entry. */
static bool parent_parse(const struct timeline_record *child, struct timeline_id *ret_parent)
{
    uint32_t number = timeline_number(&child->id);
    return child->parent_index > 0 && timeline_id_parse(child->parent.text, ret_parent) &&
           ret_parent->cluster_id == child->id.cluster_id &&
           timeline_history(ret_parent) == timeline_history(&child->id) &&
           (number == 0 || timeline_number(ret_parent) < number);
}

enum fetch_err catalog_ancestor_add(struct catalog *c)
{
    struct catalog_ancestor next = {};
    const struct catalog_ancestor *oldest = catalog_oldest_ancestor(c);
    enum fetch_err err = fetch_timeline(c->repository, oldest ? &oldest->id : &c->timeline.id,
                                        &next.child, c->error);
    if (err != FETCH_OK || !parent_parse(&next.child, &next.id))
        return err == FETCH_FAILED ? err : FETCH_ABSENT;
    if (c->ancestor_count == ANCESTORS_MAX)
        return FAIL(
            c->error, FETCH_FAILED,
            "timeline %s has more than %zu ancestors: choose an earlier one with --timeline",
            c->timeline.id.name, ANCESTORS_MAX);
    next.last = (struct raft_pos){ next.child.parent_term, next.child.parent_index };
    /* A grandchild may fork before its parent does, and the earliest fork counts. */
    if (oldest && oldest->last.index < next.last.index)
        next.last = oldest->last;
    void *items = reallocarray(c->ancestors, c->ancestor_count + 1, sizeof next);
    if (!items)
        return FAIL(c->error, FETCH_FAILED, "out of memory");
    c->ancestors = items;
    c->ancestors[c->ancestor_count++] = next;
    return FETCH_OK;
}

const struct catalog_ancestor *catalog_ancestor_at(const struct catalog *c, uint64_t index)
{
    size_t count = 0;
    for (size_t end = c->ancestor_count; count < end;) { /* of those that reach the entry */
        size_t middle = count + (end - count) / 2;
        if (c->ancestors[middle].last.index >= index)
            count = middle + 1;
        else
            end = middle;
    }
    return count > 0 ? &c->ancestors[count - 1] : nullptr;
}

const struct catalog_ancestor *catalog_ancestor_of(const struct catalog *c, struct path_log file)
{
    for (size_t i = c->ancestor_count; i-- > 0;)
        if (file.first_index < c->ancestors[i].files_below)
            return &c->ancestors[i];
    return nullptr;
}

const struct timeline_id *catalog_timeline_of(const struct catalog *c, struct path_log file)
{
    const struct catalog_ancestor *ancestor = catalog_ancestor_of(c, file);
    return ancestor ? &ancestor->id : &c->timeline.id;
}

bool catalog_has_restore_at(const struct catalog *c, uint64_t index)
{
    const struct catalog_ancestor *parent = catalog_ancestor_at(c, index - 1);
    return parent && parent->last.index == index - 1 && timeline_begins_restore(&parent->child) &&
           parent->child.parent_index == index - 1 && parent->child.begin_index == index;
}

void catalog_clip(const struct catalog_ancestor *ancestor, struct segment *head)
{
    if (!ancestor || head->last.index <= ancestor->last.index)
        return;
    head->last = ancestor->last;
    head->revision = 0;
    head->wall_max_ms =
        max_u64(head->wall_min_ms, min_u64(head->wall_max_ms, ancestor->child.began_ms));
}

/* ---- the log ---- */

static size_t files_count_below(const struct catalog *c, uint64_t index)
{
    size_t count = 0;
    while (count < c->segment_count && c->segments[count].file.first_index < index)
        count++;
    return count;
}

/* Leaves only the files that start at or after an entry. */
static void files_drop_below(struct catalog *c, uint64_t index)
{
    size_t count = files_count_below(c, index);
    c->segment_count -= count;
    c->redundant_count = 0;
    if (count > 0)
        memmove(c->segments, c->segments + count, c->segment_count * sizeof *c->segments);
}

/* A child's log begins before the fork if its parent had not archived that far. Where the two
 * overlap, the one that goes further is used. Returns the entry at which the later files start. */
static uint64_t seam_find(const struct catalog *earlier, const struct catalog *later)
{
    uint64_t end_index = earlier->last.last.index;
    if (later->segment_count > 0 && later->last.last.index >= max_u64(end_index, 1))
        return later->segments[0].file.first_index;
    return max_u64(earlier->segments[earlier->segment_count - 1].file.first_index, end_index) + 1;
}

static bool files_prepend(struct catalog *c, struct catalog_ancestor *ancestor,
                          const struct catalog *earlier)
{
    if (earlier->segment_count == 0)
        return true;
    ancestor->files_below = seam_find(earlier, c);
    files_drop_below(c, ancestor->files_below);
    size_t count = files_count_below(earlier, ancestor->files_below);
    if (count == 0)
        return true;
    struct catalog_segment *all = reallocarray(c->segments, count + c->segment_count, sizeof *all);
    if (!all)
        return error_set(c->error, "out of memory");
    memmove(all + count, all, c->segment_count * sizeof *all);
    memcpy(all, earlier->segments, count * sizeof *all);
    c->segments = all;
    c->segment_count += count;
    if (earlier->last.last.index > c->last.last.index)
        c->last = earlier->last;
    return true;
}

/* `own` is the ancestor's record, if its parent is in the catalog too. */
static bool ancestor_list(struct catalog *c, struct catalog_ancestor *ancestor,
                          const struct timeline_record *own)
{
    struct catalog earlier = { .repository = c->repository,
                               .error = c->error,
                               .timeline.id = ancestor->id,
                               .window = c->window,
                               .until_index = ancestor->last.index,
                               .damaged_log = c->damaged_log,
                               .damaged_log_count = c->damaged_log_count };
    bool ok = catalog_timeline_list(&earlier, true);
    c->damaged_log = earlier.damaged_log;
    c->damaged_log_count = earlier.damaged_log_count;
    if (ok) {
        catalog_clip(ancestor, &earlier.last);
        files_drop_below(&earlier, own ? own->begin_index + 1 : 0);
        ok = files_prepend(c, ancestor, &earlier);
    }
    free(earlier.segments);
    return ok;
}

/* Only the records are signed, so a name before the start of its timeline must hide nothing. */
bool catalog_ancestors_list(struct catalog *c)
{
    bool ok = true;
    files_drop_below(c, c->ancestors[0].child.begin_index + 1);
    for (size_t i = 0; i < c->ancestor_count; i++) {
        struct catalog_ancestor *ancestor = &c->ancestors[i];
        ancestor->files_below = 0;
        if (ok && ancestor->last.index >= c->window.from_index)
            ok = ancestor_list(c, ancestor,
                               i + 1 < c->ancestor_count ? &ancestor[1].child : nullptr);
    }
    c->max_index = max_u64(c->max_index, c->last.last.index);
    return ok;
}
