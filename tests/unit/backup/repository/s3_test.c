/* Tests how an S3 repository handles server responses, especially lost and bad ones.
 * tests/interop/stores tests it against a real server. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/repository/s3.h"
#include "tests/support/http_script.h"
#include "tests/support/no_cloud.h"

#define ERROR(code) "<Error><Code>" code "</Code><Message>as it is</Message></Error>"

static struct repository *repository;

TestSuite(repository_s3, .init = no_cloud_environment);

/* `options` is appended to the URL's query string, after the endpoint. */
static void begin_with(const struct http_step *steps, const char *options)
{
    char url[256];
    struct error error;
    setenv("AWS_ACCESS_KEY_ID", "key", 1);
    setenv("AWS_SECRET_ACCESS_KEY", "secret", 1);
    setenv("AWS_REGION", "home", 1);
    snprintf(url, sizeof url, "s3://bucket/a/b?endpoint=http://127.0.0.1:%d%s",
             http_script_begin(steps), options);
    cr_assert_eq(repository_open(&repository, url, &error), REPOSITORY_OK);
}

static void begin(const struct http_step *steps)
{
    begin_with(steps, "");
}

static void end(void)
{
    repository_close(repository);
    http_script_end();
}

static enum repository_err put(void)
{
    return repository_put(repository, "x=1", REPOSITORY_IF_ABSENT, slice_of_text("content"));
}

Test(repository_s3, puts_in_one_signed_request)
{
    static const struct http_step steps[] = {
        { .expected = { "PUT /bucket/a/b/x%3D1 HTTP", "if-none-match:*\r\n",
                        "/home/s3/aws4_request,", "content-md5:mgNkuembtIDdJeHwKEyFVQ==\r\n" },
          .response = "200 OK" },
        { .expected = { 0 } },
    };
    begin(steps);
    cr_assert_eq(put(), REPOSITORY_OK, "%s", repository_error(repository));
    end();
}

Test(repository_s3, follows_the_bucket_to_its_region)
{
    static const struct http_step steps[] = {
        { .expected = { "/home/s3/" },
          .response = "400 Bad Request",
          .body = "<Error><Code>AuthorizationHeaderMalformed</Code><Region>far</Region></Error>" },
        { .expected = { "/far/s3/" }, .response = "200 OK" },
        { .expected = { "/far/s3/" }, .response = "200 OK" },
        { .expected = { 0 } },
    };
    begin(steps);
    cr_assert_eq(put(), REPOSITORY_OK, "%s", repository_error(repository));
    cr_assert_eq(put(), REPOSITORY_OK, "%s", repository_error(repository));
    cr_assert_not(repository_had_outage(repository));
    end();
}

Test(repository_s3, signs_the_kms_key_of_a_new_object)
{
    static const struct http_step steps[] = {
        { .expected = { "x-amz-server-side-encryption:aws:kms\r\n", "-aws-kms-key-id:alias/k\r\n",
                        "x-amz-security-token;x-amz-server-side-encryption;x-amz-server-side-" },
          .response = "200 OK" },
        { .expected = { "DELETE", "x-amz-security-token,Signature" }, .response = "200 OK" },
        { .expected = { 0 } },
    };
    setenv("AWS_SESSION_TOKEN", "t", 1);
    begin_with(steps, "&kms-key=alias/k");
    cr_assert_eq(put(), REPOSITORY_OK, "%s", repository_error(repository));
    cr_assert_eq(repository_remove(repository, "x"), REPOSITORY_OK);
    end();
}

Test(repository_s3, slow_retries_while_the_server_is_busy)
{
    static const struct http_step steps[] = {
        { .expected = { "PUT" }, .response = "503 Busy", .body = ERROR("SlowDown") },
        { .expected = { "PUT" } },
        { .expected = { "PUT" },
          .response = "409 Conflict",
          .body = ERROR("ConditionalRequestConflict") },
        { .expected = { "PUT" }, .response = "200 OK" },
        { .expected = { 0 } },
    };
    begin(steps);
    cr_assert_eq(put(), REPOSITORY_OK, "%s", repository_error(repository));
    end();
}

