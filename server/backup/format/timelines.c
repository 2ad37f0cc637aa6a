#include "server/backup/format/timelines.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "server/backup/format/catalog.h"
#include "server/members/epoch.h"

/* ---- directories ---- */

enum { DIRS_PAGE_BYTES = 4 << 20 };

/* Names are collected a page at a time, because a visitor may not use the repository's handle. */
struct dirs {
    struct repository *repository;
    const char *prefix;
    struct buffer names; /* each with its NUL */
    size_t offset;       /* of the next one to take */
    size_t count;        /* on all pages */
    char last[REPOSITORY_NAME_BYTES_MAX];
    bool has_more;
    bool is_out_of_memory;
    struct error error; /* unset unless the listing is incomplete */
};

static bool on_dir(void *owner, const struct repository_entry *entry)
{
    struct dirs *f = owner;
    size_t size = strlen(entry->name) + 1;
    f->has_more = size > buffer_space(&f->names);
    if (f->has_more)
        return false;
    memcpy(f->last, entry->name, size);
    f->count++;
    if (size <= sizeof(struct timeline_text) + 1) /* no cluster or timeline has a longer name */
        f->is_out_of_memory = !buffer_add(&f->names, slice_of(entry->name, size));
    return !f->is_out_of_memory;
}

static struct dirs dirs_begin(struct repository *r, const char *prefix)
{
    return (struct dirs){ .repository = r,
                          .prefix = prefix,
                          .names = buffer_growable(DIRS_PAGE_BYTES),
                          .has_more = true };
}

static void page_list(struct dirs *f)
{
    char after[REPOSITORY_NAME_BYTES_MAX];
    memcpy(after, f->last, sizeof after);
    buffer_truncate(&f->names, 0);
    f->offset = 0;
    f->has_more = false;
    if (repository_list_dirs(f->repository, f->prefix, after, on_dir, f) != REPOSITORY_OK)
        error_set(&f->error, "%s", repository_error(f->repository));
    else if (f->is_out_of_memory)
        error_set(&f->error, "out of memory");
    else if (f->count > REPOSITORY_LIST_OBJECTS_MAX)
        error_set(&f->error, "\"%s\" has more than %d directories: remove foreign ones", f->prefix,
                  REPOSITORY_LIST_OBJECTS_MAX);
    f->has_more &= !error_is_set(&f->error);
}

/* Returns the next name, which is valid until the next call, or NULL at the end or after an
 * error. */
static const char *dirs_next(struct dirs *f)
{
    if (f->offset == f->names.size && f->has_more)
        page_list(f);
    if (f->offset == f->names.size)
        return NULL;
    const char *name = (const char *)f->names.data + f->offset;
    f->offset += strlen(name) + 1;
    return name;
}

/* Returns false if a listing failed. */
static bool dirs_end(struct dirs *f)
{
    buffer_done(&f->names);
    return !error_is_set(&f->error);
}

/* ---- incarnations ---- */

static int name_compare(const void *id, const void *item)
{
    return strcmp(((const struct timeline_id *)id)->name,
                  ((const struct timeline *)item)->record.id.name);
}

static struct timeline *item_find(const struct timelines *t, const struct timeline_id *id)
{
    return t->count > 0 ? bsearch(id, t->items, t->count, sizeof *t->items, name_compare) : NULL;
}

/* Returns false if the cluster was new, or was restored under another ID. */
static bool parent_parse(const struct timeline_record *record, struct timeline_id *ret_parent)
{
    return timeline_id_parse(record->parent.text, ret_parent) &&
           ret_parent->cluster_id == record->id.cluster_id;
}

static struct timeline *parent_find(const struct timelines *t, const struct timeline_record *record)
{
    struct timeline_id parent;
    return parent_parse(record, &parent) ? item_find(t, &parent) : NULL;
}

/* A timeline whose record is missing counts as the origin of an incarnation. */
static struct timeline item_or_default(const struct timelines *t, const struct timeline_id *id)
{
    const struct timeline *item = item_find(t, id);
    return item ? *item : (struct timeline){ .record.id = *id, .origin = *id };
}

