/* azblob://container/prefix: a repository on Azure Blob Storage.
 *
 * An object is a block blob, created with If-None-Match on Put Blob. A listing cannot start in the
 * middle, so readers rely on the order of the names instead (backup/format/series.h). */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "backup/repository/azure_token.h"
#include "backup/repository/bucket.h"
#include "backup/repository/url.h"
#include "backup/repository/xml.h"
#include "base/clock.h"

#define PUT_ID_HEADER "x-ms-meta-mark"

static bool options_read(struct bucket *b, struct error *error)
{
    const char *endpoint = bucket_option(b, "endpoint"), *account = bucket_option(b, "account");
    char url[128];
    if (endpoint != NULL)
        return bucket_endpoint_set(b, endpoint, error);
    if (account == NULL)
        return bucket_url_fail(b, error, "missing option", "account");
    size_t size = strspn(account, "abcdefghijklmnopqrstuvwxyz0123456789");
    if (size < 3 || size > 24 || account[size] != '\0')
        return bucket_url_fail(b, error, "invalid storage account", account);
    snprintf(url, sizeof url, "https://%s.blob.core.windows.net", account);
    return bucket_endpoint_set(b, url, error);
}

static bool identify(struct bucket *b, struct identity_source *source, struct error *)
{
    source->fetch = azure_token_fetch;
    source->options[IDENTITY_FILE] = bucket_option(b, "credentials");
    return true;
}

/* ---- requests ---- */

static bool request_make(struct bucket *b, const struct bucket_call *call, struct bucket_request *r)
{
    const struct bucket_md5 md5 = bucket_md5(call->body);
    char date[32] = "";
    struct tm utc;
    if (gmtime_r(&(time_t){ (time_t)(clock_read_ns(CLOCK_REALTIME) / 1000000000) }, &utc) != NULL)
        strftime(date, sizeof date, "%a, %d %b %Y %T GMT", &utc);
    buffer_add_format(&r->target, "/%s%s", b->name, call->key[0] != '\0' ? "/" : "");
    url_encode(&r->target, call->key, "/");
    if (call->query != NULL)
        buffer_add_format(&r->target, "?%s", call->query);
    if (b->credentials.is_sas)
        buffer_add_format(&r->target, "%c%s", call->query != NULL ? '&' : '?',
                          b->credentials.token);
    else
        bucket_header_add(r, "authorization:Bearer %s", b->credentials.token);
    bucket_header_add(r, "x-ms-version:2021-08-06");
    bucket_header_add(r, "x-ms-date:%s", date);
    if (call->body.size > 0 && md5.text[0] != '\0')
        bucket_header_add(r, "content-md5:%s", md5.text);
    if (call->if_absent)
        bucket_header_add(r, "if-none-match:*");
    if (call->range != NULL)
        bucket_header_add(r, "range:%s", call->range);
    if (call->put_id != NULL) {
        bucket_header_add(r, PUT_ID_HEADER ":%s", call->put_id);
        bucket_header_add(r, "x-ms-blob-type:BlockBlob");
    }
    return true;
}

static enum repository_err err_of(long status, const char *code)
{
    if (strcmp(code, "BlobAlreadyExists") == 0)
        return REPOSITORY_E_EXISTS;
    if (strcmp(code, "BlobArchived") == 0 || strcmp(code, "BlobBeingRehydrated") == 0)
        return REPOSITORY_E_COLD;
    if (text_has_prefix(code, "BlobImmutable"))
        return REPOSITORY_E_LOCKED;
    /* A missing container, or one that the credentials cannot see, says nothing about a blob. */
    return strcmp(code, "BlobNotFound") == 0 ? REPOSITORY_E_ABSENT : bucket_err_of_status(status);
}

/* The code is also in a header, since the response to a HEAD has no body. */
static enum repository_err refusal_read(struct bucket *b, const struct exchange_response *response)
{
    const char *code = exchange_header(b->exchange, "x-ms-error-code");
    code = code != NULL ? code : "";
    if (strcmp(code, "ContainerNotFound") == 0)
        return FAIL(&b->why, REPOSITORY_E_IO, "no such container; create it first");
    struct xml xml = xml_parse(response->error);
    enum repository_err err =
        bucket_refusal(b, err_of(response->status, code), response->status, code,
                       xml_find(&xml, "AuthenticationErrorDetail") ?: xml_text(&xml, "Message"));
    xml_done(&xml);
    return err;
}

