#include "backup/format/timeline_set.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/format/catalog.h"
#include "backup/format/timelines.h"
#include "base/number.h"
#include "proto/entry.h"
#include "state/members/epoch.h"

enum { EARLIER_RECORDS = 16 }; /* an epoch may have several timelines */

/* ---- reading ---- */

/* Names are collected first, because a visitor may not use the repository's handle. */
struct names {
    uint32_t omitted;                   /* timelines 1 to this one */
    uint32_t numbers[TIMELINE_SET_MAX]; /* of the chain's records, descending */
    size_t number_count;
    struct timeline_id dirs[TIMELINE_SET_MAX];
    size_t dir_count;
};

static bool on_record_name(void *owner, const struct repository_entry *entry)
{
    struct names *names = owner;
    uint32_t number;
    if (!path_parse_record(entry->name, &number))
        return true;
    if (number <= names->omitted)
        return false;
    names->numbers[names->number_count++] = number;
    return names->number_count < TIMELINE_SET_MAX;
}

static bool on_dir_name(void *owner, const struct repository_entry *entry)
{
    struct names *names = owner;
    struct timeline_id *id = &names->dirs[names->dir_count];
    names->dir_count += path_parse_timeline(entry->name, id) &&
                        (timeline_number(id) == 0 || timeline_number(id) > names->omitted);
    return names->dir_count < TIMELINE_SET_MAX;
}

static bool names_list(struct names *names, struct repository *r, uint64_t cluster_id,
                       struct error *error)
{
    char dir[32];
    snprintf(dir, sizeof dir, "%016" PRIx64 "/", cluster_id);
    if (repository_list(r, path_records(cluster_id).text, "", on_record_name, names) !=
            REPOSITORY_OK ||
        repository_list_dirs(r, dir, "", on_dir_name, names) != REPOSITORY_OK)
        return repository_explain(r, error);
    return (names->number_count < TIMELINE_SET_MAX && names->dir_count < TIMELINE_SET_MAX) ||
           error_set(error, "%s has %d timelines or more: remove foreign and old ones", dir,
                     TIMELINE_SET_MAX);
}

static struct timeline_record *item_find(const struct timeline_set *set,
                                         const struct timeline_id *id)
{
    for (size_t i = 0; i < set->count; i++)
        if (set->items[i].id.cluster_id == id->cluster_id &&
            strcmp(set->items[i].id.name, id->name) == 0)
            return &set->items[i];
    return NULL;
}

/* A later record of the same timeline only confirms it. */
static void item_add(struct timeline_set *set, const struct timeline_record *record)
{
    struct timeline_record *known = item_find(set, &record->id);
    if (known) {
        known->number = record->number;
        return;
    }
    size_t at = set->count++;
    for (; at > 0 && set->items[at - 1].begin_index > record->begin_index; at--)
        set->items[at] = set->items[at - 1];
    set->items[at] = *record;
}

static bool records_read(struct timeline_set *set, struct repository *r, uint64_t cluster_id,
                         const struct names *names, struct error *error)
{
    struct timeline_record record;
    enum fetch_err err = FETCH_OK;
    set->items = calloc(names->number_count + names->dir_count + 1, sizeof *set->items);
    if (!set->items)
        return error_set(error, "out of memory");
    for (size_t i = names->number_count; i-- > 0 && err != FETCH_FAILED;) {
        if (names->numbers[i] >
            (i + 1 < names->number_count ? names->numbers[i + 1] : names->omitted) + 1)
            set->missing_number = names->numbers[i] - 1;
        err = fetch_record(r, cluster_id, names->numbers[i], &record, &set->damaged);
        if (err == FETCH_OK)
            item_add(set, &record);
    }
    for (size_t i = 0; i < names->dir_count && err != FETCH_FAILED; i++) {
        if (item_find(set, &names->dirs[i]))
            continue;
        err = fetch_timeline(r, &names->dirs[i], &record, &set->damaged);
        if (err == FETCH_OK)
            item_add(set, &record);
    }
    return err != FETCH_FAILED || error_copy(error, &set->damaged);
}

bool timeline_set_read(struct timeline_set *set, struct repository *r, uint64_t cluster_id,
                       struct error *error)
{
    return timeline_set_read_since(set, r, cluster_id, 0, error);
}

