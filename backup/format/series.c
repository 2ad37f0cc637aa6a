#include "backup/format/series.h"

#include <stdio.h>

#include "base/number.h"

static const char pattern[SERIES_KEY_BYTES + 1] = "############/####/####-";

enum { PAGE_NAMES = 1000 };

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

/* Returns the largest range that ends exactly at the number, or else the page that contains it. */
static struct key_range range_ending_at(uint64_t number)
{
    struct key_range range = { .size = 1, .prefix_bytes = SERIES_KEY_BYTES };
    for (bool is_aligned = true;; range.size *= 10) {
        is_aligned &= number / range.size % 10 == 9;
        if (!is_aligned && range.size >= PAGE_NAMES)
            break;
        while (pattern[--range.prefix_bytes] != '#')
            continue;
    }
    range.first = number - number % range.size;
    return range;
}

struct walk {
    size_t dir_bytes;
    const uint64_t *ceiling;
    bool with_removed;
    repository_visit_fn *visit;
    void *owner;
    struct key_range range; /* being listed */
    size_t skipped;         /* consecutive names above the ceiling */
    enum { WALK_LISTING, WALK_SEEKING, WALK_STOPPED } state;
};

static bool on_name(void *owner, const struct repository_entry *entry)
{
    struct walk *w = owner;
    uint64_t number;
    if (!series_key_parse(entry->name + w->dir_bytes, &number))
        return true;
    w->skipped = number > *w->ceiling ? w->skipped + 1 : 0;
    if (w->skipped == 0 && (entry->hidden_ms == 0 || w->with_removed) && !w->visit(w->owner, entry))
        w->state = WALK_STOPPED;
    else if (w->skipped > PAGE_NAMES && w->range.size != PAGE_NAMES)
        w->state = WALK_SEEKING;
    return w->state == WALK_LISTING;
}

static enum repository_err walk_run(struct repository *r, const char *dir, const uint64_t *ceiling,
                                    bool with_removed, repository_visit_fn *visit, void *owner)
{
    static const uint64_t unlimited = UINT64_MAX;
    struct walk w = { strlen(dir), ceiling != NULL ? ceiling : &unlimited, with_removed, visit,
                      .owner = owner };
    for (;;) {
        char prefix[REPOSITORY_NAME_BYTES_MAX];
        snprintf(prefix, sizeof prefix, "%s%.*s", dir, (int)w.range.prefix_bytes,
                 series_key(w.range.first).text);
        enum repository_err err = repository_list_with_removed(r, prefix, 0, on_name, &w);
        if (err != REPOSITORY_OK || w.state == WALK_STOPPED ||
            (w.state == WALK_LISTING && w.range.first == 0))
            return err;
        w.range = range_ending_at(w.state == WALK_SEEKING ? *w.ceiling
                                                          : min_u64(*w.ceiling, w.range.first - 1));
        w.state = WALK_LISTING;
        w.skipped = 0;
    }
}

enum repository_err series_list(struct repository *r, const char *dir, const uint64_t *ceiling,
                                repository_visit_fn *visit, void *owner)
{
    return walk_run(r, dir, ceiling, false, visit, owner);
}

enum repository_err series_list_with_removed(struct repository *r, const char *dir,
                                             const uint64_t *ceiling, repository_visit_fn *visit,
                                             void *owner)
{
    return walk_run(r, dir, ceiling, true, visit, owner);
}
