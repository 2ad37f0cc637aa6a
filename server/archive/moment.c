#include "server/archive/moment.h"

#include <stdlib.h>

#include "server/archive/when.h"
#include "server/backup/mark.h"

const char *moment_time_text(uint64_t wall_ms, char text[MOMENT_TEXT_BYTES])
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

bool moment_parse(const char *text, uint64_t now_ms, struct moment *ret_moment,
                  char detail[BACKUP_DETAIL_BYTES])
{
    *ret_moment = (struct moment){ .kind = MOMENT_LATEST };
    if (strcmp(text, "latest") == 0)
        return true;
    if (revision_parse(text, &ret_moment->revision)) {
        ret_moment->kind = MOMENT_REVISION;
        return true;
    }
    ret_moment->kind = MOMENT_TIME;
    if (!when_parse(text, now_ms, &ret_moment->wall_ms))
        return backup_fail(detail,
                           "\"%.100s\" is no moment; write 2026-12-21T04:01:02Z, \"10m ago\", a "
                           "revision, or latest",
                           text);
    return ret_moment->wall_ms / 1000 <= now_ms / 1000 ||
           backup_fail(detail, "\"%.100s\" is in the future", text);
}

/* ---- lines ---- */

bool moment_follows(const struct moment *moment, const struct base *base)
{
    switch (moment->kind) {
    case MOMENT_LATEST:
        return true;
    case MOMENT_TIME:
        return base->wall_ms <= moment->wall_ms;
    case MOMENT_REVISION:
        return base->revision <= moment->revision;
    case MOMENT_ENTRY:
    case MOMENT_RESTORE_POINT:
        return base->pos.index <= moment->index;
    }
    return false;
}

/* What a restore undid was the cluster's real state until then, and its revisions are never reused,
 * so it remains a valid target. */
static void fork_note(struct moment *moment, const struct line *child)
{
    bool is_restore = !child->continues && !child->takes_over && !child->gives_way;
    bool is_earlier = moment->kind != MOMENT_TIME || moment->wall_ms < child->began_ms;
    moment->fork_index = is_restore && is_earlier ? 0 : child->parent_index;
}

bool moment_line_find(struct moment *moment, struct catalog *c)
{
    uint64_t index;
    bool found = true;
    if (moment->kind != MOMENT_LATEST &&
        strcmp(c->first_newer.parent.text, place_line_text(&c->line.place).text) == 0)
        fork_note(moment, &c->first_newer);
    if (moment->kind == MOMENT_RESTORE_POINT)
        return true; /* on another timeline, its index would name another entry */
    while (found && !c->is_chosen && !moment_follows(moment, &c->bases[0])) {
        struct line child;
        if (stored_line(c->repository, &c->line.place, &child, c->detail) != STORED_OK ||
            !catalog_go_back(c, &index, &found))
            return false;
        fork_note(moment, &child);
    }
    return true;
}

/* Reads only the named mark, so that a damaged one with another name does no harm. */
static bool mark_look(const char *name, const struct catalog *c, struct moment *moment)
{
    struct mark mark = { .is_genuine = false };
    char why[STORED_DETAIL_BYTES];
    if (strlen(name) >= sizeof mark.name)
        return true;
    memcpy(mark.name, name, strlen(name) + 1);
    enum stored_err err = mark_read(c->repository, &c->line.place, &mark, why);
    if (err == STORED_ABSENT ||
        (err == STORED_OK && mark_is_overridden(c->repository, &c->line.place, &mark)))
        return true;
    *moment = (struct moment){ .kind = mark.index > 0 ? MOMENT_RESTORE_POINT : MOMENT_REVISION,
                               .revision = mark.revision,
                               .index = mark.index,
                               .is_unsigned = !mark.is_genuine };
    return err == STORED_OK || backup_fail(c->detail, "%s", why);
}

bool moment_mark_find(const char *name, struct catalog *c, struct moment *ret_moment)
{
    uint64_t index;
    bool found = true;
    *ret_moment = (struct moment){ .kind = MOMENT_REVISION };
    while (found && ret_moment->revision == 0)
        if (!mark_look(name, c, ret_moment) ||
            (ret_moment->revision == 0 && !catalog_go_back_any(c, &index, &found)))
            return false;
    if (found && c->base_count == 0)
        return backup_fail(c->detail,
                           "mark %.64s is on timeline %s, which has no readable base backup", name,
                           c->line.place.name);
    return found ||
           backup_fail(c->detail, "there is no mark %.64s; `holdfastctl backup status` prints all",
                       name);
}