bool timeline_set_read_since(struct timeline_set *set, struct repository *r, uint64_t cluster_id,
                             uint32_t number, struct error *error)
{
    struct names *names = calloc(1, sizeof *names);
    *set = (struct timeline_set){ .count = 0 };
    if (!names)
        return error_set(error, "out of memory");
    names->omitted = number > EARLIER_RECORDS ? number - EARLIER_RECORDS : 0;
    struct timeline_head head = { .number_max = 0 };
    bool ok = timelines_head(r, cluster_id, &head, error) &&
              names_list(names, r, cluster_id, error) &&
              records_read(set, r, cluster_id, names, error);
    set->current = head.current;
    free(names);
    return ok;
}

void timeline_set_done(struct timeline_set *set)
{
    free(set->items);
    set->items = NULL;
    set->count = 0;
}

/* ---- forks ---- */

const struct timeline_record *timeline_set_parent(const struct timeline_set *set,
                                                  const struct timeline_record *timeline)
{
    struct timeline_id id;
    return timeline_id_parse(timeline->parent.text, &id) ? item_find(set, &id) : NULL;
}

static struct raft_pos fork_of(const struct timeline_record *timeline)
{
    return (struct raft_pos){ .term = timeline->parent_term, .index = timeline->parent_index };
}

/* Returns the last entry before an epoch. */
static struct raft_pos epoch_begin(const struct timeline_set *set,
                                   const struct timeline_record *timeline)
{
    for (size_t i = 0; i < set->count; i++)
        if (timeline_has_same_epoch(&set->items[i], timeline) &&
            set->items[i].parent_index < timeline->parent_index)
            timeline = &set->items[i];
    return fork_of(timeline);
}

struct timeline_fork timeline_set_fork(const struct timeline_set *set,
                                       const struct timeline_record *timeline)
{
    const struct raft_pos begin = epoch_begin(set, timeline);
    const struct timeline_record *child = item_find(set, &set->current.id), *earliest = NULL;
    for (size_t steps = 0; child && steps < set->count; steps++) {
        const struct timeline_record *parent = timeline_set_parent(set, child);
        /* The epoch may have got its timeline only after the child was recorded. */
        if (child->fork.index > child->parent_index && child->history == timeline->history &&
            epoch_of(child->fork.term) == timeline->epoch && child->reason != EPOCH_DIVERGENCE &&
            !(parent && timeline_has_same_epoch(parent, timeline)) &&
            (!earliest || earliest->parent_index >= child->fork.index))
            return (struct timeline_fork){ child->fork, child };
        if (parent && !timeline_has_same_epoch(parent, child) &&
            (!earliest || child->parent_index < earliest->parent_index))
            earliest = child;
        if (earliest && parent && timeline_has_same_epoch(parent, timeline) &&
            earliest->parent_index >= begin.index)
            return (struct timeline_fork){ fork_of(earliest), earliest };
        child = parent;
    }
    return (struct timeline_fork){ .pos = begin };
}

/* ---- the end of a shared log ---- */

/* Reads a timeline's log, one file at a time. */
struct log_scan {
    struct catalog catalog;
    uint8_t *entries; /* of the current file */
    struct slice rest;
    enum fetch_err err; /* of the last file */
};

/* Indexes must increase. Returns an empty slice if the entry cannot be read. */
static struct slice log_scan_find(struct log_scan *s, uint64_t index, struct raft_pos *ret_pos)
{
    struct catalog *c = &s->catalog;
    struct entry_header header;
    struct slice payload;
    size_t size = 0;
    if (s->rest.size == 0) {
        struct path_log file;
        struct segment head;
        free(s->entries);
        s->entries = NULL;
        s->err = catalog_log_locate(c, index, &file, &head);
        if (s->err == FETCH_OK)
            s->err = fetch_log_from(c->repository, &c->timeline.id, file, index, &head, &s->entries,
                                    &size, c->error);
        if (s->err == FETCH_OK)
            s->rest = slice_of(s->entries, size);
    }
    while (entry_decode(s->rest, &header, &payload, &size) == ENTRY_OK) {
        const struct slice entry = slice_of(s->rest.data, size);
        s->rest = slice_of(s->rest.data + size, s->rest.size - size);
        *ret_pos = header.pos;
        if (header.pos.index == index)
            return entry;
    }
    return slice_of(NULL, 0);
}

