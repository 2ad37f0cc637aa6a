#include "storage/disk/role.h"

#include <criterion/criterion.h>

#include "storage/disk/whole_file.h"
#include "tests/support/fake_io.h"

static struct fake_io *fake;

static void setup(void)
{
    fake = fake_io_new(1);
}

static void teardown(void)
{
    fake_io_free(fake);
}

TestSuite(role, .init = setup, .fini = teardown);

static const struct {
    const char *text;
    struct role role;
} rows[] = {
    { "", { .kind = ROLE_MEMBER } },
    { "follows\n", { .kind = ROLE_STANDBY } },
    { "founds +1000000 k 0 0\n",
      { .kind = ROLE_INITIAL_MEMBER, .first_term = 1000000, .bumps = true } },
    { "founds =2000000 d 3 2f a1 b2\n",
      { .kind = ROLE_INITIAL_MEMBER,
        .first_term = 2000000,
        .discards = true,
        .point = { { 3, 47 }, 2, { 0xa1, 0xb2 } } } },
    { "joins 4f2a\n", { .kind = ROLE_JOINER, .member_id = 0x4f2a } },
};

Test(role, is_saved_as_a_line_of_text)
{
    struct io *io = fake_io_io(fake);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char text[64] = "";
        cr_assert_eq(role_save_at(io, fake_io_root(fake), &rows[i].role), 0);
        cr_assert_geq(whole_file_load(io, fake_io_root(fake), "role", text, sizeof text - 1), 0);
        cr_assert_str_eq(text, rows[i].text);
        struct role role = role_load_at(io, fake_io_root(fake));
        cr_assert_eq(role.kind, rows[i].role.kind);
        cr_assert_eq(role.discards, rows[i].role.discards);
        cr_assert_eq(role.point.pos.term, rows[i].role.point.pos.term);
        cr_assert_eq(role.point.pos.index, rows[i].role.point.pos.index);
        cr_assert_eq(role.point.hash_count, rows[i].role.point.hash_count);
        cr_assert_arr_eq(role.point.hashes, rows[i].role.point.hashes, sizeof role.point.hashes);
        cr_assert_eq(role.first_term, rows[i].role.first_term);
        cr_assert_eq(role.bumps, rows[i].role.bumps);
        cr_assert_eq(role.member_id, rows[i].role.member_id);
    }
}

Test(role, defaults_to_member)
{
    struct io *io = fake_io_io(fake);
    cr_assert_eq(role_load_at(io, fake_io_root(fake)).kind, ROLE_MEMBER);
    cr_assert_eq(whole_file_replace(io, fake_io_root(fake), "role", "new", slice_of_text("dances")),
                 0);
    cr_assert_eq(role_load_at(io, fake_io_root(fake)).kind, ROLE_MEMBER);
}
