#include "tests/crash/store_script.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "storage/kv/kv.h"
#include "storage/store/access.h"
#include "storage/tree/key.h"
#include "storage/tree/rev.h"
#include "tests/crash/reach.h"
#include "tests/support/counts_check.h"

enum { ARENA_BYTES_MAX = 1 << 26, READ_MAX = STORE_SCRIPT_ENTRIES_MAX };

/* ---- generation ---- */

static void entries_generate(struct store_script *s, struct store_step *step)
{
    struct prng *prng = &s->model.prng;
    struct raft_pos pos = step->state.applied;
    pos.term += pos.term == 0 || prng_below(prng, 4) == 0;
    step->entry_count = step->kind == STORE_STEP_REVOKE ? 1 : prng_below(prng, 12);
    for (size_t i = 0; i < step->entry_count; i++) {
        uint32_t bytes_max = prng_below(prng, 10) == 0 ? 12000 : 300;
        pos.index++;
        ASSERT(s->entry_count < STORE_SCRIPT_ENTRIES_MAX);
        s->entries[s->entry_count++] = store_rig_entry(pos, (uint32_t)prng_below(prng, bytes_max));
    }
    if (step->entry_count > 0)
        step->state.applied = pos;
}

static uint64_t term_of(const struct store_script *s, uint64_t index)
{
    return index == 0 ? 0 : s->entries[index - 1].pos.term;
}

static void churn_generate(struct store_model *m, struct memtable *memtable)
{
    for (uint32_t i = 0; i < m->key_count; i++) {
        struct slice key = m->keys[i];
        for (int version = 0; version < 3 && key.size < KEY_TREE_SEGMENT_BYTES; version++)
            store_model_put(m, memtable, key);
    }
}

/* A compaction then leaves the delta's leaves too full for LMDB to merge them. */
static void thinning_generate(struct store_model *m, struct memtable *memtable)
{
    enum { KEYS = 60, KEY_BYTES = KEY_TREE_SEGMENT_BYTES + 1 };
    for (int i = 0; i < KEYS; i++) {
        uint8_t *bytes = arena_alloc(&m->arena, KEY_BYTES);
        ASSERT(bytes != NULL);
        struct slice key = slice_of(memset(bytes, 128 + i, KEY_BYTES), KEY_BYTES);
        store_model_put(m, memtable, key);
        if (i % 5 < 3)
            store_model_delete(m, memtable, key);
    }
}

static void revocation_generate(struct store_script *s, struct store_step *step)
{
    enum { PARTS = STORE_SCRIPT_SPILLS + 1 };
    struct store_model *m = &s->model;
    size_t count = store_model_delete_most(m);
    ASSERT(count >= PARTS);
    for (size_t i = 0; i < PARTS; i++)
        step->parts[i] = memtable_new(hash_seed_fixed(1));
    for (size_t i = 0; i < count; i++) {
        const struct kv_record *tombstone = &m->records[m->record_count - count + i];
        ASSERT(memtable_insert(step->memtable, tombstone));
        ASSERT(memtable_insert(step->parts[i * PARTS / count], tombstone));
    }
    /* The model is rewound, so that step_generate adds the same change to step->memtable. */
    struct prng prng = m->rows.prng;
    size_t row_count = m->rows.count;
    rows_model_change(&m->rows, step->parts[0], (int64_t)step->state.applied.index + 1);
    m->rows.prng = prng;
    m->rows.count = row_count;
}

static void changes_generate(struct store_script *s, struct store_step *step, uint32_t changes_max)
{
    bool is_random = step->kind == STORE_STEP_RANDOM || step->kind == STORE_STEP_RECLAIM;
    uint64_t changes = is_random ? prng_below(&s->model.prng, changes_max + 1) : 0;
    if (changes > 0 || (!is_random && step->kind != STORE_STEP_COMPACT))
        step->memtable = memtable_new(hash_seed_fixed(1));
    for (uint64_t change = 0; change < changes; change++)
        store_model_change(&s->model, step->memtable);
    if (step->kind == STORE_STEP_CHURN)
        churn_generate(&s->model, step->memtable);
    if (step->kind == STORE_STEP_THIN)
        thinning_generate(&s->model, step->memtable);
    if (step->kind == STORE_STEP_REVOKE)
        revocation_generate(s, step);
}

