/* requests.h: the requests with which `undo` makes its plan and carries it out.
 *
 * Owner:    the caller (embedded); the pointers are borrowed.
 * Thread:   the client's; blocking.
 * Errors:   false or UNDO_WRITE_FAILED, with a message in `error`. */
#ifndef TOOLS_CTL_UNDO_REQUESTS_H
#define TOOLS_CTL_UNDO_REQUESTS_H

#include "tools/ctl/backup/revert.h"
#include "tools/ctl/undo/execute.h"

struct undo_requests {
    struct revert_writer writer;
    struct undo_plan *plan;
    bool has_archive;
    struct ctl_error *error;
    struct ctl_error rejection; /* the reason for the last UNDO_WRITE_REJECTED */
};

/* Sets the plan's limits, as far as its revisions need them. The etcd API does not report
 * --max-txn-ops or --max-request-bytes, so this tries transactions that change nothing. */
bool undo_limits_probe(struct undo_requests *r) MUST_USE;

/* Finds out which of the plan's leases have ended. */
bool undo_leases_check(struct undo_requests *r) MUST_USE;

/* The owner of these two is a struct undo_requests. */
undo_range_check_fn undo_range_check;
undo_write_fn undo_units_write;

#endif
