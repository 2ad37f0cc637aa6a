/* endpoints.h: resolves --endpoints. It blocks on name servers, so it is called before a run. */
#ifndef TOOLS_BENCH_ENDPOINTS_H
#define TOOLS_BENCH_ENDPOINTS_H

#include "base/error.h"
#include "tools/bench/conn.h"
#include "tools/bench/flags.h"

/* is_tls: whether endpoints without a scheme use TLS. Returns the number of endpoints; 0: `error`
 * says what is wrong. */
size_t bench_endpoints_resolve(const char *text, bool is_tls, struct bench_endpoint endpoints[],
                               struct error *error);

#endif
