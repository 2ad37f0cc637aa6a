/* auth_token.h: reads --auth-token.
 *
 * Errors: one line for the operator in `error`. */
#ifndef SERVER_DAEMON_AUTH_TOKEN_H
#define SERVER_DAEMON_AUTH_TOKEN_H

#include "base/error.h"
#include "server/auth/jwt.h"

/* "simple", for which *ret_jwt is NULL, or "jwt" and its options. Reads the files of the keys. */
bool auth_token_open(struct jwt **ret_jwt, const char *flag, struct error *error) MUST_USE;

#endif
