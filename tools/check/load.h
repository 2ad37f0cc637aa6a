/* load.h: a history in EDN, as calls for a model.
 *
 * Each form is a map with :type (:invoke :ok :fail :info), :f, :value and :process. Forms whose
 * :process is not a number (Jepsen's nemesis) are left out. A completion may have a :revision. The
 * :value depends on :f:
 *   :read :write :delete :cas     values v, or [k v] where keys are independent; cas [old new]
 *   :add                          a number, or [k number]
 *   :txn                          [[:r k v] [:w k v] [:append k v] ...]; the model for these also
 *                                 takes the first row's operations, with keys
 * Left out: :compact, and reads marked :serializable or :at-revision, which promise no order.
 * Errors: line, column and a text; nothing is guessed.
 */
#ifndef TOOLS_CHECK_LOAD_H
#define TOOLS_CHECK_LOAD_H

#include "base/error.h"
#include "tools/check/calls.h"

/* Adds to `calls`, which must be open and empty. False: *error says why. */
bool check_load(struct check_calls *calls, enum check_model_kind kind, struct slice text,
                struct error *error);

#endif
