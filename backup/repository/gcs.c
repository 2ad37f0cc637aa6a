/* gs://bucket/prefix: a repository on Google Cloud Storage.
 *
 * It uses the JSON API. An object is created with ifGenerationMatch=0. A listing can start in the
 * middle (startOffset). */
#include <stdio.h>
#include <time.h>

#include "backup/repository/bucket.h"
#include "backup/repository/gcs_token.h"
#include "backup/repository/json.h"
#include "backup/repository/url.h"
#include "cloud.pb-c.h"

enum { RESPONSE_BYTES = 16 << 10 }; /* the metadata of one object */

struct gcs_bucket {
    struct bucket base;
    bool lacks_right_to_delete; /* according to the last refusal */
};

static bool options_read(struct bucket *b, struct error *error)
{
    const char *endpoint = bucket_option(b, "endpoint");
    return bucket_endpoint_set(b, endpoint != NULL ? endpoint : "https://storage.googleapis.com",
                               error);
}

static bool identify(struct bucket *b, struct identity_source *source, struct error *)
{
    source->fetch = gcs_token_fetch;
    source->options[IDENTITY_FILE] = bucket_option(b, "credentials");
    return true;
}

static bool credentials_export(struct bucket *b, struct portable *portable, struct error *error)
{
    return gcs_token_export(bucket_option(b, "credentials"), portable, error);
}

/* ---- requests ---- */

/* Google's "multipart" is one request, whose MIME parts are the metadata and the content. */
static void upload_request_make(const struct bucket *b, const struct bucket_call *call,
                                struct bucket_request *r)
{
    buffer_add_format(&r->target, "/upload/storage/v1/b/%s/o?uploadType=multipart", b->name);
    url_query_add(&r->target, "name", call->key);
    url_query_add_if_set(&r->target, "ifGenerationMatch", call->if_absent ? "0" : "");
    bucket_header_add(r, "content-type:multipart/related; boundary=%s", call->put_id);
}

static bool request_make(struct bucket *b, const struct bucket_call *call, struct bucket_request *r)
{
    bucket_header_add(r, "authorization:Bearer %s", b->credentials.token);
    if (call->put_id != NULL) {
        upload_request_make(b, call, r);
        return true;
    }
    buffer_add_format(&r->target, "/storage/v1/b/%s/o%s", b->name, call->query ? "?" : "/");
    if (call->query != NULL)
        buffer_add_text(&r->target, call->query);
    url_encode(&r->target, call->key, "");
    if (call->range != NULL) {
        buffer_add_text(&r->target, "?alt=media");
        bucket_header_add(r, "range:%s", call->range);
    }
    return true;
}

/* The body is JSON, except that a download's is plain text. */
static enum repository_err refusal_read(struct bucket *b, const struct exchange_response *response)
{
    char text[EXCHANGE_ERROR_BYTES + 1];
    struct arena arena;
    snprintf(text, sizeof text, "%.*s", (int)response->error.size,
             (const char *)response->error.data);
    ((struct gcs_bucket *)b)->lacks_right_to_delete =
        strstr(text, "storage.objects.delete") != NULL;
    if (response->status == 404 && strstr(text, "bucket does not exist") != NULL)
        return FAIL(&b->why, REPOSITORY_E_IO, "no such bucket; create it first");
    enum repository_err err = bucket_err_of_status(response->status);
    if (err == REPOSITORY_E_DENIED && strstr(text, "\"retentionPolicyNotMet\"") != NULL)
        err = REPOSITORY_E_LOCKED;
    const Holdfastpb__GcsError *m =
        json_unpack(&arena, &holdfastpb__gcs_error__descriptor, response->error);
    if (response->status == 404 && ((m != NULL && m->error && m->error->code == 404) ||
                                    text_has_prefix(text, "No such object")))
        err = REPOSITORY_E_ABSENT;
    bucket_refusal(b, err, response->status, "", m != NULL && m->error ? m->error->message : text);
    arena_done(&arena);
    return err;
}

/* For a response with status 200 that is not the expected document. */
static enum repository_err surprise_read(struct bucket *b, struct slice json)
{
    struct arena arena;
    const Holdfastpb__GcsError *m = json_unpack(&arena, &holdfastpb__gcs_error__descriptor, json);
    bool has_failed = m != NULL ? m->error != NULL : json.size > 0 && json.data[0] == '{';
    arena_done(&arena);
    return has_failed ? bucket_broken_off(b) : bucket_malformed(b);
}

/* ---- reading ---- */

static enum repository_err object_read(struct bucket *b, struct slice json, void *owner)
{
    struct bucket_stat *stat = owner;
    struct arena arena;
    struct tm utc = { 0 };
    const Holdfastpb__GcsObject *m = json_unpack(&arena, &holdfastpb__gcs_object__descriptor, json);
    *stat = (struct bucket_stat){ .bytes = m != NULL ? m->size : 0 };
    if (m != NULL && strptime(m->time_created, "%Y-%m-%dT%T", &utc) != NULL)
        stat->stored_ms = (uint64_t)timegm(&utc) * 1000;
    if (m != NULL && m->metadata != NULL)
        snprintf(stat->put_id, sizeof stat->put_id, "%s", m->metadata->mark);
    bool ok = m != NULL && m->name[0] != '\0';
    arena_done(&arena);
    return ok ? REPOSITORY_OK : surprise_read(b, json);
}