static void step_generate(struct store_script *s, uint32_t i,
                          const struct store_script_options *options)
{
    static const char *const memberships[] = { "one member", "two members", "three of them" };
    struct prng *prng = &s->model.prng;
    struct store_step *step = &s->steps[i];
    struct store_state *state = &step->state;
    *state = s->steps[i - 1].state;
    step->kind = options->kinds[i - 1];
    changes_generate(s, step, options->changes_max);
    entries_generate(s, step);
    for (uint64_t index = state->applied.index + 1 - step->entry_count;
         step->memtable != NULL && index <= state->applied.index; index++)
        rows_model_change(&s->model.rows, step->memtable, (int64_t)index);
    state->revision = s->model.revision;
    if (step->kind == STORE_STEP_COMPACT)
        state->compact_revision = state->revision;
    else if (step->kind == STORE_STEP_RANDOM && prng_below(prng, 3) == 0)
        state->compact_revision +=
            (int64_t)prng_below(prng, (uint64_t)(state->revision - state->compact_revision) + 1);
    state->compacted_revision = state->compact_revision;
    uint64_t kept = prng_below(prng, 20);
    step->log_keep_index = state->applied.index > kept ? state->applied.index - kept : 0;
    if (step->log_keep_index > state->log_start.index + 1) {
        state->log_start.index = step->log_keep_index - 1;
        state->log_start.term = term_of(s, state->log_start.index);
    }
    state->state_hash = state->applied.index * 31 + (uint64_t)state->revision;
    state->membership = slice_of_text(memberships[prng_below(prng, 3)]);
}

struct store_script *store_script_new(const struct store_script_options *options)
{
    ASSERT(options->flush_count <= STORE_SCRIPT_FLUSHES_MAX);
    struct store_script *s = calloc(1, sizeof *s);
    ASSERT(s != NULL);
    store_model_init(&s->model, options->seed);
    s->model.value_bytes_max = options->value_bytes_max;
    s->model.is_compressible = options->is_compressible;
    bool is_encrypted = options->seed % 2 == 1 && !options->is_plain;
    inline_io_init(&s->io);
    s->options = (struct store_options){ .io = &s->io.io,
                                         .map_bytes = 1 << 28,
                                         .dirty_bytes_max = options->dirty_bytes_max,
                                         .readers_max = 8,
                                         .cluster_id = STORE_RIG_CLUSTER,
                                         .keys = is_encrypted ? &store_rig_keys : NULL };
    s->steps[0].state = (struct store_state){ .revision = 1, .feature_level = 1 };
    s->flush_count = options->flush_count;
    for (uint32_t i = 1; i <= s->flush_count; i++)
        step_generate(s, i, options);
    for (size_t i = 0; i < s->model.record_count; i++) {
        size_t later = i + 1;
        while (later < s->model.record_count &&
               !slice_equal(s->model.records[i].key, s->model.records[later].key))
            later++;
        s->next_of_key[i] = later < s->model.record_count ? later : SIZE_MAX;
    }
    return s;
}

void store_script_free(struct store_script *s)
{
    for (size_t i = 0; i < s->entry_count; i++)
        block_unref(s->entries[i].block);
    for (uint32_t i = 0; i <= s->flush_count; i++) {
        memtable_unref(s->steps[i].memtable);
        for (size_t part = 0; part <= STORE_SCRIPT_SPILLS; part++)
            memtable_unref(s->steps[i].parts[part]);
    }
    store_model_done(&s->model);
    free(s);
}

/* ---- running ---- */

bool store_script_open(struct store_script *s, const char *path, struct store **ret_store,
                       struct error *why)
{
    char below[PATH_MAX];
    struct error error = { 0 };
    struct store_state state;
    ASSERT(snprintf(below, sizeof below, "%s/snap", path) < (int)sizeof below);
    struct store_options options = s->options;
    options.path = below;
    enum store_err err = store_open(ret_store, &options, &state, &error);
    return err == STORE_OK || error_set(why, "could not open the store: %.200s", error.message);
}

static void on_flushed(struct store_flush *flush)
{
    *(bool *)flush->owner = true;
}

/* Returns the position after which the flush's log entries start. Every other flush omits the
 * entries that it would trim immediately. */
static struct raft_pos log_begin_of(const struct store_script *s, uint32_t i)
{
    const struct store_step *step = &s->steps[i];
    struct raft_pos begin = s->steps[i - 1].state.applied;
    if (i % 2 == 0 && step->log_keep_index > begin.index + 1)
        begin = s->entries[step->log_keep_index - 2].pos;
    return begin;
}

