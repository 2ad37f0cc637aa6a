/* Fuzzes the blocks of the key index: scans, gets, flushes, pruning and rewrites (block_rig.h). */
#include "base/bytes.h"
#include "storage/tree/key_block_format.h"
#include "storage/tree/key_index_write.h"
#include "tests/fuzz/block_rig.h"

enum : uint32_t { KEYS = 32, FIRST_REVISIONS = 48, REVISIONS_MAX = 63 };

static struct key_index key_index;

static struct {
    int64_t revision;
    uint64_t versions[KEYS]; /* a bit for each revision */
} model;

/* The keys ascend, and some are as long as a block allows, or longer. */
static struct slice key_at(size_t i)
{
    static const size_t sizes[] = { 9, 6, 40, 20, 448, 12, 200, 7, 449, 30, 6 };
    static uint8_t keys[KEYS][KEY_BLOCK_KEY_BYTES_MAX + 1];
    memcpy(keys[i], "/key/", 5);
    keys[i][5] = (uint8_t)(4 * i);
    return slice_of(keys[i], sizes[i % (sizeof sizes / sizeof *sizes)]);
}

static struct kv_record record_at(size_t i, int64_t revision)
{
    return (struct kv_record){ .key = key_at(i),
                               .mod = { revision, (uint32_t)i },
                               .create_revision = 1,
                               .version = revision,
                               .checksum = checksum_u64(i, (uint64_t)revision) };
}

/* As in a flush, each record goes to a rewrite of its block, or to the delta. */
static void records_write(struct block_rig *rig, const struct kv_record *records, size_t count)
{
    for (struct key_index_plan plan; count > 0; records += plan.count, count -= plan.count) {
        const struct block_position first = key_position_of(records->key, records->mod.main);
        enum store_err err =
            key_index_plan(rig->txn, key_index, rig->block_bytes, records, count, &plan);
        if (err == STORE_OK && plan.range_count > 0)
            err = key_index_rewrite(rig->txn, key_index, rig->block_bytes,
                                    block_position_slice(&first), plan.range_count, records,
                                    plan.count);
        for (size_t i = 0; err == STORE_OK && i < plan.count; i++)
            if (plan.range_count == 0 || records[i].key.size > KEY_BLOCK_KEY_BYTES_MAX)
                err = tree_env_try_put(rig->env, &records[i], 1);
        if (!block_rig_write_ok(rig, err))
            return;
        ASSERT(plan.count > 0 && plan.count <= count);
    }
}

/* Every eighth key has more versions than a scan steps over without a seek. */
static void build(struct block_rig *rig)
{
    static struct kv_record records[KEYS * FIRST_REVISIONS];
    size_t count = 0;
    model = (typeof(model)){ .revision = FIRST_REVISIONS };
    ASSERT(key_index_open(rig->txn, MDB_CREATE, &key_index) == STORE_OK);
    rig->dbi = key_index.blocks;
    for (size_t i = 0; i < KEYS; i++) {
        for (int64_t revision = FIRST_REVISIONS; revision > 0; revision--) {
            if (i % 8 == 1 || prng_below(&rig->prng, 16) == 0) {
                records[count++] = record_at(i, revision);
                model.versions[i] |= (uint64_t)1 << revision;
            }
        }
    }
    records_write(rig, records, count);
}

static void seal(const struct block_range *range)
{
    struct key_block_reader r;
    if (key_block_open(&r, range) != STORE_OK)
        return;
    uint8_t *page = (uint8_t *)(uintptr_t)r.block.data + r.block.size - r.page_count * r.page_bytes;
    for (uint32_t group = 0; group < r.page_count * KEY_BLOCK_PAGE_GROUPS; page += r.page_bytes) {
        size_t start = KEY_BLOCK_PAGE_HEADER_BYTES;
        for (size_t i = 0; i < KEY_BLOCK_PAGE_GROUPS; i++, group++) {
            size_t end = get_le16(page + i * KEY_BLOCK_END_BYTES);
            if (start + KEY_BLOCK_CHECK_BYTES < end && end <= r.page_bytes) {
                struct slice rows = slice_of(page + start, end - start - KEY_BLOCK_CHECK_BYTES);
                put_le32(page + start + rows.size, key_block_check(rows, r.id, group));
            }
            start = end;
        }
    }
}

/* ---- operations, which begin at key i ---- */

static uint64_t versions_until(size_t i, int64_t revision)
{
    return model.versions[i] & UINT64_MAX >> (63 - revision);
}

static int64_t newest_of(uint64_t versions)
{
    return versions == 0 ? 0 : 63 - __builtin_clzll(versions);
}

/* Revision 0 stands for a key whose rows are all too new. */
static bool is_record(const struct kv_record *got, size_t i, int64_t revision)
{
    return slice_equal(got->key, key_at(i)) && got->mod.main == revision &&
           (revision == 0 ? got->tombstone : got->checksum == record_at(i, revision).checksum);
}

enum scan_mode { SCAN_NEWEST, SCAN_EVERY_VERSION, SCAN_NEWER_KEYS, SCAN_MODES };

