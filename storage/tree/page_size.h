/* page_size.h: gives an LMDB file pages of 4 KiB, whatever the kernel's page size.
 *
 * LMDB would use the kernel's size, up to 32 KiB. Before 0.9.30 it can fail to split such a large
 * page (ITS#9806). It has no setting for the size, but takes it from an existing file.
 *
 * A kernel page may therefore hold several of the store's pages. Round the ranges for madvise
 * outward (readahead_request), and those for holes inward.
 *
 * Thread: any. Blocks. */
#ifndef STORAGE_TREE_PAGE_SIZE_H
#define STORAGE_TREE_PAGE_SIZE_H

#include "base/assert.h"

enum { STORE_PAGE_BYTES = 4 << 10 };

/* Creates an empty environment for MDB_NOSUBDIR at `path`, which must not exist. The file is not
 * synced, and may remain after a failure. Returns an LMDB result code. */
int page_size_file_create(const char *path) MUST_USE;

#endif
