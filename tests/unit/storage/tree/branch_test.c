/* A damaged page number in a branch puts an intact leaf in the place of another. */
#include <criterion/criterion.h>
#include <unistd.h>

#include "base/bytes.h"
#include "storage/tree/page_size.h"
#include "tests/support/tree_env.h"

enum { ROWS = 60, ROW_BYTES = 400 };

/* Makes the second child of the file's only branch page point to the fourth. */
static void branch_damage(MDB_env *env)
{
    /* LMDB's page layout. A node begins with the low bits of its child. */
    enum { AT_FLAGS = 10, BRANCH = 1, AT_NODES = 16 };
    uint16_t page[STORE_PAGE_BYTES / 2];
    int fd;
    off_t offset = STORE_PAGE_BYTES;
    cr_assert_eq(mdb_env_get_fd(env, &fd), MDB_SUCCESS);
    do {
        offset += STORE_PAGE_BYTES;
        cr_assert_eq(pread(fd, page, sizeof page, offset), (ssize_t)sizeof page);
    } while (page[AT_FLAGS / 2] != BRANCH);
    const uint16_t *nodes = page + AT_NODES / 2;
    page[nodes[1] / 2] = page[nodes[3] / 2];
    cr_assert_eq(pwrite(fd, page, sizeof page, offset), (ssize_t)sizeof page);
}

Test(branch, a_seek_does_not_skip_the_rows_of_a_lost_leaf)
{
    static uint8_t bytes[ROW_BYTES];
    struct tree_env env;
    MDB_dbi dbi;
    MDB_cursor *cursor;
    uint8_t number[4];
    size_t failures = 0;
    tree_env_init(&env);
    cr_assert_eq(mdb_dbi_open(env.txn, "rows", MDB_CREATE, &dbi), MDB_SUCCESS);
    for (uint32_t i = 0; i < ROWS; i++) {
        put_be32(number, i);
        cr_assert_eq(mdb_put(env.txn, dbi, &(MDB_val){ sizeof number, number },
                             &(MDB_val){ sizeof bytes, bytes }, MDB_APPEND),
                     MDB_SUCCESS);
    }
    tree_env_commit(&env);
    branch_damage(env.env);
    for (uint32_t i = 0; i < ROWS; i++) {
        MDB_val key = { sizeof number, number };
        MDB_val row;
        bool found;
        put_be32(number, i);
        cr_assert_eq(mdb_cursor_open(env.txn, dbi, &cursor), MDB_SUCCESS);
        enum store_err err = store_row_seek(cursor, nullptr, &key, &row, &found);
        mdb_cursor_close(cursor);
        failures += err == STORE_E_CORRUPT;
        cr_assert(err == STORE_E_CORRUPT ||
                  (err == STORE_OK && found && get_be32(key.mv_data) == i));
    }
    cr_assert(failures > 0 && failures < ROWS / 2);
    tree_env_done(&env);
}
