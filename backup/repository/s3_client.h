/* s3_client.h: signed requests to one bucket, retried while the server is unreachable or busy.
 *
 * Owner:    the caller.
 * Thread:   one at a time. A call blocks for up to TRIES_MS_MAX plus the duration of the last
 *           attempt (s3_exchange.h).
 * Bounds:   the caller's buffer.
 * Errors:   an enum; s3_error has a message, which does not include the object's name. */
#ifndef BACKUP_REPOSITORY_S3_CLIENT_H
#define BACKUP_REPOSITORY_S3_CLIENT_H

#include <stdatomic.h>

#include "base/buffer.h"
#include "base/error.h"
#include "base/slice.h"

enum {
    S3_KEY_BYTES_MAX = 1024, /* of an object, with the NUL */
    S3_QUERY_BYTES_MAX = 4096,
};

enum s3_err {
    S3_OK,
    S3_E_ABSENT,      /* no such object or upload */
    S3_E_EXISTS,      /* a precondition failed */
    S3_E_DENIED,      /* the credentials are missing, wrong or lack permission */
    S3_E_COLD,        /* the object must first be restored from an archival storage class */
    S3_E_FULL,        /* a quota is exhausted */
    S3_E_UNAVAILABLE, /* no response, or the server is busy */
    S3_E_UNSUPPORTED, /* the server does not implement this request */
    S3_E_REFUSED,     /* anything else */
    S3_E_TOO_LARGE,   /* the response does not fit */
    S3_E_CANCELLED,
    S3_E_NOMEM,
};

struct s3_options {
    const char *bucket;
    const char *endpoint; /* "https://host:port"; "": AWS */
    const char *region;
    const char *credentials_file; /* NULL: see s3_credentials.h */
    const atomic_bool *is_cancelled;
    atomic_uint *progress; /* see exchange_options */
};

struct s3_client;

/* Copies the strings in `options`. */
enum s3_err s3_client_open(struct s3_client **ret_client, const struct s3_options *options,
                           struct error *error) MUST_USE;
void s3_client_close(struct s3_client *client); /* accepts NULL */

struct s3_call {
    const char *method;
    const char *key;              /* of the object; "": the bucket itself */
    const char *query;            /* built with s3_query_add, sorted by name; NULL: none */
    const char *range;            /* "bytes=0-9"; NULL: all */
    const char *put_id;           /* stored as object metadata, for s3_put_id; NULL: none */
    bool if_absent;               /* only if no object has this key */
    uint32_t lock_days;           /* object lock for the new object; 0: the bucket's default */
    const atomic_bool *may_retry; /* NULL: always */
    struct slice body;
    uint8_t *to; /* receives the response body */
    size_t capacity;
};

struct s3_response {
    int status;
    size_t size;       /* of the body */
    bool is_uncertain; /* an earlier attempt may also have taken effect */
};

enum s3_err s3_call(struct s3_client *client, const struct s3_call *call,
                    struct s3_response *ret_response) MUST_USE;

/* Returns a header of the last response, or NULL. Valid until the next call. */
const char *s3_header(struct s3_client *client, const char *name);

/* Returns the object's put ID from the last response to a GET or HEAD, or NULL. */
const char *s3_put_id(struct s3_client *client);

/* Whether the last response to a HEAD shows that the object is still locked. */
bool s3_is_locked(struct s3_client *client);

const char *s3_error(const struct s3_client *client);

/* Appends an encoded "name=value" to a query. Returns false if the buffer has overflowed. */
bool s3_query_add(struct buffer *query, const char *name, const char *value);

#endif
