/* Tests how a view of an earlier time interprets listings of versions. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/repository/repository.h"
#include "tests/support/http_script.h"
#include "tests/support/no_cloud.h"

/* The view is of second 20 of this minute. */
#define MINUTE_MS UINT64_C(1767225600000)
#define FIELDS(name, id, second)                                                               \
    "<Key>p/" name "</Key><VersionId>" id "</VersionId><LastModified>2026-01-01T00:00:" second \
    "Z</LastModified>"
#define VERSION(name, id, second, size) \
    "<Version>" FIELDS(name, id, second) "<Size>" size "</Size></Version>"
#define MARKER(name, second) "<DeleteMarker>" FIELDS(name, "m", second) "</DeleteMarker>"
#define LATEST_MARKER(name, second) \
    "<DeleteMarker><IsLatest>true</IsLatest>" FIELDS(name, "m", second) "</DeleteMarker>"
#define DIR(name) "<CommonPrefixes><Prefix>p/" name "</Prefix></CommonPrefixes>"
#define MORE(name, id)                                                         \
    "<IsTruncated>true</IsTruncated><NextKeyMarker>p/" name "</NextKeyMarker>" \
    "<NextVersionIdMarker>" id "</NextVersionIdMarker>"
#define PAGE(xml)                                                               \
    .response = "200 OK", .body = "<ListVersionsResult><Prefix>p/</Prefix>" xml \
                                  "<IsTruncated>false</IsTruncated></ListVersionsResult>"

static struct repository *repository;
static char seen[256];

TestSuite(s3_versions, .init = no_cloud_environment);

static void begin(const struct http_step *steps, bool rewinds)
{
    char url[256];
    struct error error;
    setenv("AWS_ACCESS_KEY_ID", "key", 1);
    setenv("AWS_SECRET_ACCESS_KEY", "secret", 1);
    snprintf(url, sizeof url, "s3://bucket/p?region=home&endpoint=http://127.0.0.1:%d",
             http_script_begin(steps));
    cr_assert_eq(repository_open(&repository, url, &error), REPOSITORY_OK);
    if (rewinds)
        cr_assert_eq(repository_rewind(repository, MINUTE_MS + 20000), REPOSITORY_OK);
    seen[0] = '\0';
}

static void end(void)
{
    repository_close(repository);
    http_script_end();
}

/* Appends "NAME=BYTES " or, for a hidden one, "NAME@SECOND ". */
static bool on_entry(void *owner, const struct repository_entry *entry)
{
    (void)owner;
    size_t size = strlen(seen);
    snprintf(seen + size, sizeof seen - size, "%s%c%d ", entry->name,
             entry->hidden_ms > 0 ? '@' : '=',
             (int)(entry->hidden_ms > 0 ? (entry->hidden_ms - MINUTE_MS) / 1000 : entry->bytes));
    return true;
}

Test(s3_versions, a_view_lists_what_was_current)
{
    static const struct {
        const char *rule, *expected;
        struct http_step page;
    } rows[] = {
        { "overwritten later",
          "a=1 ",
          { PAGE(VERSION("a", "2", "30", "2") VERSION("a", "1", "10", "1")) } },
        { "deleted later", "a=1 ", { PAGE(MARKER("a", "30") VERSION("a", "1", "10", "1")) } },
        { "deleted earlier", "", { PAGE(MARKER("a", "15") VERSION("a", "1", "10", "1")) } },
        { "created later",
          "b=1 ",
          { PAGE(VERSION("a", "1", "20.001", "1") VERSION("b", "1", "20.000", "1")) } },
        { "the server's order breaks a tie",
          "a=2 ",
          { PAGE(VERSION("a", "2", "10", "2") MARKER("a", "10") VERSION("a", "1", "10", "1")
                     MARKER("b", "10") VERSION("b", "1", "10", "1")) } },
        { "markers are grouped at the end",
          "c=1 ",
          { PAGE(VERSION("a", "1", "10", "1") VERSION("b", "1", "10", "1")
                     VERSION("c", "1", "10", "1") MARKER("a", "15") LATEST_MARKER("b", "10")) } },
        { "invalid names are skipped",
          "a=1 ",
          { PAGE(VERSION("&lt;", "1", "10", "1") VERSION("a", "1", "10", "1")) } },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct http_step steps[2] = { rows[i].page };
        steps[0].expected[0] =
            "GET /bucket/?encoding-type=url&max-keys=200&prefix=p%2F&versions= HTTP";
        begin(steps, true);
        cr_assert_eq(repository_list(repository, "", "", on_entry, NULL), REPOSITORY_OK);
        cr_assert_str_eq(seen, rows[i].expected, "%s: %s", rows[i].rule, seen);
        end();
    }
}