static bool flush_run(struct store *store, struct store_flush *flush, uint32_t i,
                      struct error *error)
{
    bool is_done = false;
    flush->compact_rows_max = UINT64_MAX;
    flush->done = on_flushed;
    flush->owner = &is_done;
    store_flush_begin(store, flush);
    ASSERT(is_done);
    return flush->err == STORE_OK ||
           error_set(error, "flush %u: %s", i, store_strerror(flush->err));
}

static bool spills_run(struct store_script *s, struct store *store, uint32_t i, struct error *error)
{
    const struct store_step *before = &s->steps[i - 1];
    bool ok = true;
    for (size_t part = 0; part < STORE_SCRIPT_SPILLS && ok; part++) {
        struct store_flush spill = { .memtable = s->steps[i].parts[part],
                                     .log_begin = before->state.applied,
                                     .state = before->state };
        ok = flush_run(store, &spill, i, error);
    }
    return ok;
}

bool store_script_flush(struct store_script *s, struct store *store, uint32_t i,
                        struct error *error)
{
    const struct store_step *step = &s->steps[i];
    struct raft_pos begin = log_begin_of(s, i);
    /* A revocation that is applied again after a crash need not spill again. */
    bool spills = step->kind == STORE_STEP_REVOKE && s->revocations_run++ % 2 == 0;
    struct store_flush flush = {
        .memtable = spills ? step->parts[STORE_SCRIPT_SPILLS] : step->memtable,
        .ends_spill = spills,
        .log_begin = begin,
        .entries = s->entries + begin.index,
        .entry_count = step->state.applied.index - begin.index,
        .state = step->state,
        .log_keep_index = step->log_keep_index,
        .reclaim = step->kind == STORE_STEP_RECLAIM,
    };
    return (!spills || spills_run(s, store, i, error)) && flush_run(store, &flush, i, error);
}

bool store_script_find(const struct store_script *s, const struct store *store, uint32_t low,
                       uint32_t high, uint32_t *ret_i, struct error *error)
{
    const struct store_state *actual = store_published(store);
    for (uint32_t i = high;; i--) {
        const struct store_state *at = &s->steps[i].state;
        int64_t compacted_min =
            i == low ? at->compact_revision : s->steps[i - 1].state.compact_revision;
        if (actual->applied.index == at->applied.index &&
            actual->applied.term == at->applied.term && actual->revision == at->revision &&
            actual->compact_revision == at->compact_revision &&
            actual->compacted_revision >= compacted_min &&
            actual->compacted_revision <= at->compact_revision &&
            actual->state_hash == at->state_hash && actual->feature_level == at->feature_level &&
            actual->log_start.index == at->log_start.index &&
            actual->log_start.term == at->log_start.term &&
            slice_equal(actual->membership, at->membership)) {
            *ret_i = i;
            return true;
        }
        if (i == low)
            break;
    }
    return error_set(
        error,
        "store state (index %lu, revision %ld, compacted to %ld of %ld, log start %lu) "
        "matches none of steps %u to %u",
        actual->applied.index, actual->revision, actual->compacted_revision,
        actual->compact_revision, actual->log_start.index, low, high);
}

/* ---- content checks ---- */

static bool record_equal(const struct kv_record *a, const struct kv_record *b)
{
    return a->mod.main == b->mod.main && a->mod.sub == b->mod.sub && a->checksum == b->checksum &&
           a->tombstone == b->tombstone && slice_equal(a->key, b->key) &&
           a->create_revision == b->create_revision && a->version == b->version;
}

/* Returns true if a compaction up to `revision` may have removed record i. */
static bool may_be_compacted(const struct store_script *s, size_t i, int64_t revision)
{
    const struct kv_record *records = s->model.records;
    if (records[i].mod.main > revision)
        return false;
    if (records[i].tombstone && records[i].mod.main < revision)
        return true;
    return s->next_of_key[i] != SIZE_MAX && records[s->next_of_key[i]].mod.main <= revision;
}

/* Marks in held[] the model's records that are in the rev tree. Returns false if the tree has an
 * unknown record or lacks a required one. */