Test(repository_s3, a_put_is_not_repeated_once_it_is_unwanted)
{
    static const struct http_step steps[] = { { .expected = { "PUT" }, .response = "503 Busy" },
                                              { .expected = { 0 } } };
    static atomic_bool may_send;
    begin(steps);
    repository_may_send_set(repository, &may_send);
    cr_assert_eq(put(), REPOSITORY_E_UNAVAILABLE);
    cr_assert_not_null(strstr(repository_error(repository), "503"), "%s",
                       repository_error(repository));
    end();
}

/* The server stores the object, but the response is lost. The retry fails because the object
 * exists, and its x-amz-meta-mark header shows whether it is ours. */
Test(repository_s3, recognizes_its_own_object_after_a_lost_response)
{
    for (int is_ours = 0; is_ours < 2; is_ours++) {
        const struct http_step steps[] = {
            { .expected = { "PUT", "x-amz-meta-mark:" } },
            { .expected = { "PUT" },
              .response = "412 Failed",
              .body = ERROR("PreconditionFailed") },
            { .expected = { "HEAD" },
              .response = is_ours ? "200 OK" : "200 OK\r\nx-amz-meta-mark: another",
              .echo = is_ours ? "x-amz-meta-mark:" : NULL },
            { .expected = { 0 } },
        };
        begin(steps);
        cr_assert_eq(put(), is_ours ? REPOSITORY_OK : REPOSITORY_E_EXISTS);
        end();
    }
}

Test(repository_s3, errors_include_a_hint)
{
    static const struct {
        const char *answer, *body;
        enum repository_err err;
        const char *error_text;
    } rows[] = {
        { "404 Not Found", ERROR("NoSuchBucket"), REPOSITORY_E_IO, "create it first" },
        { "403 Forbidden", ERROR("RequestTimeTooSkewed"), REPOSITORY_E_DENIED, "clock" },
        { "400 Bad Request\r\nx-amz-bucket-region: evil.example/",
          ERROR("AuthorizationHeaderMalformed"), REPOSITORY_E_IO, "AuthorizationHeaderMalformed" },
        { "400 Bad Request", ERROR("IllegalLocationConstraintException"), REPOSITORY_E_IO,
          "region=NAME" },
        { "413 Too Large", "<html>", REPOSITORY_E_IO, "client_max_body_size" },
        { "507 Full", NULL, REPOSITORY_E_FULL, "status 507" },
        { "501 Not Implemented", ERROR("NotImplemented"), REPOSITORY_E_UNSUPPORTED,
          "NotImplemented" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct http_step steps[] = {
            { .expected = { "PUT" }, .response = rows[i].answer, .body = rows[i].body },
            { .expected = { 0 } }
        };
        begin(steps);
        cr_assert_eq(repository_put(repository, "x", REPOSITORY_REPLACE, slice_of_text("x")),
                     rows[i].err, "row %zu: %s", i, repository_error(repository));
        cr_assert_not_null(strstr(repository_error(repository), rows[i].error_text), "%s",
                           repository_error(repository));
        end();
    }
}

static bool on_entry(void *owner, const struct repository_entry *entry)
{
    char *all = owner;
    size_t size = strlen(all);
    snprintf(all + size, 128 - size, "%s:%d ", entry->name, (int)entry->bytes);
    return true;
}

Test(repository_s3, follows_a_paginated_listing)
{
    static const struct http_step steps[] = {
        { .expected = { "GET "
                        "/bucket/?encoding-type=url&list-type=2&max-keys=200&prefix=a%2Fb%2Fc&"
                        "start-after=a%2Fb%2Fc1 HTTP" },
          .response = "200 OK",
          .body = "<ListBucketResult><IsTruncated>true</IsTruncated><Contents><Key>a/b/c2</"
                  "Key><Size>5</Size></"
                  "Contents>"
                  "<Contents><Key>a/b/c&amp;</Key><Size>6</Size></Contents>"
                  "<NextContinuationToken>x/&quot;</NextContinuationToken></ListBucketResult>" },
        { .expected = { "?continuation-token=x%2F%22&encoding-type=url&list-type=2" },
          .response = "200 OK",
          .body = "<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Size>7</"
                  "Size><Key>a/b/c3</Key></Contents></ListBucketResult>" },
        { .expected = { 0 } },
    };
    char all[128] = "";
    begin(steps);
    cr_assert_eq(repository_list(repository, "c", "c1", on_entry, all), REPOSITORY_OK, "%s",
                 repository_error(repository));
    cr_assert_str_eq(all, "c2:5 c3:7 ");
    end();
}

#define LAST_PAGE "<ListBucketResult><IsTruncated>false</IsTruncated>"
#define OBJECT    "<Contents><Key>a/b/c</Key><Size>1</Size></Contents>"

Test(repository_s3, nothing_is_taken_from_an_invalid_listing)
{
    static const char *const bodies[] = {
        nullptr,
        "<html>Sign in to continue</html>",
        LAST_PAGE OBJECT "</Other>",
        "<ListBucketResult>" OBJECT "</ListBucketResult>",
    };
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++) {
        const struct http_step steps[2] = { { { "list-type=2" }, "200 OK", .body = bodies[i] } };
        char all[128] = "";
        begin(steps);
        cr_assert_eq(repository_list(repository, "", "", on_entry, all), REPOSITORY_E_IO, "row %zu",
                     i);
        cr_assert_str_empty(all);
        cr_assert(repository_had_outage(repository));
        end();
    }
}

