/* bolt_write.h: writes a bbolt file from front to back, in bounded memory.
 *
 * bbolt's first pages say where the file's root and end are, and that is known only after
 * everything else is written. So the rows are passed twice: a first writer measures, and a second
 * one is told the result. Both get the same rows in the same order. The bytes depend on these rows
 * alone, so a file can be written again from any point on.
 *
 * Owner:   the caller. What it passes is copied.
 * Thread:  one at a time. Nothing blocks.
 * Bounds:  memory: BOLT_LEAF_BYTES or one row, a page for each level above, and the output that the
 *          caller has not taken yet. Each call adds the pages of one row and a few more.
 * Errors:  false: out of memory, or the rows differ from those that were measured. Final. */
#ifndef STORAGE_SNAPSHOT_BOLT_WRITE_H
#define STORAGE_SNAPSHOT_BOLT_WRITE_H

#include "base/assert.h"
#include "storage/snapshot/bolt_format.h"

enum {
    BOLT_PAGE_BYTES = 4096,
    BOLT_LEAF_BYTES = 4 * BOLT_PAGE_BYTES, /* longer leaves waste less on rows of a kilobyte */
    BOLT_BUCKETS_MAX = 32,
};

struct bolt_writer;

/* page_count: the result of a writer that measured these rows. 0: this writer measures, and writes
 * nothing. Returns NULL when out of memory. */
struct bolt_writer *bolt_writer_new(uint64_t page_count);

void bolt_writer_free(struct bolt_writer *w); /* NULL is fine */

/* Begins a bucket, to which the following rows belong. Names must ascend (ASSERT). */
bool bolt_writer_bucket(struct bolt_writer *w, const char *name) MUST_USE;

/* Keys must ascend within a bucket. A measuring writer does not need value.data. */
bool bolt_writer_put(struct bolt_writer *w, struct slice key, struct slice value) MUST_USE;

/* Call after the last row. */
bool bolt_writer_end(struct bolt_writer *w) MUST_USE;

/* Number of pages so far; after bolt_writer_end, that of the whole file. */
uint64_t bolt_writer_page_count(const struct bolt_writer *w);

/* The output that was not taken yet; valid until the next call that adds rows. */
struct slice bolt_writer_output(const struct bolt_writer *w);
void bolt_writer_output_taken(struct bolt_writer *w);

#endif
