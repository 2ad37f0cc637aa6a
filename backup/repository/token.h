/* token.h: reads secrets from files, and obtains temporary credentials from token services. Each
 * function makes one attempt; identity.h decides when.
 *
 * Thread:   any, provided that the environment is not modified; blocking, as in exchange.h.
 * Bounds:   TOKEN_BYTES_MAX for a file, a form or a response.
 * Errors:   false, with a message in `error` that includes no secret. Its cause is CAUSE_TRANSIENT
 *           if the service is busy or unreachable. */
#ifndef BACKUP_REPOSITORY_TOKEN_H
#define BACKUP_REPOSITORY_TOKEN_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "base/error.h"

enum { TOKEN_BYTES_MAX = 16 << 10, TOKEN_HEADERS_MAX = 4 };

struct token {
    char text[TOKEN_BYTES_MAX]; /* NUL-terminated */
};

/* What authorizes a request to a bucket. */
struct credentials {
    char key_id[160]; /* these two only for S3 */
    char secret[160];
    char token[TOKEN_BYTES_MAX]; /* a session token, which may be "", an access token, or a SAS */
    bool is_sas;
    uint64_t lifetime_s; /* from when they were obtained; 0: unknown */
};

/* Like getenv, but an empty variable counts as unset. */
const char *token_getenv(const char *name);

/* Reads a whole file, except for white space at its end. An empty file is an error. */
bool token_file_read(const char *path, struct token *ret_token, struct error *error) MUST_USE;

/* Returns the seconds until a time in RFC 3339 format; 0 if that is invalid or has passed. */
uint64_t token_seconds_until(const char *time);

struct token_client {
    const atomic_bool *is_cancelled; /* borrowed */
    const char *ca_file;             /* borrowed; NULL: the system's CA certificates */
    bool has_succeeded;              /* in obtaining the same credentials earlier */
};

enum token_service : uint8_t {
    TOKEN_REMOTE,
    /* A request bypasses any proxy, and waits only a second for a connection. */
    TOKEN_LOCAL,
    /* Likewise, and most machines have none. So until it has responded, no connection means that
     * there is nothing to wait for. */
    TOKEN_METADATA,
};

struct token_request {
    enum token_service service;
    const char *method;
    const char *url;
    const char *headers[TOKEN_HEADERS_MAX]; /* "name:value", or NULL */
    const char *body;                       /* a form, unless is_json; NULL: none */
    bool is_json;
};

/* Returns whether the status is 200. The response is the body whatever the status, or "". */
bool token_fetch(const struct token_client *client, const struct token_request *request,
                 struct token *ret_response, struct error *error) MUST_USE;

/* Requests an OAuth 2.0 access token (RFC 6749). */
bool token_fetch_bearer(const struct token_client *client, const struct token_request *request,
                        struct credentials *ret_credentials, struct error *error) MUST_USE;

/* Appends advice on the configuration, unless the failure is transient. Returns false. */
bool token_advise(struct error *error, const char *advice);

#endif
