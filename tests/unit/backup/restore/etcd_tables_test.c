/* Uses snapshots from etcd 3.4.23 and 3.7.1 that contain a user, a role and a lease. See
 * tests/fixtures/README.md. */
#include "backup/restore/etcd_tables.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "proto/pb_arena.h"
#include "state/keyspace/auth.h"
#include "state/keyspace/key_range.h"
#include "tests/support/fake_io.h"

enum { FIXTURE_BYTES_MAX = 1 << 20 };

static void fixture_load(struct io *io, int fd, const char *path)
{
    static uint8_t bytes[FIXTURE_BYTES_MAX];
    FILE *file = fopen(path, "rb");
    cr_assert_not_null(file, "%s: run the tests from the project root", path);
    size_t size = fread(bytes, 1, sizeof bytes, file);
    fclose(file);
    cr_assert_eq(io->ops->file_write_now(io, fd, slice_of(bytes, size), 0), 0);
}

static const ProtobufCMessage *row_of(struct memtable *rows, uint8_t table, const char *name,
                                      const ProtobufCMessageDescriptor *type, struct arena *arena)
{
    uint8_t key[32] = { table };
    memcpy(key + 1, name, strlen(name));
    const struct memtable_node *node =
        memtable_get(rows, slice_of(key, 1 + strlen(name)), INT64_MAX);
    cr_assert_not_null(node, "%s", name);
    const ProtobufCMessage *message = pb_arena_unpack(arena, type, memtable_record(node).value);
    cr_assert_not_null(message, "%s", name);
    return message;
}

static void expect_users(struct memtable *rows)
{
    struct arena arena;
    arena_init(&arena, 1 << 20);
    const Authpb__User *user = (const Authpb__User *)row_of(rows, KEYSPACE_TABLE_USERS, "alice",
                                                            &authpb__user__descriptor, &arena);
    cr_assert(slice_equal(slice_of_pb(user->name), slice_of_text("alice")));
    cr_assert_eq(user->password.len, 60);
    const Authpb__Role *role = (const Authpb__Role *)row_of(rows, KEYSPACE_TABLE_ROLES, "reader",
                                                            &authpb__role__descriptor, &arena);
    cr_assert(slice_equal(slice_of_pb(role->name), slice_of_text("reader")));
    arena_done(&arena);
}

Test(etcd_tables, users_and_roles_are_imported)
{
    static const char *const paths[] = { "tests/fixtures/etcd-3.4.db",
                                         "tests/fixtures/etcd-3.7.db" };
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        struct fake_io *fake = fake_io_new(1);
        struct io *io = fake_io_io(fake);
        int dir_fd = fake_io_root(fake);
        int fd = io->ops->file_open(io, dir_fd, "db", IO_OPEN_CREATE);
        fixture_load(io, fd, paths[i]);
        struct etcd_file file;
        struct memtable *rows;
        cr_assert_eq(etcd_file_open(&file, io, fd), BOLT_OK);
        cr_assert_eq(etcd_tables_read(&file, &rows), BOLT_OK, "%s", file.bolt.error.message);
        expect_users(rows);
        memtable_unref(rows);
        io->ops->file_close(io, fd);
        io->ops->file_close(io, dir_fd);
        fake_io_free(fake);
    }
}
