#include <criterion/criterion.h>
#include <errno.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>

#include "server/audit/audit.h"
#include "tests/support/fake_io.h"

static struct fake_io *io;
static struct audit *audit;
static struct audit_options options;

static void open_audit(void)
{
    struct error error;
    cr_assert(audit_open(&audit, &options, &error), "%s", error.message);
}

static void close_audit(void)
{
    struct component c = { .ops = &audit_component, .self = audit };
    if (!component_close(&c))
        fake_io_run(io);
    cr_assert(component_close(&c));
}

static void setup(void)
{
    io = fake_io_new(1);
    options = (struct audit_options){
        .file = { .io = fake_io_io(io),
                  .output = "audit.log",
                  .rotate_bytes = 1 << 30,
                  .rotate_after_ms = 1 << 30,
                  .keep_count = 2 },
        .member_id = 7,
    };
    open_audit();
}

static void done(void)
{
    close_audit();
    fake_io_free(io);
}

TestSuite(audit, .init = setup, .fini = done, .timeout = 600);

static void add(size_t count)
{
    const struct audit_call call = { .from = "", .method = "/a" };
    for (size_t i = 0; i < count; i++)
        audit_add(audit, &call);
    audit_component.turn_end(audit);
    fake_io_run(io);
}

static bool admits(void)
{
    size_t reserved_bytes = 0;
    bool is_admitted = audit_admits(audit, &(struct audit_call){ .from = "", .method = "/a" },
                                    SIZE_MAX, &reserved_bytes);
    audit_release(audit, reserved_bytes);
    return is_admitted;
}

static uint64_t reported_losses;

/* Verifies that every line continues *chain and that the last one is complete. Adds the losses that
 * the lines report to reported_losses. Returns the number of lines. */
static size_t check_file(const char *path, struct audit_chain *chain)
{
    int64_t size = fake_disk_path_size(fake_io_disk(io), path);
    cr_assert_gt(size, 0, "%s", path);
    char *text = malloc((size_t)size);
    fake_disk_peek(fake_io_disk(io), path, 0, text, (size_t)size);
    size_t count = 0;
    for (const char *at = text; at < text + size; count++) {
        const char *end = memchr(at, '\n', (size_t)(text + size - at));
        uint64_t number;
        cr_assert_not_null(end);
        const char *loss = memmem(at, (size_t)(end - at), "\"lines\":", 8);
        reported_losses += loss ? strtoull(loss + 8, NULL, 10) : 0;
        cr_assert_eq(audit_chain_check(chain, slice_of(at, (size_t)(end - at)), &number),
                     AUDIT_LINE_GOOD, "%s: %.*s", path, (int)(end - at), at);
        at = end + 1;
    }
    free(text);
    return count;
}

/* Returns the chain state that the file's first line claims to continue. */
static struct audit_chain chain_before(const char *path)
{
    struct audit_chain chain;
    char line[300];
    int64_t size = fake_disk_path_size(fake_io_disk(io), path);
    size_t part = size < (int64_t)sizeof line ? (size_t)size : sizeof line;
    fake_disk_peek(fake_io_disk(io), path, 0, line, part);
    const char *end = memchr(line, '\n', part);
    cr_assert_not_null(end);
    cr_assert(audit_chain_is_begin(slice_of(line, (size_t)(end - line)), &chain));
    return chain;
}

Test(audit, the_chain_continues_after_a_restart)
{
    struct audit_chain chain;
    add(2);
    close_audit();
    open_audit();
    add(1);
    audit_chain_begin(&chain);
    cr_assert_eq(check_file("audit.log", &chain), 5); /* includes one "begin" line per process */
}

