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

/* What a restore undid was the cluster's real state until then, and its revisions are never reused,
 * so it remains a valid target. If the restore is stamped in the future, its clock was wrong, and
 * any time may be later than it. */
static void fork_record(struct recovery_target *target, const struct timeline_record *child)
{
    bool is_restore = !child->continues && child->reason == EPOCH_RESTORE;
    bool is_future = target->now_ms > 0 && timestamps_go_back(child->began_ms, target->now_ms);
    bool is_earlier =
        target->kind != RECOVERY_TARGET_TIME || (target->wall_ms < child->began_ms && !is_future);
    target->fork_index = is_restore && is_earlier ? 0 : child->parent_index;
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
    if (target->fork_index > 0 && target->fork_index < horizon.index)
        horizon.index = target->fork_index;
    return catalog_extend(c, horizon);
}

static bool is_in_timeline(const struct recovery_target *target, const struct catalog *c)
{
    return target->kind == RECOVERY_TARGET_TIME ? timestamps_timeline_has(c, target->wall_ms)
                                                : recovery_target_follows(target, &c->bases[0]);
}

bool recovery_target_timeline_find(struct recovery_target *target, struct catalog *c)
{
    uint64_t index;
    bool found = true;
    if (target->kind != RECOVERY_TARGET_LATEST &&
        strcmp(c->first_newer.parent.text, timeline_id_text(&c->timeline.id).text) == 0)
        fork_record(target, &c->first_newer);
    if (!recovery_target_load(target, c))
        return false;
    if (target->kind == RECOVERY_TARGET_RESTORE_POINT)
        return true; /* on another timeline, its index would name another entry */
    while (found && !c->is_chosen && !is_in_timeline(target, c)) {
        struct timeline_record child;
        bool is_undone = false;
        if (fetch_timeline(c->repository, &c->timeline.id, &child, c->error) != FETCH_OK)
            return false;
        fork_record(target, &child);
        if ((target->fork_index == 0 && !catalog_open_undone(c, &child, &is_undone)) ||
            (!is_undone && !catalog_open_parent(c, &index, &found)) ||
            !recovery_target_load(target, c))
            return false;
    }
    return true;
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
    return err == FETCH_OK || error_set(c->error, "%s", error.message);
}

bool recovery_target_timeline_previous(struct catalog *c, bool *ret_found)
{
    uint64_t index;
    struct timeline_record timeline;
    *ret_found = false;
    if (c->is_chosen)
        return true;
    return fetch_timeline(c->repository, &c->timeline.id, &timeline, c->error) == FETCH_OK &&
           catalog_open_undone(c, &timeline, ret_found) &&
           (*ret_found || catalog_open_parent_any(c, &index, ret_found));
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
    if (found && c->base_count == 0)
        return error_set(c->error,
                         "restore point %.64s is on timeline %s, which has no readable base backup",
                         name, c->timeline.id.name);
    return found ? recovery_target_load(ret_target, c)
                 : error_set(
                       c->error,
                       "there is no restore point %.64s; `holdfastctl backup status` lists them",
                       name);
}