Test(repository_s3, a_page_that_fails_after_status_200_is_requested_again)
{
    static const char *const bodies[] = {
        ERROR("InternalError"),
        LAST_PAGE OBJECT,
        LAST_PAGE OBJECT ERROR("InternalError") "</ListBucketResult>",
    };
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++) {
        const struct http_step steps[3] = {
            { { "list-type=2" }, "200 OK", .body = bodies[i] },
            { { "list-type=2" }, "200 OK", .body = LAST_PAGE "</ListBucketResult>" },
        };
        char all[128] = "";
        begin(steps);
        cr_assert_eq(repository_list(repository, "", "", on_entry, all), REPOSITORY_OK);
        cr_assert_str_empty(all);
        end();
    }
}

Test(repository_s3, a_key_that_xml_cannot_carry_does_not_end_a_listing)
{
    static const struct http_step steps[2] = {
        { { "encoding-type=url" },
          "200 OK",
          .body = LAST_PAGE
          "<Contents><Key>a/b/%01</Key></Contents>" OBJECT
          "<Contents><Key>a/b/c%00</Key></Contents><Contents><Key>a/b/d%2B</Key></Contents>"
          "<EncodingType>url</EncodingType></ListBucketResult>" },
    };
    char all[128] = "";
    begin(steps);
    cr_assert_eq(repository_list(repository, "", "", on_entry, all), REPOSITORY_OK);
    cr_assert_str_eq(all, "c:1 d+:1 ");
    end();
}

Test(repository_s3, a_store_without_conditional_writes_is_named)
{
    static const struct http_step steps[2] = {
        { { "if-none-match" }, "400 Bad Request", .body = ERROR("NotImplemented") },
    };
    begin(steps);
    cr_assert_eq(put(), REPOSITORY_E_UNSUPPORTED);
    cr_assert_not_null(strstr(repository_error(repository), "does not support conditional writes"));
    end();
    cr_assert_str_eq(s3_product_name("s3.us-west-004.backblazeb2.com"), "Backblaze B2");
    cr_assert_str_eq(s3_product_name("b.oss-cn-beijing.aliyuncs.com"), "Alibaba Cloud OSS");
    cr_assert_str_eq(s3_product_name("a.aliyuncs.com.example"), "a.aliyuncs.com.example");
}

Test(repository_s3, only_the_store_can_say_that_an_object_is_absent)
{
    static const struct {
        const char *response, *body;
        enum repository_err err;
    } rows[] = {
        { "404 No", ERROR("NoSuchKey"), REPOSITORY_E_ABSENT },
        { "404 No", ERROR("NoSuchAccessPoint"), REPOSITORY_E_IO },
        { "404 No", "default backend - 404", REPOSITORY_E_IO },
        { "404 No", nullptr, REPOSITORY_E_IO },
        { "204 No Content", nullptr, REPOSITORY_E_IO },
        { "206 Partial\r\nContent-Range: bytes 1-1/2", "x", REPOSITORY_E_IO },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct http_step get = { { "GET" }, rows[i].response, .body = rows[i].body };
        const struct http_step steps[4] = { get, { { "HEAD" }, .response = "404 No" }, get };
        uint8_t byte;
        uint64_t wall_ms;
        struct repository_got got;
        begin(steps);
        cr_assert_eq(repository_get(repository, "x", 0, &byte, 1, &got), rows[i].err, "row %zu", i);
        cr_assert_eq(repository_stored_ms(repository, "x", &wall_ms), rows[i].err, "row %zu", i);
        end();
    }
}

