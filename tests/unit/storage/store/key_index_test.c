/* Compares the key index with a history of changes, through real flushes, compactions, pins and
 * failed writes. The blocks are small, so that the rows of a key are spread over several places. */
#include <criterion/criterion.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/number.h"
#include "storage/store/access.h"
#include "storage/store/write.h"
#include "storage/tree/key_blocks.h"
#include "tests/support/store_rig.h"
#include "tests/unit/storage/blocks_check.h"
#include "tests/unit/storage/disk_calls.h"

enum : uint32_t { KEYS = 240, KEY_BYTES_MAX = 1000, HOT_KEYS = 4, CHANGES_MAX = 1 << 15 };

struct change {
    struct kv_record record;
    uint32_t key;
    struct change *older;
    struct change *newer;
    /* Where the last check has found it. */
    bool is_present;
    bool is_in_delta;
    uint64_t block_id; /* 0: in no block */
    bool was_removed;
};

static struct store_rig rig;
static struct prng prng;
static struct slice keys[KEYS]; /* sorted */
static struct change *newest[KEYS];
static struct change history[CHANGES_MAX]; /* by revision */
static size_t change_count;
static int64_t revision;  /* of the last change */
static int64_t written;   /* no flush has been given a later change */
static int64_t removable; /* no compaction has been allowed past this revision */
static int64_t settled;   /* the last compacted revision that had caught up with `removable` */
static struct store_pin pin;
static bool is_pinned;
static uint64_t calls_left; /* until a write fails; 0: none will */

enum state {
    TOMBSTONE_OVER_OTHER_BLOCK, /* these three count when the tombstone is removed */
    TOMBSTONE_IN_BLOCK_OVER_DELTA,
    TOMBSTONE_IN_DELTA_OVER_BLOCK,
    KEY_IN_FIVE_BLOCKS,
    LONGEST_KEY_IN_BLOCK,
    ROW_IN_BOTH_PLACES,
    UNPUBLISHED_ROW_IN_BLOCK,
    DEAD_ROWS_IN_BLOCKS,
    HELD_BY_PIN,
    INTERRUPTED_COMPACTION,
    NEWER_KEY_SHOWN,
    STATES
};
static uint64_t reached[STATES];

static uint64_t below(uint64_t bound)
{
    return prng_below(&prng, bound);
}

static const struct store_state *published(void)
{
    return store_published(rig.store);
}

/* ---- the history ---- */

