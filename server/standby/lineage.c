#include "server/standby/lineage.h"

#include <fcntl.h>
#include <stdio.h>

#include "base/assert.h"
#include "server/archive/archive.h"
#include "server/archive/lines.h"
#include "server/members/era.h"
#include "server/node/follow.h"
#include "storage/disk/timeline_file.h"

void lineage_capture(struct lineage *l, const struct node *node)
{
    l->slots = *node_log_slots(node);
    l->applied_index = node_machine_state(node)->applied.index;
    l->last_term = node_follow_last_term(node);
}

/* ---- ancestry ---- */

static const struct line *record_find(const struct timelines *t, const char *name)
{
    struct place_line place;
    const struct line *line = place_parse_line(name, &place) ? timelines_find(t, &place) : NULL;
    return line && line->place.cluster_id == place.cluster_id ? line : NULL;
}

/* Whether `name` is `ancestor` or descends from it. */
static bool descends(const struct timelines *t, const char *name, const char *ancestor)
{
    for (size_t depth = 0; depth <= t->count && name[0] != '\0'; depth++) {
        if (strcmp(name, ancestor) == 0)
            return true;
        const struct line *line = record_find(t, name);
        name = line ? line->parent.text : "";
    }
    return false;
}

/* The first timeline of the incarnation, as far back as the records go. */
static const char *origin_find(const struct timelines *t, const char *name)
{
    for (size_t depth = 0; depth < t->count; depth++) {
        const struct line *line = record_find(t, name);
        if (!line || !line->continues || line->parent.text[0] == '\0')
            break;
        name = line->parent.text;
    }
    return name;
}

static bool belongs_to(const struct lineage *l, const struct timelines *t, const char *name)
{
    const char *origin = origin_find(t, name);
    bool belongs = descends(t, l->saved.text, origin);
    for (uint32_t i = 0; i < l->slots.count; i++)
        belongs |= descends(t, l->slots.items[i].line, origin);
    return belongs;
}

/* Unapplied entries in the new timeline's era could be those of a sibling. */
static bool is_at_fork(const struct lineage *l, const struct course *course)
{
    return l->applied_index == course->fork_index &&
           (course->first_term == 0 || era_of(l->last_term) != era_of(course->first_term));
}

static enum course_err judge(const struct lineage *l, const struct timelines *t,
                             const struct course *course, char *detail)
{
    struct place_text name = place_line_text(&course->line);
    bool was_never_archived = l->saved.text[0] == '\0' && l->slots.count == 0;
    if (was_never_archived || belongs_to(l, t, name.text) ||
        (is_at_fork(l, course) && belongs_to(l, t, course->parent.text)))
        return COURSE_OK;
    const char *own = l->saved.text[0] != '\0' ? l->saved.text : l->slots.items[0].line;
    snprintf(detail, BACKUP_DETAIL_BYTES,
             "timeline %s does not continue this standby's data, which is from timeline %s",
             name.text, own);
    return COURSE_STRAYED;
}

/* ---- the file ---- */

/* Saves `name`, or loads the file if that is NULL. */
static int file_access(struct lineage *l, const struct place_text *name)
{
    int dir_fd = l->io->ops->dir_open(l->io, AT_FDCWD, l->data_dir, 0);
    int err = dir_fd;
    if (dir_fd >= 0) {
        err = name ? timeline_file_save(l->io, dir_fd, name->text)
                   : timeline_file_load(l->io, dir_fd, l->saved.text, sizeof l->saved.text);
        l->io->ops->file_close(l->io, dir_fd);
    }
    if (name) /* after a failure, the file may hold either name */
        l->saved = err == 0 ? *name : (struct place_text){ 0 };
    return err;
}

void lineage_load(struct lineage *l)
{
    IGNORE(file_access(l, NULL) != 0, "lineage_check tries again");
}

int lineage_save_own(struct lineage *l)
{
    const struct machine_log_slot *slot = machine_log_slot_find(&l->slots, ARCHIVE_SLOT);
    struct place_text name;
    if (!slot)
        return 0;
    memcpy(name.text, slot->line, sizeof name.text);
    return file_access(l, &name);
}

static bool file_sync(struct lineage *l, const struct place_text *name, char *detail)
{
    int err = file_access(l, name);
    return err == 0 || backup_fail(detail, "cannot %s %.300s/timeline: %s", name ? "write" : "read",
                                   l->data_dir, strerror(-err));
}

enum course_err lineage_check(struct lineage *l, struct repository *r, const struct course *course,
                              char detail[BACKUP_DETAIL_BYTES])
{
    struct place_text name = place_line_text(&course->line);
    struct timelines t;
    if (l->saved.text[0] == '\0' && !file_sync(l, NULL, detail))
        return COURSE_FAILED;
    if (strcmp(l->saved.text, name.text) == 0)
        return COURSE_OK;
    enum course_err err = timelines_read(&t, r, course->line.cluster_id, detail)
                              ? judge(l, &t, course, detail)
                              : COURSE_FAILED;
    /* After a restart, the standby may read an ancestor again. */
    if (err == COURSE_OK && !descends(&t, l->saved.text, name.text) && !file_sync(l, &name, detail))
        err = COURSE_FAILED;
    timelines_done(&t);
    return err;
}
