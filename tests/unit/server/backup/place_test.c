/* Names of the archive's objects. They are read by programs and people for years. */
#include "server/backup/place.h"

#include <criterion/criterion.h>

static const struct place_line line = { 0x1c5e9a07d3b2f481, "20261221T040102Z-0badcafe" };
#define LINE "1c5e9a07d3b2f481/20261221T040102Z-0badcafe"

Test(place, names_stay_as_they_are)
{
    cr_assert_str_eq(place_line_object(&line).text, LINE "/line");
    cr_assert_str_eq(place_segment(&line, 4711).text, LINE "/log/00000000000000004711.seg");
    cr_assert_str_eq(place_base_manifest(&line, 99).text,
                     LINE "/base/00000000000000000099/manifest");
    cr_assert_str_eq(place_claim(&line, 2).text, LINE "/claim/0002");
    cr_assert_str_eq(place_folder(&line, "log").text, LINE "/log/");
    cr_assert_str_eq(place_line_text(&line).text, LINE);
}

Test(place, a_name_says_what_it_stands_for)
{
    uint64_t index;
    struct place_line read;
    cr_assert(place_read_segment(place_segment(&line, UINT64_MAX).text, &index));
    cr_assert_eq(index, UINT64_MAX);
    cr_assert(place_read_base(place_base_manifest(&line, 99).text, &index));
    cr_assert_eq(index, 99);
    uint32_t number;
    cr_assert(place_read_claim(place_claim(&line, 2).text, &number));
    cr_assert_eq(number, 2);
    cr_assert(place_parse_line(LINE, &read));
    cr_assert_eq(read.cluster_id, line.cluster_id);
    cr_assert_str_eq(read.name, line.name);
}

Test(place, names_of_others_are_no_names)
{
    static const char *const names[] = {
        "",
        "notes.txt",
        LINE,
        LINE "/log/4711.seg",
        LINE "/log/00000000000000004711.seg.tmp",
        LINE "/log/0000000000000000471x.seg",
        LINE "/base/00000000000000000099/rows-0000000000000001-000000",
        "1C5E9A07D3B2F481/x/log/00000000000000004711.seg",
        "1c5e9a07d3b2f481//log/00000000000000004711.seg",
    };
    uint64_t index;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        cr_assert_not(place_read_segment(names[i], &index), "%s", names[i]);
        cr_assert_not(place_read_base(names[i], &index), "%s", names[i]);
    }
}

Test(place, only_canonical_names_are_accepted)
{
    uint64_t index;
    struct place_log log;
    cr_assert_not(place_read_base(LINE "/base/00000000000000000099/x/manifest", &index));
    cr_assert_not(place_read_base(LINE "/base/99999999999999999999/manifest", &index));
    cr_assert_not(place_read_base_file(LINE "/base/00000000000000000099/x/rows", &index));
    cr_assert_not(place_read_segment(LINE "/log/18446744073709551616.seg", &index));
    cr_assert_not(
        place_read_hour(LINE "/hours/00000000000000000001-99999999999999999999.tar", &log));
    cr_assert_not(
        place_read_hour(LINE "/hours/00000000000000000000-00000000000000000000.tar", &log));
    cr_assert(place_read_hour(LINE "/hours/00000000000000000001-18446744073709551615.tar", &log));
}