static bool is_child_of(const struct timelines *t, const struct timeline_record *record,
                        const struct timeline_id *origin)
{
    struct timeline_id parent;
    return parent_parse(record, &parent) &&
           strcmp(item_or_default(t, &parent).origin.name, origin->name) == 0;
}

/* Returns the first promotion from an incarnation that no other one overrules, or NULL. */
static const struct timeline_record *promotion_find(const struct timelines *t,
                                                    const struct timeline_id *origin)
{
    const struct timeline_record *found = NULL;
    for (size_t i = 0; i < t->count; i++) {
        const struct timeline_record *record = &t->items[i].record;
        if (record->is_failover && strcmp(t->items[i].source.name, origin->name) == 0 &&
            (!found || (epoch_supersedes(record->first_term, found->first_term) &&
                        is_child_of(t, record, origin))))
            found = record;
    }
    return found;
}

/* A promotion that is overruled has lost. Otherwise, claims decide between promotions from the same
 * timeline (claim.h), and the earlier name wins between those from different timelines of an
 * incarnation. */
static struct timeline item_derive(const struct timelines *t, const struct timeline_record *record)
{
    struct timeline item = { .record = *record, .origin = record->id };
    struct timeline_id id;
    if (!parent_parse(record, &id))
        return item;
    const struct timeline parent = item_or_default(t, &id);
    if (record->continues) {
        item.origin = parent.origin;
        item.source = parent.source;
        item.lost_race = parent.lost_race;
    } else if (record->is_failover || record->is_preempted) {
        const struct timeline_record *first = promotion_find(t, &parent.origin);
        item.source = parent.lost_race ? parent.source : parent.origin;
        item.lost_race = record->is_preempted || parent.lost_race ||
                         (first && (strcmp(first->parent.text, record->parent.text) != 0 ||
                                    epoch_supersedes(first->first_term, record->first_term)));
    }
    return item;
}

static bool item_add(struct timelines *t, const struct timeline_record *record)
{
    const struct timeline item = item_derive(t, record);
    struct timeline *items = realloc(t->items, (t->count + 1) * sizeof *items);
    if (!items)
        return false;
    t->items = items;
    t->items[t->count++] = item;
    return true;
}

static void ancestors_mark(struct timelines *t)
{
    for (size_t i = t->count; i > 0; i--) {
        const struct timeline *item = &t->items[i - 1];
        struct timeline *parent = parent_find(t, &item->record);
        if (parent && (item->precedes_live || !timelines_is_superseded(t, &item->record.id)))
            parent->precedes_live = true;
    }
}

bool timelines_read(struct timelines *t, struct repository *r, uint64_t cluster_id,
                    struct error *error)
{
    char cluster[32];
    snprintf(cluster, sizeof cluster, "%016" PRIx64 "/", cluster_id);
    struct dirs dirs = dirs_begin(r, cluster);
    bool is_complete = true;
    *t = (struct timelines){ 0 };
    for (const char *name; (name = dirs_next(&dirs)) != NULL;) {
        struct timeline_id id;
        struct timeline_record record;
        struct error cause;
        if (!path_parse_timeline(name, &id))
            continue;
        enum fetch_err err = fetch_timeline(r, &id, &record, &cause);
        if (err == FETCH_OK && t->count == TIMELINES_MAX) {
            error_set(error, "%s has more than %d timelines: remove the directories of old ones",
                      cluster, TIMELINES_MAX);
            is_complete = false;
            break;
        }
        if (err == FETCH_OK && !item_add(t, &record)) {
            error_set(&cause, "out of memory");
            err = FETCH_FAILED;
        }
        if (err == FETCH_FAILED) {
            *error = cause;
            is_complete = false;
        }
    }
    if (!dirs_end(&dirs)) {
        *error = dirs.error;
        is_complete = false;
    }
    for (size_t i = 0; i < t->count; i++) /* a later record may have overruled an earlier one */
        t->items[i] = item_derive(t, &t->items[i].record);
    ancestors_mark(t);
    return is_complete;
}

void timelines_done(struct timelines *t)
{
    free(t->items);
    *t = (struct timelines){ 0 };
}

