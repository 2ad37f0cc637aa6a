#include "state/lifecycle/record.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "state/lifecycle/run.h"
#include "storage/disk/whole_file.h"
#include "tests/support/fake_io.h"

enum { COPY_BYTES = 4096, AT_FORMAT = 16, AT_SIZE = 20, AT_PAYLOAD = 24 };

static struct fake_io *fake;
static struct io *io;
static struct node_record got;

static const struct node_record full = {
    .state = STATE_PROMOTED,
    .origin = ORIGIN_STANDBY,
    .staging = STAGING_BUILT,
    .cluster_id = 1,
    .member_id = 2,
    .incarnation = { 3 },
    .generation = 23,
    .keys_id = 4,
    .location = 5,
    .assigned = { 6, 7, 8 },
    .promotion = { 9, true, true, { { 10, 11 }, 2, { 12, 13 } } },
    .former = { true, 14, 2, { "http://a", "http://b" } },
    .min_point = { { 15, 16, 17, 18 }, { 19, 20 } },
    .caught_up = CAUGHT_UP_AS_STANDBY,
    .disputes = { 1, { 21 }, { 22 } },
    .split_brain = { 2, { { 24, 25, 26 }, { 24, 25, 27 } } },
    .requires_signatures = true,
    .has_used_force = true,
    .has_seen_twin = true,
    .has_yielded = true,
    .is_archived = true,
    .bootstrap_bytes = 4,
    .bootstrap = "form",
    .initial_members_bytes = 3,
    .initial_members = "all",
};

static void setup(void)
{
    fake = fake_io_new(1);
    io = fake_io_io(fake);
}

static void teardown(void)
{
    fake_io_free(fake);
}

TestSuite(node_record, .init = setup, .fini = teardown);

static int save(const struct node_record *r)
{
    return record_save_in(io, AT_FDCWD, ".", r);
}

static int load(void)
{
    return record_load_in(io, AT_FDCWD, ".", &got);
}

static void file_write(const char *name, struct slice bytes)
{
    ASSERT(whole_file_replace(io, fake_io_root(fake), name, "temp", bytes) == 0);
}

/* Returns the size of the first copy, without its padding. */
static size_t first_copy(uint8_t bytes[COPY_BYTES])
{
    fake_disk_peek(fake_io_disk(fake), "identity", 0, bytes, COPY_BYTES);
    return AT_PAYLOAD + get_le32(bytes + AT_SIZE);
}

Test(node_record, golden_checksum_and_round_trip)
{
    uint8_t bytes[COPY_BYTES];
    cr_assert_eq(load(), -ENOENT);
    cr_assert_eq(save(&full), 0);
    first_copy(bytes);
    cr_assert_eq(get_le64(bytes), 0x50a3b49fc632cb25, "the format has changed: %lx",
                 get_le64(bytes));
    cr_assert_eq(load(), 0);
    cr_assert_arr_eq(&got, &full, sizeof full);
}

Test(node_record, slow_a_flipped_bit_in_one_copy_is_survived_and_in_both_detected)
{
    uint8_t bytes[COPY_BYTES];
    cr_assert_eq(save(&full), 0);
    for (size_t bit = 0, size = first_copy(bytes); bit < 8 * size; bit++) {
        for (size_t step = 0; step < 4; step++) { /* damaged: the first, both, the second, none */
            fake_disk_flip(fake_io_disk(fake), "identity", step % 2 * COPY_BYTES + bit / 8,
                           (uint8_t)(1u << bit % 8));
            int err = load();
            bool is_intact = err == 0 && got.state == full.state && got.needs_rewrite == (step < 3);
            if (step == 1 ? err != -EBADMSG : !is_intact)
                cr_assert_fail("bit %zu, step %zu: %d", bit, step, err);
        }
    }
}

Test(node_record, a_truncated_file_or_another_format_is_refused)
{
    uint8_t bytes[COPY_BYTES];
    cr_assert_eq(save(&full), 0);
    size_t size = first_copy(bytes);
    for (size_t cut = 0; cut < size; cut++) {
        file_write("identity", slice_of(bytes, cut));
        cr_assert_eq(load(), -EBADMSG, "%zu bytes", cut);
    }
    for (uint32_t format = 3; format <= 5; format += 2) {
        put_le32(bytes + AT_FORMAT, format);
        put_le64(bytes, checksum(slice_of(bytes + 8, size - 8), 0));
        file_write("identity", slice_of(bytes, size));
        cr_assert_eq(load(), format == 3 ? -EPROTONOSUPPORT : -EPROTO);
    }
}

Test(node_record, a_crash_leaves_the_old_or_the_new_record_and_a_load_makes_that_durable)
{
    static const struct node_record old = { .member_id = 1 };
    for (uint64_t round = 0; round < 200; round++) {
        cr_assert_eq(save(&old), 0);
        fake_io_crash_at(fake, 1 + round % 10,
                         round / 10 % 2 ? FAKE_CRASH_POWER : FAKE_CRASH_PROCESS);
        bool is_saved = save(&full) == 0;
        if (!fake_io_is_dead(fake))
            fake_io_crash(fake, FAKE_CRASH_POWER);
        fake_io_crash_at(fake, 0, FAKE_CRASH_POWER);
        fake_io_reboot(fake);
        cr_assert(load() == 0 && (got.member_id == full.member_id || !is_saved));
        uint64_t id = got.member_id;
        fake_io_crash(fake, FAKE_CRASH_POWER);
        fake_io_reboot(fake);
        cr_assert(load() == 0 && got.member_id == id);
    }
}

Test(node_record, disk_errors_are_reported)
{
    cr_assert_eq(save(&full), 0);
    fake_io_fail(fake, FAKE_IO_WRITE, 1, ENOSPC);
    cr_assert_eq(save(&full), -ENOSPC);
    for (uint64_t nth = 1; nth <= 2; nth++) {
        fake_io_fail(fake, FAKE_IO_SYNC, nth, EIO);
        cr_assert_eq(save(&full), -EIO);
    }
    fake_io_fail(fake, FAKE_IO_READ, 1, EIO);
    cr_assert_eq(load(), -EIO);
}

/* A formed member, as version 0.9.0 wrote it. */
static const uint8_t old_identity[] = {
    0xf0, 0xc8, 0x9b, 0x06, 0x6b, 0x7e, 0xf6, 0x30, 0x48, 0x46, 0x49, 0x44, 0x45, 0x4e,
    0x54, 0x00, 0x02, 0x00, 0x00, 0x00, 0x04, 0x00, 0x00, 0x00, 0x08, 0x07, 0x06, 0x05,
    0x04, 0x03, 0x02, 0x01, 0x28, 0x27, 0x26, 0x25, 0x24, 0x23, 0x22, 0x21, 0x10, 0x11,
    0x12, 0x13, 0x14, 0x15, 0x16, 0x17, 0x18, 0x19, 0x1a, 0x1b, 0x1c, 0x1d, 0x1e, 0x1f,
    0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x66, 0x6f, 0x72, 0x6d,
};

Test(node_record, a_directory_of_version_0_9_is_refused_as_older)
{
    file_write("former-peers", slice_of_text("http://a\n"));
    cr_assert_eq(lifecycle_start(io, ".", &got), -EPROTONOSUPPORT);
    file_write("identity", slice_of(old_identity, sizeof old_identity));
    cr_assert_eq(lifecycle_start(io, ".", &got), -EPROTONOSUPPORT);
    file_write("identity", slice_of(old_identity, sizeof old_identity - 1));
    cr_assert_eq(load(), -EBADMSG);
}
