/* Fuzzes S3 responses and base backup profiles. container.c covers the backup files themselves. */
#include <stdlib.h>

#include "base/assert.h"
#include "server/backup/format/profile.h"
#include "server/backup/repository/s3_xml.h"
#include "tests/fuzz/fuzz.h"

static void s3_run(struct slice input)
{
    char text[16];
    struct slice rest = input;
    struct xml_element element;
    while (xml_next(&rest, &element)) {
        ASSERT(rest.size < input.size);
        IGNORE(xml_text(&element, text, sizeof text), "any");
        ASSERT(strlen(text) < sizeof text);
    }
}

static void s3_seeds(fuzz_seed_fn *add, void *owner)
{
    add(owner, "list",
        slice_of_text("<?xml version=\"1.0\"?><L xmlns=\"a\"><Contents><Key>a/b&amp;c</Key><Size>5"
                      "</Size></Contents><IsTruncated>true</IsTruncated><Prefix/></L>"));
}

/* Checks that any profile that decodes can be compared and re-encoded. */
static void profile_run(struct slice input)
{
    static struct profile profile, other;
    static uint8_t bytes[PROFILE_BYTES_MAX];
    if (!profile_decode(input, &profile))
        return;
    size_t size = profile_encode(&profile, bytes);
    ASSERT(size <= input.size + (input.data[0] == 1 ? 2 + 5 * profile.count : 0));
    ASSERT(profile_decode(slice_of(bytes, size), &other));
    ASSERT(profile_compare(&profile, &other).verdict == PROFILE_NORMAL);
    profile_baseline_update(&profile, &other);
    profile_init(&other);
    ASSERT(profile_compare(&profile, &other).percent <= 100);
}

static void profile_seeds(fuzz_seed_fn *add, void *owner)
{
    static struct profile profile;
    static uint8_t bytes[PROFILE_BYTES_MAX];
    profile_init(&profile);
    for (int i = 0; i < 10; i++) {
        const char key[] = { 'a', '/', (char)('0' + i), '/', 'k' };
        const struct profile_change change = { .key = slice_of(key, sizeof key),
                                               .value = slice_of_text("value") };
        profile_add(&profile, &change);
    }
    profile_end(&profile);
    add(owner, "ten", slice_of(bytes, profile_encode(&profile, bytes)));
}

const struct fuzz_target fuzz_s3 = { "s3", 20000, s3_run, s3_seeds, NULL };
const struct fuzz_target fuzz_profile = { "profile", 20000, profile_run, profile_seeds, NULL };
