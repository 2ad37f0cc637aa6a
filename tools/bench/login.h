/* login.h: obtains the auth token for --user. */
#ifndef TOOLS_BENCH_LOGIN_H
#define TOOLS_BENCH_LOGIN_H

#include "base/error.h"
#include "tools/bench/flags.h"
#include "tools/bench/session.h"

/* Logs in at one of the endpoints; the options must name a user. On failure, returns false and sets
 * `error`. */
bool bench_login(const struct bench_options *options, char ret_token[BENCH_TOKEN_BYTES_MAX + 1],
                 struct error *error) MUST_USE;

#endif
