#include "backup/repository/s3_client.h"

#include <openssl/evp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <time.h>

#include "backup/repository/curl.h"
#include "backup/repository/s3_credentials.h"
#include "backup/repository/s3_exchange.h"
#include "backup/repository/s3_role.h"
#include "backup/repository/s3_xml.h"
#include "backup/repository/sigv4.h"
#include "base/assert.h"
#include "base/clock.h"

enum {
    TRIES = 5,
    TRIES_MS_MAX = 20000, /* no attempt starts later than this */
    FIRST_PAUSE_MS = 100, /* doubles with each retry */
    HOST_BYTES_MAX = 512,
    MD5_BYTES = 16,
    DATE_BYTES = 24,
};

#define PUT_ID_HEADER "x-amz-meta-mark"
#define LOCK_HEADER   "x-amz-object-lock-retain-until-date"

struct s3_client {
    struct exchange *exchange;
    const atomic_bool *is_cancelled;
    bool is_secure;
    char host[HOST_BYTES_MAX];        /* with the port, as in the Host header */
    char bucket_path[HOST_BYTES_MAX]; /* "/bucket", or "" if the host name includes the bucket */
    char region[64];
    char *credentials_file; /* NULL: not configured */
    struct credentials credentials;
    struct error error;
};

/* ---- open and close ---- */

/* Uses virtual-hosted addressing for AWS, and path-style addressing for other servers, which rarely
 * have the necessary DNS records. */
static bool endpoint_set(struct s3_client *c, const struct s3_options *options)
{
    const char *endpoint = options->endpoint;
    int host, bucket_path = 0;
    c->is_secure = strncmp(endpoint, "http://", 7) != 0;
    if (endpoint[0] == '\0') {
        host = snprintf(c->host, sizeof c->host, "%s.s3.%s.amazonaws.com", options->bucket,
                        options->region);
    } else {
        host = snprintf(c->host, sizeof c->host, "%s", endpoint + (c->is_secure ? 8 : 7));
        bucket_path = snprintf(c->bucket_path, sizeof c->bucket_path, "/%s", options->bucket);
    }
    int region = snprintf(c->region, sizeof c->region, "%s", options->region);
    return host < (int)sizeof c->host && bucket_path < (int)sizeof c->bucket_path &&
           region < (int)sizeof c->region;
}

enum s3_err s3_client_open(struct s3_client **ret_client, const struct s3_options *options,
                           struct error *error)
{
    const struct exchange_options exchange = { .is_cancelled = options->is_cancelled,
                                               .progress = options->progress,
                                               .ca_file = getenv("AWS_CA_BUNDLE") };
    struct s3_client *c = calloc(1, sizeof *c);
    if (c == NULL)
        return FAIL(error, S3_E_NOMEM, "out of memory");
    if (curl_library() == NULL) {
        error_set(error, "S3 requires libcurl: install the libcurl4 package");
        free(c);
        return S3_E_UNSUPPORTED;
    }
    c->is_cancelled = options->is_cancelled;
    c->exchange = exchange_open(&exchange);
    c->credentials_file =
        options->credentials_file != NULL ? strdup(options->credentials_file) : NULL;
    if (c->exchange == NULL || (options->credentials_file != NULL && c->credentials_file == NULL)) {
        s3_client_close(c);
        return FAIL(error, S3_E_NOMEM, "out of memory");
    }
    if (!endpoint_set(c, options)) {
        error_set(error, "the endpoint, bucket or region name is too long");
        s3_client_close(c);
        return S3_E_REFUSED;
    }
    *ret_client = c;
    return S3_OK;
}

void s3_client_close(struct s3_client *c)
{
    if (c == NULL)
        return;
    exchange_close(c->exchange);
    free(c->credentials_file);
    explicit_bzero(&c->credentials, sizeof c->credentials);
    free(c);
}

/* ---- encoding ---- */

/* Appends the text, percent-encoding all but letters, digits, `-._~` and the characters in
 * `also`. */
static bool encoded_add(struct buffer *out, const char *text, const char *also)
{
    for (; *text != '\0'; text++) {
        bool is_plain = (*text >= 'a' && *text <= 'z') || (*text >= 'A' && *text <= 'Z') ||
                        (*text >= '0' && *text <= '9') || strchr("-._~", *text) != NULL ||
                        strchr(also, *text) != NULL;
        buffer_add_format(out, is_plain ? "%c" : "%%%02X", (uint8_t)*text);
    }
    return !out->has_overflowed;
}

bool s3_query_add(struct buffer *query, const char *name, const char *value)
{
    buffer_add_format(query, "%s%s=", query->size > 0 ? "&" : "", name);
    return encoded_add(query, value, "");
}

