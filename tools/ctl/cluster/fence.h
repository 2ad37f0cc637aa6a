/* fence.h: reads and lifts the fence of the cluster at --endpoints (state/machine/succession.h).
 *
 * Thread:   the command's; every function blocks. */
#ifndef TOOLS_CTL_CLUSTER_FENCE_H
#define TOOLS_CTL_CLUSTER_FENCE_H

#include "operations.pb-c.h"
#include "tools/ctl/cli/run.h"

/* A linearizable read. Returns NULL on failure. */
Holdfastpb__FenceStatusResponse *ctl_fence_get(const struct ctl *ctl, struct arena *arena,
                                               struct ctl_error *ret_error);

/* Prints why the cluster is fenced on stderr, if it is and that can be read. */
void ctl_fence_explain(const struct ctl *ctl);

enum ctl_unfence_result {
    CTL_UNFENCE_SERVING, /* it is not fenced, and has served a linearizable read */
    CTL_UNFENCE_REFUSED, /* it stays fenced */
    CTL_UNFENCE_UNKNOWN, /* the request may still take effect */
};

/* Requests that the fence be lifted, and waits up to timeout_ms for the result. `supersedes` is the
 * timeline to give up, or 0. Sets *ret_error unless the cluster is serving. */
enum ctl_unfence_result ctl_unfence(const struct ctl *ctl, uint32_t supersedes, uint64_t timeout_ms,
                                    struct ctl_error *ret_error) MUST_USE;

#endif