bool timeline_term_find(struct repository *r, const struct timeline_id *id, uint64_t index,
                        uint64_t *ret_term, struct error *error)
{
    struct log_scan s = { .err = FETCH_FAILED };
    struct raft_pos pos;
    bool is_found = catalog_open_timeline(&s.catalog, r, id, catalog_window_from(index), error) &&
                    log_scan_find(&s, index, &pos).size > 0;
    *ret_term = is_found ? pos.term : 0;
    free(s.entries);
    catalog_done(&s.catalog);
    return s.err != FETCH_FAILED;
}

/* Members cannot decrypt the archive, so the record of a divergence names only the last entry that
 * they knew to be archived. Entries that cannot be compared count as different. */
static void divergence_locate(struct timeline_record *child, const struct timeline_id *parent,
                              struct repository *r)
{
    struct error ignored;
    struct log_scan a = { .entries = NULL }, b = { .entries = NULL };
    const struct catalog_window window = catalog_window_from(child->parent_index + 1);
    bool is_shared = catalog_open_timeline(&a.catalog, r, parent, window, &ignored) &&
                     catalog_open_timeline(&b.catalog, r, &child->id, window, &ignored);
    while (is_shared) {
        struct raft_pos pos;
        const struct slice entry = log_scan_find(&a, child->parent_index + 1, &pos);
        is_shared =
            entry.size > 0 && slice_equal(entry, log_scan_find(&b, child->parent_index + 1, &pos));
        if (is_shared) {
            child->parent_index = pos.index;
            child->parent_term = pos.term;
        }
    }
    free(a.entries);
    free(b.entries);
    catalog_done(&a.catalog);
    catalog_done(&b.catalog);
}

void timeline_set_locate_divergences(struct timeline_set *set, struct repository *r)
{
    for (struct timeline_record *t = set->items; t < set->items + set->count; t++) {
        const struct timeline_record *parent = timeline_set_parent(set, t);
        if (parent && t->reason == EPOCH_DIVERGENCE && !t->continues)
            divergence_locate(t, &parent->id, r);
    }
}

/* ---- what is archived ---- */

/* Whether the log leads from the newest base backup or from `kept_index` to `index`. */
static bool timeline_holds(struct repository *r, const struct timeline_id *id, uint64_t kept_index,
                           uint64_t index)
{
    struct error ignored;
    struct base base;
    enum fetch_err err = fetch_base_newest(r, id, UINT64_MAX, &base, &ignored);
    if (err == FETCH_OK)
        kept_index = max_u64(kept_index, base.pos.index);
    struct catalog c = { .repository = r,
                         .error = &ignored,
                         .timeline.id = *id,
                         .window = catalog_window_from(kept_index + 1) };
    bool ok = err != FETCH_FAILED && catalog_log_list(&c);
    while (ok && kept_index < index) {
        struct path_log file;
        struct segment head;
        ok = catalog_log_locate(&c, kept_index + 1, &file, &head) == FETCH_OK &&
             head.last.index > kept_index;
        kept_index = ok ? head.last.index : kept_index;
    }
    catalog_done(&c);
    return ok;
}

bool timeline_set_holds(const struct timeline_set *set, struct repository *r, uint64_t history,
                        struct raft_pos last)
{
    for (size_t i = 0; i < set->count; i++) {
        const struct timeline_record *timeline = &set->items[i];
        uint64_t kept_index = 0;
        if (timeline->history != history || timeline->epoch != epoch_of(last.term))
            continue;
        if (!timeline_has_same_epoch(timeline, &set->current)) {
            const struct timeline_fork fork = timeline_set_fork(set, timeline);
            bool is_shared = fork.successor && (last.index > fork.pos.index || fork.pos.term == 0 ||
                                                last.term <= fork.pos.term);
            kept_index = is_shared ? fork.pos.index : 0;
        }
        if (timeline_holds(r, &timeline->id, kept_index, last.index))
            return true;
    }
    return false;
}
