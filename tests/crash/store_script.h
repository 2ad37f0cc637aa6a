/* store_script.h: a sequence of flushes generated from a seed, and the expected contents of the
 * store after each.
 *
 * Owner: the caller; heap-allocated. Thread: one.
 * Errors: a failed check sets an error message; a failure to generate a script asserts. */
#ifndef TESTS_CRASH_STORE_SCRIPT_H
#define TESTS_CRASH_STORE_SCRIPT_H

#include "base/error.h"
#include "tests/support/store_model.h"

enum {
    STORE_SCRIPT_FLUSHES_MAX = 16,
    STORE_SCRIPT_ENTRIES_MAX = 512,
    STORE_SCRIPT_SPILLS = 2, /* in a revocation */
};

enum store_step_kind {
    STORE_STEP_RANDOM,  /* random changes, and sometimes a compaction */
    STORE_STEP_CHURN,   /* puts, of which a compaction will leave every third */
    STORE_STEP_THIN,    /* puts keys that are too long for a block, and deletes most of them */
    STORE_STEP_COMPACT, /* compacts all history */
    STORE_STEP_RECLAIM, /* random changes, and then what Defragment does */
    /* One entry deletes most keys and changes a table row, as a large revocation does. Spills write
     * some of that unpublished, before the step's flush writes the rest. */
    STORE_STEP_REVOKE,
};

/* steps[0] is the state of a new store; steps[i] is the state after the i-th flush. */
struct store_step {
    enum store_step_kind kind;
    struct memtable *memtable;                       /* NULL: the step changes no keys */
    struct memtable *parts[STORE_SCRIPT_SPILLS + 1]; /* of a revocation: `memtable`, divided */
    size_t entry_count;
    uint64_t log_keep_index;
    struct store_state state;
};

struct store_script {
    struct store_model model; /* every record ever written: the model is never compacted */
    size_t
        next_of_key[STORE_MODEL_RECORDS_MAX]; /* the next record of the same key; SIZE_MAX: none */
    struct raft_entry entries[STORE_SCRIPT_ENTRIES_MAX]; /* starting at index 1 */
    size_t entry_count;
    struct store_step steps[STORE_SCRIPT_FLUSHES_MAX + 1];
    uint32_t flush_count;
    uint32_t revocations_run;
    struct store_options options; /* path and io are filled in */
    struct inline_io io;
};

struct store_script_options {
    uint64_t seed;
    uint32_t flush_count;
    uint32_t changes_max;     /* per flush */
    uint32_t value_bytes_max; /* applies to one value in eight; the others are short */
    uint64_t dirty_bytes_max; /* per transaction */
    bool is_compressible;
    bool is_plain; /* never encrypted; otherwise the odd seeds are */
    enum store_step_kind kinds[STORE_SCRIPT_FLUSHES_MAX];
};

struct store_script *store_script_new(const struct store_script_options *options);
void store_script_free(struct store_script *s);

/* store_script_open opens the store under `path`; store_script_flush runs flush i (1-based). On
 * failure both return false and set `error`. */
bool store_script_open(struct store_script *s, const char *path, struct store **ret_store,
                       struct error *error);
bool store_script_flush(struct store_script *s, struct store *store, uint32_t i,
                        struct error *error);

/* Finds the step in [low, high] that matches the store's state. Returns false if none does. */
bool store_script_find(const struct store_script *s, const struct store *store, uint32_t low,
                       uint32_t high, uint32_t *ret_i, struct error *error);

/* Returns true if the store holds exactly the expected contents of step i, and the scrub agrees. */
bool store_script_holds(struct store_script *s, struct store *store, uint32_t i,
                        struct error *error);
/* Likewise, but ignores the log, which a snapshot lacks. */
bool store_script_holds_rows(struct store_script *s, struct store *store, uint32_t i,
                             struct error *error);

/* Recovers the store under `path` and checks that it matches a step in [low, high]. Then runs the
 * next flush and checks the result, both before and after reopening the store. */
bool store_script_recovers(struct store_script *s, const char *path, uint32_t low, uint32_t high,
                           struct error *error);

#endif
