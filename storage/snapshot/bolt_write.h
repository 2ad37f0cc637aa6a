/* bolt_write.h: writes a bbolt file sequentially, in bounded memory.
 *
 * bbolt's first pages record the file's root and size, which are known only at the end. So there
 * are two passes over the same rows in the same order: one writer measures, and a second one is
 * given the result. The output depends only on the rows, so a file can be regenerated from any
 * offset.
 *
 * Owner:   the caller. Its input is copied.
 * Thread:  one at a time. Nothing blocks.
 * Bounds:  in memory, BOLT_LEAF_BYTES or one row, one page per upper level, and any output not
 *          yet taken. Each call adds the pages of one row and a few more.
 * Errors:  false if out of memory, or if the rows differ from those measured. Errors are final. */
#ifndef STORAGE_SNAPSHOT_BOLT_WRITE_H
#define STORAGE_SNAPSHOT_BOLT_WRITE_H

#include "base/assert.h"
#include "storage/snapshot/bolt_format.h"

enum {
    BOLT_PAGE_BYTES = 4096,
    BOLT_LEAF_BYTES = 4 * BOLT_PAGE_BYTES, /* larger leaves waste less space with 1 KiB rows */
    BOLT_BUCKETS_MAX = 32,
};

struct bolt_writer;

/* page_count is the result of the measuring pass, or 0 to create a measuring writer, which produces
 * no output. Returns NULL if out of memory. */
struct bolt_writer *bolt_writer_new(uint64_t page_count);

void bolt_writer_free(struct bolt_writer *w); /* accepts NULL */

/* Starts a bucket for the following rows. Names must ascend (asserted). */
bool bolt_writer_bucket(struct bolt_writer *w, const char *name) MUST_USE;

/* Keys must ascend within a bucket. A measuring writer does not need value.data. */
bool bolt_writer_put(struct bolt_writer *w, struct slice key, struct slice value) MUST_USE;

/* Call after the last row. */
bool bolt_writer_end(struct bolt_writer *w) MUST_USE;

/* Returns the number of pages so far; after bolt_writer_end, the total for the file. */
uint64_t bolt_writer_page_count(const struct bolt_writer *w);

/* Returns the output not yet taken, valid until the next call that adds rows. */
struct slice bolt_writer_output(const struct bolt_writer *w);
void bolt_writer_output_taken(struct bolt_writer *w);

#endif
