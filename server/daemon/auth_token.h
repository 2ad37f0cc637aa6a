/* auth_token.h: parses --auth-token.
 *
 * Errors: a one-line message for the operator in `error`. */
#ifndef SERVER_DAEMON_AUTH_TOKEN_H
#define SERVER_DAEMON_AUTH_TOKEN_H

#include "base/error.h"
#include "server/auth/jwt.h"

/* Parses "simple", which sets *ret_jwt to NULL, or "jwt" and its options. Reads the key files;
 * one that cannot be opened is CAUSE_NO_KEY. */
bool auth_token_open(struct jwt **ret_jwt, const char *flag, struct error *error) MUST_USE;

#endif
