/* s3_client.h: signed calls to one bucket. A call is repeated while the server is away or busy.
 *
 * Owner:    the caller.
 * Thread:   one at a time. Calls block: TRIES_MS_MAX, and as long as a last try takes
 * (s3_exchange.h). Bounds:   the caller's buffer. Errors:   an enum, and s3_error: one line for
 * people, without the object's name. */
#ifndef SERVER_BACKUP_REPOSITORY_S3_CLIENT_H
#define SERVER_BACKUP_REPOSITORY_S3_CLIENT_H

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
    S3_E_EXISTS,      /* a condition of the call was not met */
    S3_E_DENIED,      /* the keys are missing or wrong, or may not do this */
    S3_E_FULL,        /* a quota is used up */
    S3_E_UNAVAILABLE, /* no answer, or only that the server is busy */
    S3_E_UNSUITED,    /* the server does not know this kind of call */
    S3_E_REFUSED,     /* anything else */
    S3_E_TOO_LARGE,   /* the answer does not fit */
    S3_E_CANCELLED,
    S3_E_NOMEM,
};

struct s3_options {
    const char *bucket;
    const char *endpoint; /* "https://host:port"; "": AWS */
    const char *region;
    const char *credentials_file; /* NULL: see s3_credentials.h */
    const atomic_bool *is_cancelled;
};

struct s3_client;

/* Copies the texts. */
enum s3_err s3_client_open(struct s3_client **ret_client, const struct s3_options *options,
                           struct error *error) MUST_USE;
void s3_client_close(struct s3_client *client); /* NULL is fine */

struct s3_call {
    const char *method;
    const char *key;    /* of the object; "": the bucket itself */
    const char *query;  /* as s3_query_add makes it, sorted by name; NULL: none */
    const char *range;  /* "bytes=0-9"; NULL: all */
    const char *mark;   /* kept with the object, for s3_mark; NULL: none */
    bool if_absent;     /* only if no object has this key */
    uint32_t lock_days; /* in which nobody can remove the new object; 0: as the bucket has it */
    struct slice body;
    uint8_t *to; /* for the body of the answer */
    size_t room;
};

struct s3_answer {
    int status;
    size_t size;       /* of the body */
    bool is_uncertain; /* an earlier try may have done what was asked, too */
};

enum s3_err s3_call(struct s3_client *client, const struct s3_call *call,
                    struct s3_answer *ret_answer) MUST_USE;

/* A header of the last answer; NULL: there was none. Valid until the next call. */
const char *s3_header(struct s3_client *client, const char *name);

/* The mark with which an object was put, in the answer to a GET or HEAD; NULL: none. */
const char *s3_mark(struct s3_client *client);

/* Whether the object of the last answer to a HEAD is locked: nobody can remove or replace it yet.
 */
bool s3_is_locked(struct s3_client *client);

const char *s3_error(const struct s3_client *client);

/* Appends "name=value", encoded, to a query or form. False: it, or an earlier one, did not fit. */
bool s3_query_add(struct buffer *query, const char *name, const char *value);

#endif
