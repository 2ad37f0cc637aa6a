/* s3://bucket/prefix: a repository on S3 or a compatible server. */
#include "backup/repository/s3.h"

#include <stdio.h>
#include <stdlib.h>

#include "backup/repository/url.h"
#include "backup/repository/xml.h"

enum { LOCK_BYTES = 4096 };

/* ---- list ---- */

static void page_query(const struct bucket_listing *listing, struct buffer *query)
{
    url_query_add_if_set(query, "continuation-token", listing->next);
    url_query_add_if_set(query, "delimiter", listing->lists_dirs ? "/" : "");
    url_query_add(query, "encoding-type", "url");
    url_query_add(query, "list-type", "2");
    url_query_add(query, "max-keys", listing->page_keys);
    url_query_add(query, "prefix", listing->prefix.text);
    url_query_add_if_set(query, "start-after", listing->after.text);
}

static enum repository_err entries_read(struct bucket *b, const struct xml *xml,
                                        struct bucket_listing *listing)
{
    bool is_truncated, is_encoded = s3_page_is_encoded(xml);
    enum repository_err err = s3_page_check(b, xml, "ListBucketResult", &is_truncated);
    if (err != REPOSITORY_OK)
        return err;
    if (is_truncated &&
        (!bucket_listing_continue(listing, xml_text(xml, "NextContinuationToken")) ||
         listing->next[0] == '\0'))
        return FAIL(&b->why, REPOSITORY_E_IO,
                    "the server sent a truncated listing without a continuation token");
    const char *key = "", *size = "";
    for (struct xml_element element = {}; xml_next(xml, &element);) {
        if (xml_is(&element, "Key") || xml_is(&element, "Prefix")) {
            if (is_encoded)
                s3_key_decode(element.text);
            key = element.text;
        }
        if (xml_is(&element, "Size"))
            size = element.text;
        if (xml_is(&element, "Contents") || xml_is(&element, "CommonPrefixes"))
            bucket_listing_add(listing, key, strtoull(size, NULL, 10));
    }
    return REPOSITORY_OK;
}

static enum repository_err page_read(struct bucket *b, struct slice body,
                                     struct bucket_listing *listing)
{
    struct xml xml = xml_parse(body);
    enum repository_err err = entries_read(b, &xml, listing);
    xml_done(&xml);
    return err;
}

/* ---- object lock ---- */

static enum repository_err s3_remove(struct repository *repository, const char *name)
{
    struct bucket *b = (struct bucket *)repository;
    enum repository_err err = bucket_remove(repository, name);
    return (err == REPOSITORY_E_DENIED || err == REPOSITORY_E_IO) &&
                   s3_is_locked(b, bucket_key_of(b, name).text)
               ? REPOSITORY_E_LOCKED
               : err;
}

/* Parses <DefaultRetention><Mode>…</Mode><Days>14</Days></DefaultRetention>, or the same with
 * Years. */
static enum repository_err lock_read(struct bucket *b, struct slice body, void *ret_days)
{
    struct xml xml = xml_parse(body);
    enum repository_err err = bucket_xml_check(b, &xml, "ObjectLockConfiguration");
    if (err == REPOSITORY_OK)
        *(uint32_t *)ret_days = (uint32_t)(strtoul(xml_text(&xml, "Days"), NULL, 10) +
                                           strtoul(xml_text(&xml, "Years"), NULL, 10) * 365);
    xml_done(&xml);
    return err;
}

static enum repository_err s3_lock_days(struct repository *repository, uint32_t *ret_days)
{
    struct s3_bucket *s3 = (struct s3_bucket *)repository;
    uint8_t xml[LOCK_BYTES];
    struct bucket_response response;
    const struct bucket_call call = { .method = "GET",
                                      .key = "",
                                      .query = "object-lock=",
                                      .to = xml,
                                      .capacity = sizeof xml,
                                      .read = lock_read,
                                      .owner = ret_days };
    *ret_days = s3->lock_days;
    if (s3->lock_days > 0)
        return REPOSITORY_OK;
    enum repository_err err = bucket_call(&s3->base, &call, &response);
    if (err == REPOSITORY_E_ABSENT || err == REPOSITORY_E_UNSUPPORTED)
        return REPOSITORY_OK; /* no object lock on this bucket or server */
    return bucket_fail(&s3->base, err, "read", "the bucket's object lock configuration");
}

/* ---- the kind ---- */

static const struct bucket_service service = {
    .struct_bytes = sizeof(struct s3_bucket),
    .options = { "endpoint", "region", "addressing", "credentials", "profile", "sts", "ca",
                 "kms-key", "lock" },
    .syntax = "s3://bucket/prefix?endpoint=https://host:port, optionally with region=, "
              "addressing=path or virtual, credentials=FILE, profile=, sts=URL, ca=FILE, kms-key= "
              "or lock=DAYS",
    .ca_variable = "AWS_CA_BUNDLE",
    .identity = "an IAM role",
    .credentials_file = "a file like ~/.aws/credentials",
    .open = s3_options_read,
    .identify = s3_identify,
    .credentials_export = s3_credentials_export,
    .request_make = s3_request_make,
    .refusal_read = s3_refusal_read,
    .stat = s3_stat,
    .page_query = page_query,
    .page_read = page_read,
    .put = s3_put,
};

static enum repository_err s3_open(struct repository **ret_repository, const char *location,
                                   struct error *error)
{
    return bucket_open(&service, ret_repository, location, error);
}

const struct repository_kind repository_s3_kind = {
    .scheme = "s3://",
    .syntax = "s3://bucket/prefix",
    .open = s3_open,
    .remove = s3_remove,
    .lock_days = s3_lock_days,
    .list_versions = s3_list_versions,
    .view = &s3_view_kind,
    BUCKET_OPERATIONS,
};
