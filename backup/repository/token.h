/* token.h: reads secrets from files, and obtains temporary credentials from token services.
 *
 * Nothing here tracks an expiry time. A bucket rejects an expired token, and its client then loads
 * the credentials again (bucket_call), which also covers revocation and a wrong clock.
 *
 * Thread:   any, provided that the environment is not modified; blocking, as in exchange.h.
 * Bounds:   TOKEN_BYTES_MAX for a file, a form or a response.
 * Errors:   false, with a message in `error` that includes no secret. */
#ifndef BACKUP_REPOSITORY_TOKEN_H
#define BACKUP_REPOSITORY_TOKEN_H

#include <stdatomic.h>

#include "base/error.h"

enum { TOKEN_BYTES_MAX = 16 << 10, TOKEN_HEADERS_MAX = 4 };

struct token {
    char text[TOKEN_BYTES_MAX]; /* NUL-terminated */
};

/* Like getenv, but an empty variable counts as unset. */
const char *token_getenv(const char *name);

/* Reads a whole file, except for white space at its end. An empty file is an error. */
bool token_file_read(const char *path, struct token *ret_token, struct error *error) MUST_USE;

struct token_client {
    const atomic_bool *is_cancelled; /* borrowed */
    const char *ca_file;             /* borrowed; NULL: the system's CA certificates */
};

struct token_request {
    const char *method;
    const char *url;
    const char *header; /* "name:value"; NULL: none */
    /* The body. Without one, the request is for a metadata service, which is local if it exists at
     * all: it bypasses any proxy, and waits only a second for a connection. */
    const char *form;
    const char *const *form_headers; /* up to TOKEN_HEADERS_MAX, then NULL; may be NULL */
};

/* Returns whether the status is 200. The response is the body whatever the status, or "". */
bool token_fetch(const struct token_client *client, const struct token_request *request,
                 struct token *ret_response) MUST_USE;

/* Requests an OAuth 2.0 access token (RFC 6749). Returns it as "authorization:Bearer …". */
bool token_fetch_bearer(const struct token_client *client, const struct token_request *request,
                        struct token *ret_header, struct error *error) MUST_USE;

/* Moves *found to *current, erases it, and returns whether they differed. */
bool token_replace(struct token *current, struct token *found);

#endif
