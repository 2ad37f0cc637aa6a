#include "backup/repository/s3_credentials.h"

#include <criterion/criterion.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "tests/support/http_script.h"
#include "tests/support/no_cloud.h"

#define KEYS(id) "aws_access_key_id = " id "\naws_secret_access_key = s\n"
#define ROLE(id)                                                                                  \
    "<R><AccessKeyId>" id "</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t-" id \
    "</SessionToken></R>"

static char dir[] = "/tmp/holdfast-credentials-XXXXXX";
static atomic_bool is_cancelled;
static const struct token_client client = { .is_cancelled = &is_cancelled };
static struct credentials_search search = { .sts = { &client, "http://127.0.0.1:1", "home" } };
static struct credentials found;
static struct credentials_origin origin;
static char used[1024];

static void file_write(const char *name, const char *text)
{
    FILE *file = fopen(name, "we");
    cr_assert(file != NULL && fputs(text, file) >= 0 && fclose(file) == 0);
}

static void setup(void)
{
    cr_assert(mkdtemp(dir) != NULL && chdir(dir) == 0);
    no_cloud_environment();
    setenv("AWS_CONFIG_FILE", "config", 1);
    setenv("AWS_SHARED_CREDENTIALS_FILE", "credentials", 1);
    setenv("AWS_EC2_METADATA_DISABLED", "true", 1);
}

static void teardown(void)
{
    unlink("config");
    unlink("credentials");
    unlink("file");
    rmdir(dir);
}

TestSuite(s3_credentials, .init = setup, .fini = teardown);

static void expect(const char *key_id)
{
    struct error error = { 0 };
    origin = (struct credentials_origin){ .profiles = buffer_text(used, sizeof used) };
    cr_assert(credentials_find(&found, &search, &origin, &error), "%s", error.message);
    cr_assert_str_eq(found.key_id, key_id);
}

static void expect_none(const char *expected)
{
    struct error error = { 0 };
    cr_assert_not(credentials_find(&found, &search, NULL, &error), "%s", expected);
    cr_assert_not_null(strstr(error.message, expected), "%s", error.message);
}

static void sts_begin(const struct http_step *steps)
{
    static char url[64];
    snprintf(url, sizeof url, "http://127.0.0.1:%d", http_script_begin(steps));
    search.sts.endpoint = url;
}

Test(s3_credentials, are_read_from_a_profile_in_a_file)
{
    file_write("file", "# keys\n[default]\naws_access_key_id = one\naws_secret_access_key=s=1\n"
                       "region = far\n\n[ backup ]\n  AWS_ACCESS_KEY_ID=two\r\n"
                       "aws_secret_access_key: s2\naws_session_token = t2\n[half]\n"
                       "aws_access_key_id = three\n[profile \"a b\"]\n" KEYS("four"));
    search.file = "file";
    expect("one");
    cr_assert_str_eq(found.secret, "s=1");
    cr_assert_str_eq(found.token, "");
    cr_assert_str_eq(used, "[default]\naws_access_key_id = one\naws_secret_access_key = s=1\n");
    cr_assert_str_eq(origin.source, "");
    setenv("AWS_PROFILE", "backup", 1);
    expect("two");
    cr_assert_str_eq(found.secret, "s2");
    cr_assert_str_eq(found.token, "t2");
    setenv("AWS_PROFILE", "half", 1);
    expect_none("section [half]");
    search.profile = "a b";
    expect("four");
    search.file = "/nonexistent";
    expect_none("cannot read the credentials in /nonexistent");
}

