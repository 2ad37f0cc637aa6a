/* token.h: simple tokens (--auth-token simple), which any member of the cluster can verify.
 *
 * etcd writes each login to the log so that all members learn its token. Here a token names its
 * user and is signed with a key that all members share (struct auth_token_key), so a login writes
 * nothing except for an occasional new key.
 *
 *   offset size
 *        0    8  ID of the key
 *        8    8  auth revision at which the user's password was set
 *       16    4  age of the key at login, in seconds
 *       20    4  random number that distinguishes two logins
 *       24    -  user name
 *        -   16  truncated HMAC-SHA-256 of the preceding bytes
 * Numbers are big-endian. Clients receive the bytes in hexadecimal.
 *
 * Thread:   any; no state. */
#ifndef SERVER_AUTH_TOKEN_H
#define SERVER_AUTH_TOKEN_H

#include "state/keyspace/auth.h"

enum {
    TOKEN_HEADER_BYTES = 24,
    TOKEN_MAC_BYTES = 16,
    TOKEN_BYTES_MAX = TOKEN_HEADER_BYTES + AUTH_NAME_BYTES_MAX + TOKEN_MAC_BYTES,
    TOKEN_TEXT_BYTES_MAX = 2 * TOKEN_BYTES_MAX,
};

struct token {
    uint64_t key_id;
    uint64_t password_revision;
    uint32_t key_age_s;
    uint32_t random;
    struct slice user;
};

/* Returns the size of the text, which is not NUL-terminated, or 0 if out of memory. */
size_t token_sign(const struct token *token, const struct auth_token_key *key,
                  char text[TOKEN_TEXT_BYTES_MAX]);

/* Returns the token's key ID without verifying it, or 0 if the text is not a token. */
uint64_t token_key_id(struct slice text);

/* Returns false unless the text is a token signed by one of `keys`. ret_token->user points into
 * `bytes`. */
bool token_verify(struct slice text, const struct auth_token_key *keys, size_t key_count,
                  uint8_t bytes[TOKEN_BYTES_MAX], struct token *ret_token);

#endif
