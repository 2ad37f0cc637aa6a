/* sigv4.h: signs a request with AWS Signature Version 4.
 *
 * Thread: any; no state. Errors: false if libcrypto fails. */
#ifndef BACKUP_REPOSITORY_SIGV4_H
#define BACKUP_REPOSITORY_SIGV4_H

#include "base/assert.h"
#include "base/slice.h"

enum {
    SIGV4_TIME_BYTES = 17, /* "20130524T000000Z", with the NUL */
    SIGV4_HASH_BYTES = 65, /* SHA-256 in hexadecimal digits, with the NUL */
    SIGV4_HEADERS_MAX = 16,
    SIGV4_AUTHORIZATION_BYTES = 1024,
};

struct sigv4_request {
    const char *method;
    const char *path;           /* encoded, as sent */
    const char *query;          /* encoded and sorted by name, as sent; may be "" */
    const char *const *headers; /* the signed headers: "name:value", in lower case, sorted */
    size_t header_count;        /* at most SIGV4_HEADERS_MAX */
    const char *body_hash;
};

struct sigv4_signer {
    const char *key_id;
    const char *secret;
    const char *region;
    const char *service; /* "s3" */
    const char *time;    /* must match the x-amz-date header */
};

struct sigv4_time {
    char text[SIGV4_TIME_BYTES];
};
struct sigv4_time sigv4_now(void);

bool sigv4_hash(struct slice bytes, char ret_hash[SIGV4_HASH_BYTES]) MUST_USE;

/* Computes the value of the Authorization header. */
bool sigv4_sign(const struct sigv4_request *request, const struct sigv4_signer *signer,
                char ret_authorization[SIGV4_AUTHORIZATION_BYTES]) MUST_USE;

#endif