/* ---- a signed request ---- */

enum { HEADER_BYTES = 512 };

struct signed_request {
    char path[3 * S3_KEY_BYTES_MAX + HOST_BYTES_MAX];
    char url[3 * S3_KEY_BYTES_MAX + 2 * HOST_BYTES_MAX + S3_QUERY_BYTES_MAX];
    char time[SIGV4_TIME_BYTES];
    char hash[SIGV4_HASH_BYTES];
    char texts[SIGV4_HEADERS_MAX][HEADER_BYTES];
    char token[sizeof((struct credentials *)0)->token + 32];
    char authorization[SIGV4_AUTHORIZATION_BYTES + 32];
    const char *headers[SIGV4_HEADERS_MAX + 1];
    size_t header_count;
};

/* Headers must be added in alphabetical order. */
PRINTF_FORMAT(2, 3) static void header_add(struct signed_request *r, const char *format, ...)
{
    ASSERT(r->header_count < SIGV4_HEADERS_MAX);
    char *text = r->texts[r->header_count];
    va_list arguments;
    va_start(arguments, format);
    int size = vsnprintf(text, HEADER_BYTES, format, arguments);
    va_end(arguments);
    ASSERT(size < HEADER_BYTES);
    r->headers[r->header_count++] = text;
}

/* Buckets with object lock require Content-MD5. It is omitted where MD5 is disabled. */
static void md5_add(struct signed_request *r, struct slice body)
{
    uint8_t hash[MD5_BYTES];
    char text[MD5_BYTES * 2];
    if (EVP_Digest(body.data, body.size, hash, NULL, EVP_md5(), NULL) != 1)
        return;
    EVP_EncodeBlock((uint8_t *)text, hash, sizeof hash);
    header_add(r, "content-md5:%s", text);
}

/* Formats the time `days` from now for object lock: "2026-12-21T04:01:02Z". These sort by time. */
static void date_make(char ret_date[DATE_BYTES], uint32_t days)
{
    struct timespec now = { 0 };
    struct tm utc = { 0 };
    IGNORE(clock_gettime(CLOCK_REALTIME, &now) != 0, "it cannot fail");
    time_t then = now.tv_sec + (time_t)days * 24 * 60 * 60;
    IGNORE(gmtime_r(&then, &utc) == NULL, "the year has four digits");
    IGNORE(strftime(ret_date, DATE_BYTES, "%Y-%m-%dT%H:%M:%SZ", &utc) == 0, "the date always fits");
}

static void headers_make(struct signed_request *r, const struct s3_client *c,
                         const struct s3_call *call)
{
    if (call->body.size > 0)
        md5_add(r, call->body);
    header_add(r, "host:%s", c->host);
    if (call->if_absent)
        header_add(r, "if-none-match:*");
    if (call->range != NULL)
        header_add(r, "range:%s", call->range);
    header_add(r, "x-amz-content-sha256:%s", r->hash);
    header_add(r, "x-amz-date:%s", r->time);
    if (call->put_id != NULL)
        header_add(r, PUT_ID_HEADER ":%s", call->put_id);
    if (call->lock_days > 0) {
        char until[DATE_BYTES];
        date_make(until, call->lock_days);
        header_add(r, "x-amz-object-lock-mode:COMPLIANCE");
        header_add(r, LOCK_HEADER ":%s", until);
    }
    if (c->credentials.token[0] != '\0') {
        snprintf(r->token, sizeof r->token, "x-amz-security-token:%s", c->credentials.token);
        r->headers[r->header_count++] = r->token;
    }
}

static bool time_make(char ret_time[SIGV4_TIME_BYTES])
{
    struct timespec now;
    struct tm utc;
    return clock_gettime(CLOCK_REALTIME, &now) == 0 && gmtime_r(&now.tv_sec, &utc) != NULL &&
           strftime(ret_time, SIGV4_TIME_BYTES, "%Y%m%dT%H%M%SZ", &utc) == SIGV4_TIME_BYTES - 1;
}

static bool request_sign(struct signed_request *r, const struct s3_client *c,
                         const struct s3_call *call)
{
    char authorization[SIGV4_AUTHORIZATION_BYTES];
    const char *query = call->query != NULL ? call->query : "";
    r->header_count = 0;
    struct buffer path = buffer_text(r->path, sizeof r->path);
    buffer_add_format(&path, "%s/", c->bucket_path);
    if (!encoded_add(&path, call->key, "/") || !time_make(r->time) ||
        !sigv4_hash(call->body, r->hash))
        return false;
    headers_make(r, c, call);
    const struct sigv4_request request = { .method = call->method,
                                           .path = r->path,
                                           .query = query,
                                           .headers = r->headers,
                                           .header_count = r->header_count,
                                           .body_hash = r->hash };
    const struct sigv4_signer signer = { .key_id = c->credentials.key_id,
                                         .secret = c->credentials.secret,
                                         .region = c->region,
                                         .service = "s3",
                                         .time = r->time };
    if (!sigv4_sign(&request, &signer, authorization))
        return false;
    snprintf(r->authorization, sizeof r->authorization, "authorization:%s", authorization);
    r->headers[r->header_count++] = r->authorization;
    int size = snprintf(r->url, sizeof r->url, "%s://%s%s%s%s", c->is_secure ? "https" : "http",
                        c->host, r->path, query[0] != '\0' ? "?" : "", query);
    return size < (int)sizeof r->url;
}

