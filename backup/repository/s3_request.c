/* The headers and signature of an S3 request, and the meaning of an error response. */
#include <time.h>

#include "backup/repository/s3.h"
#include "backup/repository/sigv4.h"
#include "backup/repository/url.h"
#include "backup/repository/xml.h"
#include "base/clock.h"

#define PUT_ID_HEADER "x-amz-meta-mark"
#define LOCK_HEADER   "x-amz-object-lock-retain-until-date"
#define LOCK_FORMAT   "%Y-%m-%dT%H:%M:%SZ" /* sorts by time */

struct date {
    char text[24];
};

static struct date date_in(uint32_t days)
{
    struct date date = { "" };
    struct tm utc = { 0 };
    time_t then =
        (time_t)(clock_read_ns(CLOCK_REALTIME) / 1000000000) + (time_t)days * 24 * 60 * 60;
    IGNORE(gmtime_r(&then, &utc) == NULL, "the year has four digits");
    IGNORE(strftime(date.text, sizeof date.text, LOCK_FORMAT, &utc) == 0, "the date always fits");
    return date;
}

/* ---- requests ---- */

/* The signature requires alphabetical order, and buckets with object lock require Content-MD5. */
static void headers_add(const struct s3_bucket *s3, const struct bucket_call *call,
                        const char *hash, const char *now, struct bucket_request *r)
{
    const struct bucket_md5 md5 = bucket_md5(call->body);
    const char *kms_key = bucket_option(&s3->base, "kms-key");
    if (call->has_wrong_digest)
        bucket_header_add(r, "content-md5:AAAAAAAAAAAAAAAAAAAAAA==");
    else if (call->body.size > 0 && md5.text[0] != '\0')
        bucket_header_add(r, "content-md5:%s", md5.text);
    bucket_header_add(r, "host:%s", s3->base.host);
    if (call->if_absent)
        bucket_header_add(r, "if-none-match:*");
    if (call->range != NULL)
        bucket_header_add(r, "range:%s", call->range);
    bucket_header_add(r, "x-amz-content-sha256:%s", hash);
    bucket_header_add(r, "x-amz-date:%s", now);
    if (call->put_id != NULL)
        bucket_header_add(r, PUT_ID_HEADER ":%s", call->put_id);
    if (call->put_id != NULL && s3->lock_days > 0) {
        bucket_header_add(r, "x-amz-object-lock-mode:COMPLIANCE");
        bucket_header_add(r, LOCK_HEADER ":%s", date_in(s3->lock_days).text);
    }
    if (s3->base.credentials.token[0] != '\0')
        bucket_header_add(r, "x-amz-security-token:%s", s3->base.credentials.token);
    if (call->put_id != NULL && kms_key != NULL) {
        bucket_header_add(r, "x-amz-server-side-encryption:aws:kms");
        bucket_header_add(r, "x-amz-server-side-encryption-aws-kms-key-id:%s", kms_key);
    }
}

bool s3_request_make(struct bucket *b, const struct bucket_call *call,
                     struct bucket_request *request)
{
    const struct s3_bucket *s3 = (struct s3_bucket *)b;
    const struct sigv4_time now = sigv4_now();
    char hash[SIGV4_HASH_BYTES], authorization[SIGV4_AUTHORIZATION_BYTES];
    if (!sigv4_hash(call->body, hash))
        return error_set(&b->why, "the request cannot be signed");
    buffer_add_format(&request->target, s3->is_path_style ? "/%s/" : "/", b->name);
    url_encode(&request->target, call->key, "/");
    headers_add(s3, call, hash, now.text, request);
    const struct sigv4_request signed_part = { .method = call->method,
                                               .path = (const char *)request->target.data,
                                               .query = call->query != NULL ? call->query : "",
                                               .headers = request->headers,
                                               .header_count = request->header_count,
                                               .body_hash = hash };
    const struct sigv4_signer signer = { .key_id = s3->base.credentials.key_id,
                                         .secret = s3->base.credentials.secret,
                                         .region = s3->region,
                                         .service = "s3",
                                         .time = now.text };
    if (!sigv4_sign(&signed_part, &signer, authorization))
        return error_set(&b->why, "the request cannot be signed");
    bucket_header_add(request, "authorization:%s", authorization);
    if (call->query != NULL)
        buffer_add_format(&request->target, "?%s", call->query);
    return true;
}

/* ---- responses ---- */

