/* counts_check.h: checks a store's counts of live keys against its key tree.
 *
 * Thread: the caller's; it uses its own read transaction. Errors: a text that says what is wrong.
 */
#ifndef TESTS_SUPPORT_COUNTS_CHECK_H
#define TESTS_SUPPORT_COUNTS_CHECK_H

#include "base/error.h"
#include "storage/store/store.h"

/* Walks all keys at the published revision and computes every row of the count tree from them. True
 * when no row of the store differs, is missing, or is superfluous. */
bool counts_are_right(struct store *store, struct error *error);

#endif