Test(s3_versions, the_versions_of_a_key_may_span_pages)
{
    struct http_step steps[] = {
        { { "key-marker=p%2F0&" }, PAGE(MORE("a", "3") VERSION("a", "3", "30", "3")) },
        { { "key-marker=p%2Fa&", "version-id-marker=3&" },
          PAGE(MORE("a", "2") VERSION("a", "2", "10", "2")) },
        { { "version-id-marker=2&" }, PAGE(VERSION("a", "1", "10", "1") MARKER("b", "05")) },
        { .expected = { 0 } },
    };
    begin(steps, true);
    cr_assert_eq(repository_list(repository, "", "0", on_entry, NULL), REPOSITORY_OK);
    cr_assert_str_eq(seen, "a=2 ");
    end();
    steps[0].expected[0] = "max-keys=2&";
    begin(steps, true);
    cr_assert_eq(repository_list_with_removed(repository, "", 2, on_entry, NULL), REPOSITORY_OK);
    cr_assert_str_eq(seen, "a=2 b@5 ");
    end();
}

Test(s3_versions, a_view_has_only_the_directories_of_its_time)
{
    static const struct http_step steps[] = {
        { { "delimiter=%2F&" }, PAGE(DIR("new/") DIR("old/") DIR("pruned/")) },
        { { "prefix=p%2Fnew%2F&" }, PAGE(VERSION("new/a", "1", "30", "1")) },
        { { "prefix=p%2Fold%2F&" },
          PAGE(MORE("old/a", "1") MARKER("old/a", "30") VERSION("old/a", "1", "10", "1")) },
        { { "prefix=p%2Fpruned%2F&" }, PAGE(MARKER("pruned/a", "10")) },
        { .expected = { 0 } },
    };
    begin(steps, true);
    cr_assert_eq(repository_list_dirs(repository, "", "", on_entry, NULL), REPOSITORY_OK);
    cr_assert_str_eq(seen, "old/=0 ");
    end();
}

Test(s3_versions, a_view_reads_by_version_and_never_writes)
{
    static const struct http_step steps[] = {
        { { "prefix=p%2Fa&" }, PAGE(VERSION("a", "2", "30", "9") VERSION("a", "1+", "10", "4")) },
        { { "GET /bucket/p/a?versionId=1%2B HTTP", "range:bytes=0-1" },
          "206 Partial\r\nContent-Range: bytes 0-1/4",
          "go",
          NULL },
        { { "GET /bucket/p/a?versionId=1%2B HTTP", "range:bytes=2-3" },
          "206 Partial\r\nContent-Range: bytes 2-3/4",
          "od",
          NULL },
        { { "prefix=p%2Fb&" }, PAGE(VERSION("b", "1", "30", "1") VERSION("bb", "1", "10", "1")) },
        { .expected = { 0 } },
    };
    uint8_t bytes[8];
    struct repository_got got;
    begin(steps, true);
    cr_assert_eq(repository_get(repository, "a", 0, bytes, 2, &got), REPOSITORY_OK);
    cr_assert_eq(repository_get(repository, "a", 2, bytes + 2, 6, &got), REPOSITORY_OK);
    cr_assert(got.total == 4 && memcmp(bytes, "good", 4) == 0);
    cr_assert_eq(repository_get(repository, "a", 4, bytes, 1, &got), REPOSITORY_OK);
    cr_assert_eq(repository_get(repository, "b", 0, bytes, 1, &got), REPOSITORY_E_ABSENT);
    cr_assert_eq(repository_create(repository, "c", slice_of_text("x")), REPOSITORY_E_UNSUPPORTED);
    cr_assert_eq(repository_remove(repository, "a"), REPOSITORY_E_UNSUPPORTED);
    end();
}