static bool revs_hold(struct store_script *s, MDB_txn *txn, MDB_dbi dbi, uint32_t step, bool *held,
                      struct error *error)
{
    const struct store_state *state = &s->steps[step].state;
    struct arena arena;
    arena_init(&arena, ARENA_BYTES_MAX);
    struct kv_revision at = { 0 };
    struct kv_record record;
    bool found = true;
    bool ok = true;
    size_t i = 0;
    while (ok) {
        arena_reset(&arena);
        enum store_err err = rev_tree_next(txn, dbi, at, &arena, &record, &found);
        if (err != STORE_OK)
            ok = error_set(error, "could not read the rev tree after %ld: %s", at.main,
                           store_strerror(err));
        if (!ok || !found || record.mod.main > state->revision)
            break;
        while (i < s->model.record_count && !record_equal(&record, &s->model.records[i]))
            i++;
        if (i == s->model.record_count || !slice_equal(record.value, s->model.records[i].value))
            ok = error_set(error, "the rev tree has an unknown record at revision %ld, sub %u",
                           record.mod.main, record.mod.sub);
        else
            held[i] = true;
        at = (struct kv_revision){ .main = record.mod.main, .sub = record.mod.sub + 1 };
    }
    arena_done(&arena);
    if (ok && found && step < s->flush_count && s->steps[step + 1].kind == STORE_STEP_REVOKE)
        reach_note(REACH_SPILL);
    for (i = 0; i < s->model.record_count && ok; i++)
        if (!held[i] && s->model.records[i].mod.main <= state->revision &&
            !may_be_compacted(s, i, state->compact_revision))
            ok = error_set(error, "the rev tree has lost revision %ld, sub %u",
                           s->model.records[i].mod.main, s->model.records[i].mod.sub);
    return ok;
}

/* Checks that the key tree references exactly the records in held[], plus any that an interrupted
 * compaction has already removed from the rev tree. */
static bool keys_hold(struct store_script *s, MDB_txn *txn, struct key_index index, uint32_t step,
                      bool is_compacted, const bool *held, struct error *error)
{
    int64_t compact_revision = s->steps[step].state.compact_revision;
    size_t count = 0;
    size_t held_count = 0;
    struct key_index_cursor *cursor;
    struct kv_record record;
    bool found;
    bool ok = true;
    enum store_err err =
        key_index_cursor_open(txn, index, s->steps[step].state.revision, true, &cursor);
    if (err != STORE_OK)
        return error_set(error, "could not read the key tree: %s", store_strerror(err));
    err = key_index_cursor_seek(cursor, slice_of(NULL, 0), &record, &found);
    while (err == STORE_OK && found && ok) {
        size_t i = 0;
        while (i < s->model.record_count && !record_equal(&record, &s->model.records[i]))
            i++;
        bool is_known = i < s->model.record_count;
        bool is_held = is_known && held[i];
        ok = is_held || (is_known && !is_compacted && may_be_compacted(s, i, compact_revision)) ||
             error_set(error, "the key tree references missing revision %ld", record.mod.main);
        count += is_held;
        if (ok)
            err = key_index_cursor_next(cursor, &record, &found);
    }
    key_index_cursor_close(cursor);
    for (size_t i = 0; i < s->model.record_count; i++)
        held_count += held[i];
    if (err != STORE_OK)
        return error_set(error, "could not read the key tree: %s", store_strerror(err));
    return ok && (count == held_count ||
                  error_set(error, "the key tree has %zu rows, expected %zu", count, held_count));
}

static bool trees_hold(struct store_script *s, struct store *store, uint32_t step,
                       struct error *error)
{
    struct store_handles handles = store_handles(store);
    const struct store_state *actual = store_published(store);
    bool is_compacted = actual->compacted_revision == actual->compact_revision;
    bool *held = calloc(s->model.record_count + 1, sizeof *held);
    MDB_txn *txn;
    ASSERT(held != NULL);
    ASSERT(mdb_txn_begin(handles.env, NULL, MDB_RDONLY, &txn) == 0);
    bool ok = revs_hold(s, txn, handles.rev, step, held, error) &&
              keys_hold(s, txn, handles.key, step, is_compacted, held, error) &&
              (rows_model_matches(&s->model.rows, txn, handles.table,
                                  (int64_t)s->steps[step].state.applied.index) ||
               error_set(error, "the table rows differ from the model"));
    mdb_txn_abort(txn);
    free(held);
    struct error which;
    return ok && (count_tree_is_valid(store, &which) ||
                  error_set(error, "wrong key counts: %s", which.message));
}

