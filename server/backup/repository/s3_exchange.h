/* s3_exchange.h: sends an HTTP request and waits for the answer, over libcurl. Connections are kept
 * for later requests.
 *
 * Owner:    the caller.
 * Thread:   one at a time. exchange_run blocks: for as long as bytes move, else STALL_S.
 * Bounds:   the caller's buffer, and EXCHANGE_ERROR_BYTES of an answer that says what went wrong.
 * Errors:   an enum, and exchange_detail. An answer of any status is no error here. */
#ifndef SERVER_BACKUP_REPOSITORY_S3_EXCHANGE_H
#define SERVER_BACKUP_REPOSITORY_S3_EXCHANGE_H

#include <stdatomic.h>

#include "base/assert.h"
#include "base/slice.h"

enum { EXCHANGE_ERROR_BYTES = 4096 };

enum exchange_err {
    EXCHANGE_OK,
    EXCHANGE_E_UNSENT,    /* the server was not reached */
    EXCHANGE_E_UNCERTAIN, /* no answer: the server may have done what was asked */
    EXCHANGE_E_TOO_LARGE, /* the answer does not fit in the buffer */
    EXCHANGE_E_CANCELLED,
    EXCHANGE_E_TRUST, /* the server's certificate is not valid */
    EXCHANGE_E_NOMEM,
};

struct exchange;

struct exchange_options {
    const atomic_bool *is_cancelled; /* borrowed */
    const char *ca_file;             /* NULL: the system's certificates */
    long connect_ms;                 /* 0: the usual time */
    bool is_direct;                  /* without a proxy, although the environment names one */
};

struct exchange *exchange_open(
    const struct exchange_options *options);    /* NULL: no memory, or no libcurl */
void exchange_close(struct exchange *exchange); /* NULL is fine */

struct exchange_request {
    const char *method;
    const char *url;
    const char *const *headers; /* "name:value" */
    size_t header_count;
    struct slice body;
    uint8_t *to; /* where the body of an answer with a status below 300 goes */
    size_t room;
};

struct exchange_answer {
    long status;
    size_t size;        /* of the body */
    struct slice error; /* the body of any other answer, perhaps cut. Valid until the next run */
};

enum exchange_err exchange_run(struct exchange *exchange, const struct exchange_request *request,
                               struct exchange_answer *ret_answer) MUST_USE;

/* A header of the last answer. NULL: there was none. Valid until the next run. */
const char *exchange_header(struct exchange *exchange, const char *name);

/* What went wrong in the last run, for people. */
const char *exchange_detail(const struct exchange *exchange);

#endif
