#include "server/archive/lines.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

struct next {
    struct place_line line;
    bool is_found;
};

/* Takes one name and ends the list. */
static bool on_name(void *owner, const struct repository_entry *entry)
{
    struct next *next = owner;
    next->is_found = place_read_line(entry->name, &next->line);
    return !next->is_found;
}

/* Advances `line` to the next name in the repository; from the name "" to the first. */
static enum repository_err lines_next(struct repository *r, struct place_line *line,
                                      bool *ret_found)
{
    char cluster[32];
    char after[LOG_SLOT_LINE_BYTES_MAX + 2] = "";
    struct next next = { .is_found = false };
    snprintf(cluster, sizeof cluster, "%016" PRIx64 "/", line->cluster_id);
    if (line->name[0] != '\0') /* '0' follows '/': behind all names of the line */
        snprintf(after, sizeof after, "%s0", place_line_text(line).text);
    enum repository_err err = repository_list(r, cluster, after, on_name, &next);
    *ret_found = err == REPOSITORY_OK && next.is_found;
    if (*ret_found)
        *line = next.line;
    return err;
}

/* ---- incarnations ---- */

static int name_compare(const void *place, const void *item)
{
    return strcmp(((const struct place_line *)place)->name,
                  ((const struct timeline *)item)->line.place.name);
}

static struct timeline *item_find(const struct timelines *t, const struct place_line *place)
{
    return t->count > 0 ? bsearch(place, t->items, t->count, sizeof *t->items, name_compare) : NULL;
}

/* False: the cluster was new, or was restored under another ID. */
static bool parent_parse(const struct line *line, struct place_line *ret_parent)
{
    return place_parse_line(line->parent.text, ret_parent) &&
           ret_parent->cluster_id == line->place.cluster_id;
}

static struct timeline *parent_find(const struct timelines *t, const struct line *line)
{
    struct place_line parent;
    return parent_parse(line, &parent) ? item_find(t, &parent) : NULL;
}

/* A timeline whose record is missing counts as the origin of an incarnation. */
static struct timeline item_or_default(const struct timelines *t, const struct place_line *place)
{
    const struct timeline *item = item_find(t, place);
    return item ? *item : (struct timeline){ .line.place = *place, .origin = *place };
}

/* The first promotion from an incarnation, or NULL. */
static const struct line *promotion_find(const struct timelines *t, const struct place_line *origin)
{
    for (size_t i = 0; i < t->count; i++)
        if (t->items[i].line.takes_over && strcmp(t->items[i].source.name, origin->name) == 0)
            return &t->items[i].line;
    return NULL;
}

/* Claims decide between promotions from the same timeline (claim.h). Between promotions from
 * different timelines of one incarnation, the first name wins. */
static struct timeline item_derive(const struct timelines *t, const struct line *line)
{
    struct timeline item = { .line = *line, .origin = line->place };
    struct place_line place;
    if (!parent_parse(line, &place))
        return item;
    const struct timeline parent = item_or_default(t, &place);
    if (line->continues) {
        item.origin = parent.origin;
        item.source = parent.source;
        item.has_lost = parent.has_lost;
    } else if (line->takes_over || line->gives_way) {
        const struct line *first = promotion_find(t, &parent.origin);
        item.source = parent.has_lost ? parent.source : parent.origin;
        item.has_lost = line->gives_way || parent.has_lost ||
                        (first && strcmp(first->parent.text, line->parent.text) != 0);
    }
    return item;
}

static bool item_add(struct timelines *t, const struct line *line)
{
    const struct timeline item = item_derive(t, line);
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
        struct timeline *parent = parent_find(t, &item->line);
        if (parent && (item->precedes_live || !timelines_is_superseded(t, &item->line.place)))
            parent->precedes_live = true;
    }
}

bool timelines_read(struct timelines *t, struct repository *r, uint64_t cluster_id,
                    char detail[STORED_DETAIL_BYTES])
{
    struct place_line place = { .cluster_id = cluster_id };
    bool is_complete = true;
    bool is_there = true;
    *t = (struct timelines){ 0 };
    while (is_there) {
        struct line line;
        char why[STORED_DETAIL_BYTES];
        enum stored_err err = STORED_ABSENT;
        if (lines_next(r, &place, &is_there) != REPOSITORY_OK) {
            snprintf(why, sizeof why, "%s", repository_detail(r));
            err = STORED_FAILED;
        } else if (is_there) {
            err = stored_line(r, &place, &line, why);
        }
        if (err == STORED_OK && !item_add(t, &line)) {
            snprintf(why, sizeof why, "out of memory");
            err = STORED_FAILED;
        }
        if (err == STORED_FAILED) {
            snprintf(detail, STORED_DETAIL_BYTES, "%s", why);
            is_complete = false;
        }
    }
    ancestors_mark(t);
    return is_complete;
}

void timelines_done(struct timelines *t)
{
    free(t->items);
    *t = (struct timelines){ 0 };
}

const struct line *timelines_find(const struct timelines *t, const struct place_line *place)
{
    const struct timeline *item = item_find(t, place);
    return item ? &item->line : NULL;
}

const struct line *timelines_parent(const struct timelines *t, const struct line *line)
{
    const struct timeline *parent = parent_find(t, line);
    return parent ? &parent->line : NULL;
}

