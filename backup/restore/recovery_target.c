#include "backup/restore/recovery_target.h"

#include <stdlib.h>

#include "backup/format/restore_point.h"
#include "backup/restore/time_spec.h"
#include "backup/restore/timestamps.h"

const char *time_spec_format(uint64_t wall_ms, char text[TIME_SPEC_TEXT_BYTES])
{
    log_time_format(wall_ms, text);
    return text;
}

static bool revision_parse(const char *text, int64_t *ret_revision)
{
    char *end;
    if (text[0] < '1' || text[0] > '9')
        return false;
    *ret_revision = strtoll(text, &end, 10);
    return *end == '\0' && *ret_revision < INT64_MAX;
}

bool recovery_target_parse(const char *text, uint64_t now_ms, struct recovery_target *ret_target,
                           struct error *error)
{
    *ret_target = (struct recovery_target){ .kind = RECOVERY_TARGET_LATEST };
    if (strcmp(text, "latest") == 0)
        return true;
    if (revision_parse(text, &ret_target->revision)) {
        ret_target->kind = RECOVERY_TARGET_REVISION;
        return true;
    }
    ret_target->kind = RECOVERY_TARGET_TIME;
    ret_target->now_ms = now_ms;
    if (!time_spec_parse(text, now_ms, &ret_target->wall_ms))
        return error_set(error,
                         "invalid recovery target \"%.100s\": use a time such as "
                         "2026-12-21T04:01:02Z or \"10m ago\", a revision, or latest",
                         text);
    return ret_target->wall_ms / 1000 <= now_ms / 1000 ||
           error_set(error, "\"%.100s\" is in the future", text);
}

/* ---- timelines ---- */

bool recovery_target_follows(const struct recovery_target *target, const struct base *base)
{
    switch (target->kind) {
    case RECOVERY_TARGET_LATEST:
        return true;
    case RECOVERY_TARGET_TIME:
        return base->wall_ms <= target->wall_ms;
    case RECOVERY_TARGET_REVISION:
        return base->revision <= target->revision;
    case RECOVERY_TARGET_ENTRY:
    case RECOVERY_TARGET_RESTORE_POINT:
        return base->pos.index <= target->index;
    }
    return false;
}

static bool is_in_catalog(const struct recovery_target *target, const struct catalog *c)
{
    if (c->base_count == 0)
        return false;
    return target->kind == RECOVERY_TARGET_TIME ? timestamps_timeline_has(c, target->wall_ms)
                                                : recovery_target_follows(target, &c->bases[0]);
}

bool recovery_target_load(const struct recovery_target *target, struct catalog *c)
{
    struct catalog_horizon horizon = CATALOG_NEWEST;
    switch (target->kind) {
    case RECOVERY_TARGET_LATEST:
        break;
    case RECOVERY_TARGET_TIME:
        horizon.wall_ms = target->wall_ms;
        horizon.spare = TIMESTAMPS_SPARE_BASES;
        break;
    case RECOVERY_TARGET_REVISION:
        horizon.revision = target->revision;
        break;
    case RECOVERY_TARGET_ENTRY:
    case RECOVERY_TARGET_RESTORE_POINT:
        horizon.index = target->index;
        break;
    }
    return catalog_extend(c, horizon) && (is_in_catalog(target, c) || catalog_inherit(c)) &&
           (c->base_count > 0 ||
            error_set(c->error,
                      "timeline %s has no readable base backup, and inherits none: choose an "
                      "earlier one with --timeline",
                      c->timeline.id.name));
}

/* If the restore is stamped in the future, its clock was wrong, and any time may be later than it.
 */
static bool precedes(const struct recovery_target *target, const struct timeline_record *restore)
{
    bool is_future = target->now_ms > 0 && timestamps_go_back(restore->began_ms, target->now_ms);
    if (target->kind == RECOVERY_TARGET_TIME)
        return target->wall_ms < restore->began_ms && !is_future;
    return target->kind == RECOVERY_TARGET_REVISION && target->revision < restore->first_revision;
}

/* Returns the last restore between the target and the base backups after it, or NULL. */
static const struct timeline_record *later_restore_find(const struct recovery_target *target,
                                                        const struct catalog *c)
{
    uint64_t base_index = 0;
    for (size_t i = 0; i < c->base_count && recovery_target_follows(target, &c->bases[i]); i++)
        base_index = c->bases[i].pos.index;
    for (size_t i = 0; i < c->ancestor_count && c->ancestors[i].last.index >= base_index; i++)
        if (timeline_begins_restore(&c->ancestors[i].child) &&
            precedes(target, &c->ancestors[i].child))
            return &c->ancestors[i].child;
    return nullptr;
}

/* Switches to the timeline that was current before this one. */
static bool predecessor_open(struct catalog *c, struct timeline_record timeline, bool *ret_found)
{
    return catalog_open_undone(c, &timeline, ret_found) &&
           (*ret_found || catalog_open_parent(c, &timeline, ret_found));
}

/* What a restore undid was the cluster's real state until then, and its revisions are never reused,
 * so it remains a valid target. Timeline numbers decrease with each round. */
bool recovery_target_timeline_find(const struct recovery_target *target, struct catalog *c)
{
    for (bool found; recovery_target_load(target, c);) {
        const struct timeline_record *restore = later_restore_find(target, c);
        if (!restore || c->is_chosen)
            return true;
        if (!predecessor_open(c, *restore, &found))
            return false;
    }
    return false;
}

/* Reads only the named restore point, so that damage to another one does not matter. */
static bool restore_point_lookup(const char *name, const struct catalog *c,
                                 struct recovery_target *target)
{
    struct restore_point restore_point = { .is_authentic = false };
    struct error error;
    if (strlen(name) >= sizeof restore_point.name)
        return true;
    memcpy(restore_point.name, name, strlen(name) + 1);
    enum fetch_err err = restore_point_read(c->repository, &c->timeline.id, &restore_point, &error);
    if (err == FETCH_ABSENT ||
        (err == FETCH_OK &&
         restore_point_is_overridden(c->repository, &c->timeline.id, &restore_point)))
        return true;
    *target =
        (struct recovery_target){ .kind = restore_point.index > 0 ? RECOVERY_TARGET_RESTORE_POINT
                                                                  : RECOVERY_TARGET_REVISION,
                                  .revision = restore_point.revision,
                                  .index = restore_point.index,
                                  .is_unsigned = !restore_point.is_authentic };
    return err == FETCH_OK || error_copy(c->error, &error);
}

bool recovery_target_timeline_previous(struct catalog *c, bool *ret_found)
{
    struct timeline_record timeline;
    *ret_found = false;
    if (c->is_chosen)
        return true;
    return fetch_timeline(c->repository, &c->timeline.id, &timeline, c->error) == FETCH_OK &&
           predecessor_open(c, timeline, ret_found);
}

bool recovery_target_restore_point_find(const char *name, struct catalog *c,
                                        struct recovery_target *ret_target)
{
    bool found = true;
    *ret_target = (struct recovery_target){ .kind = RECOVERY_TARGET_REVISION };
    while (found && ret_target->revision == 0)
        if (!restore_point_lookup(name, c, ret_target) ||
            (ret_target->revision == 0 && !recovery_target_timeline_previous(c, &found)))
            return false;
    return found ? recovery_target_load(ret_target, c)
                 : error_set(
                       c->error,
                       "there is no restore point %.64s; `holdfastctl backup status` lists them",
                       name);
}