Test(audit, an_incomplete_line_does_not_break_the_chain)
{
    struct audit_chain chain;
    add(2);
    close_audit();
    int64_t size = fake_disk_path_size(fake_io_disk(io), "audit.log");
    int fd = fake_disk_open(fake_io_disk(io), fake_io_root(io), "audit.log", false, false);
    cr_assert_eq(
        fake_disk_write(fake_io_disk(io), fd, slice_of_text("{\"n\":4,"), (uint64_t)size, true), 0);
    fake_disk_close(fake_io_disk(io), fd);
    open_audit();
    add(1);
    uint8_t end[7];
    fake_disk_peek(fake_io_disk(io), "audit.log.1", (uint64_t)size, end, sizeof end);
    cr_assert_arr_eq(end, "{\"n\":4,", sizeof end);
    chain = chain_before("audit.log");
    cr_assert_eq(chain.next, 4);
    cr_assert_eq(check_file("audit.log", &chain), 2);
}

Test(audit, full_files_are_rotated_and_the_oldest_is_deleted)
{
    struct audit_chain chain;
    options.file.rotate_bytes = 1;
    close_audit();
    open_audit();
    for (int i = 0; i < 4; i++)
        add(1);
    cr_assert_eq(fake_disk_path_size(fake_io_disk(io), "audit.log.3"), -1);
    /* Four files were rotated, each with a "begin" and one record. Two of them are kept. */
    chain = chain_before("audit.log.2");
    cr_assert_eq(chain.next, 3);
    cr_assert_eq(check_file("audit.log.2", &chain), 2);
    cr_assert_eq(check_file("audit.log.1", &chain), 2);
    cr_assert_eq(check_file("audit.log", &chain), 2);
}

Test(audit, a_file_is_rotated_by_age)
{
    add(1);
    fake_io_advance(io, options.file.rotate_after_ms);
    add(1);
    cr_assert_gt(fake_disk_path_size(fake_io_disk(io), "audit.log.1"), 0);
}

/* Otherwise every write would retry the rotation and log a warning. */
Test(audit, a_failed_rotation_backs_off)
{
    options.file.rotate_bytes = 1;
    close_audit();
    open_audit();
    add(1);
    fake_io_fail(io, FAKE_IO_DIR_OP, 1, EACCES);
    add(1);
    add(1);
    cr_assert_eq(fake_disk_path_size(fake_io_disk(io), "audit.log.1"), -1);
    fake_io_advance(io, AUDIT_ROTATE_RETRY_MS + 1);
    add(1);
    cr_assert_gt(fake_disk_path_size(fake_io_disk(io), "audit.log.1"), 0);
}

/* One line is added between consecutive attempts. */
Test(audit, a_long_outage_uses_little_memory)
{
    enum { ATTEMPTS = 200 };
    add(1);
    size_t before = mallinfo2().uordblks;
    fake_io_fail(io, FAKE_IO_WRITE, 1, ENOSPC);
    for (int i = 0; i < ATTEMPTS; i++) {
        add(1);
        fake_io_fail(io, FAKE_IO_WRITE, 1, ENOSPC);
        fake_io_advance(io, AUDIT_RETRY_MS);
        fake_io_run(io);
    }
    cr_assert(audit_counters(audit)->is_failing);
    cr_assert_lt(mallinfo2().uordblks, before + (1 << 20));
}

Test(audit, a_failed_write_is_retried)
{
    struct audit_chain chain;
    add(1);
    fake_io_fail(io, FAKE_IO_WRITE, 1, ENOSPC);
    add(1);
    cr_assert(audit_counters(audit)->is_failing);
    cr_assert(admits(), "by default, calls are still admitted");
    add(1); /* only the timer retries */
    cr_assert(audit_counters(audit)->is_failing);
    fake_io_advance(io, AUDIT_RETRY_MS);
    fake_io_run(io);
    cr_assert_not(audit_counters(audit)->is_failing);
    audit_chain_begin(&chain);
    cr_assert_eq(check_file("audit.log", &chain), 4);
    cr_assert_eq(audit_counters(audit)->lost, 0);
}

Test(audit, refuses_writes_while_the_log_is_unwritable)
{
    options.refuses_writes = true;
    close_audit();
    open_audit();
    fake_io_fail(io, FAKE_IO_WRITE, 1, ENOSPC);
    add(1);
    cr_assert_not(admits());
    cr_assert_eq(audit_counters(audit)->refused, 1);
    fake_io_advance(io, AUDIT_RETRY_MS);
    fake_io_run(io);
    cr_assert(admits());
}

