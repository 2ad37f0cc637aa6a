#include "backup/repository/s3_role.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "tests/support/http_script.h"

static const atomic_bool is_cancelled;
static const struct token_client client = { .is_cancelled = &is_cancelled };

/* Starts the scripted server and points the environment variable at it. */
static void begin(const char *variable, const char *path, const struct http_step *steps)
{
    char url[128];
    snprintf(url, sizeof url, "http://127.0.0.1:%d%s", http_script_begin(steps), path);
    setenv(variable, url, 1);
}

static void expect_keys(void)
{
    struct credentials found;
    struct error error = { 0 };
    cr_assert(iam_role_find(&found, "home", &client, &error), "%s", error.message);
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
    expect_keys();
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
    expect_keys();
}

Test(s3_role, fetches_web_identity_credentials)
{
    static const struct http_step steps[] = {
        { .expected = { "POST / HTTP", "Action=AssumeRoleWithWebIdentity&",
                        "&WebIdentityToken=a.b-c",
                        "&RoleArn=arn%3Aaws%3Aiam%3A%3A1%3Arole%2Fbackup&" },
          .response = "200 OK",
          .body = "<R><Credentials><AccessKeyId>id</AccessKeyId><SecretAccessKey>a/secret+"
                  "</SecretAccessKey><SessionToken>token==</SessionToken></Credentials></R>" },
        { .expected = { 0 } },
    };
    char path[] = "/tmp/holdfast-role-XXXXXX";
    int fd = mkstemp(path);
    cr_assert_eq(write(fd, "a.b-c\n", 6), 6);
    close(fd);
    setenv("AWS_WEB_IDENTITY_TOKEN_FILE", path, 1);
    setenv("AWS_ROLE_ARN", "arn:aws:iam::1:role/backup", 1);
    begin("AWS_ENDPOINT_URL_STS", "", steps);
    expect_keys();
    unlink(path);
}

Test(s3_role, an_error_names_the_endpoint_that_refused)
{
    static const struct http_step steps[] = {
        { .expected = { "GET" }, .response = "403 Forbidden" }, { .expected = { 0 } }
    };
    struct credentials found;
    struct error error = { 0 };
    begin("AWS_CONTAINER_CREDENTIALS_FULL_URI", "/x", steps);
    cr_assert_not(iam_role_find(&found, "home", &client, &error));
    http_script_end();
    cr_assert_not_null(strstr(error.message, "/x returned no credentials for this container"), "%s",
                       error.message);
}