const struct timeline_record *timelines_find(const struct timelines *t,
                                             const struct timeline_id *id)
{
    const struct timeline *item = item_find(t, id);
    return item ? &item->record : NULL;
}

const struct timeline_record *timelines_parent(const struct timelines *t,
                                               const struct timeline_record *record)
{
    const struct timeline *parent = parent_find(t, record);
    return parent ? &parent->record : NULL;
}

bool timelines_is_superseded(const struct timelines *t, const struct timeline_id *id)
{
    const struct timeline item = item_or_default(t, id);
    return item.lost_race || promotion_find(t, &item.origin) != NULL;
}

/* Returns the archive that last started a timeline here. It changes when repositories are
 * reordered. */
static uint32_t newest_archive(const struct timelines *t)
{
    for (size_t i = t->count; i > 0; i--)
        if (!timelines_is_superseded(t, &t->items[i - 1].record.id))
            return t->items[i - 1].record.archive;
    return 0;
}

static bool is_of_other_archive(const struct timelines *t, const struct timeline_id *id,
                                uint32_t archive)
{
    const struct timeline *item = item_find(t, id);
    return item && item->record.archive != archive;
}

static bool ranks_higher(const struct timelines *t, uint32_t archive, const struct timeline_id *a,
                         const struct timeline_id *b)
{
    const struct timeline x = item_or_default(t, a), y = item_or_default(t, b);
    if (is_of_other_archive(t, a, archive) != is_of_other_archive(t, b, archive))
        return is_of_other_archive(t, b, archive);
    int order = strcmp(x.origin.name, y.origin.name);
    return (order != 0 ? order : strcmp(a->name, b->name)) > 0;
}

size_t timelines_rank(const struct timelines *t, struct timeline_id *ids, size_t count)
{
    const uint32_t archive = newest_archive(t);
    size_t kept = 0;
    for (size_t i = 0; i < count; i++) {
        const struct timeline_id id = ids[i];
        if (timelines_is_superseded(t, &id) && !item_or_default(t, &id).precedes_live)
            continue;
        size_t at = kept++;
        for (; at > 0 && ranks_higher(t, archive, &ids[at - 1], &id); at--)
            ids[at] = ids[at - 1];
        ids[at] = id;
    }
    return kept;
}

bool timelines_check_superseded(struct repository *r, const struct timeline_id *id, bool *ret_is,
                                struct error *error)
{
    struct timelines t;
    bool is_complete = timelines_read(&t, r, id->cluster_id, error);
    *ret_is = timelines_is_superseded(&t, id);
    timelines_done(&t);
    return is_complete || *ret_is;
}

bool timelines_find_successor(struct repository *r, const struct timeline_id *id,
                              struct timeline_record *ret_timeline, bool *ret_found,
                              struct error *error)
{
    struct timelines t;
    bool is_complete = timelines_read(&t, r, id->cluster_id, error);
    const struct timeline item = item_or_default(&t, id);
    const struct timeline_record *successor =
        promotion_find(&t, item.lost_race ? &item.source : &item.origin);
    *ret_found = successor != NULL;
    if (successor)
        *ret_timeline = *successor;
    timelines_done(&t);
    return is_complete || *ret_found;
}

/* ---- other clusters ---- */

static bool restored_find(struct repository *r, const char *cluster, uint64_t source_id,
                          uint64_t after_ms, uint64_t *ret_id)
{
    struct error error;
    struct dirs dirs = dirs_begin(r, cluster);
    for (const char *name; *ret_id == 0 && (name = dirs_next(&dirs)) != NULL;) {
        struct timeline_id id, parent;
        struct timeline_record record;
        if (path_parse_timeline(name, &id) && fetch_timeline(r, &id, &record, &error) == FETCH_OK &&
            record.began_ms > after_ms && timeline_id_parse(record.parent.text, &parent) &&
            parent.cluster_id == source_id)
            *ret_id = id.cluster_id;
    }
    return dirs_end(&dirs);
}

