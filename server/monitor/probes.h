/* probes.h: /health, /livez and /readyz, as in etcd: the checks that an orchestrator makes.
 *
 * /livez fails only when a restart helps: when this member cannot read its own data. It does not
 * fail when the quorum is lost, or healthy members would be killed for that. /readyz also makes a
 * linearizable read.
 *
 * Owner:    the pages own struct probes; each request has its own memory until it is answered.
 * Thread:   the loop's. */
#ifndef SERVER_MONITOR_PROBES_H
#define SERVER_MONITOR_PROBES_H

#include "rpc/http/http1.h"
#include "server/api/api.h"

struct archives;

enum probe_check {
    PROBE_SERIALIZABLE_READ,
    PROBE_DATA_CORRUPTION,
    PROBE_LINEARIZABLE_READ,
    PROBE_NON_LEARNER,
    PROBE_CHECK_COUNT,
};
enum probe_page { PROBE_LIVEZ, PROBE_READYZ, PROBE_HEALTH, PROBE_PAGE_COUNT };

/* How often a check was made for a page, and with which results. */
struct probe_tally {
    uint64_t passed;
    uint64_t failed;
    bool last_passed;
};

struct probes {
    struct api *api;                /* borrowed */
    const struct archives *archive; /* borrowed; NULL: none */
    struct probe_tally tallies[PROBE_PAGE_COUNT][PROBE_CHECK_COUNT];
    uint64_t health_passed;
    uint64_t health_failed;
};

const char *probe_check_name(enum probe_check check);
const char *probe_page_name(enum probe_page page);

/* Takes over a request for one of these pages. False: the request is for another page. */
bool probes_on_request(struct probes *p, struct http1 *h);

#endif
