/* Tests each type of Google's credentials files against a scripted token service. */
#include "backup/repository/gcs_token.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <unistd.h>

#include "tests/support/http_script.h"
#include "tests/support/no_cloud.h"

#define FILE_NAME "application_default_credentials.json"
#define GRANTS(token) \
    .response = "200 OK", .body = "{\"access_token\":\"" token "\",\"expires_in\":\"3599\"}"
#define USER                                                                                 \
    "{'type':'authorized_user','client_id':'id','client_secret':'s','refresh_token':'1//r'," \
    "'token_uri':'@/token'}"
#define EXTERNAL(source)                                                         \
    "{'type':'external_account','audience':'//pool','subject_token_type':'jwt'," \
    "'token_url':'@/sts','credential_source':" source "}"
#define IMPERSONATION "'service_account_impersonation_url':'@/a:generateAccessToken'"
#define IMPERSONATED      \
    .response = "200 OK", \
    .body = "{\"accessToken\":\"last\",\"expireTime\":\"2200-01-01T00:00:00Z\"}"

static char dir[] = "/tmp/holdfast-gcloud-XXXXXX";
static struct credentials found;
static struct error error;

static void setup(void)
{
    cr_assert(mkdtemp(dir) != nullptr && chdir(dir) == 0);
    no_cloud_environment();
    setenv("CLOUDSDK_CONFIG", dir, 1);
}

static void teardown(void)
{
    unlink(FILE_NAME);
    unlink("subject");
    rmdir(dir);
}

TestSuite(gcs_token, .init = setup, .fini = teardown);

/* In the text, ' stands for a double quote and @ for the server's URL. */
static void file_write(const char *name, const char *text, int port)
{
    FILE *file = fopen(name, "we");
    for (; *text != '\0'; text++)
        if (*text == '@')
            fprintf(file, "http://127.0.0.1:%d", port);
        else
            fputc(*text == '\'' ? '"' : *text, file);
    cr_assert_eq(fclose(file), 0);
}

static bool fetch(const char *json, const struct http_step *steps)
{
    static atomic_bool is_cancelled;
    const struct token_client client = { .is_cancelled = &is_cancelled };
    file_write(FILE_NAME, json, http_script_begin(steps));
    found = (struct credentials){};
    bool ok = gcs_token_fetch(&(struct identity_source){}, &client, &found, &error);
    http_script_end();
    return ok;
}

static void expect(const char *json, const struct http_step *steps)
{
    cr_assert(fetch(json, steps), "%s", error.message);
    cr_assert_str_eq(found.token, "last");
    cr_assert_geq(found.lifetime_s, 3599);
}

static void expect_error(const char *json, const struct http_step *steps, const char *expected)
{
    cr_assert_not(fetch(json, steps));
    cr_assert_not_null(strstr(error.message, expected), "%s", error.message);
}

Test(gcs_token, a_user_refreshes_the_login_of_gcloud)
{
    expect(USER, (struct http_step[2]){
                     { { "POST /token ", "grant_type=refresh_token&refresh_token=1%2F%2Fr&"
                                         "client_id=id&client_secret=s" },
                       GRANTS("last") } });
    expect_error(
        USER,
        (struct http_step[2]){ { { "POST" }, "400 Bad", .body = "{\"error\":\"invalid_grant\"}" } },
        "(invalid_grant: ); sign in again");
    expect("{'type':'external_account_authorized_user','client_id':'id','client_secret':'s',"
           "'refresh_token':'r','token_url':'@/sts'}",
           (struct http_step[2]){
               { { "authorization:Basic aWQ6cw==", "refresh_token=r" }, GRANTS("last") } });
}

Test(gcs_token, a_user_may_impersonate_a_service_account)
{
    const char *json =
        "{'type':'impersonated_service_account','delegates':['d1','d2']," IMPERSONATION
        ",'source_credentials':" USER "}";
    expect(json,
           (struct http_step[3]){ { { "POST /token " }, GRANTS("first") },
                                  { { "authorization:Bearer first", "application/json",
                                      "devstorage.read_write\"],\"delegates\":[\"d1\",\"d2\"]}" },
                                    IMPERSONATED } });
    expect_error(json,
                 (struct http_step[3]){
                     { { "POST" }, GRANTS("first") },
                     { { "POST" }, "403 No", .body = "{\"error\":{\"message\":\"not you\"}}" } },
                 "status 403 (not you)");
}

