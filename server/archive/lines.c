#include "server/archive/lines.h"

#include <inttypes.h>
#include <stdio.h>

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

enum repository_err lines_next(struct repository *r, struct place_line *line, bool *ret_found)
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

enum repository_err lines_find_successor(struct repository *r, const struct place_line *place,
                                         struct line *ret_line, bool *ret_found)
{
    struct line own;
    struct place_line newer = *place;
    struct place_text parent = place_line_text(place);
    bool is_there = true;
    char why[STORED_DETAIL_BYTES];
    *ret_found = false;
    if (stored_line(r, place, &own, why) == STORED_OK && own.gives_way &&
        place_parse_line(own.parent.text, &newer))
        parent = own.parent;
    while (is_there && !*ret_found) {
        enum repository_err err = lines_next(r, &newer, &is_there);
        if (err != REPOSITORY_OK)
            return err;
        *ret_found = is_there && stored_line(r, &newer, ret_line, why) == STORED_OK &&
                     ret_line->takes_over && strcmp(ret_line->parent.text, parent.text) == 0;
    }
    return REPOSITORY_OK;
}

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

static bool on_content(void *owner, const struct repository_entry *entry)
{
    bool *is_found = owner;
    uint64_t index;
    struct place_log log;
    *is_found = place_read_segment(entry->name, &index) || place_read_hour(entry->name, &log) ||
                place_read_base(entry->name, &index);
    return !*is_found;
}

static enum repository_err content_find(struct repository *r, const struct place_line *place,
                                        bool *ret_found)
{
    *ret_found = false;
    return repository_list(r, place_folder(place, "").text, "", on_content, ret_found);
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