enum repository_err timelines_find_restored(struct repository *r, uint64_t cluster_id,
                                            uint64_t after_ms, uint64_t *ret_id)
{
    uint64_t id;
    struct dirs clusters = dirs_begin(r, "");
    bool ok = true;
    *ret_id = 0;
    for (const char *name; *ret_id == 0 && (name = dirs_next(&clusters)) != NULL;)
        if (path_parse_cluster(name, &id) && id != cluster_id)
            ok &= restored_find(r, name, cluster_id, after_ms, ret_id);
    ok &= dirs_end(&clusters);
    return ok || *ret_id != 0 ? REPOSITORY_OK : REPOSITORY_E_IO;
}

/* ---- empty timelines ---- */

/* Takes one name and stops. */
static bool on_content(void *owner, const struct repository_entry *entry)
{
    struct object_path *name = owner;
    memcpy(name->text, entry->name, strlen(entry->name) + 1);
    return false;
}

/* Also returns FETCH_ABSENT for a name that is not that of a segment, bundle or manifest. */
static enum fetch_err content_check(struct repository *r, const struct timeline_id *id,
                                    const char *name)
{
    struct error error;
    struct path_log log = { 0 };
    struct segment head;
    struct base base;
    uint64_t index;
    if (path_parse_segment(name, &log.first_index) || path_parse_bundle(name, &log))
        return fetch_log_header(r, id, log, &head, &error);
    return path_parse_base(name, &index) ? fetch_base(r, id, index, &base, &error) : FETCH_ABSENT;
}

/* Only valid objects count, so that a planted file cannot make an empty timeline current. */
static enum repository_err content_find(struct repository *r, const struct timeline_id *id,
                                        bool *ret_found)
{
    struct object_path after = { "" };
    for (*ret_found = false; !*ret_found;) {
        struct object_path name = { "" };
        enum repository_err err =
            repository_list(r, path_dir(id, "").text, after.text, on_content, &name);
        if (err != REPOSITORY_OK || name.text[0] == '\0')
            return err;
        enum fetch_err checked = content_check(r, id, name.text);
        if (checked == FETCH_FAILED)
            return REPOSITORY_E_IO;
        *ret_found = checked == FETCH_OK;
        after = name;
    }
    return REPOSITORY_OK;
}

enum repository_err timelines_is_abandoned(struct repository *r,
                                           const struct timeline_record *record,
                                           const struct timeline_record *other, bool *ret_is)
{
    bool has_content = true;
    bool has_other = false;
    enum repository_err err = REPOSITORY_OK;
    if (strcmp(record->parent.text, other->parent.text) == 0 &&
        history_compare(&record->history, &other->history) == HISTORY_SAME)
        err = content_find(r, &record->id, &has_content);
    if (err == REPOSITORY_OK && !has_content)
        err = content_find(r, &other->id, &has_other);
    *ret_is = err == REPOSITORY_OK && has_other;
    return err;
}

/* ---- the current timeline ---- */

static void position_raise(struct raft_pos *pos, struct raft_pos to)
{
    if (position_is_newer(to, *pos))
        *pos = to;
}

/* Finds the newest log position that signed objects prove for a timeline. */
static bool end_find(struct repository *r, const struct timeline_record *record,
                     struct raft_pos *ret_end, struct error *error)
{
    struct base base;
    struct catalog c = { .repository = r,
                         .error = error,
                         .timeline = *record,
                         .window = catalog_window_from(UINT64_MAX) };
    enum fetch_err err = catalog_log_list(&c)
                             ? fetch_base_newest(r, &record->id, UINT64_MAX, &base, error)
                             : FETCH_FAILED;
    *ret_end = (struct raft_pos){ record->parent_term, record->parent_index };
    position_raise(ret_end, c.last.last);
    if (err == FETCH_OK)
        position_raise(ret_end, base.pos);
    catalog_done(&c);
    return err != FETCH_FAILED;
}