Test(gcs_token, an_external_account_exchanges_the_token_in_a_file)
{
    file_write("subject", "a.b.c\n", 0);
    expect(
        EXTERNAL("{'file':'subject'}," IMPERSONATION),
        (struct http_step[3]){ { { "POST /sts ", "grant-type%3Atoken-exchange&audience=%2F%2Fpool&",
                                   "&subject_token_type=jwt&subject_token=a.b.c" },
                                 GRANTS("first") },
                               { { "authorization:Bearer first" }, IMPERSONATED } });
}

Test(gcs_token, an_external_account_fetches_a_field_from_a_url)
{
    const char *json = EXTERNAL("{'url':'@/id','headers':{'Authorization':'Bearer job'},"
                                "'format':{'type':'json','subject_token_field_name':'my-id'}}");
    expect(json, (struct http_step[3]){ { { "GET /id ", "Authorization:Bearer job" },
                                          "200 OK",
                                          .body = "{\"value\":\"no\",\"my-id\":\"a.b\"}" },
                                        { { "subject_token=a.b" }, GRANTS("last") } });
    expect_error(json, (struct http_step[2]){ { { "GET" }, "200 OK", .body = "{}" } },
                 "no JSON field \"my-id\"");
}

Test(gcs_token, an_external_account_runs_a_program_only_if_that_is_allowed)
{
    const char *json = EXTERNAL("{'executable':{'command':'sh subject'}}");
    file_write(
        "subject",
        "echo '{\\'success\\':true,\\'id_token\\':\\'$GOOGLE_EXTERNAL_ACCOUNT_TOKEN_TYPE\\'}'", 0);
    expect_error(json, (struct http_step[1]){}, "ALLOW_EXECUTABLES=1");
    setenv("GOOGLE_EXTERNAL_ACCOUNT_ALLOW_EXECUTABLES", "1", 1);
    expect(json, (struct http_step[2]){ { { "subject_token=jwt" }, GRANTS("last") } });
}

/* The token is JSON, and the form encodes it a second time. */
Test(gcs_token, an_external_account_on_aws_signs_a_request_for_its_audience)
{
    setenv("AWS_ACCESS_KEY_ID", "id", 1);
    setenv("AWS_SECRET_ACCESS_KEY", "secret", 1);
    setenv("AWS_SESSION_TOKEN", "t", 1);
    expect(EXTERNAL("{'environment_id':'aws1','regional_cred_verification_url':"
                    "'https://sts.{region}.invalid?Action=GetCallerIdentity&Version=2011-06-15'}"),
           (struct http_step[2]){
               { { "subject_token=%257B%2522url%2522%253A%2522https%253A%252F%252Fsts.us-east-1."
                   "invalid%253FAction",
                   "%2522Authorization%2522%252C%2522value%2522%253A%2522AWS4-HMAC-SHA256",
                   "x-amz-security-token%253Bx-goog-cloud-target-resource%252CSignature",
                   "%2522%257D%255D%257D" },
                 GRANTS("last") } });
}

Test(gcs_token, other_files_are_explained)
{
    const char *const rows[][2] = {
        { "{'type':'impersonated_service_account'}", "not a service account's key" },
        { "{'type':'service_account','private_key':'x'}", "not an RSA key" },
        { EXTERNAL("{'certificate':{}}"), "must be a file, a URL" },
        { EXTERNAL("{'environment_id':'aws1'}"), "regional_cred_verification_url" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        expect_error(rows[i][0], (struct http_step[1]){}, rows[i][1]);
}

Test(gcs_token, a_login_is_not_taken_for_what_a_machine_has)
{
    static struct portable portable;
    file_write(FILE_NAME, USER, 1);
    cr_assert(gcs_token_export(nullptr, &portable, &error));
    cr_assert_str_eq(portable.source, "your gcloud login");
    cr_assert(gcs_token_export(FILE_NAME, &portable, &error));
    cr_assert_not_null(strstr(portable.source, "a person's"));
}
