/* check_memory.h: reads a server's memory usage from its metrics. */
#ifndef TOOLS_CTL_ETCD_CHECK_MEMORY_H
#define TOOLS_CTL_ETCD_CHECK_MEMORY_H

#include "tools/ctl/cli/run.h"

/* Reads process_resident_memory_bytes from http://ENDPOINT/metrics. */
bool ctl_memory_read(const struct ctl *ctl, struct slice endpoint, double *ret_bytes,
                     struct ctl_error *ret_error) MUST_USE;

#endif