/* ---- responses ---- */

/* The body of an S3 error response. */
struct s3_error_body {
    char code[64];
    char message[256];
};

static struct s3_error_body error_body_read(struct slice xml)
{
    struct s3_error_body body = { 0 };
    struct xml_element element;
    while (xml_next(&xml, &element)) {
        if (xml_is(&element, "Code"))
            IGNORE(xml_text(&element, body.code, sizeof body.code), "truncation is harmless");
        if (xml_is(&element, "Message"))
            IGNORE(xml_text(&element, body.message, sizeof body.message), "truncation is harmless");
    }
    return body;
}

static bool code_is_one_of(const char *code, const char *const *codes)
{
    for (; *codes != NULL; codes++)
        if (strcmp(code, *codes) == 0)
            return true;
    return false;
}

static enum s3_err status_classify(long status, const char *code)
{
    static const char *const busy[] = { "ConditionalRequestConflict", "OperationAborted",
                                        "RequestTimeout", "SlowDown", NULL };
    static const char *const expired[] = { "ExpiredToken", "InvalidToken", "TokenRefreshRequired",
                                           NULL };
    static const char *const full[] = { "QuotaExceeded", "QuotaExceededException",
                                        "XMinioStorageFull", "InsufficientStorage", NULL };
    if (code_is_one_of(code, full) || status == 507)
        return S3_E_FULL;
    if (code_is_one_of(code, busy))
        return S3_E_UNAVAILABLE;
    if (strcmp(code, "InvalidObjectState") == 0)
        return S3_E_COLD;
    if (code_is_one_of(code, expired))
        return S3_E_DENIED;
    switch (status) {
    case 401:
    case 403:
        return S3_E_DENIED;
    case 404:
        return S3_E_ABSENT;
    case 412:
        return S3_E_EXISTS;
    case 405:
    case 501:
        return S3_E_UNSUPPORTED;
    case 408:
    case 429:
        return S3_E_UNAVAILABLE;
    default:
        return status >= 500 ? S3_E_UNAVAILABLE : S3_E_REFUSED;
    }
}

static enum s3_err response_check(struct s3_client *c, const struct exchange_response *response)
{
    if (response->status >= 200 && response->status < 300)
        return S3_OK;
    const struct s3_error_body body = error_body_read(response->error);
    const char *region = exchange_header(c->exchange, "x-amz-bucket-region");
    enum s3_err err = status_classify(response->status, body.code);
    if (region != NULL && strcmp(region, c->region) != 0)
        return FAIL(&c->error, S3_E_REFUSED,
                    "the bucket is in another region: add region=%.64s to the URL", region);
    if (strcmp(body.code, "NoSuchBucket") == 0)
        return FAIL(&c->error, S3_E_REFUSED, "no such bucket; create it first");
    if (strcmp(body.code, "RequestTimeTooSkewed") == 0)
        return FAIL(&c->error, err, "this machine's clock is off by more than 15 minutes");
    if (body.code[0] == '\0')
        return FAIL(&c->error, err, "%s returned HTTP status %ld", c->host, response->status);
    return FAIL(&c->error, err, "%s returned %s: %s", c->host, body.code, body.message);
}

static enum s3_err exchange_check(struct s3_client *c, enum exchange_err err)
{
    const char *detail = exchange_detail(c->exchange);
    switch (err) {
    case EXCHANGE_OK:
        return S3_OK;
    case EXCHANGE_E_UNSENT:
    case EXCHANGE_E_UNCERTAIN:
        return FAIL(&c->error, S3_E_UNAVAILABLE, "no response from %s: %s", c->host, detail);
    case EXCHANGE_E_TRUST:
        return FAIL(&c->error, S3_E_REFUSED,
                    "the certificate of %s is not trusted (%s); set AWS_CA_BUNDLE to the file with "
                    "its CA certificate",
                    c->host, detail);
    case EXCHANGE_E_TOO_LARGE:
        return FAIL(&c->error, S3_E_TOO_LARGE, "%s returned more data than was requested", c->host);
    case EXCHANGE_E_CANCELLED:
        return FAIL(&c->error, S3_E_CANCELLED, "the operation was cancelled");
    case EXCHANGE_E_NOMEM:
        break;
    }
    return FAIL(&c->error, S3_E_NOMEM, "out of memory");
}

