#include "backup/format/series.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "backup/repository/kind.h"
#include "base/number.h"

/* A store without start-after that holds every multiple of `step` up to `top`. */
static uint64_t top, step, pages;

static uint64_t prefix_complete(const char *prefix, char digit)
{
    struct series_key key = series_key(0);
    uint64_t number = UINT64_MAX;
    for (char *at = key.text; (at = strchr(at, '9')) != NULL;)
        *at++ = digit;
    memcpy(key.text, prefix + 2, strlen(prefix) - 2);
    series_key_parse(key.text, &number);
    return number;
}

static enum repository_err lazy_list(struct repository *r, const char *prefix, const char *after,
                                     repository_visit_fn *visit, void *owner)
{
    (void)r;
    cr_assert_str_empty(after);
    uint64_t low = prefix_complete(prefix, '9'), count = 0;
    pages++;
    for (uint64_t n = min_u64(top, prefix_complete(prefix, '0')) / step * step; n >= low && n > 0;
         n -= step) {
        char name[64];
        snprintf(name, sizeof name, "d/%sx", series_key(n).text);
        pages += ++count % 1000 == 0;
        if (!visit(owner, &(struct repository_entry){ .name = name }))
            break;
    }
    return REPOSITORY_OK;
}

struct reader {
    uint64_t ceiling;
    uint64_t next;
    uint64_t left;
};

static bool on_name(void *owner, const struct repository_entry *entry)
{
    struct reader *reader = owner;
    uint64_t number;
    ASSERT(series_key_parse(entry->name + 2, &number) && number == reader->next);
    reader->next -= step;
    if (--reader->left == 1500) {
        reader->ceiling = number / 3;
        reader->next = reader->ceiling / step * step;
    }
    return reader->left > 0;
}

Test(series, any_part_of_a_long_series_is_listed_in_a_few_pages)
{
    static const uint64_t ceilings[] = { UINT64_MAX, 99999999, 100000000, 123456789, 4999, 7, 0 };
    const struct repository_kind kind = { .list = lazy_list };
    struct repository r = { .kind = &kind };
    for (step = 1; step < 100000; step *= 13) {
        for (size_t i = 0; i < sizeof ceilings / sizeof ceilings[0]; i++) {
            top = 150000000 * step;
            pages = 0;
            struct reader reader = { ceilings[i], min_u64(top, ceilings[i]) / step * step, 3000 };
            cr_assert_eq(series_list(&r, "d/", (struct series_query){ .ceiling = &reader.ceiling },
                                     on_name, &reader),
                         REPOSITORY_OK);
            cr_assert(reader.left == 0 || reader.next == 0);
            cr_assert_leq(pages, step == 1 ? 12 : 90);
        }
    }
}

/* A versioned bucket in which only the newest `live` numbers have not been removed. It looks for
 * one name more than a page holds. */
static uint64_t live, markers, markers_max;

static enum repository_err versioned_list(struct repository *r, const char *prefix, const char *,
                                          repository_visit_fn *visit, void *owner)
{
    uint64_t low = max_u64(prefix_complete(prefix, '9'), 1),
             n = min_u64(top, prefix_complete(prefix, '0'));
    for (size_t page = 0;; page++) {
        uint64_t names = repository_page_names(r, page), oldest = max_u64(low, top - live + 1);
        bool is_last = n < oldest + names;
        uint64_t passed = is_last && n >= low ? min_u64(n + 1, oldest) - low : 0;
        pages++;
        markers += passed;
        markers_max = max_u64(markers_max, passed);
        for (; names > 0 && n >= oldest; names--, n--) {
            char name[64];
            snprintf(name, sizeof name, "d/%sx", series_key(n).text);
            if (!visit(owner, &(struct repository_entry){ .name = name }))
                return REPOSITORY_OK;
        }
        if (is_last)
            return REPOSITORY_OK;
    }
}

Test(series, a_reader_of_the_newest_names_passes_few_delete_markers)
{
    struct repository r = { .kind = &(struct repository_kind){ .list = versioned_list } };
    step = 1;
    for (top = 31000000 - 50; top < 31000000 + 1200; top += 7) {
        live = 100;
        pages = markers = 0;
        struct reader reader = { UINT64_MAX, top, 90 };
        const struct series_query query = { &reader.ceiling, .reach = top - 80 };
        cr_assert_eq(series_list(&r, "d/", query, on_name, &reader), REPOSITORY_OK);
        cr_assert_eq(reader.left, 0);
        cr_assert_leq(pages, 3);
        cr_assert_leq(markers, 10000);
    }
}

Test(series, a_sweep_passes_a_few_hours_of_delete_markers_at_a_time)
{
    constexpr uint64_t DAY_S = 24 * 3600;
    struct repository r = { .kind = &(struct repository_kind){ .list = versioned_list } };
    step = 1, top = 400 * DAY_S, live = 1200;
    for (uint64_t days = 1; days <= 365; days += 91) {
        pages = markers = markers_max = 0;
        struct reader reader = { UINT64_MAX, top - 16, 1400 };
        const struct series_span span = { top - days * DAY_S, top - 16, days * DAY_S * 1000 };
        cr_assert_eq(series_sweep(&r, "d/", span, on_name, &reader), REPOSITORY_OK);
        cr_assert_eq(reader.next, top - live);
        cr_assert_leq(markers_max, 10000);
        cr_assert_leq(markers, days * DAY_S + 10000);
        cr_assert_leq(pages, 12 * days);
    }
}

Test(series, keys_sort_in_descending_order)
{
    uint64_t number;
    cr_assert_str_eq(series_key(12345).text, "999999999999/9998/7654-");
    cr_assert_lt(strcmp(series_key(10000).text, series_key(9999).text), 0);
    cr_assert(series_key_parse(series_key(UINT64_MAX).text, &number) && number == UINT64_MAX);
    cr_assert_not(series_key_parse("000000000000/0000/0000-", &number));
    cr_assert_not(series_key_parse("999999999999/9998", &number));
}
