/* Authorized requests to a bucket, retried while the service is unreachable or busy. */
#include <openssl/evp.h>
#include <stdlib.h>
#include <sys/random.h>

#include "backup/repository/bucket.h"
#include "backup/repository/xml.h"
#include "base/base64.h"
#include "base/clock.h"

enum {
    TRIES = 5,
    TRIES_MS_MAX = 20000, /* no attempt starts later than this */
    FIRST_PAUSE_MS = 100, /* doubles with each retry */
};

/* ---- for the services ---- */

void bucket_header_add(struct bucket_request *request, const char *format, ...)
{
    ASSERT(request->header_count < BUCKET_HEADERS_MAX);
    request->headers[request->header_count++] = (char *)request->texts.data + request->texts.size;
    va_list arguments;
    va_start(arguments, format);
    buffer_add_vformat(&request->texts, format, arguments);
    va_end(arguments);
    buffer_add_byte(&request->texts, '\0');
}

struct bucket_md5 bucket_md5(struct slice body)
{
    uint8_t hash[16];
    struct bucket_md5 md5 = { "" };
    struct buffer text = buffer_text(md5.text, sizeof md5.text);
    if (EVP_Digest(body.data, body.size, hash, NULL, EVP_md5(), NULL) == 1)
        base64_add(&text, slice_of(hash, sizeof hash), BASE64_STANDARD);
    return md5;
}

enum repository_err bucket_err_of_status(long status)
{
    switch (status) {
    case 401:
    case 403:
        return REPOSITORY_E_DENIED;
    case 412:
        return REPOSITORY_E_EXISTS;
    case 405:
    case 501:
        return REPOSITORY_E_UNSUPPORTED;
    case 507:
        return REPOSITORY_E_FULL;
    case 408:
    case 429:
        return REPOSITORY_E_UNAVAILABLE;
    default:
        return status >= 500 ? REPOSITORY_E_UNAVAILABLE : REPOSITORY_E_IO;
    }
}

enum repository_err bucket_refusal(struct bucket *b, enum repository_err err, long status,
                                   const char *code, const char *message)
{
    if (code[0] != '\0')
        error_set(&b->why, "%s returned %s", b->host, code);
    else
        error_set(&b->why, "%s returned HTTP status %ld", b->host, status);
    if (message[0] != '\0')
        error_append(&b->why, ": %.*s", (int)strcspn(message, "\r\n"), message);
    if (status == 413)
        error_append(&b->why, "; raise the proxy's limit on the size of a request, such as nginx's "
                              "client_max_body_size");
    return err;
}

enum repository_err bucket_malformed(struct bucket *b)
{
    return FAIL(&b->why, REPOSITORY_E_IO,
                "%s sent an incomplete or invalid response; check the endpoint, and any proxy",
                b->host);
}

enum repository_err bucket_broken_off(struct bucket *b)
{
    return FAIL(&b->why, REPOSITORY_E_UNAVAILABLE, "%s failed after it had begun its response",
                b->host);
}

enum repository_err bucket_xml_check(struct bucket *b, const struct xml *xml, const char *root)
{
    bool is_expected = strcmp(xml->root, root) == 0;
    if (xml_find(xml, "Error") != nullptr || (is_expected && xml->state == XML_CUT_OFF))
        return bucket_broken_off(b);
    return is_expected && xml->state == XML_COMPLETE ? REPOSITORY_OK : bucket_malformed(b);
}

/* ---- one attempt ---- */

static enum repository_err exchange_fail(struct bucket *b, enum exchange_err err)
{
    const char *detail = exchange_detail(b->exchange);
    switch (err) {
    case EXCHANGE_OK:
    case EXCHANGE_E_NOMEM:
        break;
    case EXCHANGE_E_UNSENT:
    case EXCHANGE_E_UNCERTAIN:
        return FAIL(&b->why, REPOSITORY_E_UNAVAILABLE, "no response from %s: %s", b->host, detail);
    case EXCHANGE_E_TRUST:
        return FAIL(&b->why, REPOSITORY_E_IO,
                    "the certificate of %s is not trusted (%s); name the file with its CA "
                    "certificate in %s, or as ca=FILE in the URL",
                    b->host, detail, b->service->ca_variable);
    case EXCHANGE_E_TOO_LARGE:
        return FAIL(&b->why, REPOSITORY_E_IO, "%s returned more data than was requested", b->host);
    case EXCHANGE_E_CANCELLED:
        return FAIL(&b->why, REPOSITORY_E_CANCELLED, "the operation was cancelled");
    }
    return FAIL(&b->why, REPOSITORY_E_NOMEM, "out of memory");
}

/* Too large for the stack of a job. */
struct request_storage {
    char url[BUCKET_URL_BYTES_MAX + 3 * BUCKET_KEY_BYTES_MAX + BUCKET_QUERY_BYTES_MAX +
             TOKEN_BYTES_MAX];
    char texts[TOKEN_BYTES_MAX + BUCKET_HEADERS_MAX * 512];
};