/* Returns the error that has ended the scan early, if any. */
static enum store_err scan_compare(struct key_index_cursor *c, size_t i, int64_t revision,
                                   enum scan_mode mode)
{
    struct kv_record got;
    bool found;
    enum store_err err = key_index_cursor_seek(c, key_at(i), &got, &found);
    /* The seek itself may pass the rows that are too new. */
    if (err == STORE_OK && versions_until(i, revision) == 0 && !(found && is_record(&got, i, 0)))
        i++;
    for (; err == STORE_OK && i < KEYS; i++) {
        uint64_t left = versions_until(i, revision);
        bool is_due = left != 0 || (mode == SCAN_NEWER_KEYS && model.versions[i] != 0);
        while (err == STORE_OK && is_due) {
            ASSERT(found && is_record(&got, i, newest_of(left)));
            err = key_index_cursor_next(c, &got, &found);
            left &= ~((uint64_t)1 << newest_of(left));
            is_due = left != 0 && mode == SCAN_EVERY_VERSION;
        }
    }
    ASSERT(err != STORE_OK || !found);
    return err;
}

static enum store_err scan_to_end(struct key_index_cursor *c, size_t i)
{
    struct kv_record got;
    bool found;
    enum store_err err = key_index_cursor_seek(c, key_at(i), &got, &found);
    for (size_t count = 0; err == STORE_OK && found; count++) {
        ASSERT(count < 2 * KEYS * REVISIONS_MAX);
        err = key_index_cursor_next(c, &got, &found);
    }
    return err;
}

static void scan(const struct block_rig *rig, size_t i, int64_t revision, enum scan_mode mode)
{
    struct key_index_cursor *c;
    ASSERT(key_index_cursor_open(rig->txn, key_index, revision, mode == SCAN_EVERY_VERSION, &c) ==
           STORE_OK);
    if (mode == SCAN_NEWER_KEYS)
        key_index_cursor_show_newer_keys(c);
    block_rig_read_ok(rig, rig->is_forged ? scan_to_end(c, i) : scan_compare(c, i, revision, mode));
    key_index_cursor_close(c);
}

static void get(const struct block_rig *rig, size_t i, int64_t revision)
{
    for (; i < KEYS; i++) {
        struct kv_record got;
        bool found;
        int64_t newest = newest_of(versions_until(i, revision));
        enum store_err err = key_index_get(rig->txn, key_index, key_at(i), revision, &got, &found);
        if (block_rig_read_ok(rig, err) && !rig->is_forged)
            ASSERT(found == (newest > 0) && (!found || is_record(&got, i, newest)));
    }
}

/* `keys` has a bit for each one that the new revision changes. */
static void flush(struct block_rig *rig, uint32_t keys)
{
    struct kv_record records[KEYS];
    size_t count = 0;
    if (model.revision == REVISIONS_MAX)
        return;
    model.revision++;
    for (size_t i = 0; i < KEYS; i++) {
        if (keys >> i & 1) {
            records[count++] = record_at(i, model.revision);
            model.versions[i] |= (uint64_t)1 << model.revision;
        }
    }
    records_write(rig, records, count);
}

static void prune(struct block_rig *rig, size_t i, int64_t revision)
{
    struct key_index_pruner pruner;
    enum store_err err = key_index_pruner_begin(&pruner, rig->txn, key_index);
    for (size_t end = i + KEYS / 3; err == STORE_OK && i < end && i < KEYS; i++) {
        err = key_index_prune(&pruner, key_at(i), revision);
        model.versions[i] &= ~versions_until(i, revision);
    }
    block_rig_write_ok(rig, key_index_pruner_end(&pruner, err));
}

static void rewrite(struct block_rig *rig, size_t i, uint32_t count_max)
{
    const struct block_position start = key_position_of(key_at(i), INT64_MAX);
    uint32_t count = block_rig_walk(rig, block_position_slice(&start), count_max, nullptr);
    if (count > 0)
        block_rig_write_ok(rig, key_index_rewrite(rig->txn, key_index, rig->block_bytes,
                                                  block_position_slice(&start), count, nullptr, 0));
}

static void operate(struct block_rig *rig, struct block_step step)
{
    enum { SCAN, GET, FLUSH, PRUNE, REWRITE, VERIFY, OPERATIONS };
    size_t i = step.at % KEYS;
    int64_t revision = 1 + step.value % REVISIONS_MAX;
    switch (step.which % OPERATIONS) {
    case SCAN:
        scan(rig, i, revision, (enum scan_mode)(step.which / OPERATIONS % SCAN_MODES));
        break;
    case GET:
        get(rig, i, revision);
        break;
    case FLUSH:
        flush(rig, step.value << i | step.value >> (KEYS - i) % KEYS);
        break;
    case PRUNE:
        prune(rig, i, revision);
        break;
    case REWRITE:
        rewrite(rig, i, 1 + step.value % 8);
        break;
    default:
        block_rig_walk(rig, (struct slice){}, UINT32_MAX, key_block_verify);
    }
}

static void run(struct slice input)
{
    block_rig_run(&(struct block_subject){ build, seal, operate }, input);
}

const struct fuzz_target fuzz_key_blocks = { "key_blocks", 1000, run, block_rig_seeds,
                                             block_rig_mutate };