/* ---- requests ---- */

static bool credentials_get(const struct s3_client *c, struct credentials *ret_credentials,
                            struct error *error)
{
    if (credentials_find(ret_credentials, c->credentials_file, error) ||
        (c->credentials_file == NULL &&
         iam_role_find(ret_credentials, c->region, c->is_cancelled, error)))
        return true;
    *ret_credentials = (struct credentials){ 0 };
    return false;
}

static enum s3_err try_once(struct s3_client *c, const struct s3_call *call,
                            struct signed_request *signed_request, struct s3_response *response)
{
    struct exchange_response got;
    if (c->credentials.key_id[0] == '\0' && !credentials_get(c, &c->credentials, &c->error))
        return S3_E_DENIED;
    if (!request_sign(signed_request, c, call))
        return FAIL(&c->error, S3_E_REFUSED, "the request cannot be signed");
    const struct exchange_request request = { .method = call->method,
                                              .url = signed_request->url,
                                              .headers = signed_request->headers,
                                              .header_count = signed_request->header_count,
                                              .body = call->body,
                                              .to = call->to,
                                              .capacity = call->capacity };
    enum exchange_err err = exchange_run(c->exchange, &request, &got);
    if (err != EXCHANGE_OK) {
        response->is_uncertain |= err == EXCHANGE_E_UNCERTAIN;
        return exchange_check(c, err);
    }
    response->status = (int)got.status;
    response->size = got.size;
    enum s3_err result = response_check(c, &got);
    response->is_uncertain |= got.status >= 500 && result != S3_E_FULL;
    return result;
}

/* Backs off with jitter, so that members do not retry in lockstep. Sleeps in short steps, to notice
 * cancellation. */
static void pause_before(int try, const atomic_bool *is_cancelled)
{
    enum { SLICE_MS = 20 };
    uint8_t random = 0;
    IGNORE(getrandom(&random, sizeof random, GRND_NONBLOCK), "the pause then has no jitter");
    int pause_ms = (FIRST_PAUSE_MS << (try - 1)) * (256 + random) / 256;
    for (int passed_ms = 0; passed_ms < pause_ms && !atomic_load(is_cancelled);
         passed_ms += SLICE_MS)
        clock_sleep_ms(SLICE_MS);
}

/* Reloads the credentials, which may have been rotated. Returns whether they have changed. */
static bool credentials_are_new(struct s3_client *c)
{
    struct credentials found;
    struct error error;
    if (!credentials_get(c, &found, &error))
        return false;
    bool are_new = strcmp(found.key_id, c->credentials.key_id) != 0 ||
                   strcmp(found.secret, c->credentials.secret) != 0 ||
                   strcmp(found.token, c->credentials.token) != 0;
    c->credentials = found;
    return are_new;
}

static bool may_retry(const struct s3_call *call)
{
    return call->may_retry == NULL || atomic_load(call->may_retry);
}

enum s3_err s3_call(struct s3_client *c, const struct s3_call *call,
                    struct s3_response *ret_response)
{
    struct signed_request *signed_request = malloc(sizeof *signed_request);
    *ret_response = (struct s3_response){ 0 };
    if (signed_request == NULL)
        return FAIL(&c->error, S3_E_NOMEM, "out of memory");
    uint64_t until_ms = clock_now_ms() + TRIES_MS_MAX;
    enum s3_err err = try_once(c, call, signed_request, ret_response);
    for (int try = 1; err == S3_E_UNAVAILABLE && try < TRIES && clock_now_ms() < until_ms; try++) {
        pause_before(try, c->is_cancelled);
        if (!may_retry(call))
            break;
        err = try_once(c, call, signed_request, ret_response);
    }
    if (err == S3_E_DENIED && credentials_are_new(c) && may_retry(call))
        err = try_once(c, call, signed_request, ret_response);
    free(signed_request);
    return err;
}

const char *s3_header(struct s3_client *c, const char *name)
{
    return exchange_header(c->exchange, name);
}

const char *s3_put_id(struct s3_client *c)
{
    return exchange_header(c->exchange, PUT_ID_HEADER);
}

bool s3_is_locked(struct s3_client *c)
{
    char now[DATE_BYTES];
    const char *until = exchange_header(c->exchange, LOCK_HEADER);
    date_make(now, 0);
    return until != NULL && strcmp(until, now) > 0;
}

const char *s3_error(const struct s3_client *c)
{
    return c->error.message;
}