bool timelines_is_superseded(const struct timelines *t, const struct place_line *place)
{
    const struct timeline item = item_or_default(t, place);
    return item.has_lost || promotion_find(t, &item.origin) != NULL;
}

static bool ranks_higher(const struct timelines *t, const struct place_line *a,
                         const struct place_line *b)
{
    const struct timeline x = item_or_default(t, a), y = item_or_default(t, b);
    int order = strcmp(x.origin.name, y.origin.name);
    return (order != 0 ? order : strcmp(a->name, b->name)) > 0;
}

size_t timelines_rank(const struct timelines *t, struct place_line *places, size_t count)
{
    size_t kept = 0;
    for (size_t i = 0; i < count; i++) {
        const struct place_line place = places[i];
        if (timelines_is_superseded(t, &place) && !item_or_default(t, &place).precedes_live)
            continue;
        size_t at = kept++;
        for (; at > 0 && ranks_higher(t, &places[at - 1], &place); at--)
            places[at] = places[at - 1];
        places[at] = place;
    }
    return kept;
}

bool lines_check_superseded(struct repository *r, const struct place_line *place, bool *ret_is,
                            char detail[STORED_DETAIL_BYTES])
{
    struct timelines t;
    bool is_complete = timelines_read(&t, r, place->cluster_id, detail);
    *ret_is = timelines_is_superseded(&t, place);
    timelines_done(&t);
    return is_complete || *ret_is;
}

bool lines_find_successor(struct repository *r, const struct place_line *place,
                          struct line *ret_line, bool *ret_found, char detail[STORED_DETAIL_BYTES])
{
    struct timelines t;
    bool is_complete = timelines_read(&t, r, place->cluster_id, detail);
    const struct timeline item = item_or_default(&t, place);
    const struct line *successor = promotion_find(&t, item.has_lost ? &item.source : &item.origin);
    *ret_found = successor != NULL;
    if (successor)
        *ret_line = *successor;
    timelines_done(&t);
    return is_complete || *ret_found;
}

/* ---- other clusters ---- */

enum repository_err lines_find_restored(struct repository *r, uint64_t cluster_id,
                                        uint64_t after_ms, uint64_t *ret_id)
{
    char after[LOG_SLOT_LINE_BYTES_MAX + 2] = "";
    char why[STORED_DETAIL_BYTES];
    for (*ret_id = 0; *ret_id == 0;) {
        struct next next = { .is_found = false };
        struct line line;
        struct place_line parent;
        enum repository_err err = repository_list(r, "", after, on_name, &next);
        if (err != REPOSITORY_OK || !next.is_found)
            return err;
        if (next.line.cluster_id == cluster_id) {
            snprintf(after, sizeof after, "%016" PRIx64 "0", cluster_id);
            continue;
        }
        snprintf(after, sizeof after, "%s0", place_line_text(&next.line).text);
        if (stored_line(r, &next.line, &line, why) == STORED_OK && line.began_ms > after_ms &&
            place_parse_line(line.parent.text, &parent) && parent.cluster_id == cluster_id)
            *ret_id = next.line.cluster_id;
    }
    return REPOSITORY_OK;
}

/* ---- lines without anything ---- */

/* Takes the next name and ends the listing. */
static bool on_content(void *owner, const struct repository_entry *entry)
{
    struct place_name *name = owner;
    memcpy(name->text, entry->name, strlen(entry->name) + 1);
    return false;
}

/* STORED_ABSENT also for a name that is not that of a segment, a bundle or a manifest. */
static enum stored_err content_check(struct repository *r, const struct place_line *place,
                                     const char *name)
{
    char why[STORED_DETAIL_BYTES];
    struct place_log log = { 0 };
    struct segment head;
    struct base base;
    uint64_t index;
    if (place_read_segment(name, &log.first_index) || place_read_hour(name, &log))
        return stored_log_head(r, place, log, &head, why);
    return place_read_base(name, &index) ? stored_base(r, place, index, &base, why) : STORED_ABSENT;
}

/* Only valid objects count, so that a planted file cannot make an empty timeline current. */
static enum repository_err content_find(struct repository *r, const struct place_line *place,
                                        bool *ret_found)
{
    struct place_name after = { "" };
    for (*ret_found = false; !*ret_found;) {
        struct place_name name = { "" };
        enum repository_err err =
            repository_list(r, place_folder(place, "").text, after.text, on_content, &name);
        if (err != REPOSITORY_OK || name.text[0] == '\0')
            return err;
        enum stored_err checked = content_check(r, place, name.text);
        if (checked == STORED_FAILED)
            return REPOSITORY_E_IO;
        *ret_found = checked == STORED_OK;
        after = name;
    }
    return REPOSITORY_OK;
}

enum repository_err lines_is_abandoned(struct repository *r, const struct line *line,
                                       const struct line *other, bool *ret_is)
{
    bool has_content = true;
    bool has_other = false;
    enum repository_err err = REPOSITORY_OK;
    if (strcmp(line->parent.text, other->parent.text) == 0)
        err = content_find(r, &line->place, &has_content);
    if (err == REPOSITORY_OK && !has_content)
        err = content_find(r, &other->place, &has_other);
    *ret_is = err == REPOSITORY_OK && has_other;
    return err;
}
