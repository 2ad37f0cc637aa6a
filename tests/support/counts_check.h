/* counts_check.h: checks a store's counts of live keys against its key tree.
 *
 * Thread: the caller's; it uses its own read transaction. Errors: a message describing the
 * mismatch. */
#ifndef TESTS_SUPPORT_COUNTS_CHECK_H
#define TESTS_SUPPORT_COUNTS_CHECK_H

#include "base/error.h"
#include "storage/store/store.h"

/* Recomputes every row of the count tree from the keys at the published revision. Returns true if
 * the store has exactly those rows. */
bool count_tree_is_valid(struct store *store, struct error *error);

#endif
