/* Flips one bit at a time in each kind of page, and then compares reads, a snapshot and a flush
 * with a model, in a child process. A flip in a key or value must yield the right answer or an
 * error. A flip in LMDB's own structure can hide rows, which the scrub must then detect.
 * docs/internals/storage.md has the figures that --verbose prints. HOLDFAST_TEST_FLIPS sets the
 * number of flips in each part. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "storage/kv/changes.h"
#include "storage/store/access.h"
#include "storage/store/fault_handler.h"
#include "storage/store/write.h"
#include "storage/tree/key_block_format.h"
#include "tests/support/snapshot_rig.h"
#include "tests/support/store_model.h"

enum { FLUSHES = 4, KEYS = STORE_MODEL_KEYS + 150, TABLE_ROWS = 100, RANGE_KEYS = 3 };
enum { RUNS = 150, CPU_S_MAX = 60, PAGE = 4096 };

static struct store_rig rig;
static struct store_model model;
static struct slice keys[KEYS];   /* sorted */
static uint8_t table[TABLE_ROWS]; /* every byte of the row's value; 0: deleted */
static struct raft_entry entries[FLUSHES + 1];
static uint8_t *file;
static size_t file_bytes;
static char file_path[2 * STORE_RIG_PATH_BYTES];

/* What the child has seen, in shared memory. */
static struct outcome {
    bool is_open;
    bool scrub_fails;
    bool read_fails;
    bool is_wrong;
    bool is_snapshot_wrong;
    bool write_fails;
    bool is_written; /* the next three are about the time after that */
    bool later_read_fails;
    bool is_later_wrong;
    bool later_scrub_fails;
    bool has_other_error; /* one that does not report damage */
    uint64_t hashes[2];   /* of the history and of a snapshot */
} * seen, intact;

/* ---- the store ---- */

static void file_get(void)
{
    IGNORE(snprintf(file_path, sizeof file_path, "%s/db", rig.path) < 0, "it fits");
    int fd = open(file_path, O_RDONLY | O_CLOEXEC);
    struct stat stat;
    cr_assert_eq(fstat(fd, &stat), 0);
    file_bytes = (size_t)stat.st_size;
    file = malloc(file_bytes);
    cr_assert_eq(read(fd, file, file_bytes), (ssize_t)file_bytes);
    close(fd);
}

static void file_put(void)
{
    int fd = open(file_path, O_WRONLY | O_CLOEXEC);
    ASSERT(write(fd, file, file_bytes) == (ssize_t)file_bytes);
    ASSERT(ftruncate(fd, (off_t)file_bytes) == 0);
    close(fd);
}

static struct kv_record table_row(uint8_t i)
{
    static uint8_t key[3] = { 1, 'r' };
    static uint8_t value[3000];
    size_t size = table[i] == 0 ? 0 : i == 7 ? sizeof value : 20;
    key[2] = i;
    memset(value, table[i], size);
    return (struct kv_record){ .key = slice_of(key, sizeof key),
                               .value = slice_of(value, size),
                               .tombstone = table[i] == 0 };
}

/* Changes keys and table rows. The last flush also compacts, collects, repacks and trims the log.
 */
static enum store_err flush(uint8_t index)
{
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    for (int i = 0; i < 15; i++)
        store_model_change(&model, memtable);
    for (int i = 0; i < 70; i++)
        store_model_put(&model, memtable, keys[prng_below(&model.prng, KEYS)]);
    for (uint8_t i = 0; i < TABLE_ROWS; i++) {
        if (prng_below(&model.prng, 2) == 0)
            continue;
        table[i] = prng_below(&model.prng, 4) == 0 ? 0 : index;
        struct kv_record row = table_row(i);
        row.checksum = kv_record_checksum(&row);
        row.mod.main = index;
        ASSERT(memtable_insert_row(memtable, &row));
    }
    struct store_flush f = store_rig_flush_of(&rig, memtable, &entries[index - 1], 1);
    f.state.revision = model.revision;
    if (index > FLUSHES) {
        f.state.compact_revision = model.revision - 100;
        f.log_keep_index = FLUSHES;
        f.reclaim = true;
        f.compact_rows_max = 20000; /* a damaged number of rows can make repacking endless */
    }
    enum store_err err = store_rig_flush(&rig, &f);
    memtable_unref(memtable);
    return err;
}

