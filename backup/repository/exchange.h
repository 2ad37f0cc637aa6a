/* exchange.h: a blocking HTTP client on top of libcurl, with connection reuse.
 *
 * Owner:    the caller.
 * Thread:   one at a time. exchange_run blocks until the transfer ends or stalls for STALL_S. A
 *           name lookup (rpc/wire/resolver.h) comes first, and has no deadline.
 * Bounds:   the caller's buffer, and EXCHANGE_ERROR_BYTES of an error response.
 * Errors:   an enum, and exchange_detail. No HTTP status counts as an error here. */
#ifndef BACKUP_REPOSITORY_EXCHANGE_H
#define BACKUP_REPOSITORY_EXCHANGE_H

#include <stdatomic.h>

#include "base/assert.h"
#include "base/slice.h"

enum { EXCHANGE_ERROR_BYTES = 4096 };

enum exchange_err {
    EXCHANGE_OK,
    EXCHANGE_E_UNSENT,    /* the server was not reached */
    EXCHANGE_E_UNCERTAIN, /* no response: the request may have taken effect */
    EXCHANGE_E_TOO_LARGE, /* the response does not fit in the buffer */
    EXCHANGE_E_CANCELLED,
    EXCHANGE_E_TRUST, /* the server's certificate is not valid */
    EXCHANGE_E_NOMEM,
};

struct exchange;

struct exchange_options {
    const atomic_bool *is_cancelled; /* borrowed */
    atomic_uint *progress;           /* optional, borrowed; incremented as a body is transferred */
    const char *ca_file;             /* NULL: the system's CA certificates */
    long connect_ms;                 /* 0: the default */
    bool is_direct;                  /* bypass any proxy that the environment sets */
};

struct exchange *exchange_open(const struct exchange_options *options); /* NULL: OOM, no libcurl */
void exchange_close(struct exchange *exchange);                         /* accepts NULL */

/* Holds a request open: `wait` is called once, when all but the last byte of the body has been
 * sent. The body must have two bytes or more. */
struct exchange_hold {
    void (*wait)(struct exchange_hold *hold);
    bool was_reached;
};

struct exchange_request {
    const char *method;
    const char *url;
    const char *const *headers; /* "name:value" */
    size_t header_count;
    struct slice body;
    struct exchange_hold *hold; /* NULL: none */
    uint8_t *to;                /* receives the body if the status is below 300 */
    size_t capacity;
};

struct exchange_response {
    long status;
    size_t size;        /* of the body */
    struct slice error; /* the body otherwise, possibly truncated; valid until the next run */
};

enum exchange_err exchange_run(struct exchange *exchange, const struct exchange_request *request,
                               struct exchange_response *ret_response) MUST_USE;

/* Returns a header of the last response, or NULL. Valid until the next run. */
const char *exchange_header(struct exchange *exchange, const char *name);

/* Returns the error message of the last run. */
const char *exchange_detail(const struct exchange *exchange);

#endif
