#include <criterion/criterion.h>
#include <errno.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "storage/disk/repair_marker.h"
#include "tests/support/fake_io.h"

static struct fake_io *fake;
static struct io *io;
static int root_fd;

static void setup_seeded(uint64_t seed)
{
    fake = fake_io_new(seed);
    io = fake_io_io(fake);
    root_fd = fake_io_root(fake);
}

static void setup(void)
{
    setup_seeded(1);
}

static void teardown(void)
{
    fake_io_free(fake);
}

TestSuite(repair_marker, .init = setup, .fini = teardown);

static const struct repair_marker lost = { .state = REPAIR_QUARANTINE, .cause = REPAIR_CAUSE_ROW };
static const struct repair_marker catch_up = { .state = REPAIR_CATCH_UP,
                                               .cause = REPAIR_CAUSE_JOURNAL };

/* Format 1. */
static const uint8_t golden[REPAIR_MARKER_BYTES] = {
    0x0a, 0x6f, 0xa7, 0x1e, 0x03, 0x4b, 0x74, 0xe2, 0x48, 0x46, 0x52, 0x45, 0x50, 0x41, 0x49, 0x52,
    0x01, 0x00, 0x00, 0x00, 0x02, 0x00, 0x00, 0x00, 0x04, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
};

static void reboot(void)
{
    fake_io_reboot(fake);
    root_fd = fake_io_root(fake);
}

static struct repair_marker load(void)
{
    struct repair_marker mark;
    cr_assert_eq(repair_marker_load(io, root_fd, &mark), REPAIR_MARKER_OK);
    return mark;
}

Test(repair_marker, golden_bytes)
{
    uint8_t bytes[REPAIR_MARKER_BYTES];
    repair_marker_encode(bytes, &catch_up);
    for (size_t i = 0; i < sizeof golden; i++)
        cr_assert_eq(bytes[i], golden[i], "byte %zu: %02x, not %02x", i, bytes[i], golden[i]);
}

Test(repair_marker, each_state_is_durable)
{
    cr_assert_eq(load().state, REPAIR_NONE);
    cr_assert_eq(repair_marker_save(io, root_fd, &lost), REPAIR_MARKER_OK);
    fake_io_crash(fake, FAKE_CRASH_POWER);
    reboot();
    cr_assert_eq(load().state, REPAIR_QUARANTINE);
    cr_assert_eq(load().cause, REPAIR_CAUSE_ROW);
    cr_assert_eq(repair_marker_save(io, root_fd, &catch_up), REPAIR_MARKER_OK);
    fake_io_crash(fake, FAKE_CRASH_POWER);
    reboot();
    cr_assert_eq(load().state, REPAIR_CATCH_UP);
    cr_assert_eq(load().cause, REPAIR_CAUSE_JOURNAL);
    cr_assert_eq(repair_marker_clear(io, root_fd), REPAIR_MARKER_OK);
    fake_io_crash(fake, FAKE_CRASH_POWER);
    reboot();
    cr_assert_eq(load().state, REPAIR_NONE);
    cr_assert_eq(repair_marker_clear(io, root_fd), REPAIR_MARKER_OK,
                 "clearing a missing mark succeeds");
}

Test(repair_marker, keeps_the_position_of_a_discarded_log)
{
    const struct repair_marker mark = { REPAIR_CATCH_UP, REPAIR_CAUSE_NO_SPACE, { 7, 1000 } };
    cr_assert_eq(repair_marker_save(io, root_fd, &mark), REPAIR_MARKER_OK);
    cr_assert_eq(load().cause, REPAIR_CAUSE_NO_SPACE);
    cr_assert(load().discarded.term == 7 && load().discarded.index == 1000);
    cr_assert_eq(repair_marker_save(io, root_fd, &lost), REPAIR_MARKER_OK);
    cr_assert_eq(load().discarded.index, 0);
}

Test(repair_marker, only_a_node_with_its_whole_log_halts)
{
    struct repair_marker m = repair_marker_on_damage(load(), REPAIR_CAUSE_FAULT);
    cr_assert(repair_marker_may_halt(&m));
    m = repair_marker_on_damage(m, REPAIR_CAUSE_FAULT);
    cr_assert(m.state == REPAIR_DAMAGED && !repair_marker_may_halt(&m), "no crash loop");
    m = repair_marker_on_damage(catch_up, REPAIR_CAUSE_FAULT);
    cr_assert_eq(m.state, REPAIR_QUARANTINE, "its journal does not show what it has acknowledged");
    m = (struct repair_marker){ REPAIR_CATCH_UP, REPAIR_CAUSE_ROW, { 7, 1000 } };
    m = repair_marker_on_damage(m, REPAIR_CAUSE_FAULT);
    cr_assert(m.state == REPAIR_DAMAGED && m.discarded.index == 1000 &&
              !repair_marker_may_halt(&m));
}

