/* Tests how a repository on Google Cloud Storage handles responses that no emulator gives.
 * tests/interop/stores tests it against one. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/repository/bucket.h"
#include "backup/repository/patience.h"
#include "tests/support/http_script.h"
#include "tests/support/no_cloud.h"

#define TOKEN(text)                                                                         \
    {                                                                                       \
        .expected = { "GET /computeMetadata/v1/instance/service-accounts/default/token",    \
                      "Metadata-Flavor:Google" },                                           \
        .response = "200 OK", .body = "{\"access_token\":\"" text "\",\"expires_in\":3599}" \
    }
#define ERROR(reason) \
    "{\"error\":{\"message\":\"as it is\",\"errors\":[{\"reason\":\"" reason "\"}]}}"

#define NOT_FOUND "{\"error\":{\"code\":404,\"message\":\"No such object\"}}"

static struct repository *repository;

TestSuite(repository_gcs, .init = no_cloud_environment);

static void begin(const struct http_step *steps)
{
    char host[32], url[128];
    struct error error;
    snprintf(host, sizeof host, "127.0.0.1:%d", http_script_begin(steps));
    snprintf(url, sizeof url, "gs://my_bucket/a?endpoint=http://%s", host);
    setenv("GCE_METADATA_HOST", host, 1);
    cr_assert_eq(repository_open(&repository, url, &error), REPOSITORY_OK);
}

static void end(enum repository_err err, enum repository_err expected)
{
    cr_assert_eq(err, expected, "%s", repository_error(repository));
    repository_close(repository);
    http_script_end();
}

static enum repository_err put(size_t size)
{
    uint8_t *bytes = calloc(1, size);
    enum repository_err err =
        repository_put(repository, "x=1", REPOSITORY_IF_ABSENT, slice_of(bytes, size));
    free(bytes);
    return err;
}

Test(repository_gcs, an_expired_token_is_replaced)
{
    static const struct http_step steps[] = {
        TOKEN("old"),
        { .expected = { "authorization:Bearer old\r\n" }, .response = "401 Unauthorized" },
        TOKEN("new"),
        { .expected = { "POST /upload/storage/v1/b/my_bucket/o?uploadType=multipart&name=a%2Fx%3D1"
                        "&ifGenerationMatch=0 HTTP",
                        "authorization:Bearer new\r\n" },
          .response = "200 OK",
          .body = "{\"name\":\"a/x=1\"}" },
        { .expected = { 0 } },
    };
    begin(steps);
    end(put(1), REPOSITORY_OK);
}

Test(repository_gcs, another_writers_object_is_not_ours_after_a_lost_response)
{
    static const struct http_step steps[] = {
        TOKEN("t"),
        { .expected = { "POST" }, .response = "503 Busy" },
        { .expected = { "POST" }, .response = "412 Failed", .body = ERROR("conditionNotMet") },
        { .expected = { "GET /storage/v1/b/my_bucket/o/a%2Fx%3D1 HTTP" },
          .response = "200 OK",
          .body = "{\"name\":\"a/x=1\",\"size\":\"1\",\"metadata\":{\"mark\":\"another\"}}" },
        { .expected = { 0 } },
    };
    begin(steps);
    end(put(1), REPOSITORY_E_EXISTS);
}

Test(repository_gcs, a_patient_handle_outlasts_a_busy_token_service)
{
    static const struct http_step steps[7] = {
        TOKEN("old"),
        { { "Bearer old" }, .response = "401 Unauthorized" },
        { { "/token" }, .response = "503 Busy" },
        { { "Bearer old" }, .response = "401 Unauthorized" },
        TOKEN("new"),
        { { "Bearer new" }, .response = "204 No Content" },
    };
    struct patience patience = patience_logged();
    begin(steps);
    patience_set(&repository, 1, &patience);
    end(repository_remove(repository, "x"), REPOSITORY_OK);
}

Test(repository_gcs, an_error_with_status_200_does_not_confirm_a_put)
{
    static const struct http_step steps[4] = {
        TOKEN("t"),
        { { "POST" }, "200 OK", .body = ERROR("backendError") },
        { { "POST" }, .response = "507 Full" },
    };
    begin(steps);
    end(put(1), REPOSITORY_E_UNAVAILABLE);
}

Test(repository_gcs, an_object_that_may_not_be_replaced_exists)
{
    static const struct http_step steps[] = {
        TOKEN("t"),
        { .expected = { "POST" },
          .response = "403 No",
          .body = "{\"error\":{\"message\":\"a@b does not have storage.objects.delete access\"}}" },
        TOKEN("t"),
        { .expected = { 0 } },
    };
    begin(steps);
    end(put(1), REPOSITORY_E_EXISTS);
}

Test(repository_gcs, errors_are_classified)
{
    static const struct {
        const char *response, *body;
        enum repository_err err;
    } rows[] = {
        { "404 No", NOT_FOUND, REPOSITORY_OK },
        { "404 No", "<html>Not Found</html>", REPOSITORY_E_IO },
        { "404 No", "The specified bucket does not exist.", REPOSITORY_E_IO },
        { "403 No", ERROR("retentionPolicyNotMet"), REPOSITORY_E_LOCKED },
        { "308 Moved\r\nLocation: /elsewhere", NULL, REPOSITORY_E_IO },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct http_step steps[] = {
            TOKEN("t"),
            { .expected = { "DELETE" }, .response = rows[i].response, .body = rows[i].body },
            { .expected = { 0 } }
        };
        begin(steps);
        end(repository_remove(repository, "x"), rows[i].err);
    }
}

static bool on_entry(void *owner, const struct repository_entry *entry)
{
    (void)owner, (void)entry;
    return true;
}

Test(repository_gcs, a_listing_starts_in_the_middle_and_must_be_complete)
{
    static const struct http_step steps[] = {
        TOKEN("t"),
        { .expected = { "&maxResults=200&prefix=a%2Fc&startOffset=a%2Fc1 HTTP" },
          .response = "200 OK",
          .body = "{\"nextPageToken\":\"x=\"}" },
        { .expected = { "&pageToken=x%3D&" }, .response = "200 OK", .body = "{\"items\":[" },
        { .expected = { "&pageToken=x%3D&" }, .response = "200 OK", .body = ERROR("backendError") },
        { .expected = { "&pageToken=x%3D&" }, .response = "200 OK", .body = "<html>" },
        { .expected = { 0 } },
    };
    begin(steps);
    end(repository_list(repository, "c", "c1", on_entry, NULL), REPOSITORY_E_IO);
}

Test(repository_gcs, other_json_is_no_empty_listing)
{
    static const struct {
        const char *body;
        enum repository_err err;
    } rows[] = {
        { "{}\n", REPOSITORY_OK },
        { "{\"kind\":\"storage#objects\"}", REPOSITORY_OK },
        { "{\"status\":\"ok\"}", REPOSITORY_E_IO },
        { nullptr, REPOSITORY_E_IO },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct http_step steps[3] = { TOKEN("t"),
                                            { { "GET" }, "200 OK", .body = rows[i].body } };
        begin(steps);
        end(repository_list(repository, "", "", on_entry, nullptr), rows[i].err);
    }
}

Test(repository_gcs, a_bare_404_needs_the_metadata_to_confirm_it)
{
    const struct http_step bare = { { "alt=media" }, "404 No", .body = "Not Found" };
    const struct {
        struct http_step steps[5];
        enum repository_err err;
    } rows[] = {
        { { TOKEN("t"), { { "alt=media" }, "404 No", .body = "No such object: my_bucket/a/x" } },
          REPOSITORY_E_ABSENT },
        { { TOKEN("t"), bare, { { "x HTTP" }, "404 No", .body = NOT_FOUND } },
          REPOSITORY_E_ABSENT },
        { { TOKEN("t"), bare, { { "x HTTP" }, "404 No", .body = "Not Found" } }, REPOSITORY_E_IO },
        { { TOKEN("t"),
            bare,
            { { "x HTTP" }, "200 OK", .body = ERROR("backendError") },
            { { "x HTTP" }, "200 OK", .body = "{}" } },
          REPOSITORY_E_IO },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        uint8_t byte;
        struct repository_got got;
        begin(rows[i].steps);
        end(repository_get(repository, "x", 0, &byte, 1, &got), rows[i].err);
    }
}

Test(repository_gcs, a_file_that_is_no_key_is_explained)
{
    struct error error;
    const char *url = "gs://bucket?endpoint=http://127.0.0.1:1&credentials=proto/cloud.proto";
    cr_assert_eq(repository_open(&repository, url, &error), REPOSITORY_OK);
    cr_assert_eq(put(1), REPOSITORY_E_DENIED);
    cr_assert_not_null(strstr(repository_error(repository), "not a service account's key"));
    repository_close(repository);
}
