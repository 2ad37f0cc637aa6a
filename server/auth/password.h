/* password.h: hashes of passwords as etcd stores them: bcrypt, "$2a$10$" and 53 characters.
 *
 * Thread:   any; both take tens of milliseconds and more, so they belong into jobs.
 * Bounds:   PASSWORD_BYTES_MAX; bcrypt ignores what comes after it. */
#ifndef SERVER_AUTH_PASSWORD_H
#define SERVER_AUTH_PASSWORD_H

#include <stdbool.h>

#include "base/assert.h"
#include "base/slice.h"

enum {
    PASSWORD_BYTES_MAX = 72,
    PASSWORD_SALT_BYTES = 16,
    PASSWORD_HASH_BYTES = 60,
    PASSWORD_COST_MIN = 4,
    PASSWORD_COST_MAX = 31,
    PASSWORD_COST_DEFAULT = 10,
};

/* cost: the logarithm of the number of rounds. False: bad input. */
bool password_hash(const char *password, uint32_t cost, const uint8_t salt[PASSWORD_SALT_BYTES],
                   char ret_hash[PASSWORD_HASH_BYTES + 1]) MUST_USE;

/* A hash that no password has. Comparing one with it takes as long as with those of this cost. */
void password_hash_of_nobody(uint32_t cost, char ret_hash[PASSWORD_HASH_BYTES + 1]);

/* False also for a hash that is not bcrypt's. */
bool password_matches(const char *password, struct slice hash);

#endif
