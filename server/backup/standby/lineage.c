#include "server/backup/standby/lineage.h"

#include <fcntl.h>

#include "base/assert.h"
#include "server/backup/archiver/archive.h"
#include "server/backup/format/timelines.h"
#include "server/members/epoch.h"
#include "server/node/follow.h"
#include "storage/disk/timeline_file.h"

void lineage_capture(struct lineage *l, const struct node *node)
{
    l->slots = *node_repl_slots(node);
    l->applied_index = node_machine_state(node)->applied.index;
    l->last_term = node_follow_last_term(node);
}

/* ---- ancestry ---- */

static const struct timeline_record *record_find(const struct timelines *t, const char *name)
{
    struct timeline_id id;
    const struct timeline_record *timeline =
        timeline_id_parse(name, &id) ? timelines_find(t, &id) : NULL;
    return timeline && timeline->id.cluster_id == id.cluster_id ? timeline : NULL;
}

/* Whether `name` is `ancestor` or descends from it. */
static bool descends(const struct timelines *t, const char *name, const char *ancestor)
{
    for (size_t depth = 0; depth <= t->count && name[0] != '\0'; depth++) {
        if (strcmp(name, ancestor) == 0)
            return true;
        const struct timeline_record *timeline = record_find(t, name);
        name = timeline ? timeline->parent.text : "";
    }
    return false;
}

/* Returns the first timeline of the incarnation, as far back as the records go. */
static const char *origin_find(const struct timelines *t, const char *name)
{
    for (size_t depth = 0; depth < t->count; depth++) {
        const struct timeline_record *timeline = record_find(t, name);
        if (!timeline || !timeline->continues || timeline->parent.text[0] == '\0')
            break;
        name = timeline->parent.text;
    }
    return name;
}

static bool belongs_to(const struct lineage *l, const struct timelines *t, const char *name)
{
    const char *origin = origin_find(t, name);
    bool belongs = descends(t, l->saved.text, origin);
    for (uint32_t i = 0; i < l->slots.count; i++)
        belongs |= descends(t, l->slots.items[i].timeline, origin);
    return belongs;
}

/* Unapplied entries in the new timeline's epoch could be those of a sibling. */
static bool is_at_fork(const struct lineage *l, const struct archive_cursor *cursor)
{
    return l->applied_index == cursor->fork_index &&
           (cursor->first_term == 0 || epoch_of(l->last_term) != epoch_of(cursor->first_term));
}

static enum cursor_err timeline_check(const struct lineage *l, const struct timelines *t,
                                      const struct archive_cursor *cursor, struct error *error)
{
    struct timeline_text name = timeline_id_text(&cursor->timeline);
    bool was_never_archived = l->saved.text[0] == '\0' && l->slots.count == 0;
    if (was_never_archived || belongs_to(l, t, name.text) ||
        (is_at_fork(l, cursor) && belongs_to(l, t, cursor->parent.text)))
        return ARCHIVE_CURSOR_OK;
    const char *own = l->saved.text[0] != '\0' ? l->saved.text : l->slots.items[0].timeline;
    return FAIL(error, ARCHIVE_CURSOR_DIVERGED,
                "timeline %s does not continue this standby's data, which is from timeline %s",
                name.text, own);
}

/* ---- the file ---- */

/* Saves `name`, or loads the file if that is NULL. */
static int file_access(struct lineage *l, const struct timeline_text *name)
{
    int dir_fd = l->io->ops->dir_open(l->io, AT_FDCWD, l->data_dir, 0);
    int err = dir_fd;
    if (dir_fd >= 0) {
        err = name ? timeline_file_save(l->io, dir_fd, name->text)
                   : timeline_file_load(l->io, dir_fd, l->saved.text, sizeof l->saved.text);
        l->io->ops->file_close(l->io, dir_fd);
    }
    if (name) /* after a failure, the file may hold either name */
        l->saved = err == 0 ? *name : (struct timeline_text){ 0 };
    return err;
}

void lineage_load(struct lineage *l)
{
    IGNORE(file_access(l, NULL) != 0, "lineage_check retries");
}

int lineage_save_own(struct lineage *l)
{
    const struct replication_slot *slot = replication_slot_find(&l->slots, ARCHIVE_SLOT);
    struct timeline_text name;
    if (!slot)
        return 0;
    memcpy(name.text, slot->timeline, sizeof name.text);
    return file_access(l, &name);
}

static bool file_sync(struct lineage *l, const struct timeline_text *name, struct error *error)
{
    int err = file_access(l, name);
    return err == 0 || error_set(error, "cannot %s %.300s/timeline: %s", name ? "write" : "read",
                                 l->data_dir, strerror(-err));
}

enum cursor_err lineage_check(struct lineage *l, struct repository *r,
                              const struct archive_cursor *cursor, struct error *error)
{
    struct timeline_text name = timeline_id_text(&cursor->timeline);
    struct timelines t;
    if (l->saved.text[0] == '\0' && !file_sync(l, NULL, error))
        return ARCHIVE_CURSOR_FAILED;
    if (strcmp(l->saved.text, name.text) == 0)
        return ARCHIVE_CURSOR_OK;
    enum cursor_err err = timelines_read(&t, r, cursor->timeline.cluster_id, error)
                              ? timeline_check(l, &t, cursor, error)
                              : ARCHIVE_CURSOR_FAILED;
    /* After a restart, the standby may read an ancestor again. */
    if (err == ARCHIVE_CURSOR_OK && !descends(&t, l->saved.text, name.text) &&
        !file_sync(l, &name, error))
        err = ARCHIVE_CURSOR_FAILED;
    timelines_done(&t);
    return err;
}