static enum repository_err object_stat(struct bucket *b, const char *key,
                                       struct bucket_stat *ret_stat)
{
    uint8_t json[RESPONSE_BYTES];
    struct bucket_response response;
    const struct bucket_call call = { .method = "GET",
                                      .key = key,
                                      .to = json,
                                      .capacity = sizeof json,
                                      .read = object_read,
                                      .owner = ret_stat };
    return bucket_call(b, &call, &response);
}

static void page_query(const struct bucket_listing *listing, struct buffer *query)
{
    url_query_add(query, "fields", "items(name,size),prefixes,nextPageToken");
    url_query_add(query, "maxResults", listing->page_keys);
    url_query_add_if_set(query, "delimiter", listing->lists_dirs ? "/" : "");
    url_query_add_if_set(query, "pageToken", listing->next);
    url_query_add_if_set(query, "prefix", listing->prefix.text);
    url_query_add_if_set(query, "startOffset", listing->after.text);
}

/* The parser skips unknown fields, so any JSON object, even an error, would pass for an empty page.
 * That has no fields at all, unless the server sends more than were requested. */
static bool is_listing(const Holdfastpb__GcsListing *m, struct slice json)
{
    return m->n_items > 0 || m->n_prefixes > 0 || m->next_page_token[0] != '\0' ||
           strcmp(m->kind, "storage#objects") == 0 || memchr(json.data, ':', json.size) == nullptr;
}

static enum repository_err page_read(struct bucket *b, struct slice json,
                                     struct bucket_listing *listing)
{
    struct arena arena;
    const Holdfastpb__GcsListing *m =
        json_unpack(&arena, &holdfastpb__gcs_listing__descriptor, json);
    bool ok =
        m != NULL && is_listing(m, json) && bucket_listing_continue(listing, m->next_page_token);
    for (size_t i = 0; ok && i < m->n_items; i++)
        bucket_listing_add(listing, m->items[i]->name, m->items[i]->size);
    for (size_t i = 0; ok && i < m->n_prefixes; i++)
        bucket_listing_add(listing, m->prefixes[i], 0);
    arena_done(&arena);
    return ok ? REPOSITORY_OK : surprise_read(b, json);
}

/* ---- writing ---- */

/* Keys need no escaping (repository_name_is_valid). */
static void metadata_add(struct buffer *out, const struct bucket_put *put, const char *md5)
{
    buffer_add_format(out, "{\"name\":\"%s\",\"metadata\":{\"mark\":\"%s\"}", put->key.text,
                      put->id);
    buffer_add_format(out, md5[0] != '\0' ? ",\"md5Hash\":\"%s\"}" : "}", md5);
}

/* Replacing an object takes the right to delete it. If the service checks that before the
 * condition, its refusal shows that the object exists. */
static enum repository_err refusal_refine(const struct bucket_put *put, enum repository_err err)
{
    return err == REPOSITORY_E_DENIED && put->base.mode == REPOSITORY_IF_ABSENT &&
                   ((struct gcs_bucket *)put->bucket)->lacks_right_to_delete
               ? REPOSITORY_E_EXISTS
               : err;
}

/* The put's random ID serves as the boundary, since the content cannot include it. */
static enum repository_err object_put(struct bucket_put *put)
{
    uint8_t json[RESPONSE_BYTES];
    struct bucket_stat ignored;
    ((struct gcs_bucket *)put->bucket)->lacks_right_to_delete = false;
    struct buffer body = buffer_growable(put->body.size + RESPONSE_BYTES);
    buffer_reserve(&body, body.size_max);
    buffer_add_format(&body, "--%s\r\nContent-Type: application/json\r\n\r\n", put->id);
    metadata_add(&body, put, bucket_md5(put->body).text);
    buffer_add_format(&body, "\r\n--%s\r\nContent-Type: application/octet-stream\r\n\r\n", put->id);
    buffer_add(&body, put->body);
    if (!buffer_add_format(&body, "\r\n--%s--\r\n", put->id)) {
        buffer_done(&body);
        return FAIL(&put->bucket->why, REPOSITORY_E_NOMEM, "out of memory");
    }
    const struct bucket_call call = { .method = "POST",
                                      .body = buffer_slice(&body),
                                      .to = json,
                                      .capacity = sizeof json,
                                      .read = object_read,
                                      .owner = &ignored };
    enum repository_err err = refusal_refine(put, bucket_put_create(put, call));
    buffer_done(&body);
    return err;
}

/* ---- the kind ---- */

static const struct bucket_service service = {
    .struct_bytes = sizeof(struct gcs_bucket),
    .options = { "endpoint", "credentials", "ca" },
    .syntax = "gs://bucket/prefix, optionally with ?credentials=FILE, endpoint=URL or ca=FILE",
    .ca_variable = "SSL_CERT_FILE",
    .identity = "a service account",
    .credentials_file = "an account's JSON key",
    .has_bare_404 = true,
    .open = options_read,
    .identify = identify,
    .credentials_export = credentials_export,
    .request_make = request_make,
    .refusal_read = refusal_read,
    .stat = object_stat,
    .page_query = page_query,
    .page_read = page_read,
    .put = object_put,
};

static enum repository_err gcs_open(struct repository **ret_repository, const char *location,
                                    struct error *error)
{
    return bucket_open(&service, ret_repository, location, error);
}

const struct repository_kind repository_gcs_kind = {
    .scheme = "gs://",
    .syntax = "gs://bucket/prefix",
    .open = gcs_open,
    .remove = bucket_remove,
    .lock_days = bucket_lock_unknown,
    BUCKET_OPERATIONS,
};