Test(audit, lost_lines_are_counted_and_reported)
{
    struct audit_chain chain;
    add(1);
    fake_io_fail(io, FAKE_IO_WRITE, 1, ENOSPC);
    add(1);
    while (audit_counters(audit)->lost < 3)
        add(1000);
    fake_io_advance(io, AUDIT_RETRY_MS);
    fake_io_run(io);
    add(1);
    audit_chain_begin(&chain);
    size_t lines = check_file("audit.log", &chain);
    cr_assert_eq(lines, audit_counters(audit)->lines + 1); /* "begin" is not counted */
    cr_assert_eq(reported_losses, audit_counters(audit)->lost);
}

static void add_limited(enum audit_limit limit, size_t count)
{
    for (size_t i = 0; i < count; i++)
        audit_add(audit, &(struct audit_call){ .from = "", .method = "/a", .limit = limit });
    add(0);
}

Test(audit, a_flood_of_refusals_is_suppressed_and_hides_nothing_else)
{
    enum { FLOOD = 100000 };
    struct audit_chain chain;
    add_limited(AUDIT_LIMIT_ANONYMOUS, FLOOD);
    uint64_t suppressed = audit_counters(audit)->suppressed;
    cr_assert_eq(audit_counters(audit)->lines + suppressed, FLOOD);
    cr_assert_lt(fake_disk_path_size(fake_io_disk(io), "audit.log"), 3 * AUDIT_BURST_BYTES);
    add_limited(AUDIT_LIMIT_PASSWORD, 1);
    add_limited(AUDIT_LIMIT_DENIED, 1);
    add(1);
    fake_io_advance(io, AUDIT_SUPPRESSED_MS);
    add_limited(AUDIT_LIMIT_ANONYMOUS, 1);
    cr_assert_eq(audit_counters(audit)->suppressed, suppressed);
    audit_chain_begin(&chain);
    check_file("audit.log", &chain);
    cr_assert_eq(reported_losses, suppressed);
}

Test(audit, a_flood_of_reads_does_not_displace_a_change)
{
    struct audit_call call = { .from = "", .method = "/a" };
    while (audit_counters(audit)->lost == 0)
        audit_add(audit, &call);
    call.is_change = true;
    audit_add(audit, &call);
    cr_assert_eq(audit_counters(audit)->lost, 1);
}

Test(audit, slow_admitted_calls_have_reserved_their_space)
{
    const struct audit_call call = { .from = "", .method = "/a", .is_change = true };
    size_t reserved_bytes = 0;
    size_t admitted = 0;
    options.refuses_writes = true;
    close_audit();
    open_audit();
    while (audit_admits(audit, &call, SIZE_MAX, &reserved_bytes))
        admitted++;
    cr_assert_leq(reserved_bytes, AUDIT_RESERVE_BYTES);
    audit_release(audit, reserved_bytes);
    cr_assert(admits());
    for (size_t i = 0; i < admitted; i++)
        audit_add(audit, &call);
    cr_assert_eq(audit_counters(audit)->lost, 0);
}

Test(audit, slow_a_healthy_log_refuses_a_change_instead_of_losing_its_record)
{
    const struct audit_call call = { .from = "", .method = "/a", .is_change = true };
    size_t reserved_bytes = 0;
    size_t added = 0;
    while (audit_admits(audit, &call, SIZE_MAX, &reserved_bytes)) {
        audit_release(audit, reserved_bytes);
        reserved_bytes = 0;
        audit_add(audit, &call);
        if (audit_counters(audit)->lost > 0 || ++added > AUDIT_RESERVE_BYTES / 32)
            cr_assert_fail("a change was admitted without space for its record");
    }
    cr_assert_eq(audit_counters(audit)->refused, 1);
    add(0);
    cr_assert(admits());
}
