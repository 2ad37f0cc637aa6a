/* reclaim.h: returns free pages to the filesystem while the store is in use.
 *
 * LMDB reuses the pages that it frees, but its file never shrinks. This punches holes where LMDB is
 * currently free to overwrite. LMDB writes to a hole like any other free page,
 * which allocates the disk space again. */
#ifndef STORAGE_STORE_RECLAIM_H
#define STORAGE_STORE_RECLAIM_H

#include "storage/store/write.h"

/* Call this after store_writer_commit, in the same job. It commits once more, because the pages
 * freed by the last commit belong to a state that a crash could bring back. Punches a limited
 * number of holes, and resumes on the next call.
 *
 * Returns only store errors. If the filesystem cannot punch holes, or LMDB is not a release of
 * 0.9, nothing is reclaimed and flush->reclaim_errno is set. */
enum store_err store_reclaim(struct store_writer *w, struct store_flush *flush) MUST_USE;

#endif
