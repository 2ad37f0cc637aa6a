/* endpoints.h: resolves --endpoints. This blocks on DNS, so it is done before a run. */
#ifndef TOOLS_BENCH_ENDPOINTS_H
#define TOOLS_BENCH_ENDPOINTS_H

#include "base/error.h"
#include "tools/bench/conn.h"
#include "tools/bench/flags.h"

/* Returns the number of endpoints, or 0 with `error` set. is_tls says whether endpoints without a
 * scheme use TLS. */
size_t bench_endpoints_resolve(const char *text, bool is_tls, struct bench_endpoint endpoints[],
                               struct error *error);

#endif
