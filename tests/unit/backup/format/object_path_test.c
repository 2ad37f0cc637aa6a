/* Tests the archive's object paths, which programs and operators will rely on for years. */
#include "backup/format/object_path.h"

#include <criterion/criterion.h>

static const struct timeline_id timeline = { 0x1c5e9a07d3b2f481,
                                             "00000003-00000000000000ab-0badcafe" };
#define TIMELINE "1c5e9a07d3b2f481/00000003-00000000000000ab-0badcafe"

Test(object_path, paths_are_stable)
{
    cr_assert_str_eq(path_timeline_object(&timeline).text,
                     "1c5e9a07d3b2f481/timelines/99999996-00000003");
    cr_assert_str_eq(path_segment(&timeline, 4711).text,
                     TIMELINE "/log/999999999999/9999/5288-00000000000000004711.seg");
    cr_assert_str_eq(path_base_manifest(&timeline, 99).text,
                     TIMELINE "/base/999999999999/9999/9900-00000000000000000099/manifest");
    cr_assert_str_eq(path_dir(&timeline, "log").text, TIMELINE "/log/");
    cr_assert_str_eq(timeline_id_text(&timeline).text, TIMELINE);
}

Test(object_path, paths_round_trip)
{
    uint64_t index;
    struct timeline_id read;
    cr_assert(path_parse_segment(path_segment(&timeline, UINT64_MAX).text, &index));
    cr_assert_eq(index, UINT64_MAX);
    cr_assert(path_parse_base(path_base_manifest(&timeline, 99).text, &index));
    cr_assert_eq(index, 99);
    uint32_t number;
    cr_assert(path_parse_record(path_record(7, 2).text, &number));
    cr_assert_not(path_parse_timeline(path_record(7, 2).text, &read));
    cr_assert_eq(number, 2);
    cr_assert(timeline_id_parse(TIMELINE, &read));
    cr_assert_eq(read.cluster_id, timeline.cluster_id);
    cr_assert_str_eq(read.name, timeline.name);
}

Test(object_path, foreign_names_are_rejected)
{
    static const char *const names[] = {
        "",
        "notes.txt",
        TIMELINE,
        TIMELINE "/log/4711.seg",
        TIMELINE "/log/00000000000000004711.seg",
        TIMELINE "/log/999999999999/9999/5287-00000000000000004711.seg",
        TIMELINE "/log/999999999999/9999/5288-00000000000000004711.seg.tmp",
        TIMELINE "/log/0000000000000000471x.seg",
        TIMELINE "/base/999999999999/9999/9900-00000000000000000099/rows-0000000000000001-000000",
        "1C5E9A07D3B2F481/x/log/999999999999/9999/5288-00000000000000004711.seg",
        "1c5e9a07d3b2f481//log/999999999999/9999/5288-00000000000000004711.seg",
    };
    uint64_t index;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        cr_assert_not(path_parse_segment(names[i], &index), "%s", names[i]);
        cr_assert_not(path_parse_base(names[i], &index), "%s", names[i]);
    }
}

Test(object_path, only_canonical_names_are_accepted)
{
    uint64_t index;
    struct path_log log;
    cr_assert_not(path_parse_base(
        TIMELINE "/base/999999999999/9999/9900-00000000000000000099/x/manifest", &index));
    cr_assert_not(path_parse_base(
        TIMELINE "/base/815532559262/9044/8384-99999999999999999999/manifest", &index));
    cr_assert_not(path_parse_base_file(
        TIMELINE "/base/999999999999/9999/9900-00000000000000000099/x/rows", &index));
    cr_assert_not(path_parse_segment(
        TIMELINE "/log/815532559262/9044/8384-18446744073709551616.seg", &index));
    cr_assert_not(path_parse_bundle(
        TIMELINE "/bundles/815532559262/9044/8384-00000000000000000001-99999999999999999999.tar",
        &log));
    cr_assert_not(path_parse_bundle(
        TIMELINE "/bundles/999999999999/9999/9999-00000000000000000000-00000000000000000000.tar",
        &log));
    cr_assert(path_parse_bundle(
        TIMELINE "/bundles/815532559262/9044/8384-00000000000000000001-18446744073709551615.tar",
        &log));
}