Test(repository_s3, a_page_with_status_200_does_not_confirm_a_put)
{
    static const struct http_step steps[3] = { { { "PUT" }, "200 OK", .body = "<html></html>" },
                                               { { "PUT" }, .response = "507 Full" } };
    begin(steps);
    cr_assert_eq(put(), REPOSITORY_E_UNAVAILABLE);
    end();
}

Test(repository_s3, rejects_a_server_that_ignores_the_range_header)
{
    static const struct http_step steps[] = {
        { .expected = { "range:bytes=5-14\r\n" }, .response = "200 OK", .body = "0123" },
        { .expected = { 0 } }
    };
    uint8_t bytes[10];
    struct repository_got got;
    begin(steps);
    cr_assert_eq(repository_get(repository, "x", 5, bytes, sizeof bytes, &got),
                 REPOSITORY_E_UNSUPPORTED);
    end();
}

Test(repository_s3, explains_an_invalid_url)
{
    static const struct {
        const char *url, *error_text;
    } rows[] = {
        { "s3://", "invalid bucket name" },
        { "s3://Bucket/x", "invalid bucket name" },
        { "s3://bucket/a b", "invalid prefix" },
        { "s3://bucket/x?endpoint=host:9000", "http://" },
        { "s3://bucket/x?endpoint=http://host:99999", "http://" },
        { "s3://bucket/x?endpoint=http://user@host", "http://" },
        { "s3://bucket/x?endpoint=ftp://host", "http://" },
        { "s3://bucket/x?endpont=http://host", "unknown option" },
        { "s3://bucket/x?region=a/b", "invalid region" },
        { "s3://bucket/x?addressing=host", "invalid addressing style" },
        { "s3://bucket/x?kms-key=a b", "invalid KMS key" },
        { "s3://bucket/x?lock=", "invalid lock duration" },
        { "s3://bucket/x?lock=14d", "invalid lock duration" },
        { "s3://bucket/x?lock=401", "invalid lock duration" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct error error = { 0 };
        cr_assert_eq(repository_open(&repository, rows[i].url, &error), REPOSITORY_E_URL);
        cr_assert_not_null(strstr(error.message, rows[i].error_text), "%s", error.message);
    }
}

/* ---- locks ---- */

Test(repository_s3, puts_objects_with_object_lock)
{
    static const struct http_step steps[] = {
        { .expected = { "PUT", "x-amz-object-lock-mode:COMPLIANCE\r\n",
                        "x-amz-object-lock-retain-until-date:20",
                        ";x-amz-object-lock-mode;x-amz-object-lock-retain-until-date," },
          .response = "200 OK" },
        { .expected = { 0 } },
    };
    uint32_t days = 0;
    begin_with(steps, "&lock=14");
    cr_assert_eq(put(), REPOSITORY_OK, "%s", repository_error(repository));
    cr_assert_eq(repository_lock_days(repository, &days), REPOSITORY_OK);
    cr_assert_eq(days, 14);
    end();
}

Test(repository_s3, reads_the_default_lock_period_of_the_bucket)
{
    static const struct {
        const char *answer, *body;
        enum repository_err err;
        uint32_t days;
    } rows[] = {
        { "200 OK",
          "<ObjectLockConfiguration><R><D><Mode>GOVERNANCE</Mode><Days>30</Days></D></R></"
          "ObjectLockConfiguration>",
          REPOSITORY_OK, 30 },
        { "200 OK",
          "<ObjectLockConfiguration><R><D><Mode>COMPLIANCE</Mode><Years>2</Years></D></R></"
          "ObjectLockConfiguration>",
          REPOSITORY_OK, 730 },
        { "200 OK",
          "<ObjectLockConfiguration><Enabled>Enabled</Enabled><R></R></ObjectLockConfiguration>",
          REPOSITORY_OK, 0 },
        { "404 No", ERROR("ObjectLockConfigurationNotFoundError"), REPOSITORY_OK, 0 },
        { "501 No", ERROR("NotImplemented"), REPOSITORY_OK, 0 },
        { "403 No", ERROR("AccessDenied"), REPOSITORY_E_DENIED, 0 },
        { "200 OK", "<html></html>", REPOSITORY_E_IO, 0 },
        { "404 No", "<html></html>", REPOSITORY_E_IO, 0 },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct http_step steps[] = { { .expected = { "GET /bucket/?object-lock= HTTP" },
                                             .response = rows[i].answer,
                                             .body = rows[i].body },
                                           { .expected = { 0 } } };
        uint32_t days = 1;
        begin(steps);
        cr_assert_eq(repository_lock_days(repository, &days), rows[i].err, "row %zu", i);
        cr_assert_eq(days, rows[i].days, "row %zu", i);
        end();
    }
}

/* A server may report AccessDenied for a locked object instead of PreconditionFailed. */
Test(repository_s3, a_denied_put_over_a_locked_object_reports_that_it_exists)
{
    static const char locked[] =
        "200 OK\r\nx-amz-object-lock-retain-until-date: 9026-01-01T00:00:00Z";
    const struct http_step denied = { .expected = { "PUT" },
                                      .response = "403 Forbidden",
                                      .body = ERROR("AccessDenied") };
    const struct {
        struct http_step steps[6];
        enum repository_err err;
    } rows[] = {
        { { denied, { .expected = { "HEAD" }, .response = "404 Not Found" } },
          REPOSITORY_E_DENIED },
        { { denied,
            { .expected = { "HEAD" }, .response = locked },
            { .expected = { "PUT /bucket/a/b/x%3D_ ", "content-md5:AAAA" },
              .response = "400 Bad Request",
              .body = ERROR("BadDigest") } },
          REPOSITORY_E_EXISTS },
        /* The credentials may not write at all. */
        { { denied, { .expected = { "HEAD" }, .response = locked }, denied }, REPOSITORY_E_DENIED },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        begin(rows[i].steps);
        cr_assert_eq(put(), rows[i].err, "row %zu: %s", i, repository_error(repository));
        end();
    }
}

Test(repository_s3, removing_a_locked_object_reports_the_lock)
{
    static const struct {
        const char *answer;
        enum repository_err err;
    } rows[] = {
        { "200 OK\r\nx-amz-object-lock-retain-until-date: 9026-01-01T00:00:00Z",
          REPOSITORY_E_LOCKED },
        { "200 OK\r\nx-amz-object-lock-retain-until-date: 2020-01-01T00:00:00Z",
          REPOSITORY_E_DENIED },
        { "200 OK", REPOSITORY_E_DENIED },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct http_step steps[] = {
            { .expected = { "DELETE" }, .response = "403 No", .body = ERROR("AccessDenied") },
            { .expected = { "HEAD" }, .response = rows[i].answer },
            { .expected = { 0 } }
        };
        begin(steps);
        cr_assert_eq(repository_remove(repository, "x"), rows[i].err, "row %zu", i);
        end();
    }
}

Test(repository_s3, response_headers_have_a_size_limit)
{
    static char head[70 << 10] = "200 OK";
    for (size_t at = strlen(head); at + 1024 < sizeof head;)
        at += (size_t)snprintf(head + at, sizeof head - at, "\r\nx: %01000d", 0);
    static const struct http_step steps[] = { { .expected = { "PUT" }, .response = head },
                                              { .expected = { 0 } } };
    begin(steps);
    cr_assert_eq(put(), REPOSITORY_E_IO, "%s", repository_error(repository));
    end();
}

Test(repository_s3, reports_when_an_object_was_stored)
{
    static const struct http_step steps[] = {
        { .expected = { "HEAD /bucket/a/b/x " },
          .response = "200 OK\r\nLast-Modified: Sun, 09 Sep 2001 01:46:40 GMT" },
        { .expected = { 0 } },
    };
    uint64_t wall_ms;
    begin(steps);
    cr_assert_eq(repository_stored_ms(repository, "x", &wall_ms), REPOSITORY_OK);
    cr_assert_eq(wall_ms, 1000000000000);
    end();
}
