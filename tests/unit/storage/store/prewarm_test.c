#include "storage/store/prewarm.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "storage/disk/layout.h"
#include "storage/tree/page_size.h"
#include "tests/support/store_rig.h"

enum { BLOCK_BYTES = 64 << 10, BLOCKS = 400 };

static struct store_rig rig;
static int file;
static bool has_data[BLOCKS];
static int requests[BLOCKS];

int posix_fadvise(int fd, off_t offset, off_t size, int advice)
{
    if (file == 0) /* another suite */
        return syscall(SYS_fadvise64, fd, offset, size, advice) == 0 ? 0 : errno;
    cr_assert(advice == POSIX_FADV_WILLNEED && size > 0);
    for (off_t at = offset; at < offset + size; at += BLOCK_BYTES)
        requests[at / BLOCK_BYTES]++;
    return 0;
}

static void setup(void)
{
    char name[2 * STORE_RIG_PATH_BYTES];
    store_rig_init_in(&rig, "/var/tmp");
    cr_assert_eq(mkdir(rig.path, 0700), 0);
    snprintf(name, sizeof name, "%s/" LAYOUT_STORE_FILE, rig.path);
    file = open(name, O_CREAT | O_WRONLY, 0600);
    cr_assert_geq(file, 0);
}

static void teardown(void)
{
    close(file);
    store_rig_done(&rig);
}

TestSuite(store_prewarm, .init = setup, .fini = teardown);

static void fill(int first, int count)
{
    static const uint8_t block[BLOCK_BYTES] = { 1 };
    for (int i = first; i < first + count; i++) {
        cr_assert_eq(pwrite(file, block, sizeof block, i * BLOCK_BYTES), BLOCK_BYTES);
        has_data[i] = true;
    }
}

Test(store_prewarm, requests_all_data_once_and_no_holes)
{
    fill(0, 3);
    fill(64, 71);
    fill(256, 1);
    cr_assert_eq(ftruncate(file, BLOCKS * BLOCK_BYTES), 0);
    if (lseek(file, 0, SEEK_HOLE) != 3 * BLOCK_BYTES)
        cr_skip_test("this file system does not report such holes");
    struct store_prewarm pass = { 0 };
    while (!pass.is_complete) {
        uint64_t before = pass.bytes;
        cr_assert_eq(store_prewarm_step(&pass, rig.path), 0);
        cr_assert_leq(pass.bytes - before, 4 << 20);
    }
    for (int i = 0; i < BLOCKS; i++)
        cr_assert_eq(requests[i], has_data[i], "block %d", i);
}

Test(store_prewarm, requests_exactly_the_pages_in_use)
{
    enum { BLOCK_PAGES = BLOCK_BYTES / STORE_PAGE_BYTES, MAPPED_BLOCKS = 40 };
    constexpr uint64_t FREE_BLOCKS = 0xffa5fff003;
    uint8_t bits[MAPPED_BLOCKS * BLOCK_PAGES / 8];
    for (size_t i = 0; i < sizeof bits; i++)
        bits[i] = FREE_BLOCKS >> (8 * i / BLOCK_PAGES) & 1 ? 0xff : 0;
    struct store_prewarm pass = { .free = { bits, 8 * sizeof bits } };
    fill(0, 50);
    while (!pass.is_complete)
        cr_assert_eq(store_prewarm_step(&pass, rig.path), 0);
    for (int i = 0; i < 50; i++)
        cr_assert_eq(requests[i], !(FREE_BLOCKS >> i & 1), "block %d", i);
}

Test(store_prewarm, does_not_follow_a_growing_file)
{
    struct store_prewarm pass = { 0 };
    fill(0, 70);
    cr_assert_eq(store_prewarm_step(&pass, rig.path), 0);
    fill(70, 10);
    cr_assert_eq(store_prewarm_step(&pass, rig.path), 0);
    cr_assert(pass.is_complete);
    cr_assert_eq(pass.bytes, 70 * BLOCK_BYTES);
}

Test(store_prewarm, reports_a_missing_file)
{
    cr_assert_eq(store_prewarm_step(&(struct store_prewarm){ 0 }, "/nonexistent"), -ENOENT);
}
