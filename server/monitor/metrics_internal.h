/* metrics_internal.h: helpers for the Prometheus text format, shared only by metrics*.c. */
#ifndef SERVER_MONITOR_METRICS_INTERNAL_H
#define SERVER_MONITOR_METRICS_INTERNAL_H

#include <stdio.h>

#include "server/monitor/endpoints.h"

void metrics_write_help(FILE *out, const char *name, const char *type, const char *help);

void metrics_write_etcd(const struct monitor *p, FILE *out);

#endif
