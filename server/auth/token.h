/* token.h: simple tokens (--auth-token simple), which any member of the cluster can verify.
 *
 * etcd writes each log-in to the log, so that all members know its token. Here a token contains who
 * logged in, signed with a key that all members have (struct auth_token_key). So a log-in writes
 * nothing, except for a new key now and then.
 *
 *   offset size
 *        0    8  id of the key
 *        8    8  when the user's password was set, as an auth revision
 *       16    4  the age of the key at the login, in seconds
 *       20    4  a random number, which tells two log-ins apart
 *       24    -  the user's name
 *        -   16  the front of the HMAC-SHA-256 of all before
 * Numbers are big-endian. Clients get the bytes in hexadecimal.
 *
 * Thread:   any; no state. */
#ifndef SERVER_AUTH_TOKEN_H
#define SERVER_AUTH_TOKEN_H

#include "server/keyspace/auth.h"

enum {
    TOKEN_HEAD_BYTES = 24,
    TOKEN_MAC_BYTES = 16,
    TOKEN_BYTES_MAX = TOKEN_HEAD_BYTES + AUTH_NAME_BYTES_MAX + TOKEN_MAC_BYTES,
    TOKEN_TEXT_BYTES_MAX = 2 * TOKEN_BYTES_MAX,
};

struct token {
    uint64_t key_id;
    uint64_t password_revision;
    uint32_t key_age_s;
    uint32_t random;
    struct slice user;
};

/* Returns the size of the text, which has no NUL at its end; 0: out of memory. */
size_t token_sign(const struct token *token, const struct auth_token_key *key,
                  char text[TOKEN_TEXT_BYTES_MAX]);

/* The key that the text names, which is not verified; 0: it is no token. */
uint64_t token_key_id(struct slice text);

/* The user is a view of `bytes`. False: it is no token, or none of these keys has signed it. */
bool token_verify(struct slice text, const struct auth_token_key *keys, size_t key_count,
                  uint8_t bytes[TOKEN_BYTES_MAX], struct token *ret_token);

#endif