static enum repository_err err_of(long status, const char *code)
{
    static const struct {
        const char *code;
        enum repository_err err;
    } known[] = {
        { "ConditionalRequestConflict", REPOSITORY_E_UNAVAILABLE },
        { "OperationAborted", REPOSITORY_E_UNAVAILABLE },
        { "RequestTimeout", REPOSITORY_E_UNAVAILABLE },
        { "SlowDown", REPOSITORY_E_UNAVAILABLE },
        { "NotImplemented", REPOSITORY_E_UNSUPPORTED },
        { "ExpiredToken", REPOSITORY_E_DENIED },
        { "InvalidToken", REPOSITORY_E_DENIED },
        { "TokenRefreshRequired", REPOSITORY_E_DENIED },
        { "QuotaExceeded", REPOSITORY_E_FULL },
        { "QuotaExceededException", REPOSITORY_E_FULL },
        { "XMinioStorageFull", REPOSITORY_E_FULL },
        { "InsufficientStorage", REPOSITORY_E_FULL },
        { "InvalidObjectState", REPOSITORY_E_COLD },
        { "NoSuchKey", REPOSITORY_E_ABSENT },
        { "NoSuchVersion", REPOSITORY_E_ABSENT },
        { "NoSuchObjectLockConfiguration", REPOSITORY_E_ABSENT },
        { "ObjectLockConfigurationNotFoundError", REPOSITORY_E_ABSENT },
    };
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++)
        if (strcmp(code, known[i].code) == 0)
            return known[i].err;
    return bucket_err_of_status(status);
}

/* Otherwise the error is not S3's, or it is about the caller or the bucket, whatever was asked. */
static bool is_about_request(const char *code)
{
    static const char *const others[] = { "",
                                          "ExpiredToken",
                                          "InvalidAccessKeyId",
                                          "InvalidToken",
                                          "NoSuchBucket",
                                          "RequestTimeTooSkewed",
                                          "SignatureDoesNotMatch",
                                          "TokenRefreshRequired" };
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
        if (strcmp(code, others[i]) == 0)
            return false;
    return true;
}

static enum repository_err refusal_of(struct bucket *b, const struct exchange_response *response,
                                      const struct xml *xml)
{
    struct s3_bucket *s3 = (struct s3_bucket *)b;
    const char *code = xml_text(xml, "Code"), *message = xml_text(xml, "Message");
    const char *region = xml_text(xml, "Region");
    enum repository_err err = err_of(response->status, code);
    s3->is_refusal_lasting = is_about_request(code) && err != REPOSITORY_E_UNAVAILABLE;
    s3->lacks_feature = strcmp(code, "NotImplemented") == 0;
    /* A redirect, or a signature for the wrong region. The retry goes to the right one. */
    if (response->status <= 400 &&
        s3_region_follow(s3, exchange_header(b->exchange, "x-amz-bucket-region") ?: region))
        return FAIL(&b->why, REPOSITORY_E_UNAVAILABLE,
                    "the bucket is in another region: add region=%s to the URL", s3->region);
    if (strcmp(code, "IllegalLocationConstraintException") == 0)
        return FAIL(&b->why, err, "add the bucket's region to the URL as region=NAME (%s)",
                    message);
    /* The response to HEAD has no body that could say ExpiredToken. */
    if (response->status == 400 && response->error.size == 0 &&
        s3->base.credentials.token[0] != '\0')
        err = REPOSITORY_E_DENIED;
    if (strcmp(code, "NoSuchBucket") == 0)
        return FAIL(&b->why, REPOSITORY_E_IO, "no such bucket; create it first");
    if (strcmp(code, "RequestTimeTooSkewed") == 0)
        return FAIL(&b->why, err, "this machine's clock is off by more than 15 minutes");
    return bucket_refusal(b, err, response->status, code, message);
}

enum repository_err s3_refusal_read(struct bucket *b, const struct exchange_response *response)
{
    struct xml xml = xml_parse(response->error);
    enum repository_err err = refusal_of(b, response, &xml);
    xml_done(&xml);
    return err;
}

enum repository_err s3_page_check(struct bucket *b, const struct xml *xml, const char *root,
                                  bool *ret_is_truncated)
{
    const char *text = xml_text(xml, "IsTruncated");
    enum repository_err err = bucket_xml_check(b, xml, root);
    *ret_is_truncated = strcmp(text, "true") == 0;
    return err != REPOSITORY_OK || *ret_is_truncated || strcmp(text, "false") == 0
               ? err
               : bucket_malformed(b);
}

bool s3_page_is_encoded(const struct xml *xml)
{
    return strcmp(xml_text(xml, "EncodingType"), "url") == 0;
}

void s3_key_decode(char *key)
{
    size_t size = url_decode(key, strlen(key));
    key[memchr(key, '\0', size) == nullptr ? size : 0] = '\0';
}

/* The response to HEAD has no body that could say NoSuchKey, so a failure takes a GET to explain.
 */
enum repository_err s3_stat(struct bucket *b, const char *key, struct bucket_stat *ret_stat)
{
    enum repository_err err = bucket_head(b, key, PUT_ID_HEADER, ret_stat);
    if (err != REPOSITORY_E_IO)
        return err;
    uint8_t byte;
    struct repository_got got;
    long status;
    return bucket_range_get(b, key, nullptr, 0, &byte, sizeof byte, &got, &status) ==
                   REPOSITORY_E_ABSENT
               ? REPOSITORY_E_ABSENT
               : err;
}

bool s3_is_locked(struct bucket *b, const char *key)
{
    struct bucket_stat stat;
    const char *until = bucket_head(b, key, PUT_ID_HEADER, &stat) == REPOSITORY_OK
                            ? exchange_header(b->exchange, LOCK_HEADER)
                            : NULL;
    return until != NULL && strcmp(until, date_in(0).text) > 0;
}