static bool log_holds(struct store_script *s, struct store *store, uint32_t step,
                      struct error *error)
{
    const struct store_state *state = &s->steps[step].state;
    uint64_t index = state->log_start.index + 1;
    static struct raft_entry entries[READ_MAX];
    while (index <= state->applied.index) {
        size_t count = 0;
        struct block *block = NULL;
        enum store_err err = store_log_read(store, index, 8000, entries, READ_MAX, &count, &block);
        if (err != STORE_OK)
            return error_set(error, "log entry %lu: %s", index, store_strerror(err));
        bool ok = count > 0;
        for (size_t i = 0; i < count && ok; i++) {
            const struct raft_entry *want = &s->entries[index - 1];
            ok = entries[i].pos.index == index && entries[i].pos.term == want->pos.term &&
                 slice_equal(entries[i].bytes, want->bytes);
            index += ok;
        }
        block_unref(block);
        if (!ok)
            return error_set(error, "log entry %lu differs from the script", index);
    }
    return true;
}

/* Checks what a read at the latest revision returns. */
static bool view_holds(struct store_script *s, struct store *store, uint32_t step,
                       struct error *error)
{
    int64_t revision = s->steps[step].state.revision;
    struct kv *kv;
    struct kv_view *view;
    struct arena arena;
    bool ok = true;
    if (kv_open(&kv, store, 2) != KV_OK)
        return error_set(error, "could not open a view");
    ASSERT(kv_view_open(kv, &view) == KV_OK);
    arena_init(&arena, ARENA_BYTES_MAX);
    for (size_t i = 0; i < s->model.record_count && ok; i++) {
        const struct kv_record *want = &s->model.records[i];
        struct kv_record got;
        bool found;
        size_t later = s->next_of_key[i];
        if (want->mod.main > revision ||
            (later != SIZE_MAX && s->model.records[later].mod.main <= revision))
            continue;
        arena_reset(&arena);
        enum kv_err err = kv_view_get(view, want->key, revision, true, &arena, &got, &found);
        ok = err == KV_OK && found == !want->tombstone &&
             (!found || (record_equal(&got, want) && slice_equal(got.value, want->value)));
        if (!ok)
            ok = error_set(error, "could not read the key written at revision %ld: %s",
                           want->mod.main, err == KV_OK ? "wrong result" : kv_strerror(err));
    }
    arena_done(&arena);
    kv_view_close(view);
    kv_close(kv);
    return ok;
}

/* A false alarm would make a healthy member discard its data. */
static bool scrub_passes(struct store *store, struct error *error)
{
    enum store_err err = store_rig_scrub(store);
    return err == STORE_OK || error_set(error, "the scrub failed: %s", store_strerror(err));
}

bool store_script_holds_rows(struct store_script *s, struct store *store, uint32_t i,
                             struct error *error)
{
    return trees_hold(s, store, i, error) && view_holds(s, store, i, error) &&
           scrub_passes(store, error);
}

bool store_script_holds(struct store_script *s, struct store *store, uint32_t i,
                        struct error *error)
{
    return store_script_holds_rows(s, store, i, error) && log_holds(s, store, i, error);
}

/* ---- recovery ---- */

/* Checks that the store accepts the next flush, whatever state the crash left. */
static bool next_flush_succeeds(struct store_script *s, struct store *store, uint32_t i,
                                struct error *error)
{
    uint32_t next = i < s->flush_count ? i + 1 : i;
    if (next > i)
        return store_script_flush(s, store, next, error) &&
               store_script_find(s, store, next, next, &next, error) &&
               store_script_holds(s, store, next, error);
    return true;
}

bool store_script_recovers(struct store_script *s, const char *path, uint32_t low, uint32_t high,
                           struct error *error)
{
    struct store *store;
    uint32_t i;
    if (!store_script_open(s, path, &store, error))
        return false;
    bool ok = store_script_find(s, store, low, high, &i, error) &&
              store_script_holds(s, store, i, error) && next_flush_succeeds(s, store, i, error);
    store_close(store);
    if (!ok || i == s->flush_count)
        return ok;
    if (!store_script_open(s, path, &store, error))
        return false;
    ok = store_script_find(s, store, i + 1, i + 1, &i, error);
    store_close(store);
    return ok;
}
