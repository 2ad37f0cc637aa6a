/* secret.h: removes passwords from the command line, where `ps` would show them to all users.
 *
 * Owner:    copies live until the program exits.
 * Errors:   if there is no memory for a copy, the password is left in place. */
#ifndef CLIENT_SECRET_H
#define CLIENT_SECRET_H

#include "base/slice.h"

/* Returns a copy of `text`, a NUL-terminated argument of main, and blanks the original after the
 * first `delim`, or entirely if `delim` is 0. */
struct slice secret_take(struct slice text, char delim);

#endif