/* Stops a compaction just before it would collect them. */
static void dead_rows_make(void)
{
    while (!rig.store->collect.is_pending) {
        struct store_flush f = store_rig_flush_of(&rig, NULL, NULL, 0);
        f.state.compact_revision = model.revision - 150;
        f.compact_rows_max = 1;
        cr_assert(store_rig_flush(&rig, &f) == STORE_OK && f.compaction_pending);
    }
}

static int key_order(const void *a, const void *b)
{
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

static void store_build(const struct cipher_keys *cipher_keys)
{
    static char names[KEYS][16];
    store_rig_init(&rig);
    rig.options.keys = cipher_keys;
    rig.options.dirty_bytes_max = 256 << 10; /* for several blocks in each tree */
    store_model_init(&model, 11);
    for (int i = 0; i < KEYS; i++) {
        snprintf(names[i], sizeof names[i], "key/%d", i);
        keys[i] = i < STORE_MODEL_KEYS ? model.keys[i] : slice_of_text(names[i]);
    }
    qsort(keys, KEYS, sizeof keys[0], key_order);
    for (uint64_t i = 0; i <= FLUSHES; i++)
        entries[i] = store_rig_entry((struct raft_pos){ .term = 1, .index = i + 1 }, 5000);
    cr_assert_eq(store_rig_open(&rig), STORE_OK);
    /* Keeps old versions of table rows. */
    struct store_pin pin = { .revision = INT64_MAX, .until_ms = UINT64_MAX };
    list_init(&pin.link);
    cr_assert(store_pin_add(rig.store, &pin));
    for (uint8_t index = 1; index <= FLUSHES; index++)
        cr_assert_eq(flush(index), STORE_OK);
    dead_rows_make();
    store_pin_remove(rig.store, &pin);
    store_rig_close(&rig);
    file_get();
    seen = mmap(NULL, sizeof *seen, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
}

static void teardown(void)
{
    for (uint64_t i = 0; i <= FLUSHES; i++)
        block_unref(entries[i].block);
    free(file);
    store_model_done(&model);
    store_rig_done(&rig);
}

TestSuite(store_damage, .fini = teardown);

/* ---- in the child: each read returns whether its answer is right ---- */

static struct arena arena;
static enum kv_err read_err;
static int64_t revision;
static const struct kv_record *live[KEYS]; /* at that revision; NULL: absent */

static bool fails(enum kv_err err)
{
    read_err = err;
    return err != KV_OK;
}

static bool is_same(const struct kv_record *got, const struct kv_record *want)
{
    return got->mod.main == want->mod.main && got->version == want->version &&
           got->checksum == want->checksum && slice_equal(got->key, want->key);
}

static bool key_read(struct kv_view *view, size_t i)
{
    struct kv_record got;
    bool found;
    if (fails(kv_view_get(view, keys[i], revision, false, &arena, &got, &found)))
        return true;
    if (found != (live[i] != NULL) || (found && !is_same(&got, live[i])))
        return false;
    return !found || fails(kv_view_get(view, keys[i], revision, true, &arena, &got, &found)) ||
           slice_equal(got.value, live[i]->value);
}

static bool range_read(struct kv_view *view, size_t i)
{
    const struct kv_range range = { keys[i], keys[i + RANGE_KEYS], .revision = revision };
    struct kv_cursor *cursor;
    struct kv_record got;
    bool found;
    bool is_right = true;
    if (fails(kv_cursor_open(view, &range, &arena, &cursor)))
        return true;
    for (size_t at = i; is_right && at <= i + RANGE_KEYS; at++) {
        bool is_end = at == i + RANGE_KEYS;
        if (!is_end && live[at] == NULL)
            continue;
        if (fails(kv_cursor_next(cursor, &got, &found)))
            break;
        is_right = is_end ? !found : found && is_same(&got, live[at]);
    }
    kv_cursor_close(cursor);
    return is_right;
}

static bool count_read(struct kv_view *view, size_t i)
{
    const struct kv_range range = { keys[i], .end_is_open = true, .revision = revision };
    struct kv_counting counting = { .steps_left = UINT64_MAX };
    uint64_t count;
    bool is_known;
    if (fails(kv_view_count(view, &range, &counting, &count, &is_known)))
        return true;
    for (; i < KEYS; i++)
        count -= live[i] != NULL;
    return count == 0;
}

/* Reads the revision that starts at this record, as a watch does. */
static bool changes_read(struct kv_view *view, size_t i)
{
    int64_t at = model.records[i].mod.main;
    struct kv_changes changes;
    struct kv_record got;
    bool found;
    if (model.records[i].mod.sub > 0 || at <= store_published(rig.store)->compact_revision)
        return true;
    kv_changes_begin(&changes, view, at, at);
    for (; !fails(kv_changes_next(&changes, &arena, &got, &found)); i++) {
        if (i == model.record_count || model.records[i].mod.main != at)
            return !found;
        if (!found || !is_same(&got, &model.records[i]))
            return false;
    }
    return true;
}

static bool table_read(struct kv_view *view, size_t i)
{
    struct kv_record want = table_row((uint8_t)i);
    struct slice got;
    bool found;
    return fails(kv_view_row(view, want.key, &got, &found)) ||
           (found ? !want.tombstone && slice_equal(got, want.value) : want.tombstone);
}

static bool table_scan(struct kv_view *view, size_t i)
{
    struct kv_rows rows;
    struct slice key;
    struct slice got;
    bool found;
    if (fails(kv_rows_open(&rows, view, table_row((uint8_t)i).key, NULL)))
        return true;
    while (i < TABLE_ROWS && table[i] == 0)
        i++;
    bool is_right = fails(kv_rows_next(&rows, &key, &got, &found)) ||
                    (i == TABLE_ROWS ? !found
                                     : found && slice_equal(key, table_row((uint8_t)i).key) &&
                                           slice_equal(got, table_row((uint8_t)i).value));
    kv_rows_close(&rows);
    return is_right;
}

static bool log_read(struct kv_view *view, size_t i)
{
    (void)view;
    struct raft_entry got;
    size_t count;
    struct block *block;
    enum store_err err = store_log_read(rig.store, i + 1, 1, &got, 1, &count, &block);
    if (err == STORE_E_GONE)
        return seen->is_written ? i + 1 < FLUSHES : i == FLUSHES;
    return fails(err == STORE_OK ? KV_OK : KV_E_CORRUPT) ||
           slice_equal(got.bytes, entries[i].bytes);
}

/* The first child has an intact store, and provides the expected values. */
static bool hash_is_right(size_t i, uint64_t hash)
{
    seen->hashes[i] = hash;
    return !intact.is_open || hash == intact.hashes[i];
}

static bool history_read(struct kv_view *view, size_t i)
{
    uint64_t hash;
    return fails(kv_view_hash(view, 0, model.revision, NULL, &hash)) || hash_is_right(i, hash);
}

static void snapshot_check(void)
{
    struct snapshot_source *source = snapshot_rig_source(&rig, 30000);
    struct snapshot_read read = { .err = SNAPSHOT_OK };
    uint64_t hash = 0;
    for (uint64_t seq = 0, sent = 0; !read.last; seq++) {
        read = snapshot_rig_read(source, seq);
        if (read.err != SNAPSHOT_OK)
            break;
        size_t size = snapshot_source_progress(source).bytes - sent;
        hash = checksum(slice_of(read.chunk.data + read.chunk.size - size, size), hash);
        sent += size;
        ASSERT(snapshot_source_ack(source, seq + 1));
    }
    snapshot_source_close(source);
    seen->read_fails |= read.err != SNAPSHOT_OK;
    seen->is_snapshot_wrong = read.err == SNAPSHOT_OK && !hash_is_right(1, hash);
}

/* Continues after an error, because a member may keep serving. */
static void each(struct kv *kv, bool (*read)(struct kv_view *view, size_t i), size_t count,
                 size_t stride)
{
    for (size_t i = 0; i < count; i += stride) {
        struct kv_view *view = NULL;
        arena_reset(&arena);
        if (!fails(kv_view_open(kv, &view)) && !read(view, i))
            *(seen->is_written ? &seen->is_later_wrong : &seen->is_wrong) = true;
        kv_view_close(view);
        *(seen->is_written ? &seen->later_read_fails : &seen->read_fails) |= read_err != KV_OK;
        seen->has_other_error |= read_err != KV_OK && read_err != KV_E_CORRUPT;
    }
}

static void reads_run(struct kv *kv)
{
    for (int64_t age = 0; age <= 10; age += 10) {
        revision = model.revision - age;
        memset(live, 0, sizeof live);
        for (size_t i = 0; i < model.record_count && model.records[i].mod.main <= revision; i++) {
            const struct kv_record *r = &model.records[i];
            const struct slice *key = bsearch(&r->key, keys, KEYS, sizeof keys[0], key_order);
            live[key - keys] = r->tombstone ? NULL : r;
        }
        each(kv, key_read, KEYS, 1);
        each(kv, range_read, KEYS - RANGE_KEYS, 2);
        each(kv, count_read, KEYS, 20);
    }
    each(kv, changes_read, model.record_count, 1);
    each(kv, table_read, TABLE_ROWS, 1);
    each(kv, table_scan, TABLE_ROWS, 1);
    each(kv, log_read, FLUSHES + 1, 1);
}

static bool is_error(enum store_err err)
{
    seen->has_other_error |= err != STORE_OK && err != STORE_E_CORRUPT && err != STORE_E_VERSION;
    return err != STORE_OK;
}

static void on_fault(enum store_fault fault)
{
    seen->has_other_error |= fault != STORE_FAULT_MARKED;
    seen->read_fails |= !seen->write_fails && !seen->is_written;
    seen->later_read_fails |= seen->is_written;
    _exit(0);
}

static void child(void)
{
    IGNORE(freopen("/dev/null", "w", stderr) == NULL, "that only adds noise");
    /* Detect infinite loops by CPU time, which does not depend on the machine's load. */
    ASSERT(setrlimit(RLIMIT_CPU, &(struct rlimit){ CPU_S_MAX, CPU_S_MAX }) == 0);
    int dir_fd = open(snapshot_rig_dir(&rig), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const struct store_fault_handler_options options = { .dir_fd = dir_fd, .on_fault = on_fault };
    ASSERT(store_fault_handler_install(&options));
    /* LMDB may fall back to its previous commit. Recovery then compares it with the journal. */
    if (is_error(store_rig_open(&rig)) || rig.state.applied.index < FLUSHES)
        return;
    struct kv *kv;
    ASSERT(kv_open(&kv, rig.store, 1) == KV_OK);
    arena_init(&arena, 1 << 28);
    seen->is_open = true;
    seen->scrub_fails = is_error(store_rig_scrub(rig.store));
    snapshot_check();
    reads_run(kv);
    each(kv, history_read, 1, 1);
    seen->write_fails = true; /* if it crashes */
    if (is_error(flush(FLUSHES + 1)))
        return;
    seen->write_fails = false;
    seen->is_written = true;
    seen->later_scrub_fails = is_error(store_rig_scrub(rig.store));
    reads_run(kv);
}

static void child_run(void)
{
    *seen = (struct outcome){ .is_open = false };
    file_put();
    pid_t pid = fork();
    if (pid == 0) {
        child();
        _exit(0);
    }
    int status;
    cr_assert_eq(waitpid(pid, &status, 0), pid);
    seen->has_other_error |= status != 0;
}

/* ---- the bytes of an LMDB 0.9 file (see MDB_page, MDB_node, MDB_meta and MDB_db in mdb.c) ---- */

enum part {
    UNUSED,
    SUMMARY,
    RECORD_INDEX,
    RECORD,
    FENCE,
    KEY_GROUP,
    KEY,
    VALUE,
    OVERFLOW,
    SEPARATOR,
    LEAF, /* from here on, the bytes are LMDB's own */
    BRANCH,
    META,
    FREE_LIST,
    PARTS
};
static const char *const part_names[PARTS] = {
    [SUMMARY] = "summaries",
    [RECORD_INDEX] = "indexes of record blocks",
    [RECORD] = "records",
    [FENCE] = "fences",
    [KEY_GROUP] = "pages of key blocks",
    [KEY] = "keys",
    [VALUE] = "values",
    [OVERFLOW] = "overflow pages",
    [SEPARATOR] = "branch keys",
    [LEAF] = "leaf structure",
    [BRANCH] = "branch structure",
    [META] = "meta pages",
    [FREE_LIST] = "free list",
};
enum { AT_FLAGS = 10, AT_LOWER = 12, AT_NODES = 16, NODE_FLAGS = 4, NODE_KEY_SIZE = 6, NODE = 8 };
enum { META_FREE_ROOT = 80, META_MAIN_ROOT = 128, META_TXN = 144, META_END = 152, DB_ROOT = 40 };
enum { P_BRANCH = 1, F_BIGDATA = 1, F_SUBDATA = 2 };

static uint8_t *parts; /* of each byte of the file */

static void mark(const uint8_t *at, size_t size, enum part part, enum part owner)
{
    memset(parts + (at - file), (int)(owner != UNUSED ? owner : part), size);
}

enum tree { TREE_OF_ROWS, TREE_OF_RECORD_BLOCKS, TREE_OF_KEY_BLOCKS };

static uint32_t partly_dead_blocks[3]; /* by tree */

static void record_block_mark(const uint8_t *block, struct slice summary)
{
    size_t count = get_le32(summary.data);
    size_t index_bytes = 8 * count + 4 * ((count + 15) / 16);
    mark(block, index_bytes, RECORD_INDEX, UNUSED);
    mark(block + index_bytes, get_le32(block + index_bytes - 12) % (1 << 18), RECORD, UNUSED);
}

static void key_block_mark(struct slice block, struct slice summary)
{
    size_t page_bytes = get_le16(summary.data);
    size_t count = (summary.size - KEY_BLOCK_AT_MASKS) / KEY_BLOCK_PAGE_MASKS_BYTES;
    mark(block.data, get_le16(block.data + 2 * (count - 1)), FENCE, UNUSED);
    for (; count > 0; count--) {
        const uint8_t *page = block.data + block.size - count * page_bytes;
        for (size_t group = 0; group < KEY_BLOCK_PAGE_GROUPS; group++)
            mark(page, get_le16(page + 2 * group), KEY_GROUP, UNUSED);
    }
}

/* Rows come in order, so a block follows its summary. Its slack stays unused. */
static void block_row_mark(struct slice key, struct slice row, enum tree tree)
{
    enum { AT_DEAD_BYTES = 20, AT_AFTER_BYTES = 24, AT_AFTER = 26 };
    static struct slice summary;
    if (key.data[key.size - 1] == 0) {
        mark(row.data, row.size, SUMMARY, UNUSED);
        summary = row;
        return;
    }
    size_t at = AT_AFTER + get_le16(summary.data + AT_AFTER_BYTES);
    partly_dead_blocks[tree] += get_le32(summary.data + AT_DEAD_BYTES) > 0;
    if (tree == TREE_OF_RECORD_BLOCKS)
        record_block_mark(row.data, slice_of(summary.data + at, summary.size - at));
    else
        key_block_mark(row, slice_of(summary.data + at, summary.size - at));
}

static enum tree tree_named(struct slice name)
{
    if (slice_equal(name, slice_of_text("rev")))
        return TREE_OF_RECORD_BLOCKS;
    return slice_equal(name, slice_of_text("index")) ? TREE_OF_KEY_BLOCKS : TREE_OF_ROWS;
}

/* All bytes of LMDB's own trees belong to `owner`. */
static void tree_mark(uint64_t number, enum part owner, enum tree tree)
{
    const uint8_t *page = file + number * PAGE;
    bool is_branch = (page[AT_FLAGS] & P_BRANCH) != 0;
    enum part structure = is_branch ? BRANCH : LEAF;
    mark(page, get_le16(page + AT_LOWER), structure, owner);
    for (size_t at = AT_NODES; at < get_le16(page + AT_LOWER); at += 2) {
        const uint8_t *node = page + get_le16(page + at);
        struct slice key = slice_of(node + NODE, get_le16(node + NODE_KEY_SIZE));
        struct slice value = slice_of(key.data + key.size, get_le32(node));
        mark(node, NODE, structure, owner);
        mark(key.data, key.size, is_branch ? SEPARATOR : KEY, owner);
        if (is_branch) {
            tree_mark(get_le32(node), owner, tree);
            continue;
        }
        bool is_big = node[NODE_FLAGS] & F_BIGDATA;
        if (is_big) {
            mark(value.data, 8, LEAF, owner);
            value.data = file + get_le64(value.data) * PAGE + AT_NODES;
            mark(value.data - AT_NODES, AT_NODES, LEAF, owner);
        }
        if (tree != TREE_OF_ROWS)
            block_row_mark(key, value, tree);
        else
            mark(value.data, value.size, is_big ? OVERFLOW : VALUE, owner);
        if (node[NODE_FLAGS] & F_SUBDATA)
            tree_mark(get_le64(value.data + DB_ROOT), UNUSED, tree_named(key));
    }
}

static const uint8_t *newest_meta(void)
{
    return file + (get_le64(file + PAGE + META_TXN) > get_le64(file + META_TXN) ? PAGE : 0);
}

/* ---- the runs ---- */

/* Long keys would otherwise get most flips, far from the revision at their end. */
static size_t byte_pick(struct prng *prng, enum part part)
{
    for (;;) {
        size_t at = prng_below(prng, file_bytes - 16);
        if (parts[at] == part && (part != KEY || parts[at + 16] != KEY))
            return at;
    }
}

static void runs(enum part part, int count)
{
    struct prng prng = prng_seeded(part);
    int errors = 0, wrong = 0;
    for (int i = 0; i < count; i++) {
        size_t at = byte_pick(&prng, part);
        uint8_t mask = (uint8_t)(1u << prng_below(&prng, 8));
        file[at] ^= mask;
        child_run();
        file[at] ^= mask;
        bool is_wrong = seen->is_wrong || seen->is_later_wrong;
        bool is_missed =
            (seen->is_open && (seen->is_wrong || seen->read_fails) && !seen->scrub_fails) ||
            ((seen->is_later_wrong || seen->later_read_fails) && !seen->later_scrub_fails);
        bool is_row = part <= SEPARATOR;
        const char *name = part_names[part];
        cr_expect(!is_missed && !seen->is_snapshot_wrong, "%s: byte %zu ^ %02x", name, at, mask);
        cr_expect(!is_wrong || !(is_row || (part == BRANCH && at % PAGE >= AT_NODES)),
                  "%s: byte %zu ^ %02x", name, at, mask);
        /* LMDB may overrun the heap, or run out of space, when it copies a damaged page. */
        cr_expect(!seen->has_other_error || part == META || (!is_row && seen->write_fails),
                  "%s: byte %zu ^ %02x", name, at, mask);
        wrong += is_wrong;
        errors += !is_wrong && (!seen->is_written || seen->scrub_fails || seen->later_scrub_fails);
    }
    cr_log_info("%s: %d harmless, %d detected, %d wrong", part_names[part], count - errors - wrong,
                errors, wrong);
    cr_assert_gt(errors, 0);
}

static void parts_run(const struct cipher_keys *cipher_keys, enum part first, enum part last,
                      int count)
{
    store_build(cipher_keys);
    if (get_le32(newest_meta() + META_FREE_ROOT - DB_ROOT) != PAGE)
        cr_skip_test("the test knows only pages of 4 KiB");
    child_run();
    intact = *seen;
    cr_assert(intact.is_written && !intact.is_wrong && !intact.is_later_wrong);
    cr_assert(!intact.read_fails && !intact.later_read_fails && !intact.later_scrub_fails);
    parts = calloc(file_bytes, 1);
    mark(file, META_END, META, META);
    mark(file + PAGE, META_END, META, META);
    tree_mark(get_le64(newest_meta() + META_MAIN_ROOT), META, TREE_OF_ROWS);
    tree_mark(get_le64(newest_meta() + META_FREE_ROOT), FREE_LIST, TREE_OF_ROWS);
    cr_assert_gt(partly_dead_blocks[TREE_OF_RECORD_BLOCKS], 1);
    cr_assert_gt(partly_dead_blocks[TREE_OF_KEY_BLOCKS], 1);
    const char *flips = getenv("HOLDFAST_TEST_FLIPS");
    if (flips != nullptr)
        count = (int)strtol(flips, nullptr, 10);
    for (enum part part = first; part <= last; part++)
        runs(part, count);
    free(parts);
}

Test(store_damage, slow_flips_in_blocks_never_yield_a_wrong_answer)
{
    parts_run(NULL, SUMMARY, KEY_GROUP, RUNS);
}

Test(store_damage, slow_flips_in_rows_never_yield_a_wrong_answer)
{
    parts_run(NULL, KEY, SEPARATOR, RUNS);
}

Test(store_damage, slow_flips_in_encrypted_rows_never_yield_a_wrong_answer)
{
    parts_run(&store_rig_keys, RECORD, VALUE, RUNS / 2);
}

Test(store_damage, slow_the_scrub_detects_flips_in_the_structure)
{
    parts_run(NULL, LEAF, FREE_LIST, RUNS);
}

/* Opening the store must not create an empty tree in its place. */
Test(store_damage, damaged_name_or_flags_of_a_tree_are_corruption)
{
    enum { DB_FLAGS = 4, DUPSORT = 4 };
    store_build(NULL);
    uint8_t *page = file + get_le64(newest_meta() + META_MAIN_ROOT) * PAGE;
    cr_assert_eq(get_le16(page + AT_LOWER), AT_NODES + 2 * STORE_TREES);
    for (size_t i = 0; i < 2 * STORE_TREES; i++) {
        uint8_t *node = page + get_le16(page + AT_NODES + i / 2 * 2);
        uint8_t *db = node + NODE + get_le16(node + NODE_KEY_SIZE);
        uint8_t *byte = i % 2 == 0 ? db - 1 : db + DB_FLAGS;
        *byte ^= DUPSORT;
        file_put();
        cr_assert_eq(store_rig_open(&rig), STORE_E_CORRUPT, "%zu", i);
        *byte ^= DUPSORT;
    }
}

Test(store_damage, out_of_range_free_page_is_corruption)
{
    enum { TXN_BYTES = 8 };
    store_build(NULL);
    /* The first row of the free list ends with a page number. */
    uint8_t *root = file + get_le64(newest_meta() + META_FREE_ROOT) * PAGE;
    uint8_t *list = root + get_le16(root + AT_NODES) + NODE + TXN_BYTES;
    uint64_t count = get_le64(list);
    cr_assert(count > 0 && count < 500, "%lu", (unsigned long)count);
    put_le64(list + 8 * count, ~get_le64(list + 8 * count));
    child_run();
    cr_assert(seen->write_fails && !seen->has_other_error);
}
