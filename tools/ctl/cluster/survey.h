/* survey.h: collects the reports of all nodes, and has server/health assess them.
 *
 * All of --endpoints and --standby-endpoints are asked in parallel, and each member relays the
 * request to the others. A member that is still missing is then asked at its own client URL.
 *
 * Owner:    the survey owns its connections, which it keeps between reads, and its results.
 * Thread:   one, which starts another for each node during a read.
 * Bounds:   each of the two rounds takes at most SURVEY_TIMEOUT_MS per request, unless
 *           --command-timeout is given.
 * Errors:   a read fails only if no node responds. */
#ifndef TOOLS_CTL_CLUSTER_SURVEY_H
#define TOOLS_CTL_CLUSTER_SURVEY_H

#include "server/health/health.h"
#include "tools/ctl/cli/run.h"

enum { SURVEY_TIMEOUT_MS = 3000 };

struct survey_options {
    bool probes_witness;            /* the members' own probes are half a minute apart */
    bool lists_traffic;             /* who is busy, if the operator is root */
    const char *forgets_standby;    /* an address; borrowed; NULL: none */
    const struct backup_keys *keys; /* as in struct health_input; borrowed */
};

struct survey;

/* Returns NULL if out of memory, which survey_read then reports. */
struct survey *survey_open(const struct ctl *ctl, const struct survey_options *options);
void survey_close(struct survey *s); /* accepts NULL */

/* Returns NULL on failure. A read invalidates all earlier results except the latest. */
const struct health *survey_read(struct survey *s, struct ctl_error *ret_error) MUST_USE;

#endif
