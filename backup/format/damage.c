/* The record is text. It has a line for `latest`, and then one for each range, with the fields of
 * struct damage in decimal. It is empty if nothing stands, so that a listing is enough to tell. */
#include "backup/format/damage.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "base/number.h"

enum {
    FIELDS = 5,
    TEXT_BYTES = (1 + DAMAGE_RANGES_MAX) * FIELDS * 21 + 1,
    ATTEMPTS_MAX = 8, /* every node runs the nightly verification */
};

/* ---- the stored form ---- */

static void line_add(struct buffer *text, const struct damage *d)
{
    buffer_add_format(text, "%d %" PRIu32 " %" PRIu64 " %" PRIu64 " %" PRIu64 "\n", (int)d->depth,
                      d->timeline, d->first_index, d->last_index, d->found_ms);
}

static void record_format(const struct damage_record *record, char ret_text[TEXT_BYTES])
{
    struct buffer text = buffer_text(ret_text, TEXT_BYTES);
    if (record->latest.depth != DEPTH_NONE || record->count > 0)
        line_add(&text, &record->latest);
    for (size_t i = 0; i < record->count; i++)
        line_add(&text, &record->ranges[i]);
}

static bool line_parse(char **at, struct damage *ret_damage)
{
    uint64_t n[FIELDS];
    for (size_t i = 0; i < FIELDS; i++) {
        const char *start = *at;
        n[i] = strtoull(start, at, 10);
        if (*at == start || *(*at)++ != (i + 1 < FIELDS ? ' ' : '\n'))
            return false;
    }
    if (n[0] > DEPTH_REPLAY || n[1] > TIMELINE_NUMBER_MAX || n[2] > n[3])
        return false;
    *ret_damage = (struct damage){ (enum damage_depth)n[0], (uint32_t)n[1], n[2], n[3], n[4] };
    return true;
}

static bool record_parse(char *text, size_t size, struct damage_record *record)
{
    char *at = text;
    bool ok = line_parse(&at, &record->latest);
    while (ok && at < text + size)
        ok = record->count < DAMAGE_RANGES_MAX && line_parse(&at, &record->ranges[record->count++]);
    return ok;
}

struct newest {
    uint64_t version;
    uint64_t bytes;
};

static bool on_name(void *owner, const struct repository_entry *entry)
{
    uint64_t version;
    if (!path_parse_damage(entry->name, &version))
        return true;
    *(struct newest *)owner = (struct newest){ version, entry->bytes };
    return false;
}

enum repository_err damage_load(struct repository *r, uint64_t cluster_id,
                                struct damage_record *ret_record)
{
    char text[TEXT_BYTES] = "";
    struct newest newest = { 0 };
    struct repository_got got = { 0 };
    enum repository_err err =
        repository_list_first(r, path_damage_dir(cluster_id).text, 1, on_name, &newest);
    if (err == REPOSITORY_OK && newest.bytes > 0)
        err = repository_get(r, path_damage(cluster_id, newest.version).text, 0, (uint8_t *)text,
                             sizeof text - 1, &got);
    if (err != REPOSITORY_OK && err != REPOSITORY_E_COLD)
        return err;
    *ret_record = (struct damage_record){ .version = newest.version };
    if (newest.bytes > 0 && !record_parse(text, got.size, ret_record))
        *ret_record =
            (struct damage_record){ .version = newest.version, .latest.depth = DEPTH_SIGNATURES };
    return REPOSITORY_OK;
}

/* ---- readers ---- */

uint64_t damage_ranges_found_ms(const struct damage_record *record)
{
    uint64_t ms = UINT64_MAX;
    for (size_t i = 0; i < record->count; i++)
        ms = min_u64(ms, record->ranges[i].found_ms);
    return record->count > 0 ? max_u64(ms, 1) : 0;
}

bool damage_needs_base(const struct damage_record *record, uint32_t timeline, uint64_t base_index)
{
    const struct damage *d = &record->latest;
    return d->depth != DEPTH_NONE && d->timeline == timeline && d->last_index > base_index;
}

/* ---- merging ---- */

static void widen(struct damage *to, const struct damage *d)
{
    if (to->depth == DEPTH_NONE) {
        *to = *d;
        return;
    }
    bool is_same = to->timeline == d->timeline;
    to->first_index = is_same ? min_u64(to->first_index, d->first_index) : d->first_index;
    to->last_index = is_same ? max_u64(to->last_index, d->last_index) : d->last_index;
    to->timeline = d->timeline;
    to->depth = d->depth > to->depth ? d->depth : to->depth;
}

static size_t range_find(const struct damage_record *record, uint32_t timeline)
{
    size_t i = 0;
    while (i < record->count && record->ranges[i].timeline < timeline)
        i++;
    return i;
}

static bool has_range(const struct damage_record *record, size_t i, uint32_t timeline)
{
    return i < record->count && record->ranges[i].timeline == timeline;
}