static void file_write(const uint8_t *bytes, size_t size)
{
    IGNORE(io->ops->file_remove(io, root_fd, REPAIR_MARKER_NAME), "it may not exist");
    int fd = io->ops->file_open(io, root_fd, REPAIR_MARKER_NAME, IO_OPEN_CREATE);
    cr_assert_geq(fd, 0);
    cr_assert_eq(io->ops->file_write_now(io, fd, slice_of(bytes, size), 0), 0);
    io->ops->file_close(io, fd);
}

/* A damaged mark must never be read as an absent one. */
Test(repair_marker, damaged_mark_means_the_store_is_lost)
{
    uint8_t bytes[REPAIR_MARKER_BYTES + 1] = { 0 };
    memcpy(bytes, golden, sizeof golden);
    for (size_t bit = 0; bit < sizeof golden * 8; bit++) {
        bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
        file_write(bytes, sizeof golden);
        cr_assert_eq(load().state, REPAIR_QUARANTINE, "bit %zu", bit);
        bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    for (size_t size = 0; size < sizeof golden; size++) {
        file_write(bytes, size);
        cr_assert_eq(load().state, REPAIR_QUARANTINE, "%zu bytes", size);
    }
    file_write(bytes, sizeof bytes);
    cr_assert_eq(load().state, REPAIR_QUARANTINE, "too long");
}

Test(repair_marker, reports_a_newer_version)
{
    static const size_t at[] = { 16, 20, 20 };
    static const uint32_t values[] = { 2, 4, 0 };
    for (size_t i = 0; i < 3; i++) {
        uint8_t bytes[REPAIR_MARKER_BYTES];
        memcpy(bytes, golden, sizeof bytes);
        put_le32(bytes + at[i], values[i]);
        put_le64(bytes, checksum(slice_of(bytes + 8, sizeof bytes - 8), 0));
        file_write(bytes, sizeof bytes);
        struct repair_marker mark;
        cr_assert_eq(repair_marker_load(io, root_fd, &mark), REPAIR_MARKER_E_VERSION);
    }
    uint8_t bytes[REPAIR_MARKER_BYTES];
    memcpy(bytes, golden, sizeof bytes);
    put_le32(bytes + 24, 77);
    put_le64(bytes, checksum(slice_of(bytes + 8, sizeof bytes - 8), 0));
    file_write(bytes, sizeof bytes);
    cr_assert_eq(load().state, REPAIR_CATCH_UP, "an unknown cause is not an error");
    cr_assert_eq(load().cause, REPAIR_CAUSE_UNKNOWN);
}

/* A crash during a save leaves the old or the new state, never no mark. */
Test(repair_marker, save_is_atomic_across_crashes)
{
    for (uint64_t nth = 1; nth <= 60; nth++) {
        teardown();
        setup_seeded(nth); /* vary what the power cut loses */
        cr_assert_eq(repair_marker_save(io, root_fd, &lost), REPAIR_MARKER_OK);
        fake_io_crash_at(fake, 1 + nth / 4, nth % 2 ? FAKE_CRASH_POWER : FAKE_CRASH_PROCESS);
        enum repair_marker_err err = repair_marker_save(io, root_fd, &catch_up);
        bool died = fake_io_is_dead(fake);
        cr_assert_eq(err == REPAIR_MARKER_OK, !died);
        if (!died)
            fake_io_crash(fake, FAKE_CRASH_POWER);
        reboot();
        struct repair_marker mark = load();
        cr_assert(mark.state == REPAIR_CATCH_UP || (died && mark.state == REPAIR_QUARANTINE));
        fake_io_crash(fake, FAKE_CRASH_POWER);
        reboot();
        cr_assert_eq(load().state, mark.state, "a loaded state must be durable");
    }
}

Test(repair_marker, reports_io_errors)
{
    static const enum fake_io_kind kinds[] = { FAKE_IO_WRITE, FAKE_IO_SYNC, FAKE_IO_DIR_OP };
    for (size_t k = 0; k < 3; k++) {
        fake_io_fail(fake, kinds[k], 1, ENOSPC);
        cr_assert_eq(repair_marker_save(io, root_fd, &lost), REPAIR_MARKER_E_NOSPACE, "kind %zu",
                     k);
    }
    cr_assert_eq(repair_marker_save(io, root_fd, &lost), REPAIR_MARKER_OK);
    fake_io_fail(fake, FAKE_IO_READ, 1, EIO);
    struct repair_marker mark;
    cr_assert_eq(repair_marker_load(io, root_fd, &mark), REPAIR_MARKER_E_IO);
    fake_io_fail(fake, FAKE_IO_DIR_OP, 1, EIO);
    cr_assert_eq(repair_marker_clear(io, root_fd), REPAIR_MARKER_E_IO);
    for (int err = 0; err <= REPAIR_MARKER_E_VERSION; err++)
        cr_assert_str_neq(repair_marker_strerror((enum repair_marker_err)err), "unknown error");
    for (int cause = 1; cause <= REPAIR_CAUSE_UNVERIFIED; cause++)
        cr_assert_str_neq(repair_cause_text((enum repair_cause)cause), "unknown");
}