/* ---- hierarchical namespaces ---- */

/* Such an account lists directories like blobs, and sorts the slash first. */
static enum repository_err hierarchy_refuse(struct bucket *b)
{
    return FAIL(&b->why, REPOSITORY_E_IO,
                "the storage account has a hierarchical namespace (Data Lake Storage), which does "
                "not list names in order; use an account without one");
}

/* Only there does a directory exist. The account's properties would take another permission. */
static enum repository_err azure_vet(struct repository *repository, const char *dir)
{
    struct bucket *b = (struct bucket *)repository;
    struct bucket_stat stat;
    enum repository_err err = bucket_head(b, bucket_key_of(b, dir).text, PUT_ID_HEADER, &stat);
    if (err == REPOSITORY_OK && exchange_header(b->exchange, "x-ms-meta-hdi_isfolder") != nullptr)
        err = hierarchy_refuse(b);
    return err == REPOSITORY_E_ABSENT ? REPOSITORY_OK : bucket_fail(b, err, "use", b->name);
}

/* ---- reading ---- */

static enum repository_err blob_stat(struct bucket *b, const char *key,
                                     struct bucket_stat *ret_stat)
{
    return bucket_head(b, key, PUT_ID_HEADER, ret_stat);
}

static void page_query(const struct bucket_listing *listing, struct buffer *query)
{
    url_query_add(query, "restype", "container");
    url_query_add(query, "comp", "list");
    url_query_add(query, "maxresults", listing->page_keys);
    url_query_add_if_set(query, "delimiter", listing->lists_dirs ? "/" : "");
    url_query_add_if_set(query, "marker", listing->next);
    url_query_add_if_set(query, "prefix", listing->prefix.text);
}

static enum repository_err entries_read(struct bucket *b, const struct xml *xml,
                                        struct bucket_listing *listing)
{
    enum repository_err err = bucket_xml_check(b, xml, "EnumerationResults");
    if (err != REPOSITORY_OK)
        return err;
    const char *key = "", *size = "";
    for (struct xml_element element = {}; xml_next(xml, &element);) {
        if (xml_is(&element, "Name"))
            key = element.text;
        if (xml_is(&element, "Content-Length"))
            size = element.text;
        if (xml_is(&element, "ResourceType") && strcmp(element.text, "directory") == 0)
            return hierarchy_refuse(b);
        if (xml_is(&element, "Blob") || xml_is(&element, "BlobPrefix"))
            bucket_listing_add(listing, key, strtoull(size, NULL, 10));
    }
    return bucket_listing_continue(listing, xml_text(xml, "NextMarker")) ? REPOSITORY_OK
                                                                         : bucket_malformed(b);
}

static enum repository_err page_read(struct bucket *b, struct slice body,
                                     struct bucket_listing *listing)
{
    struct xml xml = xml_parse(body);
    enum repository_err err = entries_read(b, &xml, listing);
    xml_done(&xml);
    return err;
}

/* ---- writing ---- */

static enum repository_err blob_put(struct bucket_put *put)
{
    return bucket_put_create(put, (struct bucket_call){ .method = "PUT", .body = put->body });
}

/* ---- the kind ---- */

static const struct bucket_service service = {
    .struct_bytes = sizeof(struct bucket),
    .options = { "account", "endpoint", "credentials", "ca" },
    .syntax = "azblob://container/prefix?account=NAME, or ?endpoint=URL, optionally with "
              "credentials=FILE or ca=FILE",
    .ca_variable = "SSL_CERT_FILE",
    .identity = "a managed identity",
    .credentials_file = "a file with a SAS token",
    .credentials_variables = { "AZURE_STORAGE_SAS_TOKEN", "AZURE_FEDERATED_TOKEN_FILE" },
    .open = options_read,
    .identify = identify,
    .request_make = request_make,
    .refusal_read = refusal_read,
    .stat = blob_stat,
    .page_query = page_query,
    .page_read = page_read,
    .put = blob_put,
};

static enum repository_err azure_open(struct repository **ret_repository, const char *location,
                                      struct error *error)
{
    return bucket_open(&service, ret_repository, location, error);
}

const struct repository_kind repository_azure_kind = {
    .scheme = "azblob://",
    .syntax = "azblob://container/prefix?account=NAME",
    .open = azure_open,
    .remove = bucket_remove,
    .vet = azure_vet,
    .lock_days = bucket_lock_unknown,
    BUCKET_OPERATIONS,
};
