/* Pins the bytes of summaries and blocks. A change here is a new format of the store. */
#include <criterion/criterion.h>

#include "storage/tree/key_index_write.h"
#include "storage/tree/rev_write.h"
#include "tests/support/tree_env.h"

static struct tree_env env;
static MDB_cursor *rows;

static void setup(void)
{
    tree_env_init(&env);
}

static void teardown(void)
{
    tree_env_done(&env);
}

TestSuite(block_format, .init = setup, .fini = teardown);

#define BYTES(literal) slice_of(literal, sizeof(literal) - 1)

/* The bytes after `want` must be zeros. */
static void bytes_expect(struct slice got, struct slice want, int line)
{
    cr_assert_geq(got.size, want.size, "line %d", line);
    for (size_t i = 0; i < got.size; i++)
        cr_expect_eq(got.data[i], i < want.size ? want.data[i] : 0, "line %d: byte %zu is %02x",
                     line, i, got.data[i]);
}

/* Returns the next row, which must have this key and size. */
static struct slice row_next(struct slice key, size_t size)
{
    MDB_val k;
    MDB_val v;
    cr_assert_eq(mdb_cursor_get(rows, &k, &v, MDB_NEXT), 0);
    cr_assert(slice_equal(slice_of(k.mv_data, k.mv_size), key));
    cr_assert_eq(v.mv_size, size, "%zu", v.mv_size);
    return slice_of(v.mv_data, v.mv_size);
}

#define ROW_EXPECT(key, row) \
    bytes_expect(row_next(BYTES(key), sizeof(row) - 1), BYTES(row), __LINE__)
#define BLOCK_EXPECT(key, size, row) bytes_expect(row_next(BYTES(key), size), BYTES(row), __LINE__)

#define END_SUMMARY "\xff\0\0\0\0\0\0\0\0\0"
#define END_BLOCK   "\xff\0\0\0\0\0\0\0\0\1"

static void end_expect(void)
{
    MDB_val key;
    cr_assert_eq(mdb_cursor_get(rows, &key, nullptr, MDB_NEXT), MDB_NOTFOUND);
}

/* clang-format off */

Test(block_format, empty_tree)
{
    MDB_dbi dbi;
    cr_assert_eq(rev_tree_open(env.txn, MDB_CREATE, &dbi), STORE_OK);
    cr_assert_eq(mdb_cursor_open(env.txn, dbi, &rows), 0);
    ROW_EXPECT("\0", "\x2c\xf9\x77\xc6" "\0\0\0\0\0\0\0\0");
    ROW_EXPECT(END_SUMMARY,
               "\x48\xaa\xe7\x51" "\0\0\0\0\0\0\0\0"  /* check, ID */
               "\0\0\0\0" "\0\0\0\0" "\0\0\0\0"       /* block size, live and dead bytes */
               "\0\0");                               /* size of `after` */
    end_expect();
}

/* The second record is dead, and the third continues in the next block. */
Test(block_format, record_blocks)
{
    enum { BLOCK_BYTES = 64 };
    static const struct kv_revision mods[] = { { 0x105, 0 }, { 0x105, 2 }, { 0x107, 1 } };
    struct rev_writer *w;
    MDB_dbi dbi;
    size_t size;
    cr_assert_eq(rev_tree_open(env.txn, MDB_CREATE, &dbi), STORE_OK);
    cr_assert_eq(rev_writer_open(env.txn, dbi, BLOCK_BYTES, &w), STORE_OK);
    for (size_t i = 0; i < 3; i++) {
        const struct kv_record record = { .key = slice_of(&"abc"[i], 1),
                                          .mod = mods[i],
                                          .create_revision = mods[i].main,
                                          .version = 1,
                                          .checksum = 0x2122232425262728 };
        cr_assert_eq(rev_writer_put(w, &record, &size), STORE_OK);
    }
    cr_assert_eq(rev_writer_finish(w), STORE_OK);
    rev_writer_close(w);
    cr_assert_eq(rev_tree_remove(env.txn, dbi, &mods[1], 1, &size, &(size_t){}), STORE_OK);

    cr_assert_eq(mdb_cursor_open(env.txn, dbi, &rows), 0);
    ROW_EXPECT("\0", "\x99\x78\xeb\x61" "\x36\0\0\0\0\0\0\0");
    ROW_EXPECT("\0" "\0\0\0\0\0\0\1\7" "\0\0\0\1" "\0\0\0\5" "\0",
               "\x2e\x9f\xe9\x92" "\x16\x6e\x90\x71\x31\x49\x2e\x21" /* check, ID */
               "\x40\0\0\0" "\x25\0\0\0" "\x17\0\0\0" /* block size, live and dead bytes */
               "\0\0"                                 /* size of `after` */
               "\3\0\0\0" "\5\1\0\0\0\0\0\0"          /* count, base */
               "\x09\0\0\0\0\0\0\0"                   /* last code */
               "\0\0\0\0" "\x0f\0\0\0"                /* first offset, unfinished record's size */
               "\2" "\5");                            /* sub bits, live bits */
    BLOCK_EXPECT("\0" "\0\0\0\0\0\0\1\7" "\0\0\0\1" "\0\0\0\5" "\1", BLOCK_BYTES,
                 "\x0f\0\0\0\0\0\0\0"                 /* code 0, end 15 */
                 "\x1e\0\x08\0\0\0\0\0"               /* code 2, end 30 */
                 "\x24\0\x24\0\0\0\0\0"               /* code 9, end 36 */
                 "\x12\xc7\x35\xb4"
                 "\2\0\1\0\0\1" "\x28\x27\x26\x25\x24\x23\x22\x21" "a"
                 "\2\0\1\0\0\1" "\x28\x27\x26\x25\x24\x23\x22\x21" "b"
                 "\2\0\1\0\0\1");
    ROW_EXPECT(END_SUMMARY,
               "\x52\x9f\xbd\x97" "\xf4\x35\x58\x63\xbb\x21\x33\x46"
               "\x40\0\0\0" "\x11\0\0\0" "\0\0\0\0"
               "\x12\0" "\0" "\0\0\0\0\0\0\1\7" "\0\0\0\1" "\0\0\0\5" "\0" /* after */
               "\1\0\0\0" "\7\1\0\0\0\0\0\0"
               "\1\0\0\0\0\0\0\0"
               "\6\0\0\0" "\0\0\0\0"
               "\1" "\1");
    BLOCK_EXPECT(END_BLOCK, BLOCK_BYTES,
                 "\x09\0\x04\0\0\0\0\0"
                 "\xa0\x38\x0f\x16"
                 "\x28\x27\x26\x25\x24\x23\x22\x21" "c");
    end_expect();
}

