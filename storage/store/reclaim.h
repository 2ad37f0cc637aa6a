/* reclaim.h: gives free pages back to the filesystem, while the store is in use.
 *
 * LMDB reuses the pages that it frees, but its file never shrinks. Nothing is moved here: the pages
 * that LMDB could itself overwrite now become holes in the file. LMDB writes into a hole as into
 * any free page, so the only difference is that this takes room on the disk again. */
#ifndef STORAGE_STORE_RECLAIM_H
#define STORAGE_STORE_RECLAIM_H

#include "storage/store/write.h"

/* Call this after store_writer_commit, in the same job. Commits once more, since the pages that the
 * last commit freed belong to the state that a crash may bring back. Makes a limited number of
 * holes, and continues there the next time.
 *
 * Returns an error of the store. A filesystem that cannot make holes is none: then nothing is given
 * back, and flush->reclaim_errno says why. */
enum store_err store_reclaim(struct store_writer *w, struct store_flush *flush) MUST_USE;

#endif
