/* scrub.h: verifies the published rows of a store, a few at a time.
 *
 * Reads detect damage only in the rows that they use, and a follower may never use most of them. A
 * pass reads every record, checks that the key and rev trees agree, recounts the live keys, and
 * reads the current table rows and the log. Finally it searches for every row of every tree, so
 * that it finds whatever damage a read can detect. Each step has its own read transaction, so
 * nothing is pinned in between, and the store may change or be replaced.
 *
 * Owner:    the caller; zero-initialise it, and call store_scrub_done.
 * Thread:   any, one at a time. Blocks.
 * Bounds:   memory for one record and one key.
 * Errors:   STORE_E_CORRUPT for damage, even if it makes LMDB fault or a page is unreadable. After
 *           any error, the next step repeats this one. */
#ifndef STORAGE_STORE_SCRUB_H
#define STORAGE_STORE_SCRUB_H

#include "storage/store/store.h"

enum store_scrub_phase {
    STORE_SCRUB_RECORDS,
    STORE_SCRUB_KEYS,
    STORE_SCRUB_TABLES,
    STORE_SCRUB_LOG,
    STORE_SCRUB_RECORD_BLOCKS,
    STORE_SCRUB_KEY_BLOCKS,
    STORE_SCRUB_TREES,
    STORE_SCRUB_COMPLETE
};

struct store_scrub {
    enum store_scrub_phase phase;
    uint64_t bytes; /* verified so far, with an allowance for each row */
    /* Where the phase resumes. */
    struct kv_revision record;
    int64_t end_revision; /* later records are left to the next pass; 0: not known yet */
    uint8_t *key;
    size_t key_bytes;
    uint64_t index;
    uint64_t end_index; /* like end_revision */
    uint32_t tree;
    uint64_t rows_left; /* in that tree, which may grow faster than it is scanned */
};

/* Verifies about bytes_max more. The phase must not be STORE_SCRUB_COMPLETE. */
enum store_err store_scrub_step(struct store *s, struct store_scrub *scrub, uint64_t bytes_max)
    MUST_USE;

/* Frees what it holds, and resets it for another pass. */
void store_scrub_done(struct store_scrub *scrub);

/* Names what the phase verifies, for messages. */
const char *store_scrub_subject(const struct store_scrub *scrub);

#endif