Test(s3_versions, a_doubtful_listing_is_never_an_empty_view)
{
    static const struct http_step pages[] = {
        { .response = "200 OK", .body = "<ListBucketResult></ListBucketResult>" },
        { .response = "403 Forbidden", .body = "<Error><Code>AccessDenied</Code></Error>" },
        { .response = "501 No", .body = "<Error><Code>NotImplemented</Code></Error>" },
        { .response = "404 Not Found", .body = "<html>nginx</html>" },
        { .response = "405 Not Allowed" },
        { .response = "404 Not Found", .body = "<Error><Code>NoSuchBucket</Code></Error>" },
        { .response = "200 OK", .body = "<html></html>" },
        { PAGE("<IsTruncated>true</IsTruncated>") },
        { PAGE(VERSION("a", "1", "noon", "1")) },
    };
    for (size_t i = 0; i < 2 * (sizeof pages / sizeof pages[0]); i++) {
        struct http_step steps[2] = { pages[i / 2] };
        uint8_t byte;
        steps[0].expected[0] = "versions=";
        begin(steps, i % 2);
        if (i % 2) {
            enum repository_err err =
                repository_get(repository, "a", 0, &byte, 1, &(struct repository_got){ 0 });
            cr_assert(err != REPOSITORY_OK && err != REPOSITORY_E_ABSENT, "row %zu", i / 2);
        } else {
            bool is_refusal = i / 2 < 3;
            cr_assert_eq(repository_list_versions(repository, "", false, on_entry, NULL),
                         is_refusal ? REPOSITORY_E_UNSUPPORTED : REPOSITORY_E_IO, "row %zu", i / 2);
            cr_assert_neq(repository_had_outage(repository), is_refusal);
        }
        end();
    }
}

Test(s3_versions, a_page_that_fails_after_status_200_is_requested_again)
{
    static const struct http_step steps[4] = {
        { { "versions=" }, "200 OK", .body = "<Error><Code>InternalError</Code></Error>" },
        { { "versions=" },
          "200 OK",
          .body = "<ListVersionsResult><IsTruncated>false</IsTruncated>" },
        { { "versions=" }, PAGE(VERSION("a", "1", "10", "1")) },
    };
    begin(steps, true);
    cr_assert_eq(repository_list(repository, "", "", on_entry, NULL), REPOSITORY_OK);
    cr_assert_str_eq(seen, "a=1 ");
    end();
}

Test(s3_versions, a_version_is_hidden_since_the_next_one)
{
    static const struct http_step steps[] = {
        { { "versions=" },
          PAGE(VERSION("a", "2", "30", "2") VERSION("a", "1", "10", "1") MARKER("b", "40")
                   VERSION("c", "1", "10", "1")) },
        { .expected = { 0 } },
    };
    begin(steps, false);
    cr_assert_eq(repository_list_versions(repository, "", false, on_entry, NULL), REPOSITORY_OK);
    cr_assert_str_eq(seen, "a=2 a@30 b@40 c=1 ");
    end();
}

Test(s3_versions, encoded_keys_and_markers_are_decoded)
{
    static const struct http_step steps[] = {
        { { "encoding-type=url" },
          PAGE(MORE("b%09+", "1") VERSION("a%3D%2B", "1", "10", "1")
                   VERSION("b%09+", "1", "10", "1") "<EncodingType>url</EncodingType>") },
        { { "key-marker=p%2Fb%09%20&" }, PAGE("") },
        { .expected = { 0 } },
    };
    begin(steps, true);
    cr_assert_eq(repository_list(repository, "", "", on_entry, NULL), REPOSITORY_OK);
    cr_assert_str_eq(seen, "a=+=1 ");
    end();
}

Test(s3_versions, a_listing_that_breaks_off_is_not_unsupported)
{
    static const struct http_step steps[] = { { { "GET" }, PAGE(MORE("a", "1")) },
                                              { { "key-marker=" }, .response = "400 Bad" },
                                              { .expected = { 0 } } };
    begin(steps, false);
    cr_assert_eq(repository_list_versions(repository, "", false, on_entry, NULL), REPOSITORY_E_IO);
    end();
}
