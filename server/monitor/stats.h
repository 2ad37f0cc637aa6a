/* stats.h: the statistics that a member reports to clients and peers: its metrics, its last hour
 * (history.h) and its slowest requests (slow.h).
 *
 * Owner:  the monitoring endpoints (endpoints.h).
 * Thread: the event loop. */
#ifndef SERVER_MONITOR_STATS_H
#define SERVER_MONITOR_STATS_H

#include "server/monitor/endpoints.h"

/* Serves statistics requests from clients and peers until stats_end. */
void stats_begin(struct monitor *p);
void stats_end(struct monitor *p);

#endif
