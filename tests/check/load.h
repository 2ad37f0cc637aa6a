/* load.h: parses an EDN history into calls for a model.
 *
 * Each form is a map with :type (:invoke :ok :fail :info), :f, :value and :process. A completion
 * may have a :revision. The :value depends on :f:
 *
 *   :read :write :delete :cas   v, or [k v] for independent keys; for :cas, v is [old new]
 *   :add                        a number, or [k number]
 *   :txn                        [[:r k v] [:w k v] [:append k v] ...]; this model also accepts
 *                               the keyed operations of the first row
 *
 * It skips forms whose :process is not a number (Jepsen's nemesis), :compact, and reads marked
 * :serializable or :at-revision, which have no ordering guarantee.
 *
 * Errors: malformed input is rejected with its position and a message. */
#ifndef TESTS_CHECK_LOAD_H
#define TESTS_CHECK_LOAD_H

#include "base/error.h"
#include "tests/check/calls.h"

/* Adds to `calls`, which must be open and empty. On failure, returns false and sets *error. */
bool check_load(struct check_calls *calls, enum check_model_kind kind, struct slice text,
                struct error *error);

#endif
