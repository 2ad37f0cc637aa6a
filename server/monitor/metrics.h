/* metrics.h: a member's metrics, for Prometheus, /debug/vars, the console and the log.
 *
 * Each metric is a table row with its name, type, help text and the location of its value. Metrics
 * with the same meaning as in etcd have etcd's names, so that its dashboards and alerts work
 * unchanged; the others start with holdfast_. Every server limit has a metric that counts its
 * refusals (I8).
 *
 * Thread:   the event loop. */
#ifndef SERVER_MONITOR_METRICS_H
#define SERVER_MONITOR_METRICS_H

#include <stdio.h>

#include "operations.pb-c.h"
#include "server/monitor/endpoints.h"

/* Writes the Prometheus text format, version 0.0.4. */
void metrics_write(const struct monitor *p, FILE *out);

/* Writes the same metrics as one JSON object, along with the Raft status. */
void metrics_write_json(const struct monitor *p, FILE *out);

/* Adds the same metrics to a response, allocating from the arena. Returns false if it is full. */
bool metrics_fill(const struct monitor *p, struct arena *a, Holdfastpb__MemberStatsResponse *to);
void metrics_fill_hist(Holdfastpb__Histogram *to,
                       const struct histogram *from); /* borrows `from` */

/* Logs the same metrics. */
void metrics_log(const struct monitor *p);

#endif
