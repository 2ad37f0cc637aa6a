/* Tests how a repository on Azure Blob Storage handles responses that no emulator gives.
 * tests/interop/stores tests it against one. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/repository/repository.h"
#include "tests/support/http_script.h"
#include "tests/support/no_cloud.h"

#define REFUSAL(status, code) status " No\r\nx-ms-error-code: " code

static struct repository *repository;

TestSuite(repository_azure, .init = no_cloud_environment);

static void begin(const struct http_step *steps)
{
    char url[128];
    struct error error;
    setenv("AZURE_STORAGE_SAS_TOKEN", "?sv=1&sig=secret", 1);
    snprintf(url, sizeof url, "azblob://box/a?endpoint=http://127.0.0.1:%d/account/",
             http_script_begin(steps));
    cr_assert_eq(repository_open(&repository, url, &error), REPOSITORY_OK);
}

static void end(enum repository_err err, enum repository_err expected)
{
    cr_assert_eq(err, expected, "%s", repository_error(repository));
    cr_assert_null(strstr(repository_error(repository), "secret"));
    repository_close(repository);
    http_script_end();
}

static enum repository_err put(void)
{
    return repository_put(repository, "x", REPOSITORY_IF_ABSENT, slice_of_text("content"));
}

Test(repository_azure, recognizes_its_own_blob_after_a_lost_response)
{
    static const struct http_step steps[] = {
        { .expected = { "PUT /account/box/a/x?sv=1&sig=secret HTTP", "if-none-match:*\r\n",
                        "x-ms-blob-type:BlockBlob" } },
        { .expected = { "PUT" }, .response = REFUSAL("409", "BlobAlreadyExists") },
        { .expected = { "HEAD" }, .response = "200 OK", .echo = "x-ms-meta-mark:" },
        { .expected = { 0 } },
    };
    begin(steps);
    end(put(), REPOSITORY_OK);
}

Test(repository_azure, an_immutable_blob_exists)
{
    static const struct http_step steps[] = {
        { .expected = { "PUT" }, .response = REFUSAL("409", "BlobImmutableDueToPolicy") },
        { .expected = { 0 } },
    };
    begin(steps);
    end(put(), REPOSITORY_E_EXISTS);
}

Test(repository_azure, only_a_missing_blob_is_absent)
{
    static const struct {
        const char *response;
        enum repository_err err;
    } rows[] = {
        { REFUSAL("404", "BlobNotFound"), REPOSITORY_E_ABSENT },
        { REFUSAL("404", "ContainerNotFound"), REPOSITORY_E_IO },
        { REFUSAL("404", "ResourceNotFound"), REPOSITORY_E_IO },
        { "404 Not Found", REPOSITORY_E_IO },
        { REFUSAL("409", "BlobArchived"), REPOSITORY_E_COLD },
        { REFUSAL("403", "AuthenticationFailed"), REPOSITORY_E_DENIED },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct http_step steps[] = { { .expected = { "GET" }, .response = rows[i].response },
                                           { .expected = { 0 } } };
        uint8_t byte;
        struct repository_got got;
        begin(steps);
        end(repository_get(repository, "x", 0, &byte, 1, &got), rows[i].err);
    }
}

static bool on_entry(void *owner, const struct repository_entry *entry)
{
    *(uint64_t *)owner += entry->bytes;
    return true;
}

#define PAGE(blobs, marker) \
    "<EnumerationResults><Blobs>" blobs "</Blobs>" marker "</EnumerationResults>"
#define BLOB(name, more)                                                             \
    "<Blob><Name>" name "</Name><Properties><Content-Length>5</Content-Length>" more \
    "</Properties></Blob>"

Test(repository_azure, a_listing_continues_after_an_empty_page)
{
    static const struct {
        const char *last_page;
        enum repository_err err;
        uint64_t bytes;
    } rows[] = {
        { PAGE(BLOB("a/1", "") BLOB("a/2", ""), "<NextMarker />"), REPOSITORY_OK, 5 },
        { PAGE(BLOB("a/2", "<ResourceType>directory</ResourceType>"), ""), REPOSITORY_E_IO, 0 },
        { "<html>A proxy's page</html>", REPOSITORY_E_IO, 0 },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct http_step steps[] = {
            { .expected = { "GET "
                            "/account/"
                            "box?restype=container&comp=list&maxresults=200&prefix=a%2F&sv" },
              .response = "200 OK",
              .body = PAGE("", "<NextMarker>2!m</NextMarker>") },
            { .expected = { "&marker=2%21m&" }, .response = "200 OK", .body = rows[i].last_page },
            { .expected = { 0 } },
        };
        uint64_t bytes = 0;
        begin(steps);
        end(repository_list(repository, "", "1", on_entry, &bytes), rows[i].err);
        cr_assert_eq(bytes, rows[i].bytes);
    }
}

Test(repository_azure, a_page_that_breaks_off_is_requested_again)
{
    static const struct http_step steps[3] = {
        { { "comp=list" }, "200 OK", .body = "<EnumerationResults><Blobs>" BLOB("a/1", "") },
        { { "comp=list" }, "200 OK", .body = PAGE(BLOB("a/2", ""), "") },
    };
    uint64_t bytes = 0;
    begin(steps);
    end(repository_list(repository, "", "", on_entry, &bytes), REPOSITORY_OK);
    cr_assert_eq(bytes, 5);
}

Test(repository_azure, explains_a_missing_account_and_an_account_key)
{
    struct error error;
    cr_assert_eq(repository_open(&repository, "azblob://box/a", &error), REPOSITORY_E_URL);
    cr_assert_not_null(strstr(error.message, "account=NAME"));
    setenv("AZURE_STORAGE_SAS_TOKEN", "Eby8vdM02xNOcqFl==", 1);
    cr_assert_eq(repository_open(&repository, "azblob://box/a?endpoint=http://127.0.0.1:1", &error),
                 REPOSITORY_OK);
    cr_assert_eq(put(), REPOSITORY_E_DENIED);
    cr_assert_not_null(strstr(repository_error(repository), "not a shared access signature"));
    repository_close(repository);
}