static int key_order(const void *a, const void *b)
{
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

/* A tenth are prefixes of each other, around the longest size that a block takes. */
static void keys_make(void)
{
    static const size_t sizes[] = { 3, 100, 447, 448, 449, 450, 896, 897 };
    static char bytes[KEYS][KEY_BYTES_MAX];
    for (uint32_t i = 0; i < KEYS; i++) {
        bool is_prefix = i < KEYS / 10;
        memset(bytes[i], 'x', KEY_BYTES_MAX);
        snprintf(bytes[i], KEY_BYTES_MAX, "%03u", is_prefix ? 80 * (i / 8) + 1 : i);
        keys[i] = slice_of(bytes[i], is_prefix ? sizes[i % 8] : 4 + i % 9);
    }
    qsort(keys, KEYS, sizeof keys[0], key_order);
    for (uint32_t i = 1; i < KEYS; i++)
        ASSERT(!slice_equal(keys[i - 1], keys[i]));
}

static bool is_live(uint32_t key)
{
    return newest[key] != nullptr && !newest[key]->record.tombstone;
}

static void change_add(uint32_t key, bool deletes, struct kv_revision mod)
{
    ASSERT(change_count < CHANGES_MAX);
    struct change *c = &history[change_count++];
    *c = (struct change){ .key = key, .older = newest[key] };
    if (deletes && is_live(key)) {
        c->record = store_rig_tombstone(keys[key], mod);
    } else {
        c->record = store_rig_record(keys[key], slice_of("value", below(6)), mod);
        c->record.lease = below(4) == 0 ? 77 : 0;
        if (is_live(key)) {
            c->record.create_revision = c->older->record.create_revision;
            c->record.version = c->older->record.version + 1;
        }
        c->record.checksum = kv_record_checksum(&c->record);
    }
    if (c->older != nullptr)
        c->older->newer = c;
    newest[key] = c;
}

static void key_change(uint32_t key, bool deletes)
{
    change_add(key, deletes, (struct kv_revision){ .main = ++revision });
}

/* One revision. */
static void range_delete(void)
{
    uint32_t sub = 0;
    uint64_t first = below(KEYS);
    uint64_t end = min_u64(first + below(KEYS), KEYS);
    for (uint32_t key = (uint32_t)first; key < end; key++)
        if (is_live(key))
            change_add(key, true, (struct kv_revision){ revision + 1, sub++ });
    revision += sub > 0;
}

static void changes_add(void)
{
    uint64_t choice = below(10);
    uint32_t hot = (uint32_t)below(HOT_KEYS) * (KEYS - 1) / (HOT_KEYS - 1);
    if (choice < 4) { /* too few for a rewrite */
        for (uint64_t i = below(6); i > 0; i--)
            key_change(below(2) == 0 ? hot : (uint32_t)below(KEYS), below(2) == 0);
    } else if (choice < 7) {
        for (uint64_t i = below(200); i > 0; i--)
            key_change((uint32_t)below(KEYS), below(5) == 0);
    } else if (choice < 9) {
        hot = below(4) == 0 ? (uint32_t)below(KEYS) : hot;
        for (uint64_t i = below(600); i > 0; i--)
            key_change(hot, below(50) == 0);
        key_change(hot, below(3) > 0);
    } else {
        range_delete();
    }
}

/* ---- flushes ---- */

static bool write_fails(struct disk_call)
{
    errno = EIO;
    return calls_left > 0 && --calls_left == 0;
}

static void pin_set(bool pins)
{
    if (is_pinned)
        store_pin_remove(rig.store, &pin);
    is_pinned = pins;
    if (!pins)
        return;
    int64_t compacted = published()->compacted_revision;
    pin = (struct store_pin){
        .revision =
            compacted + 1 + (int64_t)below((uint64_t)(published()->revision - compacted + 1)),
        .index = INT64_MAX,
        .until_ms = UINT64_MAX,
    };
    list_init(&pin.link);
    ASSERT(store_pin_add(rig.store, &pin));
}

static int64_t between(int64_t low, int64_t high)
{
    return low + (int64_t)below((uint64_t)(high - low + 1));
}

static void flush_run(struct store_flush *f)
{
    int64_t limit = f->state.compact_revision;
    if (is_pinned && pin.revision - 1 < limit)
        limit = pin.revision - 1;
    removable = limit > removable ? limit : removable;
    written = f->state.revision > written ? f->state.revision : written;
    enum store_err err = store_rig_flush(&rig, f);
    calls_left = 0;
    if (err == STORE_OK) {
        reached[HELD_BY_PIN] += limit < f->state.compact_revision && !f->compaction_pending;
        return;
    }
    ASSERT(err == STORE_E_IO || err == STORE_E_NOSPACE);
    pin_set(false);
    store_rig_reopen(&rig);
    reached[INTERRUPTED_COMPACTION] +=
        published()->compacted_revision < published()->compact_revision;
}

/* After a failure, the next flush may end earlier or later than the one that it repeats. */
static void flush(bool is_last)
{
    int64_t from = published()->revision;
    int64_t to = is_last || below(3) > 0 ? revision : between(from, revision);
    if (!is_last && written > from && below(2) == 0)
        to = from + (int64_t)min_u64((uint64_t)(to - from), below(4));
    struct memtable *memtable = memtable_new(hash_seed_fixed(1));
    for (size_t i = 0; i < change_count; i++)
        if (history[i].record.mod.main > from && history[i].record.mod.main <= to)
            ASSERT(memtable_insert(memtable, &history[i].record));
    struct store_flush f = store_rig_flush_of(&rig, memtable, nullptr, 0);
    f.state.revision = to;
    f.debt_max = UINT64_MAX;
    if (is_last || below(4) == 0)
        f.state.compact_revision =
            is_last || below(3) == 0 ? to : between(f.state.compact_revision, to);
    if (!is_last) {
        f.compact_rows_max = below(2) == 0 ? UINT64_MAX : 1 + below(400);
        f.sweep_bytes_max = below(2) == 0 ? 0 : 4U << (8 + below(6));
        f.lacks_disk_space = below(8) == 0;
        f.reclaim = below(20) == 0;
        calls_left = below(4) == 0 ? 1 + below(4U << below(6)) : 0;
    }
    flush_run(&f);
    memtable_unref(memtable);
}

/* ---- which rows exist ---- */

static struct change *change_of(struct slice key, int64_t main)
{
    const struct slice *found = bsearch(&key, keys, KEYS, sizeof keys[0], key_order);
    static struct change *last; /* scans go from newer to older */
    ASSERT(found != nullptr);
    bool resumes = last != nullptr && last < history + change_count && &keys[last->key] == found &&
                   last->record.mod.main >= main;
    struct change *c = resumes ? last : newest[found - keys];
    while (c != nullptr && c->record.mod.main != main)
        c = c->older;
    ASSERT(c != nullptr);
    return last = c;
}

/* Reads the blocks and the delta separately. */
static void places_find(MDB_txn *txn)
{
    const struct key_index index = rig.store->trees.key;
    struct key_blocks blocks = {};
    struct key_tree_cursor *delta;
    struct kv_record record;
    bool found;
    for (size_t i = 0; i < change_count; i++) {
        history[i].is_in_delta = false;
        history[i].block_id = 0;
    }
    ASSERT(key_blocks_open(&blocks, txn, index.blocks) == STORE_OK);
    ASSERT(key_blocks_seek(&blocks, slice_of(nullptr, 0), INT64_MAX) == STORE_OK);
    while (blocks.found) {
        struct change *c = change_of(blocks.reader.row.key, blocks.reader.row.revision);
        ASSERT(c->block_id == 0);
        c->block_id = blocks.range.id;
        ASSERT(key_blocks_next(&blocks) == STORE_OK);
    }
    key_blocks_close(&blocks);
    ASSERT(key_tree_cursor_open(txn, index.delta, INT64_MAX, true, &delta) == STORE_OK);
    ASSERT(key_tree_cursor_seek(delta, slice_of(nullptr, 0), &record, &found) == STORE_OK);
    while (found) {
        change_of(record.key, record.mod.main)->is_in_delta = true;
        ASSERT(key_tree_cursor_next(delta, &record, &found) == STORE_OK);
    }
    key_tree_cursor_close(delta);
}

/* Whether a compaction that has reached `to` removes the change. */
static bool is_obsolete(const struct change *c, int64_t to, int64_t tombstones_below)
{
    return (c->newer != nullptr && c->newer->record.mod.main <= to) ||
           (c->record.tombstone && c->record.mod.main <= to &&
            c->record.mod.main < tombstones_below);
}

/* A row that outlived a newer tombstone would bring its key back. After an abandoned sweep, old
 * rows may stay until compaction is past all that the sweep had gathered. Returns the number of
 * rows. */
static uint64_t presence_expect(void)
{
    const struct store_state *state = published();
    uint64_t count = 0;
    if (state->compacted_revision >= removable)
        settled = state->compacted_revision;
    for (struct change *c = history; c < history + change_count; c++) {
        c->is_present = c->is_in_delta || c->block_id != 0;
        count += c->is_present;
        ASSERT(!c->is_present || (!c->was_removed && c->record.mod.main <= written));
        if (c->record.mod.main > state->revision)
            continue;
        c->was_removed = !c->is_present;
        if (c->is_present)
            ASSERT(!is_obsolete(c, settled, settled));
        else
            ASSERT(is_obsolete(c, removable, state->compact_revision) &&
                   (c->older == nullptr || !c->older->is_present));
    }
    return count;
}

/* Returns, as bits, where a tombstone lies in relation to the versions that it hides. */
static unsigned tombstone_states(const struct change *tombstone)
{
    unsigned states = 0;
    if (!tombstone->record.tombstone || !tombstone->is_present)
        return 0;
    for (const struct change *c = tombstone->older; c != nullptr && c->is_present; c = c->older) {
        if (tombstone->block_id != 0 && c->block_id != 0 && c->block_id != tombstone->block_id)
            states |= 1U << TOMBSTONE_OVER_OTHER_BLOCK;
        if (!tombstone->is_in_delta && c->is_in_delta)
            states |= 1U << TOMBSTONE_IN_BLOCK_OVER_DELTA;
        if (tombstone->block_id == 0 && c->block_id != 0)
            states |= 1U << TOMBSTONE_IN_DELTA_OVER_BLOCK;
    }
    return states;
}

static void states_note(void)
{
    static unsigned last_states[CHANGES_MAX];
    for (size_t i = 0; i < change_count; i++) {
        const struct change *c = &history[i];
        for (unsigned state = 0; c->was_removed && state < KEY_IN_FIVE_BLOCKS; state++)
            reached[state] += last_states[i] >> state & 1;
        last_states[i] = tombstone_states(c);
        if (c->block_id == 0)
            continue;
        reached[LONGEST_KEY_IN_BLOCK] += c->record.key.size == KEY_BLOCK_KEY_BYTES_MAX;
        reached[ROW_IN_BOTH_PLACES] += c->is_in_delta;
        reached[UNPUBLISHED_ROW_IN_BLOCK] += c->record.mod.main > published()->revision;
    }
    for (uint32_t key = 0; key < KEYS; key++) {
        uint32_t borders = 0;
        for (const struct change *c = newest[key]; c != nullptr && c->older != nullptr;
             c = c->older)
            borders +=
                c->block_id != 0 && c->older->block_id != 0 && c->block_id != c->older->block_id;
        reached[KEY_IN_FIVE_BLOCKS] += borders >= 4;
    }
}

/* ---- reads ---- */

enum mode { MODE_NEWEST, MODE_EVERY_VERSION, MODE_NEWER_KEYS, MODES };

static const struct change *visible_from(const struct change *c, int64_t at)
{
    while (c != nullptr && (!c->is_present || c->record.mod.main > at))
        c = c->older;
    return c;
}

static void record_expect(const struct kv_record *got, const struct kv_record *want)
{
    ASSERT(slice_equal(got->key, want->key) && got->checksum == want->checksum);
    ASSERT(got->mod.main == want->mod.main && got->mod.sub == want->mod.sub);
    ASSERT(got->tombstone == want->tombstone && got->value_bytes == want->value_bytes);
    ASSERT(got->create_revision == want->create_revision && got->version == want->version);
    ASSERT(got->lease == want->lease);
}

static void gets_expect(MDB_txn *txn, int64_t at)
{
    for (uint32_t key = 0; key < KEYS; key++) {
        const struct change *want = visible_from(newest[key], at);
        struct kv_record got;
        bool found;
        ASSERT(key_index_get(txn, rig.store->trees.key, keys[key], at, &got, &found) == STORE_OK);
        ASSERT(found == (want != nullptr));
        if (found)
            record_expect(&got, &want->record);
    }
}

/* Scans the keys in [first, end). The start may be a prefix of the first. A seek passes over its
 * own key's newer rows, and so need not show that key. */
static void scan_expect(struct key_index_cursor *cursor, enum mode mode, int64_t at, uint32_t first,
                        uint32_t end)
{
    struct slice start = slice_of(keys[first].data, keys[first].size - below(2));
    struct kv_record got;
    bool found;
    while (first > 0 && slice_compare(keys[first - 1], start) >= 0)
        first--;
    ASSERT(key_index_cursor_seek(cursor, start, &got, &found) == STORE_OK);
    for (uint32_t key = first; key < end; key++) {
        const struct change *want = visible_from(newest[key], at);
        bool is_at_key = found && slice_equal(got.key, keys[key]);
        if (mode == MODE_NEWER_KEYS && want == nullptr &&
            visible_from(newest[key], INT64_MAX) != nullptr &&
            (is_at_key || !slice_equal(start, keys[key]))) {
            ASSERT(is_at_key && got.tombstone && got.mod.main == 0);
            ASSERT(key_index_cursor_next(cursor, &got, &found) == STORE_OK);
            reached[NEWER_KEY_SHOWN]++;
        }
        for (; want != nullptr;
             want = mode == MODE_EVERY_VERSION ? visible_from(want->older, at) : nullptr) {
            ASSERT(found);
            record_expect(&got, &want->record);
            ASSERT(key_index_cursor_next(cursor, &got, &found) == STORE_OK);
        }
    }
    ASSERT(!found || (end < KEYS && slice_compare(got.key, keys[end]) >= 0));
}

static void reads_expect(MDB_txn *txn)
{
    struct key_index_cursor *cursor;
    ASSERT(key_index_cursor_open(txn, rig.store->trees.key, 0, false, &cursor) == STORE_OK);
    for (uint32_t i = 0; i < 2 * MODES; i++) {
        enum mode mode = i % MODES;
        int64_t at = i < MODES ? published()->revision
                               : between(published()->compacted_revision, published()->revision);
        if (mode == MODE_NEWEST)
            gets_expect(txn, at);
        ASSERT(key_index_cursor_renew(cursor, txn, at, mode == MODE_EVERY_VERSION) == STORE_OK);
        if (mode == MODE_NEWER_KEYS)
            key_index_cursor_show_newer_keys(cursor);
        scan_expect(cursor, mode, at, 0, KEYS);
        for (int scans = 0; scans < 6; scans++) {
            uint32_t first = (uint32_t)below(KEYS - 1);
            uint32_t end = (uint32_t)min_u64(first + 1 + below(10), KEYS - 1);
            key_index_cursor_end_at(cursor, &(struct key_interval){ .end = keys[end] });
            scan_expect(cursor, mode, at, first, end);
        }
    }
    key_index_cursor_close(cursor);
}

static void store_expect(void)
{
    const struct store_state *state = published();
    MDB_txn *txn;
    ASSERT(mdb_txn_begin(rig.store->env, nullptr, MDB_RDONLY, &txn) == MDB_SUCCESS);
    places_find(txn);
    uint64_t count = presence_expect();
    states_note();
    reads_expect(txn);
    reached[DEAD_ROWS_IN_BLOCKS] +=
        blocks_check_keys(txn, rig.store->trees.key.blocks).dead_bytes > 0;
    uint64_t record_count = blocks_check_records(txn, rig.store->trees.rev).row_count;
    if (written == state->revision && state->compacted_revision == state->compact_revision)
        ASSERT(record_count == count);
    mdb_txn_abort(txn);
}

/* ---- runs ---- */

/* Odd seeds are encrypted. A quarter have blocks that are large enough for pages of 4 KiB. */
static void run(uint64_t seed)
{
    enum { STEPS = 70 };
    prng = prng_seeded(seed);
    change_count = 0;
    revision = written = 1;
    removable = settled = 0;
    memset(newest, 0, sizeof newest);
    store_rig_init(&rig);
    rig.options.keys = seed % 2 != 0 ? &store_rig_keys : nullptr;
    rig.options.dirty_bytes_max = seed % 8 < 6 ? STORE_DIRTY_BYTES_MIN : 1 << 20;
    ASSERT(store_rig_open(&rig) == STORE_OK);
    for (int step = 0; step < STEPS; step++) {
        changes_add();
        if (below(8) == 0)
            pin_set(below(2) == 0);
        flush(false);
        store_expect();
        if (below(10) == 0)
            ASSERT(store_rig_scrub(rig.store) == STORE_OK);
    }
    pin_set(false);
    flush(true);
    ASSERT(published()->compacted_revision == revision);
    store_expect();
    ASSERT(store_rig_scrub(rig.store) == STORE_OK);
    store_rig_done(&rig);
}

static void runs(uint64_t first_seed, uint64_t count)
{
    keys_make();
    disk_calls_watch(write_fails);
    for (uint64_t seed = first_seed; seed < first_seed + count; seed++)
        run(seed);
    for (int state = 0; state < STATES; state++)
        cr_expect_gt(reached[state], 0, "state %d was not reached", state);
}

Test(key_index, matches_the_history)
{
    runs(16, 4);
}

Test(key_index, slow_matches_the_history)
{
    runs(20, 40);
}