Test(s3_credentials, the_sources_have_an_order)
{
    expect_none("credentials=FILE");
    file_write("config", "[default]\n" KEYS("config") "[profile p]\n" KEYS("p"));
    expect("config");
    cr_assert_str_eq(origin.source, "your AWS profile default");
    file_write("credentials", "[default]\n" KEYS("shared"));
    expect("shared");
    setenv("AWS_ACCESS_KEY_ID", "id", 1);
    expect_none("set both");
    setenv("AWS_SECRET_ACCESS_KEY", "secret", 1);
    setenv("AWS_PROFILE", "p", 1);
    expect("id");
    cr_assert_str_eq(origin.source, "AWS_ACCESS_KEY_ID");
    search.profile = "p";
    expect("p");
    search.file = "file";
    file_write("file", "[p]\n" KEYS("file"));
    expect("file");
    file_write("file", "[default]\n" KEYS("file"));
    expect_none("no section [p] in file");
}

Test(s3_credentials, a_profile_that_does_not_work_is_never_replaced_by_another_identity)
{
    /* Under QEMU, posix_spawn succeeds, and the child exits with status 127. */
    char program[] = "no-such-program", *argv[] = { program, NULL };
    const char *missing = posix_spawnp(NULL, program, NULL, NULL, argv, argv + 1) == 0
                              ? "no-such-program failed"
                              : "cannot start";
    const char *const rows[][2] = {
        { "[p]\n" KEYS("no profile in this file"), "no section [p]" },
        { "[profile p]\nsso_account_id = 1\n" KEYS("id"), "SSO or MFA" },
        { "[profile p]\nrole_arn = r\nsource_profile = default\nmfa_serial = 1", "mfa_serial" },
        { "[profile p]\nrole_arn = r\n" KEYS("id"), "either source_profile or" },
        { "[profile p]\nrole_arn = r\nsource_profile = p", "loop" },
        { "[profile p]\nrole_arn = r\nsource_profile = q\n"
          "[profile q]\nrole_arn = r\nsource_profile = p",
          "loop" },
        { "[profile p]\nrole_arn = r\nsource_profile = q", "no section [q]" },
        { "[profile p]\nrole_arn = r\nsource_profile = q\n[profile q]", "section [q] lacks" },
        { "[profile p]\nrole_arn = r\nsource_profile = default", "no credentials for role r" },
        { "[profile p]\nrole_arn = r\ncredential_source = Moon", "invalid credential_source" },
        { "[profile p]\nrole_arn = r\ncredential_source = EcsContainer", "not a container" },
        { "[profile p]\nweb_identity_token_file = file", "needs AWS_ROLE_ARN or role_arn" },
        { "[profile p]\ncredential_process = no-such-program", missing },
        { "[profile p]\ncredential_process = sh -c 'echo why >&2; exit 1'", "sh failed: why" },
        { "[profile p]\ncredential_process = echo 'x", "closing quote" },
        { "[profile p]\ncredential_process = yes", "did not print JSON" },
        { "[profile p]\ncredential_process = echo "
          "'{\"AccessKeyId\":\"a\",\"SecretAccessKey\":\"s\"}'",
          "did not print JSON" },
        { "[profile p]\n[profile q\n" KEYS("id"), "config: line 2" },
        { "[profile p]\naws_access_key_id", "config: line 2" },
    };
    file_write("credentials", "[default]\n" KEYS("other"));
    setenv("AWS_PROFILE", "p", 1);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        file_write("config", rows[i][0]);
        expect_none(rows[i][1]);
    }
}

Test(s3_credentials, assumes_a_chain_of_roles_and_reports_only_their_settings)
{
    static const struct http_step steps[] = {
        { .expected = { "Action=AssumeRole&", "RoleArn=first&RoleSessionName=holdfast",
                        "Credential=base/", "/home/sts/aws4_request," },
          .response = "200 OK",
          .body = ROLE("one") },
        { .expected = { "RoleArn=second&RoleSessionName=me&ExternalId=a%2Fb&DurationSeconds=900",
                        "Credential=one/", "x-amz-security-token:t-one\r\n" },
          .response = "200 OK",
          .body = ROLE("two") },
        { .expected = { 0 } },
    };
#define CHAIN                                                                     \
    "[default]\nrole_arn = second\nsource_profile = hop\nexternal_id = a/b\n"     \
    "role_session_name = me\nduration_seconds = 900\n\n[hop]\nrole_arn = first\n" \
    "source_profile = base\n\n[base]\n" KEYS("base")
    file_write("file",
               "[private]\n" KEYS("private") CHAIN "role_arn = unused\n[default]\n" KEYS("unused"));
    search.file = "file";
    sts_begin(steps);
    expect("two");
    http_script_end();
    cr_assert_str_eq(used, CHAIN);
    cr_assert(origin.has_used_sts);
}