static void range_remove(struct damage_record *record, size_t i)
{
    record->count--;
    memmove(&record->ranges[i], &record->ranges[i + 1],
            (record->count - i) * sizeof *record->ranges);
}

/* Keeps the ranges in the order of their timelines. */
static void range_add(struct damage_record *record, const struct damage *d)
{
    size_t i = range_find(record, d->timeline);
    if (has_range(record, i, d->timeline)) {
        widen(&record->ranges[i], d);
        return;
    }
    if (record->count == DAMAGE_RANGES_MAX) {
        if (i-- == 0)
            return;
        range_remove(record, 0);
    }
    memmove(&record->ranges[i + 1], &record->ranges[i], (record->count++ - i) * sizeof *d);
    record->ranges[i] = *d;
}

/* What is found again keeps its time, so that it ages, and needs no new version. */
static void findings_add(struct damage_record *next, const struct damage_record *found,
                         const struct damage_record *stored)
{
    if (found->latest.depth != DEPTH_NONE)
        widen(&next->latest, &found->latest);
    if (next->latest.depth != DEPTH_NONE && stored->latest.depth != DEPTH_NONE)
        next->latest.found_ms = stored->latest.found_ms;
    for (size_t i = 0; i < found->count; i++) {
        struct damage d = found->ranges[i];
        size_t at = range_find(stored, d.timeline);
        if (has_range(stored, at, d.timeline))
            d.found_ms = stored->ranges[at].found_ms;
        range_add(next, &d);
    }
}

/* ---- checks ---- */

void damage_check_begin(struct damage_check *check, struct repository *r, uint64_t cluster_id,
                        uint32_t current, uint64_t now_ms)
{
    struct damage_record *left = &check->left;
    *check =
        (struct damage_check){ .cluster_id = cluster_id, .now_ms = now_ms, .current = current };
    IGNORE(damage_load(r, cluster_id, left), "without its version, the check resolves nothing");
    /* No check could ever examine a timeline that was forged, or that the repository has lost. */
    for (size_t i = left->count; current > 0 && i-- > 0;)
        if (left->ranges[i].timeline > current)
            range_remove(left, i);
}

void damage_found(struct damage_check *check, struct damage damage, uint64_t base_index)
{
    if (check == NULL)
        return;
    damage.found_ms = check->now_ms;
    damage.first_index = min_u64(damage.first_index, damage.last_index);
    range_add(&check->found, &damage);
    if (check->current > 0 && damage.timeline == check->current && damage.last_index > base_index)
        widen(&check->found.latest, &damage);
}

/* A range shrinks only at its ends, but the daily samples reach both in turn. */
void damage_examined(struct damage_check *check, struct damage range)
{
    if (check == NULL || check->keeps_ranges)
        return;
    size_t i = range_find(&check->left, range.timeline);
    if (!has_range(&check->left, i, range.timeline))
        return;
    struct damage *d = &check->left.ranges[i];
    bool has_first = range.first_index <= d->first_index && d->first_index <= range.last_index;
    bool has_last = range.first_index <= d->last_index && d->last_index <= range.last_index;
    if (range.depth < d->depth)
        return;
    if (has_first && has_last)
        range_remove(&check->left, i);
    else if (has_first)
        d->first_index = range.last_index + 1;
    else if (has_last)
        d->last_index = range.first_index - 1;
}

void damage_examined_latest(struct damage_check *check, uint32_t timeline, enum damage_depth depth)
{
    if (check != NULL && check->current > 0 && timeline == check->current &&
        depth >= check->left.latest.depth)
        check->left.latest = (struct damage){ .depth = DEPTH_NONE };
}

static enum repository_err outcome_store(const struct damage_check *check, struct repository *r,
                                         struct damage_record *ret_record)
{
    char before[TEXT_BYTES], after[TEXT_BYTES];
    struct damage_record stored;
    enum repository_err err = damage_load(r, check->cluster_id, &stored);
    if (err != REPOSITORY_OK)
        return err;
    *ret_record = stored.version == check->left.version ? check->left : stored;
    findings_add(ret_record, &check->found, &stored);
    record_format(&stored, before);
    record_format(ret_record, after);
    if (strcmp(before, after) == 0)
        return REPOSITORY_OK;
    if (stored.version == UINT64_MAX) /* planted, and no version can follow it */
        return REPOSITORY_E_OBSTRUCTED;
    return repository_create(r, path_damage(check->cluster_id, ++ret_record->version).text,
                             slice_of_text(after));
}

enum repository_err damage_check_end(const struct damage_check *check, struct repository *r,
                                     struct damage_record *ret_record)
{
    enum repository_err err = REPOSITORY_E_EXISTS;
    for (int i = 0; i < ATTEMPTS_MAX && err == REPOSITORY_E_EXISTS; i++)
        err = outcome_store(check, r, ret_record);
    return err;
}
