/* transfer.h: copies all rows of an old store into a new one, tree by tree, in resumable steps.
 *
 * Records and keys are verified and written in today's format. The rows of the other trees are
 * copied as they are, with their checksums, so that damage in one is found when it would have been
 * before. Unpublished rows are copied like any other (I3). The new store publishes nothing until
 * the last commit, which gives it the old one's state.
 *
 * Thread: one; blocking. Internal to storage/convert.
 * Bounds: memory for one transaction, one record and one batch of keys.
 * Errors: store_err. STORE_E_CORRUPT is about the old store. STORE_E_GONE means that the new one is
 *         damaged, or has no progress for this state of the old one. */
#ifndef STORAGE_CONVERT_TRANSFER_H
#define STORAGE_CONVERT_TRANSFER_H

#include "storage/convert/convert.h"
#include "storage/convert/old_store.h"

enum transfer_mode {
    TRANSFER_BEGIN,      /* into a store that was just created */
    TRANSFER_RESUME,     /* into one that an earlier attempt has left */
    TRANSFER_FOR_EXPORT, /* like TRANSFER_BEGIN, but without the trees that an export ignores */
};

enum store_err transfer_run(const struct old_store *old, struct store *store,
                            enum transfer_mode mode, const struct store_convert_options *options)
    MUST_USE;

#endif
