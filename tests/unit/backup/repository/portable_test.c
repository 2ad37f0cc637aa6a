/* Tests where the options of a bucket come from, and that they are recorded. */
#include "backup/repository/portable.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "backup/repository/s3.h"
#include "tests/support/http_script.h"
#include "tests/support/no_cloud.h"

#define LISTED            \
    .response = "200 OK", \
    .body = "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>"

static char path[] = "/tmp/holdfast-portable-XXXXXX";
static char server[64];
static struct portable portable;

static const char *PRINTF_FORMAT(1, 2) text_of(const char *format, ...)
{
    static char text[1024];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    return text;
}

static void file_write(const char *text)
{
    FILE *file = fopen(path, "we");
    cr_assert(file != NULL && fputs(text, file) >= 0 && fclose(file) == 0);
}

static void setup(void)
{
    close(mkstemp(path));
    no_cloud_environment();
    setenv("AWS_ACCESS_KEY_ID", "id", 1);
    setenv("AWS_SECRET_ACCESS_KEY", "secret", 1);
}

static void teardown(void)
{
    unlink(path);
}

TestSuite(portable, .init = setup, .fini = teardown);

static void begin(const struct http_step *steps)
{
    snprintf(server, sizeof server, "http://localhost:%d", http_script_begin(steps));
}

static void make(const char *url)
{
    struct error error;
    cr_assert(portable_make(&portable, url, &error), "%s", error.message);
}

Test(portable, s3_is_addressed_as_boto3_does)
{
    static const struct {
        const char *url, *config, *address;
        bool is_path_style;
    } rows[] = {
        { "bucket", "", "bucket.s3.us-east-1.amazonaws.com", false },
        { "a.b.c?region=eu-west-1", "region = far", "s3.eu-west-1.amazonaws.com", true },
        { "a_b", "region = cn-north-1", "s3.cn-north-1.amazonaws.com.cn", true },
        { "bucket?region=us-isob-east-1", "", "bucket.s3.us-isob-east-1.sc2s.sgov.gov", false },
        { "bucket?addressing=path", "", "s3.us-east-1.amazonaws.com", true },
        { "bucket?endpoint=https://h:443/a/", "", "h/a", true },
        { "bucket?endpoint=http://h:443", "s3 =\n addressing_style = virtual", "bucket.h:443",
          false },
        { "bucket?endpoint=http://10.0.0.1:80&addressing=virtual", "", "10.0.0.1", true },
        { "bucket?endpoint=http://[::1]:9000&addressing=virtual", "", "[::1]:9000", true },
        { "bucket", "s3 =\n a = b\nendpoint_url = http://h", "h", true },
        { "bucket",
          "endpoint_url = http://h\nservices = x\n[services x]\ns3 =\n endpoint_url = http://s",
          "s", true },
        { "bucket?endpoint=", "endpoint_url = http://h", "bucket.s3.us-east-1.amazonaws.com",
          false },
        { "bucket", "endpoint_url = http://h\nignore_configured_endpoint_urls = true",
          "bucket.s3.us-east-1.amazonaws.com", false },
    };
    setenv("AWS_CONFIG_FILE", path, 1);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct repository *repository;
        struct error error;
        file_write(text_of("[default]\n%s\n", rows[i].config));
        cr_assert_eq(repository_open(&repository, text_of("s3://%s", rows[i].url), &error),
                     REPOSITORY_OK);
        struct s3_bucket *s3 = (struct s3_bucket *)repository;
        cr_assert(s3_defaults_load(s3, NULL, &error), "%s", error.message);
        cr_assert_str_eq(text_of("%s%s", s3->base.host, s3->base.root), rows[i].address, "row %zu",
                         i);
        cr_assert_eq(s3->is_path_style, rows[i].is_path_style, "row %zu", i);
        repository_close(repository);
    }
}

Test(portable, records_the_environment_and_the_region_of_the_bucket)
{
    static const struct http_step steps[] = {
        { .expected = { "GET /bucket/?", "/near/s3/" },
          .response = "301 Moved\r\nx-amz-bucket-region: far" },
        { .expected = { "/far/s3/" }, LISTED },
        { .expected = { "/far/s3/" }, LISTED },
        { .expected = { 0 } },
    };
    begin(steps);
    setenv("AWS_ENDPOINT_URL", server, 1);
    setenv("AWS_DEFAULT_REGION", "near", 1);
    make("s3://bucket/x?lock=1");
    const char *url = text_of("s3://bucket/x?lock=1&endpoint=%s&region=far", server);
    cr_assert_str_eq(portable.url, url);
    cr_assert_not_null(
        strstr(portable.warning.message, "from AWS_ACCESS_KEY_ID, which the machines"));
    make(url);
    cr_assert_str_eq(portable.url, url);
    http_script_end();
}

Test(portable, records_the_profile_in_a_file)
{
    static const struct http_step steps[] = {
        { .expected = { "GET /?", "Host:bucket.localhost:", "Credential=ops/" }, LISTED },
        { .expected = { 0 } },
    };
    begin(steps);
    file_write(text_of("[ops]\naws_access_key_id = ops\naws_secret_access_key = s\nregion = far\n"
                       "endpoint_url = %s\ns3 =\n  addressing_style = virtual\n[private]\na = b\n",
                       server));
    setenv("AWS_PROFILE", "ops", 1);
    make(text_of("s3://bucket?credentials=%s", path));
    http_script_end();
    cr_assert_str_eq(portable.url, text_of("s3://bucket?credentials=%s&endpoint=%s&region=far&"
                                           "addressing=virtual&profile=ops",
                                           path, server));
    cr_assert_str_eq(portable.credentials.text,
                     "[ops]\naws_access_key_id = ops\naws_secret_access_key = s\n");
    cr_assert_str_eq(portable.warning.message, "");
}

Test(portable, another_service_has_its_file_copied_whole)
{
    static const struct http_step steps[] = {
        { .expected = { "sig=a" },
          .response = "200 OK",
          .body = "<EnumerationResults></EnumerationResults>" },
        { .expected = { "sig=b" },
          .response = "200 OK",
          .body = "<EnumerationResults></EnumerationResults>" },
        { .expected = { 0 } },
    };
    begin(steps);
    file_write("?sv=1&sig=a");
    setenv("AZURE_STORAGE_SAS_TOKEN", "sv=1&sig=b", 1);
    make(text_of("azblob://container?endpoint=%s&credentials=%s", server, path));
    cr_assert_str_eq(portable.credentials.text, "?sv=1&sig=a");
    cr_assert_str_eq(portable.warning.message, "");
    make(text_of("azblob://container?endpoint=%s", server));
    cr_assert_not_null(strstr(portable.warning.message, "from AZURE_STORAGE_SAS_TOKEN"));
    cr_assert_not_null(strstr(portable.warning.message, "managed identity"));
    http_script_end();
}

Test(portable, finds_the_files_in_a_url)
{
    cr_assert(slice_is_text(portable_path("gs://b?credentials=x&ca=y", PORTABLE_CREDENTIALS), "x"));
    cr_assert(slice_is_text(portable_path("azblob://b?cab=x&ca=y", PORTABLE_CA), "y"));
    cr_assert_null(portable_path("s3://b?region=ca=y", PORTABLE_CA).data);
    cr_assert_null(portable_path("exec:get http://h?ca=y", PORTABLE_CA).data);
}
