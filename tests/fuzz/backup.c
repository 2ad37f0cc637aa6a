/* Fuzzes S3 responses and profiles. container.c covers the backup files themselves. */
#include <stdlib.h>

#include "backup/repository/s3_profile.h"
#include "backup/repository/xml.h"
#include "base/assert.h"
#include "tests/fuzz/fuzz.h"

static void profiles_run(struct slice input, enum s3_profile_format format)
{
    char text[64];
    struct buffer used = buffer_text(text, sizeof text);
    struct s3_profiles profiles;
    struct error error;
    s3_profiles_init(&profiles);
    if (s3_profiles_parse(&profiles, input, format, &error) &&
        s3_profiles_get(&profiles, "p", "s3.a"))
        ASSERT(!s3_profiles_write_used(&profiles, &used) || text_has_prefix(text, "[p]\ns3.a = "));
    s3_profiles_done(&profiles);
}

static void s3_run(struct slice input)
{
    profiles_run(input, S3_PROFILE_CONFIG);
    profiles_run(input, S3_PROFILE_CREDENTIALS);
    struct xml xml = xml_parse(input);
    for (struct xml_element element = {}; xml_next(&xml, &element);)
        ASSERT(element.name[0] != '\0' && element.end <= input.size);
    ASSERT(xml.state != XML_COMPLETE || xml_find(&xml, xml.root) ||
           strlen(xml.root) == sizeof xml.root - 1);
    xml_done(&xml);
}

static void s3_seeds(fuzz_seed_fn *add, void *owner)
{
    add(owner, "list",
        slice_of_text("<?xml version=\"1.0\"?><L xmlns=\"a\"><Contents><Key>a/b&amp;c</Key><Size>5"
                      "</Size></Contents><IsTruncated>true</IsTruncated><Prefix/></L>"));
    add(owner, "profiles",
        slice_of_text(
            "# c\n[default]\nregion = r\n[profile \"p\"]\ns3 =\n  a: b\n[services s]\nx=y"));
}

const struct fuzz_target fuzz_s3 = { "s3", 20000, s3_run, s3_seeds, NULL };
