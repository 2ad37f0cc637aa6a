/* probe.h: sends the same request to several endpoints in parallel, one thread each, so that
 * unreachable endpoints cost only one timeout in total.
 *
 * Owner: ctl_probes_done frees the responses. */
#ifndef TOOLS_CTL_CLI_PROBE_H
#define TOOLS_CTL_CLI_PROBE_H

#include <pthread.h>

#include "tools/ctl/cli/run.h"

struct ctl_probe {
    /* The request. */
    const struct client_method *method;
    const ProtobufCMessage *request;
    bool checks_alarms; /* a member with an alarm counts as failed */

    /* The result. */
    char name[CLIENT_ENDPOINT_BYTES_MAX + 1];
    ProtobufCMessage *response; /* NULL: the call failed; see `error` */
    struct ctl_error error;
    bool is_denied; /* it failed because of credentials or TLS, so a server is running there */
    uint64_t took_ns;

    struct arena arena;
    const struct ctl *ctl;
    struct slice endpoint;
    pthread_t thread;
    bool has_thread;
};

struct ctl_probes {
    struct ctl_probe *items; /* NULL: out of memory */
    size_t count;
};

struct ctl_probes ctl_probes_run(const struct ctl *ctl, const struct slice *endpoints, size_t count,
                                 const struct ctl_probe *spec);
void ctl_probes_done(struct ctl_probes *probes);

#endif
