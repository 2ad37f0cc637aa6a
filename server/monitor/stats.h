/* stats.h: what a member says about itself, to clients and to other members: its metrics, its
 * last hour (history.h), its slowest calls (slow.h).
 *
 * Owner: the pages. Thread: the loop's. */
#ifndef SERVER_MONITOR_STATS_H
#define SERVER_MONITOR_STATS_H

#include "server/monitor/endpoints.h"

/* From here on, until stats_end, other members get an answer, too. */
void stats_begin(struct pages *p);
void stats_end(struct pages *p);

#endif
