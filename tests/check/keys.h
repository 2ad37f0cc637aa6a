/* keys.h: projects a history onto single keys, for the register model in calls.h.
 *
 * Each operation is split into its effects on each key. If the whole history is linearizable, so is
 * each projection, so a violation found here is real. Violations that span several keys are left to
 * revision.h. Serializable and historical reads have no ordering guarantee and are omitted. */
#ifndef TESTS_CHECK_KEYS_H
#define TESTS_CHECK_KEYS_H

#include "tests/check/calls.h"

/* Adds to `calls`, which must be open and empty. Returns false if memory runs out, or if an
 * operation of unknown outcome writes the same key in both branches. */
bool check_keys_load(struct check_calls *calls, const struct check_history *h);

#endif
