/* metrics_internal.h: helpers for the Prometheus text format, shared only by metrics*.c. */
#ifndef SERVER_MONITOR_METRICS_INTERNAL_H
#define SERVER_MONITOR_METRICS_INTERNAL_H

#include <stdio.h>

#include "base/histogram.h"
#include "rpc/http/grpc.h"
#include "server/monitor/endpoints.h"

void metrics_write_help(FILE *out, const char *name, const char *type, const char *help);

/* `labels` is empty, or a list in which each label is followed by a comma. */
void metrics_write_hist(FILE *out, const char *name, const char *labels, const struct histogram *h);

/* `counters` has one element for each of service_methods. */
void metrics_write_methods(FILE *out, const struct grpc_method_counters *counters);

void metrics_write_etcd(const struct monitor *p, FILE *out);

#endif