static bool request_make(struct bucket *b, const struct bucket_call *call,
                         struct request_storage *storage, struct bucket_request *ret_request)
{
    struct buffer origin = buffer_text(storage->url, sizeof storage->url);
    buffer_add_format(&origin, "%s://%s", b->is_secure ? "https" : "http", b->host);
    *ret_request = (struct bucket_request){
        .target = buffer_text(storage->url + origin.size, sizeof storage->url - origin.size),
        .texts = buffer_text(storage->texts, sizeof storage->texts),
    };
    buffer_add_text(&ret_request->target, b->root);
    return b->service->request_make(b, call, ret_request) &&
           ((!ret_request->target.has_overflowed && !ret_request->texts.has_overflowed) ||
            error_set(&b->why, "the request is too long"));
}

static enum repository_err try_once(struct bucket *b, const struct bucket_call *call,
                                    struct request_storage *storage,
                                    struct bucket_response *response)
{
    struct bucket_request made;
    struct exchange_response got;
    if (!request_make(b, call, storage, &made))
        return REPOSITORY_E_IO;
    const struct exchange_request request = { .method = call->method,
                                              .url = storage->url,
                                              .headers = made.headers,
                                              .header_count = made.header_count,
                                              .body = call->body,
                                              .hold = call->hold,
                                              .to = call->to,
                                              .capacity = call->capacity };
    enum exchange_err failure = exchange_run(b->exchange, &request, &got);
    if (failure != EXCHANGE_OK) {
        response->is_uncertain |= failure == EXCHANGE_E_UNCERTAIN;
        return exchange_fail(b, failure);
    }
    response->status = got.status;
    response->size = got.size;
    enum repository_err err = got.status < 300 ? REPOSITORY_OK : b->service->refusal_read(b, &got);
    response->is_uncertain |= got.status >= 500 && err != REPOSITORY_E_FULL;
    if (got.status < 300 && call->read != nullptr) {
        err = call->read(b, slice_of(call->to, got.size), call->owner);
        response->is_uncertain |= err != REPOSITORY_OK;
    }
    return err;
}

/* ---- credentials ---- */

static bool identity_find(struct bucket *b)
{
    struct identity_source source = {};
    if (!b->service->identify(b, &source, &b->why))
        return false;
    source.options[IDENTITY_CA] = bucket_option(b, "ca");
    source.now_ms = clock_now_ms;
    b->identity = identity_open(&source);
    return b->identity != nullptr || error_set(&b->why, "out of memory");
}

static enum repository_err credentials_fail(struct bucket *b)
{
    if (b->base.is_cancelled)
        return exchange_fail(b, EXCHANGE_E_CANCELLED);
    return b->why.cause == CAUSE_TRANSIENT ? REPOSITORY_E_UNAVAILABLE : REPOSITORY_E_DENIED;
}

static bool may_retry(const struct bucket_call *call)
{
    return call->may_retry == NULL || atomic_load(call->may_retry);
}

/* Tokens are revoked and files are rotated, so a denial is retried with the latest credentials.
 * Only a patient handle waits for a token service that is down: a member expects denials, such as
 * that of removing a heartbeat, and retrying them would let its lease lapse. */
static enum repository_err try_authorized(struct bucket *b, const struct bucket_call *call,
                                          struct request_storage *storage,
                                          struct bucket_response *response)
{
    const atomic_bool *is_cancelled = &b->base.is_cancelled;
    if ((b->identity == nullptr && !identity_find(b)) ||
        !identity_get(b->identity, is_cancelled, &b->credentials, &b->why))
        return credentials_fail(b);
    enum repository_err err = try_once(b, call, storage, response);
    if (err != REPOSITORY_E_DENIED)
        return err;
    struct error why;
    bool are_new;
    if (identity_replace(b->identity, is_cancelled, &b->credentials, &are_new, &why))
        return are_new && may_retry(call) ? try_once(b, call, storage, response) : err;
    error_append(&b->why, "; cannot renew the credentials: %s", why.message);
    error_because(&b->why, b->base.patience != nullptr ? why.cause : CAUSE_OTHER);
    return credentials_fail(b);
}

/* ---- retries ---- */

/* Backs off with jitter, so that members do not retry in lockstep. */
static uint32_t pause_ms(int try)
{
    uint8_t random = 0;
    IGNORE(getrandom(&random, sizeof random, GRND_NONBLOCK), "the pause then has no jitter");
    return (uint32_t)((FIRST_PAUSE_MS << (try - 1)) * (256 + random) / 256);
}

enum repository_err bucket_call(struct bucket *b, const struct bucket_call *call,
                                struct bucket_response *ret_response)
{
    struct request_storage *storage = malloc(sizeof *storage);
    *ret_response = (struct bucket_response){ 0 };
    if (storage == NULL)
        return FAIL(&b->why, REPOSITORY_E_NOMEM, "out of memory");
    uint64_t until_ms = clock_now_ms() + TRIES_MS_MAX;
    enum repository_err err = try_authorized(b, call, storage, ret_response);
    for (int try = 1; err == REPOSITORY_E_UNAVAILABLE && try < TRIES && clock_now_ms() < until_ms;
         try++) {
        repository_sleep(&b->base, pause_ms(try));
        if (!may_retry(call))
            break;
        err = try_authorized(b, call, storage, ret_response);
    }
    free(storage);
    return err;
}
