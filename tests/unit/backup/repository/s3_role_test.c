#include "backup/repository/s3_role.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/support/http_script.h"
#include "tests/support/no_cloud.h"

static const atomic_bool is_cancelled;
static const struct token_client client = { .is_cancelled = &is_cancelled };

TestSuite(s3_role, .init = no_cloud_environment);

/* Starts the scripted server and points the environment variable at it. */
static void begin(const char *variable, const char *path, const struct http_step *steps)
{
    char url[128];
    snprintf(url, sizeof url, "http://127.0.0.1:%d%s", http_script_begin(steps), path);
    setenv(variable, url, 1);
}

static void expect_keys(bool (*fetch)(struct credentials *, const struct token_client *,
                                      struct error *))
{
    struct credentials found;
    struct error error = { 0 };
    cr_assert(fetch(&found, &client, &error), "%s", error.message);
    http_script_end();
    cr_assert_str_eq(found.key_id, "id");
    cr_assert_str_eq(found.secret, "a/secret+");
    cr_assert_str_eq(found.token, "token==");
}

#define JSON                                                                      \
    "{\"Code\" : \"Success\", \"AccessKeyId\" : \"id\",\n \"SecretAccessKey\" : " \
    "\"a\\/secret+\", \"Token\":\"token==\"}"

Test(s3_role, fetches_instance_credentials)
{
    static const struct http_step steps[] = {
        { .expected = { "PUT /latest/api/token", "ttl-seconds:300" },
          .response = "200 OK",
          .body = "T" },
        { .expected = { "GET /latest/meta-data/iam/security-credentials/ HTTP",
                        "x-aws-ec2-metadata-token:T\r\n" },
          .response = "200 OK",
          .body = "backup\n" },
        { .expected = { "/security-credentials/backup HTTP", "x-aws-ec2-metadata-token:T\r\n" },
          .response = "200 OK",
          .body = JSON },
        { .expected = { 0 } },
    };
    begin("AWS_EC2_METADATA_SERVICE_ENDPOINT", "", steps);
    expect_keys(iam_role_of_instance);
}

Test(s3_role, fetches_container_credentials)
{
    static const struct http_step steps[] = {
        { .expected = { "GET /v1/credentials HTTP", "authorization:who I am\r\n" },
          .response = "200 OK",
          .body = JSON },
        { .expected = { 0 } },
    };
    setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN", "who I am", 1);
    begin("AWS_CONTAINER_CREDENTIALS_FULL_URI", "/v1/credentials", steps);
    expect_keys(iam_role_of_container);
}

Test(s3_role, an_error_names_the_endpoint_that_refused)
{
    static const struct http_step steps[] = {
        { .expected = { "GET" }, .response = "403 Forbidden" }, { .expected = { 0 } }
    };
    struct credentials found;
    struct error error = { 0 };
    begin("AWS_CONTAINER_CREDENTIALS_FULL_URI", "/x", steps);
    cr_assert_not(iam_role_of_container(&found, &client, &error));
    http_script_end();
    cr_assert_not_null(strstr(error.message, "/x returned HTTP status 403"), "%s", error.message);
}
