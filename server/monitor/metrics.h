/* metrics.h: what this member has done, holds and has refused, for Prometheus and for people.
 *
 * Each metric is a row with its name, type, meaning and the location of its value. Metrics that
 * mean the same as in etcd have etcd's names, so that its dashboard and alerts work unchanged; the
 * others begin with holdfast_. Every limit of the server has a metric here that counts its refusals
 * (I8).
 *
 * Thread:   the loop's. */
#ifndef SERVER_MONITOR_METRICS_H
#define SERVER_MONITOR_METRICS_H

#include <stdio.h>

#include "operations.pb-c.h"
#include "server/monitor/endpoints.h"

/* Writes Prometheus' text format, version 0.0.4. */
void metrics_write(const struct pages *p, FILE *out);

/* Writes the same rows as one JSON object, with the state of raft. */
void metrics_write_json(const struct pages *p, FILE *out);

/* Fills in the same rows for other programs; they live in the arena. False: it is full. */
bool metrics_fill(const struct pages *p, struct arena *a, Holdfastpb__MemberStatsResponse *to);
void metrics_fill_times(Holdfastpb__Times *to, const struct histogram *from); /* borrows `from` */

/* Writes the same rows as log lines. */
void metrics_log(const struct pages *p);

#endif