Test(s3_credentials, a_role_takes_its_own_keys_or_those_of_the_environment)
{
    static const struct http_step steps[] = {
        { .expected = { "Credential=own/" }, .response = "200 OK", .body = ROLE("one") },
        { .expected = { "Credential=id/" },
          .response = "403 Forbidden",
          .body = "<Error><Code>AccessDenied</Code><Message>not you</Message></Error>" },
        { .expected = { 0 } },
    };
    file_write("config", "[default]\nrole_arn = r\nsource_profile = default\n"
                         "[profile p]\nrole_arn = r\ncredential_source = Environment\n");
    file_write("credentials", "[default]\n" KEYS("own"));
    sts_begin(steps);
    expect("one");
    setenv("AWS_ACCESS_KEY_ID", "id", 1);
    setenv("AWS_SECRET_ACCESS_KEY", "secret", 1);
    search.profile = "p";
    expect_none("(AccessDenied: not you)");
    http_script_end();
}

Test(s3_credentials, sts_throttles_with_status_400)
{
    static const struct http_step steps[2] = {
        { { "POST" }, "400 Bad", .body = "<ErrorResponse><Error><Code>Throttling</Code></Error>" },
    };
    struct error error;
    file_write("config", "[default]\nrole_arn = r\nsource_profile = default\n" KEYS("own"));
    sts_begin(steps);
    cr_assert_not(credentials_find(&found, &search, nullptr, &error));
    cr_assert_eq(error.cause, CAUSE_TRANSIENT);
    http_script_end();
}

Test(s3_credentials, a_web_identity_comes_from_the_environment_or_the_profile)
{
    static const struct http_step steps[] = {
        { .expected = { "POST / HTTP", "Action=AssumeRoleWithWebIdentity&", "&RoleArn=r&",
                        "&WebIdentityToken=a.b-c" },
          .response = "200 OK",
          .body = ROLE("one") },
        { .expected = { "&WebIdentityToken=a.b-c",
                        "&RoleArn=arn%3Aaws%3Aiam%3A%3A1%3Arole%2Fbackup&" },
          .response = "200 OK",
          .body = ROLE("two") },
        { .expected = { 0 } },
    };
    file_write("file", "a.b-c\n");
    file_write("config", "[default]\nrole_arn = r\nweb_identity_token_file = file\n");
    sts_begin(steps);
    expect("one");
    file_write("config", "");
    setenv("AWS_WEB_IDENTITY_TOKEN_FILE", "file", 1);
    setenv("AWS_ROLE_ARN", "arn:aws:iam::1:role/backup", 1);
    expect("two");
    cr_assert_str_eq(found.token, "t-two");
    http_script_end();
}

Test(s3_credentials, a_process_gets_its_words_without_a_shell)
{
    file_write("config",
               "[default]\ncredential_process = printf  '{\"Version\": 1, \"AccessKeyId\": "
               "\"%s\", \"SecretAccessKey\": \"%s\", \"SessionToken\": \"%s\"}' "
               "$HOME; a\\ b \"c 'd'\"e\n" KEYS("overridden"));
    expect("$HOME;");
    cr_assert_str_eq(found.secret, "a b");
    cr_assert_str_eq(found.token, "c 'd'e");
}

Test(s3_credentials, a_process_can_be_cancelled)
{
    file_write("config", "[default]\ncredential_process = tail -f /dev/null\n");
    is_cancelled = true;
    expect_none("tail failed");
}
