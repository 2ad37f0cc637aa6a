/* login.h: the token with which the calls of --user are made. */
#ifndef TOOLS_BENCH_LOGIN_H
#define TOOLS_BENCH_LOGIN_H

#include "base/error.h"
#include "tools/bench/flags.h"
#include "tools/bench/session.h"

/* Logs in at one of the endpoints. Only for options with a user. False: `error` says what is wrong.
 */
bool bench_log_in(const struct bench_options *options, char ret_token[BENCH_TOKEN_BYTES_MAX + 1],
                  struct error *error) MUST_USE;

#endif
