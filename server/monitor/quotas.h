/* quotas.h: reports quotas and the scope of the NOSPACE alarm, as metrics and as statistics.
 *
 * Thread: the event loop. */
#ifndef SERVER_MONITOR_QUOTAS_H
#define SERVER_MONITOR_QUOTAS_H

#include <stdio.h>

#include "operations.pb-c.h"
#include "server/node/node.h"

/* Metrics need no login, so they name only the prefixes that an operator has given a quota. */
void quotas_write_metrics(const struct node *node, FILE *out);

/* Copies the prefixes into the arena. Returns false if that is full. */
bool quotas_fill(const struct node *node, struct arena *a, Holdfastpb__MemberStatsResponse *to)
    MUST_USE;

#endif
