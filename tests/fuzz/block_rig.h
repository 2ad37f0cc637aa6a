/* block_rig.h: runs a fuzz input against a tree of blocks (storage/tree/block_tree.h).
 *
 * Arbitrary bytes would hardly ever form a tree, so the real writers build one, and an input is a
 * script. Its first byte selects the block size and the contents. Each further step does one of:
 *   - damage a row. Every later operation must then fail, or give the result that the model has.
 *   - forge a row, which is damage with valid checksums. Results may then be wrong, but every
 *     operation must still end, and stay within bounds.
 *   - run an operation of the subject, which must succeed as long as the tree is intact.
 *
 * Owner: none; each run has a transaction, which it aborts. Thread: one. Errors: assertions. */
#ifndef TESTS_FUZZ_BLOCK_RIG_H
#define TESTS_FUZZ_BLOCK_RIG_H

#include "storage/tree/block_tree.h"
#include "tests/fuzz/fuzz.h"
#include "tests/support/tree_env.h"

struct block_rig {
    struct tree_env *env;
    MDB_txn *txn;
    MDB_dbi dbi; /* set by the subject's `build` */
    size_t block_bytes;
    struct prng prng;
    bool is_damaged;
    bool is_forged;  /* implies is_damaged */
    bool has_failed; /* a write has, which ends the run */
};

/* The arguments of a step. Any value is valid. */
struct block_step {
    uint8_t which; /* the row or the operation */
    uint16_t at;
    uint32_t value;
};

struct block_subject {
    void (*build)(struct block_rig *rig);
    /* Recomputes the checksums within a range's block, which is writable; may be nullptr. */
    void (*seal)(const struct block_range *range);
    void (*operate)(struct block_rig *rig, struct block_step step);
};

void block_rig_run(const struct block_subject *subject, struct slice input);

/* For a fuzz_target. */
void block_rig_seeds(fuzz_seed_fn *add, void *owner);
size_t block_rig_mutate(struct prng *prng, uint8_t *bytes, size_t size, size_t capacity);

/* These assert that an error is explained by damage, and return whether there was none. */
bool block_rig_read_ok(const struct block_rig *rig, enum store_err err);
bool block_rig_write_ok(struct block_rig *rig, enum store_err err);

typedef enum store_err block_rig_visit_fn(const struct block_range *range);

/* Visits up to count_max ranges, from the one that has the position. `visit` may be nullptr.
 * Returns their number, or 0 after an error. */
uint32_t block_rig_walk(const struct block_rig *rig, struct slice position, uint32_t count_max,
                        block_rig_visit_fn *visit);

#endif
