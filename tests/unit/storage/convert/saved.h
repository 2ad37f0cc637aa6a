/* saved.h: two stores that 1.0.0-rc.2's code has written, and their history.
 *
 * format9.zst and format9-encrypted.zst are the files that saved_history_write produced with that
 * release. They are never regenerated, so the history must not change. It has long keys, a key with
 * many versions, values in every form, table rows, a log of two terms, a compaction that has not
 * begun, and unpublished rows. */
#ifndef TESTS_UNIT_STORAGE_CONVERT_SAVED_H
#define TESTS_UNIT_STORAGE_CONVERT_SAVED_H

#include "tests/support/store_model.h"

/* Writes the history into the rig's open store, and into the model, which it initializes. */
void saved_history_write(struct store_rig *rig, struct store_model *model);

/* Does what a member would do next: applies the unpublished changes again, and compacts. */
void saved_history_continue(struct store_rig *rig, struct store_model *model);

#endif
