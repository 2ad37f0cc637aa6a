#include "backup/restore/trust.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#include "tests/support/archive_rig.h"

static struct archive_rig rig;

static void setup(void)
{
    archive_rig_begin(&rig);
}

static void teardown(void)
{
    archive_rig_end(&rig);
}

TestSuite(trust, .init = setup, .fini = teardown);

/* `expected` is part of the error message, or NULL if the check should pass. */
static void expect(const struct backup_keys *keys, const char *expected)
{
    struct error error = { 0 };
    repository_keys_set(rig.repository, keys);
    cr_assert_eq(trust_check(rig.repository, &error), expected == NULL, "%s", error.message);
    cr_assert(expected == NULL || strstr(error.message, expected), "%s", error.message);
}

Test(trust, a_key_file_needs_a_signer)
{
    expect(&(struct backup_keys){ .identity_count = 1 }, "has no signer");
    expect(&(struct backup_keys){ 0 }, "has no signer");
    expect(&(struct backup_keys){ .signer_count = 1 }, NULL);
}

Test(trust, without_keys_no_timeline_may_be_signed)
{
    uint8_t *bytes;
    size_t size;
    archive_rig_log(&rig, 1, 1);
    expect(NULL, NULL);
    struct timeline_record timeline = { .id = rig.timeline };
    timeline_name(&timeline, 0, 1);
    cr_assert(timeline_pack(&(struct backup_keys){ .can_sign = true }, &timeline, &bytes, &size));
    cr_assert_eq(repository_put(rig.repository, path_timeline_object(&timeline.id).text,
                                REPOSITORY_IF_ABSENT, slice_of(bytes, size)),
                 REPOSITORY_OK);
    free(bytes);
    expect(NULL, "the backup is signed");
}
