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
            cr_assert_eq(series_list(&r, "d/", &reader.ceiling, on_name, &reader), REPOSITORY_OK);
            cr_assert(reader.left == 0 || reader.next == 0);
            cr_assert_leq(pages, step == 1 ? 12 : 90);
        }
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
