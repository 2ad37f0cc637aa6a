/* reseal.h: recomputes the checksums of mutated data, in place. */
#ifndef TESTS_FUZZ_RESEAL_H
#define TESTS_FUZZ_RESEAL_H

#include "storage/journal/format.h"
#include "storage/memory/record.h"

/* Seals consecutive log entries for as long as their lengths are plausible. */
void reseal_entries(uint8_t *bytes, size_t size);

/* Seals every page and batch that starts at a multiple of JOURNAL_ALIGN_BYTES and has a known
 * magic. A batch keeps its other fields, but is chained to the previous one. */
void reseal_journal(uint8_t *bytes, size_t size, const struct journal_owner *owner);

/* Seals the bytes if they have the magic of a snapshot chunk. Leaves the chain checksum
 * unchanged. */
void reseal_chunk(uint8_t *bytes, size_t size);

/* Stores in the first 8 bytes the checksum of everything after them. */
void reseal_front(uint8_t *bytes, size_t size);

/* Seals a row of the key tree. */
void reseal_key_row(struct slice row_key, uint8_t *row, size_t size);

/* Seals a plain record of the rev tree, provided that it otherwise decodes. */
void reseal_record(struct kv_revision mod, uint8_t *bytes, size_t size);

#endif
