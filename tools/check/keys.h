/* keys.h: a history as calls on single keys, for calls.h's register model.
 *
 * Each operation is split into its effects on each key. If the whole history has a valid order,
 * then so has each key's part. So a history that is refused here is wrong; violations that involve
 * several keys are left to revision.h. Serializable reads and reads of the past promise no
 * order and are left out. */
#ifndef TOOLS_CHECK_KEYS_H
#define TOOLS_CHECK_KEYS_H

#include "tools/check/calls.h"

/* Adds to `calls`, which must be open and empty. False: out of memory, or an operation of unknown
 * outcome writes a key in both of its branches. */
bool check_keys_load(struct check_calls *calls, const struct check_history *h);

#endif
