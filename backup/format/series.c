#include "backup/format/series.h"

#include <stdio.h>

#include "base/number.h"

static const char pattern[SERIES_KEY_BYTES + 1] = "############/####/####-";

enum {
    PAGE_NAMES = 1000,
    SWEEP_PART_MS = 3 * 3600 * 1000,
    SWEEP_PARTS_MAX = 3000, /* a year */
    SWEEP_NUMBERS_MIN = 10000,
};

struct series_key series_key(uint64_t number)
{
    struct series_key key;
    memcpy(key.text, pattern, sizeof pattern);
    for (size_t i = SERIES_KEY_BYTES; i-- > 0;) {
        if (pattern[i] != '#')
            continue;
        key.text[i] = (char)('9' - number % 10);
        number /= 10;
    }
    return key;
}

bool series_key_parse(const char *text, uint64_t *ret_number)
{
    uint64_t number = 0;
    for (size_t i = 0; i < SERIES_KEY_BYTES; i++) {
        if (pattern[i] != '#' ? text[i] != pattern[i] : text[i] < '0' || text[i] > '9')
            return false;
        if (pattern[i] == '#' && (__builtin_mul_overflow(number, 10, &number) ||
                                  __builtin_add_overflow(number, '9' - text[i], &number)))
            return false;
    }
    *ret_number = number;
    return true;
}

/* The numbers that share a prefix of their keys: `size` of them, a power of ten, from `first`. */
struct key_range {
    uint64_t first;
    uint64_t size; /* 0: all */
    size_t prefix_bytes;
};

/* Returns the range of this size that contains the number. */
static struct key_range range_around(uint64_t number, uint64_t size)
{
    if (size == 0)
        return (struct key_range){};
    struct key_range range = { number - number % size, size, SERIES_KEY_BYTES };
    for (; size > 1; size /= 10)
        while (pattern[--range.prefix_bytes] != '#')
            continue;
    return range;
}

static uint64_t size_grow(uint64_t size)
{
    return size > UINT64_MAX / 10 ? 0 : 10 * size;
}

/* Returns the smallest size of a range with at least this many numbers. */
static uint64_t size_for(uint64_t count)
{
    uint64_t size = PAGE_NAMES;
    while (size != 0 && size < count)
        size = size_grow(size);
    return size;
}

/* Returns the size of the largest range that ends exactly at the number, or else of a page. */
static uint64_t size_ending_at(uint64_t number)
{
    uint64_t size = PAGE_NAMES;
    while (size_grow(size) != 0 && number % (10 * size) == 10 * size - 1)
        size *= 10;
    return size;
}

struct walk {
    const char *dir;
    struct series_query query;
    repository_visit_fn *visit;
    void *owner;
    uint64_t floor;
    uint64_t top;                          /* higher numbers have been listed, or do not exist */
    uint64_t size;                         /* of the next range */
    char first[REPOSITORY_NAME_BYTES_MAX]; /* the newest name, if it was listed on its own */
    size_t skipped;                        /* consecutive names above the ceiling */
    enum { WALK_LISTING, WALK_SEEKING, WALK_STOPPED } state;
};

static uint64_t ceiling_of(const struct walk *w)
{
    return w->query.ceiling ? min_u64(*w->query.ceiling, w->top) : w->top;
}

static bool on_name(void *owner, const struct repository_entry *entry)
{
    struct walk *w = owner;
    uint64_t number;
    if (!series_key_parse(entry->name + strlen(w->dir), &number) ||
        strcmp(entry->name, w->first) <= 0)
        return true;
    w->skipped = number > ceiling_of(w) ? w->skipped + 1 : 0;
    bool is_wanted = w->skipped == 0 && (entry->hidden_ms == 0 || w->query.with_removed);
    if (number < w->floor || (is_wanted && !w->visit(w->owner, entry)))
        w->state = WALK_STOPPED;
    else if (w->skipped > PAGE_NAMES && w->size != PAGE_NAMES)
        w->state = WALK_SEEKING;
    return w->state == WALK_LISTING;
}

static bool on_first_name(void *owner, const struct repository_entry *entry)
{
    struct walk *w = owner;
    if (!series_key_parse(entry->name + strlen(w->dir), &w->top))
        return true;
    on_name(w, entry);
    snprintf(w->first, sizeof w->first, "%s", entry->name);
    return false;
}

/* Lists one range after another. They keep their size down to query.reach, and grow below it. Once
 * a range has had more than a page of names above the ceiling, the others end exactly there. */
static enum repository_err ranges_list(struct repository *r, struct walk *w)
{
    const uint64_t size = w->size;
    for (bool is_exact = false; ceiling_of(w) >= w->floor;) {
        char prefix[REPOSITORY_NAME_BYTES_MAX];
        const struct key_range range = range_around(ceiling_of(w), w->size);
        snprintf(prefix, sizeof prefix, "%s%.*s", w->dir, (int)range.prefix_bytes,
                 series_key(range.first).text);
        enum repository_err err =
            repository_list_with_removed(r, prefix, w->query.wanted, on_name, w);
        if (err != REPOSITORY_OK || w->state == WALK_STOPPED ||
            (w->state == WALK_LISTING && range.first == 0))
            return err;
        if (w->state == WALK_LISTING)
            w->top = range.first - 1;
        is_exact |= w->state == WALK_SEEKING;
        bool is_beyond = ceiling_of(w) < w->query.reach;
        if (is_exact)
            w->size = size_ending_at(ceiling_of(w));
        else if (is_beyond)
            w->size = size_grow(w->size);
        if (size != 0 && !is_beyond)
            w->size = min_u64(w->size, size);
        w->state = WALK_LISTING;
        w->skipped = 0;
    }
    return REPOSITORY_OK;
}

enum repository_err series_list(struct repository *r, const char *dir, struct series_query query,
                                repository_visit_fn *visit, void *owner)
{
    struct walk w = { dir, query, visit, owner, .top = UINT64_MAX };
    if (query.reach > 0) {
        enum repository_err err = repository_list_with_removed(r, dir, 1, on_first_name, &w);
        if (err != REPOSITORY_OK || w.state == WALK_STOPPED || w.first[0] == '\0')
            return err;
        w.size = size_for(ceiling_of(&w) - min_u64(query.reach, ceiling_of(&w)));
        w.skipped = 0;
    }
    return ranges_list(r, &w);
}

enum repository_err series_sweep(struct repository *r, const char *dir, struct series_span span,
                                 repository_visit_fn *visit, void *owner)
{
    if (span.floor > span.ceiling)
        return REPOSITORY_OK;
    bool is_unbounded = span.ceiling == UINT64_MAX;
    uint64_t parts = min_u64(1 + span.duration_ms / SWEEP_PART_MS, SWEEP_PARTS_MAX);
    /* A size is a power of ten, so there are up to ten times as many ranges as parts. */
    uint64_t count = max_u64((span.ceiling - span.floor) / parts / 10, SWEEP_NUMBERS_MIN);
    struct walk w = { dir,
                      { .wanted = PAGE_NAMES },
                      visit,
                      owner,
                      .floor = span.floor,
                      .top = span.ceiling,
                      .size = is_unbounded ? 0 : size_for(count) };
    return ranges_list(r, &w);
}
