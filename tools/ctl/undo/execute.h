/* execute.h: carries out a plan, in transactions that each revert whole units, newest first.
 *
 * Units share a transaction only if they have no key in common, which is how a later plan
 * recognizes it as their revert. If a client has written a key meanwhile, its unit is left alone,
 * and so are the older ones that depend on it.
 *
 * Thread:   one at a time; the callback does all I/O.
 * Bounds:   a transaction has UNDO_BATCH_KEYS keys and UNDO_BATCH_BYTES, or a single unit.
 * Errors:   false; earlier transactions stay in effect, and the last one may have. */
#ifndef TOOLS_CTL_UNDO_EXECUTE_H
#define TOOLS_CTL_UNDO_EXECUTE_H

#include "tools/ctl/undo/plan.h"

enum {
    UNDO_BATCH_KEYS = 128,        /* the default of --max-txn-ops */
    UNDO_BATCH_BYTES = 512 << 10, /* larger entries would delay other clients' writes */
};

enum undo_write {
    UNDO_WRITE_OK,
    UNDO_WRITE_CONFLICT,
    UNDO_WRITE_REJECTED, /* too large or not permitted, and so without effect */
    UNDO_WRITE_FAILED,
};

/* Reverts those of the units that are pending, in one transaction, provided that each key that it
 * writes is at its live_revision. */
typedef enum undo_write undo_write_fn(void *owner, const struct undo_unit *units, size_t count,
                                      int64_t *ret_revision);

/* Replaces each UNDO_PENDING with the outcome. The plan cannot be made again afterwards. */
bool undo_execute(struct undo_plan *p, undo_write_fn *write, void *owner) MUST_USE;

#endif
