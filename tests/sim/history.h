/* history.h: writes a recorded history as EDN in Jepsen's form, one map per line.
 *
 * One step on one register is :read, :write or :cas of [k v] or [k [old new]]; :write nil deletes.
 * All other operations are a :txn as Elle reads it, [[:append k x] [:r k [x y]] [:w k v]], with one
 * :r for each key of a range; if a compare did not hold, the operation is a :fail. Compactions are
 * :compact. In addition to Jepsen's keys a completion has :revision and :node, and :serializable or
 * :at-revision marks reads that promise no order. `holdfast-check --model txn` judges the whole
 * file again.
 *
 * Thread: any. Owner: nothing is kept. */
#ifndef TESTS_SIM_HISTORY_H
#define TESTS_SIM_HISTORY_H

#include <stdio.h>

#include "tools/check/history.h"

enum history_class { HISTORY_ACCOUNT, HISTORY_COUNTER, HISTORY_LIST, HISTORY_REGISTER };

/* classes: one history_class per key. False: writing to the file failed. */
bool history_write_edn(const struct check_history *h, const uint8_t *classes, FILE *to);

#endif