/* The last row is dead. */
Test(block_format, key_block)
{
    enum { BLOCK_BYTES = 2032, PAGE_BYTES = 576, FENCES_BYTES = BLOCK_BYTES - PAGE_BYTES };
    const struct kv_record sorted[] = {
        { .key = BYTES("kept"), .mod = { 6, 0 }, .create_revision = 6, .version = 1,
          .checksum = 0x2122232425262728 },
        { .key = BYTES("key"), .mod = { 300, 7 }, .create_revision = 5, .version = 2,
          .value_bytes = 9, .checksum = 0x2122232425262728 },
        { .key = BYTES("key"), .mod = { 5, 0 }, .create_revision = 5, .version = 1,
          .value_bytes = 9, .checksum = 0x2122232425262728 },
    };
    struct key_index index;
    struct key_index_pruner pruner;
    cr_assert_eq(key_index_open(env.txn, MDB_CREATE, &index), STORE_OK);
    cr_assert_eq(key_index_rewrite(env.txn, index, BLOCK_BYTES, BYTES(""), 1, sorted, 3), STORE_OK);
    cr_assert_eq(key_index_pruner_begin(&pruner, env.txn, index), STORE_OK);
    cr_assert_eq(key_index_pruner_end(&pruner, key_index_prune(&pruner, BYTES("key"), 5)), STORE_OK);

    cr_assert_eq(mdb_cursor_open(env.txn, index.blocks, &rows), 0);
    ROW_EXPECT("\0", "\x4a\x9b\x92\xfd" "\x2b\0\0\0\0\0\0\0");
    ROW_EXPECT(END_SUMMARY,
               "\x7f\xf8\x99\x14" "\xf4\x35\x58\x63\xbb\x21\x33\x46" /* check, ID */
               "\xf0\7\0\0" "\x2b\0\0\0" "\x12\0\0\0" /* block size, live and dead bytes */
               "\0\0"                                 /* size of `after` */
               "\x40\2"                               /* page size */
               "\3\0" "\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0"); /* live bits */
    struct slice block = row_next(BYTES(END_BLOCK), BLOCK_BYTES);
    bytes_expect(slice_of(block.data, FENCES_BYTES),
                 BYTES("\x0e\0" "\6\0\0\0\0\0\0\0" "kept"), __LINE__);
    bytes_expect(slice_of(block.data + FENCES_BYTES, PAGE_BYTES),
                 BYTES("\x59\0" "\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0" /* ends of groups */
                       /* shared and other key bytes, key, revision, header size, header */
                       "\0\4" "kept" "\6" "\x0e" "\2\0\0\0\0\1" "\x28\x27\x26\x25\x24\x23\x22\x21"
                       "\2\1" "y" "\xac\2" "\x0f" "\2\0\7\x09\xa7\2\2" "\x28\x27\x26\x25\x24\x23\x22\x21"
                       "\3\0" "\5" "\x0e" "\2\0\0\x09\0\1" "\x28\x27\x26\x25\x24\x23\x22\x21"
                       "\x63\xd7\x1d\x8f"),
                 __LINE__);
    end_expect();
}

/* clang-format on */
