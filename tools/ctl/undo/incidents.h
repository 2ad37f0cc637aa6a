/* incidents.h: the cluster's list of incidents (proto/incident.proto).
 *
 * Owner: the caller frees each response. Thread: main; blocking. */
#ifndef TOOLS_CTL_UNDO_INCIDENTS_H
#define TOOLS_CTL_UNDO_INCIDENTS_H

#include "incident.pb-c.h"
#include "tools/ctl/cli/output.h"

/* First resolves that incident, unless `resolves` is 0. Returns NULL on failure. */
Holdfastpb__IncidentsResponse *incidents_get(struct client *client, uint64_t resolves,
                                             struct ctl_error *ret_error);

/* Returns NULL, and sets the error, if the list lacks it. A NULL list leaves the error as it is. */
const Holdfastpb__Incident *incidents_find(const Holdfastpb__IncidentsResponse *list, uint64_t id,
                                           struct ctl_error *ret_error);

void incidents_print(struct output *o, const Holdfastpb__IncidentsResponse *list);

/* Keeps this user's overwrites under the prefix from being reported for the next minute, or ends
 * that. A failure is ignored: it needs the root role, and costs only a false alarm. */
void incidents_announce_revert(struct client *client, struct slice prefix, bool is_running);

#endif
