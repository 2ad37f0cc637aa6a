/* history.h: writes a recorded history in Jepsen's EDN format, one map per line.
 *
 * A single step on one register is a :read, :write or :cas of [k v] or [k [old new]]; :write nil is
 * a delete. All other operations are an Elle-style :txn, [[:append k x] [:r k [x y]] [:w k v]],
 * with one :r for each key of a range. An operation whose compare failed is a :fail, and
 * compactions are :compact. In addition to Jepsen's keys, a completion has :revision and :node, and
 * reads without an ordering guarantee are marked :serializable or :at-revision. `holdfast-check
 * --model txn` can check the file.
 *
 * Thread: any. Owner: nothing is retained. */
#ifndef TESTS_SIM_HISTORY_H
#define TESTS_SIM_HISTORY_H

#include <stdio.h>

#include "tests/check/history.h"

enum history_class { HISTORY_ACCOUNT, HISTORY_COUNTER, HISTORY_LIST, HISTORY_REGISTER };

/* `classes` has one history_class per key. Returns false on a write error. */
bool history_write_edn(const struct check_history *h, const uint8_t *classes, FILE *to);

#endif