static bool choice_refuse(const struct timelines *t, const struct timeline_id *id,
                          const struct timeline_record *rival, const char *reason,
                          struct error *error)
{
    if (!item_find(t, id))
        return error_set(error,
                         "%s is missing or damaged, so its timeline may not be current: %s %s. If "
                         "that one was never used, everything can be restored: --timeline %s",
                         path_timeline_object(id).text, rival->id.name, reason, id->name);
    return error_set(error,
                     "timeline %s would be current, but %s %s and may belong to another archive of "
                     "this cluster: remove the directories that were copied from another "
                     "repository, or choose a timeline with --timeline",
                     id->name, rival->id.name, reason);
}

/* Log positions do not order incarnations, so a rival that started later counts even if it is
 * empty. The chosen timeline is read last, because it may be growing. */
bool timelines_check_choice(const struct timelines *t, struct repository *r,
                            const struct timeline_id *id, struct error *error)
{
    const struct timeline chosen = item_or_default(t, id);
    const bool has_record = item_find(t, id) != NULL;
    const struct timeline_record *rival = NULL;
    struct raft_pos end, rival_end = { 0 };
    for (size_t i = 0; i < t->count; i++) {
        const struct timeline_record *record = &t->items[i].record;
        if ((has_record && record->archive == chosen.record.archive) ||
            timelines_is_superseded(t, &record->id))
            continue;
        if (strcmp(record->id.name, id->name) > 0)
            return choice_refuse(t, id, record, "began later", error);
        if (!end_find(r, record, &end, error))
            return false;
        if (position_is_newer(end, rival_end)) {
            rival = record;
            rival_end = end;
        }
    }
    if (!rival)
        return true;
    if (!end_find(r, &chosen.record, &end, error))
        return false;
    return !position_is_newer(rival_end, end) ||
           choice_refuse(t, id, rival, "has later changes", error);
}

/* A continuation gets content only after the replication slot names it. Until then its record is
 * only an intent, and the next leader, which knows nothing of it, may continue the parent. */
static bool parent_has_continued(struct repository *r, const struct timelines *timelines,
                                 const struct timeline_record *record, bool *ret_did,
                                 struct error *error)
{
    const struct timeline_record *parent = timelines_parent(timelines, record);
    struct raft_pos end = { 0 };
    bool has_content = true;
    if (record->continues && parent && content_find(r, &record->id, &has_content) != REPOSITORY_OK)
        return error_set(error, "%s", repository_error(r));
    if (!has_content && !end_find(r, parent, &end, error))
        return false;
    *ret_did = end.index > record->parent_index;
    return true;
}

/* Skips the highest-ranking timelines that leaders started and then abandoned. */
static bool abandoned_skip(struct repository *r, const struct timelines *timelines,
                           const struct timeline_id *ranked, size_t *count, struct error *error)
{
    bool is_abandoned = true;
    while (is_abandoned && *count > 1) {
        const struct timeline_record *last = timelines_find(timelines, &ranked[*count - 1]);
        if (!parent_has_continued(r, timelines, last, &is_abandoned, error))
            return false;
        for (size_t i = 0; i < *count - 1 && !is_abandoned; i++)
            if (timelines_is_abandoned(r, last, timelines_find(timelines, &ranked[i]),
                                       &is_abandoned) != REPOSITORY_OK)
                return error_set(error, "%s", repository_error(r));
        *count -= is_abandoned;
    }
    return true;
}

const struct timeline_record *timelines_current(const struct timelines *timelines,
                                                struct repository *r, uint64_t cluster_id,
                                                struct error *error)
{
    const struct timeline_record *current = NULL;
    struct timeline_id *ranked = calloc(timelines->count + 1, sizeof *ranked);
    if (!ranked) {
        error_set(error, "out of memory");
        return NULL;
    }
    for (size_t i = 0; i < timelines->count; i++)
        ranked[i] = timelines->items[i].record.id;
    size_t count = timelines_rank(timelines, ranked, timelines->count);
    if (count == 0)
        error_set(error, "the archive has no timeline of cluster %016" PRIx64, cluster_id);
    else if (abandoned_skip(r, timelines, ranked, &count, error) &&
             timelines_check_choice(timelines, r, &ranked[count - 1], error))
        current = timelines_find(timelines, &ranked[count - 1]);
    free(ranked);
    return current;
}
