/* module.h: runs the detector on the leader, and replicates its list, and logs alerts.
 *
 * Thread:   the event loop; each step of the detector is a job.
 * Bounds:   one job or proposal at a time. Jobs run for at most a fifth of the time.
 * Errors:   none stops the node. The next step repeats a proposal that has failed. */
#ifndef SERVER_INCIDENT_MODULE_H
#define SERVER_INCIDENT_MODULE_H

#include "server/node/replica/module.h"

extern const struct node_module node_incident_module;

#endif
