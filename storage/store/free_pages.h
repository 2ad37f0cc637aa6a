/* free_pages.h: the set of pages on LMDB's free list.
 *
 * Internal to storage/. Owner: the caller. A zeroed struct is the empty set.
 * Thread: that of the transaction. Bounds: one bit for each page of the file. */
#ifndef STORAGE_STORE_FREE_PAGES_H
#define STORAGE_STORE_FREE_PAGES_H

#include <lmdb.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/assert.h"
#include "storage/tree/err.h"

struct free_pages {
    uint8_t *bits;
    uint64_t page_count;
};

/* The free list is not part of LMDB's interface. Returns whether this version's format is known. */
bool free_pages_are_readable(void);

/* Fills an empty set with the pages that were freed by transactions before `before_txn`. LMDB
 * exposes the list only to read transactions. Call free_pages_done even after an error. */
enum store_err free_pages_read(struct free_pages *pages, MDB_txn *txn, uint64_t before_txn)
    MUST_USE;

static inline bool free_pages_has(const struct free_pages *pages, uint64_t page)
{
    return page < pages->page_count && (pages->bits[page / 8] >> (page % 8) & 1);
}

/* Leaves the set empty. */
void free_pages_done(struct free_pages *pages);

#endif
