/* Fuzzes S3 responses. container.c covers the backup files themselves. */
#include <stdlib.h>

#include "backup/repository/xml.h"
#include "base/assert.h"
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

const struct fuzz_target fuzz_s3 = { "s3", 20000, s3_run, s3_seeds, NULL };
