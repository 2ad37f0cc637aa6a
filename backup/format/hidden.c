#include "backup/format/hidden.h"

#include <inttypes.h>

#include "backup/format/timelines.h"
#include "base/log.h"

struct search {
    struct repository *repository;
    struct hidden_archive hidden;
    bool has_cluster;
    uint64_t cluster_id;          /* the one that is being examined */
    struct object_path base_file; /* the first of the newest base backup; "": not seen yet */
    struct error *error;
};

static bool list(struct search *s, const char *prefix, bool lists_dirs, repository_visit_fn *visit,
                 void *owner)
{
    enum repository_err err =
        repository_list_versions(s->repository, prefix, lists_dirs, visit, owner);
    return err == REPOSITORY_OK || err == REPOSITORY_E_UNSUPPORTED ||
           repository_explain(s->repository, s->error);
}

static void version_note(struct hidden_archive *hidden, const struct repository_entry *entry)
{
    if (entry->hidden_ms == 0 || (hidden->is_found && hidden->since_ms < entry->hidden_ms))
        return;
    hidden->is_found = true;
    hidden->since_ms = entry->hidden_ms;
}

static bool on_timeline(void *owner, const struct repository_entry *entry)
{
    struct timeline_id id;
    if (path_parse_timeline(entry->name, &id) && timeline_number(&id) > 0 &&
        timeline_history(&id) != 0)
        ((struct hidden_archive *)owner)->newest = id;
    return true;
}

static bool on_record(void *hidden, const struct repository_entry *entry)
{
    uint32_t number;
    if (path_parse_record(entry->name, &number))
        version_note(hidden, entry);
    return true;
}

/* Stops after the versions of the first file. */
static bool on_base_file(void *owner, const struct repository_entry *entry)
{
    struct search *s = owner;
    uint64_t index;
    if (s->base_file.text[0] == '\0' && path_parse_base_file(entry->name, &index))
        memcpy(s->base_file.text, entry->name, strlen(entry->name) + 1);
    if (strcmp(entry->name, s->base_file.text) != 0)
        return s->base_file.text[0] == '\0';
    version_note(&s->hidden, entry);
    return true;
}

static bool on_any_file(void *owner, const struct repository_entry *entry)
{
    version_note(owner, entry);
    return !((struct hidden_archive *)owner)->is_found;
}

static bool cluster_examine(struct search *s)
{
    struct hidden_archive *hidden = &s->hidden;
    struct timeline_id visible;
    *hidden = (struct hidden_archive){ .newest.cluster_id = s->cluster_id };
    s->base_file.text[0] = '\0';
    if (!list(s, path_cluster(s->cluster_id).text, true, on_timeline, hidden) ||
        !list(s, path_records(s->cluster_id).text, false, on_record, hidden))
        return false;
    if (hidden->newest.name[0] == '\0')
        return true;
    if (!list(s, path_dir(&hidden->newest, "base").text, false, on_base_file, s))
        return false;
    if (hidden->is_found)
        return true;
    return timelines_dir_find(s->repository, s->cluster_id, &visible, s->error) &&
           (visible.name[0] != '\0' ||
            list(s, path_dir(&hidden->newest, "").text, false, on_any_file, hidden));
}

struct next_cluster {
    const struct search *search;
    bool is_found;
    uint64_t id;
};

static bool on_cluster(void *owner, const struct repository_entry *entry)
{
    struct next_cluster *next = owner;
    next->is_found = path_parse_cluster(entry->name, &next->id) &&
                     (!next->search->has_cluster || next->id > next->search->cluster_id);
    return !next->is_found;
}

bool hidden_find(struct repository *r, struct hidden_archive *ret_hidden, struct error *error)
{
    struct search s = { .repository = r, .error = error };
    while (!s.hidden.is_found) {
        struct next_cluster next = { .search = &s };
        if (!list(&s, "", true, on_cluster, &next))
            return false;
        if (!next.is_found)
            break;
        s.has_cluster = true;
        s.cluster_id = next.id;
        if (!cluster_examine(&s))
            return false;
    }
    *ret_hidden = s.hidden;
    return true;
}

struct error hidden_describe(const struct hidden_archive *hidden)
{
    struct error text;
    char time[LOG_TIME_BYTES];
    log_time_format(hidden->since_ms, time);
    error_set(
        &text,
        "files of cluster %016" PRIx64 " were deleted or overwritten at %s or earlier. To "
        "restore from the bucket's old versions, see docs/recovery.md#recover-from-ransomware",
        hidden->newest.cluster_id, time);
    return text;
}

bool hidden_explain(struct repository *r, struct error *error)
{
    struct hidden_archive hidden;
    struct error ignored;
    return hidden_find(r, &hidden, &ignored) && hidden.is_found &&
           error_append(error, ". Note that %s", hidden_describe(&hidden).message);
}
