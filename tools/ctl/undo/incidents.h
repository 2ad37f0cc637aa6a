/* incidents.h: the cluster's list of incidents (proto/incident.proto).
 *
 * Owner: the caller frees each response. Thread: main; blocking. */
#ifndef TOOLS_CTL_UNDO_INCIDENTS_H
#define TOOLS_CTL_UNDO_INCIDENTS_H

#include "incident.pb-c.h"
#include "tools/ctl/cli/output.h"

/* First resolves that incident, unless `resolves` is 0. Returns NULL on failure. */
Holdfastpb__IncidentsResponse *incidents_get(struct client *client, uint64_t resolves,
                                             struct arena *arena, struct ctl_error *ret_error);

/* Returns NULL, and sets the error, if the list lacks it. A NULL list leaves the error as it is. */
const Holdfastpb__Incident *incidents_find(const Holdfastpb__IncidentsResponse *list, uint64_t id,
                                           struct ctl_error *ret_error);

void incidents_print(struct output *o, const Holdfastpb__IncidentsResponse *list);

/* Prints a line with the scores, which the list puts into words. */
void incident_details_print(FILE *out, const Holdfastpb__Incident *i);

#endif
