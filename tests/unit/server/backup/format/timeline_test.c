/* Timeline names sort in the order in which the timelines succeed each other. */
#include "server/backup/format/timeline.h"

#include <criterion/criterion.h>

static const char parent[] = "0000000000000abc/20261221T235959Z-ffffffff";

Test(timeline, sorts_after_its_parent)
{
    enum { HALF_A_DAY_MS = 12 * 3600 * 1000 };
    static const uint64_t parent_ms = 1797897599000; /* 2026-12-21T23:59:59Z */
    static const struct {
        const char *rule;
        uint64_t began_ms;
        const char *name;
    } rows[] = {
        { "the name uses the wall clock", parent_ms + 2000, "20261222T000001Z-00000007" },
        { "unless the parent started in the same second", parent_ms, "20261222T000000Z-00000007" },
        { "or the parent's clock was ahead", parent_ms - HALF_A_DAY_MS,
          "20261222T000000Z-00000007" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct timeline_record timeline = timeline_begin(0xabc, parent, rows[i].began_ms, 7);
        cr_assert_str_eq(timeline.id.name, rows[i].name, "%s", rows[i].rule);
        cr_assert_str_eq(timeline.parent.text, parent);
        cr_assert_eq(timeline.began_ms, rows[i].began_ms);
    }
}

Test(timeline, may_have_no_parent)
{
    struct timeline_record timeline = timeline_begin(0xabc, "", 1000, 7);
    cr_assert_str_eq(timeline.id.name, "19700101T000001Z-00000007");
    cr_assert_str_eq(timeline.parent.text, "");
}
