/* copy.h: opens a copy of a store's file, such as one made with cp, in order to export it
 * (storage/snapshot/export.h).
 *
 * The file is neither changed nor locked. If it was copied during a flush, some of its pages may
 * have been reused, and then hold rows that are valid but belong elsewhere. So the trees that an
 * export reads are checked for order and row count first. The export verifies the checksums.
 *
 * Owner:    the caller, who releases the store with store_close.
 * Thread:   any; blocking.
 * Errors:   store_err. LMDB trusts its pages, so a torn file may also raise SIGBUS, SIGSEGV or
 *           SIGABRT, here or during the export. */
#ifndef STORAGE_STORE_COPY_H
#define STORAGE_STORE_COPY_H

#include "base/assert.h"
#include "storage/store/store.h"

/* Fails with STORE_E_CORRUPT for an encrypted store too, and then sets *ret_is_encrypted. */
enum store_err store_copy_open(struct store **ret_s, struct io *io, const char *file,
                               bool *ret_is_encrypted) MUST_USE;

#endif
