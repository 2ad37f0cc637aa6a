/* Uploads an object to a bucket.
 *
 * A small object takes one PUT, and a larger one a multipart upload. If-None-Match ensures that
 * only one of several writers succeeds. Each put stores a random ID with the object: if a response
 * is lost and the retry finds that the object exists, the ID shows whether it is ours. Multipart
 * uploads left by a crashed writer must be removed by the bucket's lifecycle rules
 * (docs/backup.md). */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

#include "backup/repository/s3.h"
#include "backup/repository/s3_xml.h"
#include "base/assert.h"
#include "base/buffer.h"

enum {
    PART_BYTES = 8 << 20,
    PARTS_MAX = 10000, /* S3's limit */
    PART_TEXT_BYTES = 256,
    PUT_ID_BYTES = 33,
    UPLOAD_ID_BYTES = 2048,
    RESPONSE_BYTES = 4096,
};

struct s3_put {
    struct repository_put base;
    char put_id[PUT_ID_BYTES];
    struct buffer part;              /* being filled */
    char upload_id[UPLOAD_ID_BYTES]; /* "": no multipart upload has started */
    struct buffer parts;             /* the body of CompleteMultipartUpload */
    int part_count;
    bool is_committed;
};

enum repository_err s3_put_begin(struct repository *repository, const char *name,
                                 enum repository_mode mode, struct repository_put **ret_put)
{
    (void)mode;
    uint64_t random[2];
    struct s3_put *put = calloc(1, sizeof *put);
    struct buffer part = buffer_growable(PART_BYTES);
    if (put == NULL || !buffer_reserve(&part, PART_BYTES) ||
        getrandom(random, sizeof random, 0) != sizeof random) {
        free(put);
        buffer_done(&part);
        return repository_fail(repository, REPOSITORY_E_NOMEM, "out of memory for %s", name);
    }
    put->part = part;
    put->parts = buffer_growable(PARTS_MAX * PART_TEXT_BYTES);
    snprintf(put->put_id, sizeof put->put_id, "%016" PRIx64 "%016" PRIx64, random[0], random[1]);
    *ret_put = &put->base;
    return REPOSITORY_OK;
}

/* Whether the object was created by this put, in an attempt whose response was lost. */
static bool is_ours(struct s3_repository *r, const struct s3_put *put, const struct s3_key *key)
{
    struct s3_response response;
    const struct s3_call call = { .method = "HEAD", .key = key->text };
    if (s3_call(r->client, &call, &response) != S3_OK)
        return false;
    const char *put_id = s3_put_id(r->client);
    return put_id != NULL && strcmp(put_id, put->put_id) == 0;
}

static bool may_write(struct s3_put *put);

/* Sends the request that creates the object. */
static enum repository_err object_make(struct s3_put *put, const struct s3_key *key,
                                       struct s3_call *call)
{
    struct s3_repository *r = (struct s3_repository *)put->base.repository;
    struct s3_response response;
    call->may_retry = r->base.may_send;
    call->if_absent = put->base.mode == REPOSITORY_IF_ABSENT;
    enum s3_err err = s3_call(r->client, call, &response);
    if (err != S3_OK) {
        enum repository_err failed = s3_fail(r, err, "put", put->base.name);
        bool is_done = response.is_uncertain && (err == S3_E_EXISTS || err == S3_E_ABSENT) &&
                       is_ours(r, put, key);
        if (is_done)
            return REPOSITORY_OK;
        /* Some servers check the existing object's lock before they evaluate the condition. */
        const struct error why = r->base.error;
        if (call->if_absent && err == S3_E_DENIED && s3_object_is_locked(r, key) && may_write(put))
            return REPOSITORY_E_EXISTS;
        r->base.error = why;
        /* A refusal says nothing about an earlier attempt whose response was lost. */
        return response.is_uncertain && (err == S3_E_DENIED || err == S3_E_FULL)
                   ? REPOSITORY_E_UNAVAILABLE
                   : failed;
    }
    /* CompleteMultipartUpload can fail after S3 has sent status 200. */
    struct slice xml = slice_of(call->to, response.size);
    struct xml_element element;
    while (xml_next(&xml, &element))
        if (xml_is(&element, "Error"))
            return repository_fail(&r->base, REPOSITORY_E_UNAVAILABLE,
                                   "cannot put %s: the multipart upload could not be completed",
                                   put->base.name);
    return REPOSITORY_OK;
}

static enum repository_err upload_begin(struct s3_put *put, const struct s3_key *key)
{
    struct s3_repository *r = (struct s3_repository *)put->base.repository;
    char xml[RESPONSE_BYTES];
    struct s3_response response;
    const struct s3_call call = { .method = "POST",
                                  .key = key->text,
                                  .query = "uploads=",
                                  .put_id = put->put_id,
                                  .lock_days = r->lock_days,
                                  .to = (uint8_t *)xml,
                                  .capacity = sizeof xml };
    enum s3_err err = s3_call(r->client, &call, &response);
    if (err != S3_OK)
        return s3_fail(r, err, "put", put->base.name);
    struct slice rest = slice_of(xml, response.size);
    struct xml_element element;
    while (xml_next(&rest, &element))
        if (xml_is(&element, "UploadId") &&
            xml_text(&element, put->upload_id, sizeof put->upload_id))
            return REPOSITORY_OK;
    return repository_fail(&r->base, REPOSITORY_E_IO, "the server's response has no upload ID");
}

/* Adds a part to the body of CompleteMultipartUpload. */
static bool part_add(struct s3_put *put, const char *etag)
{
    if (put->parts.size == 0)
        buffer_add_text(&put->parts, "<CompleteMultipartUpload>");
    return buffer_add_format(&put->parts, "<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>",
                             put->part_count, etag);
}

static enum repository_err part_put(struct s3_put *put)
{
    struct s3_repository *r = (struct s3_repository *)put->base.repository;
    const struct s3_key key = s3_key_of(r, put->base.name);
    enum repository_err failed =
        put->upload_id[0] == '\0' ? upload_begin(put, &key) : REPOSITORY_OK;
    if (failed != REPOSITORY_OK)
        return failed;
    if (put->part_count == PARTS_MAX)
        return repository_fail(&r->base, REPOSITORY_E_IO, "%s is too large", put->base.name);
    char number[16], query[S3_QUERY_BYTES_MAX];
    struct buffer parameters = buffer_text(query, sizeof query);
    snprintf(number, sizeof number, "%d", ++put->part_count);
    if (!s3_query_add(&parameters, "partNumber", number) ||
        !s3_query_add(&parameters, "uploadId", put->upload_id))
        return repository_fail(&r->base, REPOSITORY_E_IO, "the server's upload ID is too long");
    struct s3_response response;
    const struct s3_call call = {
        .method = "PUT", .key = key.text, .query = query, .body = buffer_slice(&put->part)
    };
    enum s3_err err = s3_call(r->client, &call, &response);
    if (err != S3_OK)
        return s3_fail(r, err, "put", put->base.name);
    const char *etag = s3_header(r->client, "etag");
    if (etag == NULL || !part_add(put, etag))
        return repository_fail(&r->base, REPOSITORY_E_IO,
                               "the server returned no valid ETag for a part of %s",
                               put->base.name);
    buffer_truncate(&put->part, 0);
    return REPOSITORY_OK;
}

enum repository_err s3_put_write(struct repository_put *base, struct slice bytes)
{
    struct s3_put *put = (struct s3_put *)base;
    while (bytes.size > 0) {
        if (buffer_space(&put->part) == 0) {
            enum repository_err err = part_put(put);
            if (err != REPOSITORY_OK)
                return err;
        }
        buffer_fill(&put->part, &bytes);
    }
    return REPOSITORY_OK;
}

/* Uploads the last part, and completes the multipart upload. */
static enum repository_err parts_join(struct s3_put *put, const struct s3_key *key)
{
    enum repository_err err = part_put(put);
    if (err != REPOSITORY_OK)
        return err;
    char query[S3_QUERY_BYTES_MAX], xml[RESPONSE_BYTES];
    struct buffer parameters = buffer_text(query, sizeof query);
    if (!buffer_add_text(&put->parts, "</CompleteMultipartUpload>") ||
        !s3_query_add(&parameters, "uploadId", put->upload_id))
        return repository_fail(put->base.repository, REPOSITORY_E_NOMEM, "out of memory");
    struct s3_call call = { .method = "POST",
                            .key = key->text,
                            .query = query,
                            .body = buffer_slice(&put->parts),
                            .to = (uint8_t *)xml,
                            .capacity = sizeof xml };
    return object_make(put, key, &call);
}

enum repository_err s3_put_commit(struct repository_put *base)
{
    struct s3_put *put = (struct s3_put *)base;
    const struct s3_repository *r = (struct s3_repository *)base->repository;
    const struct s3_key key = s3_key_of(r, base->name);
    struct s3_call call = { .method = "PUT",
                            .key = key.text,
                            .put_id = put->put_id,
                            .lock_days = r->lock_days,
                            .body = buffer_slice(&put->part) };
    enum repository_err err =
        put->upload_id[0] == '\0' ? object_make(put, &key, &call) : parts_join(put, &key);
    put->is_committed = err == REPOSITORY_OK;
    return err;
}

static void upload_abort(struct s3_put *put)
{
    struct s3_repository *r = (struct s3_repository *)put->base.repository;
    const struct s3_key key = s3_key_of(r, put->base.name);
    char query[S3_QUERY_BYTES_MAX];
    struct buffer parameters = buffer_text(query, sizeof query);
    struct s3_response response;
    const struct s3_call call = { .method = "DELETE", .key = key.text, .query = query };
    if (s3_query_add(&parameters, "uploadId", put->upload_id))
        IGNORE(s3_call(r->client, &call, &response),
               "the bucket's lifecycle rules clean up otherwise");
}

/* Tests the permission without storing anything, with an upload that it never completes. */
static bool may_write(struct s3_put *put)
{
    struct s3_put test = { .base = put->base, .parts = buffer_growable(2 * PART_TEXT_BYTES) };
    memcpy(test.put_id, put->put_id, sizeof test.put_id);
    char *last = test.base.name + strlen(test.base.name) - 1;
    *last = *last == '_' ? '-' : '_';
    bool ok = part_put(&test) == REPOSITORY_OK;
    if (test.upload_id[0] != '\0')
        upload_abort(&test);
    buffer_done(&test.parts);
    return ok;
}

void s3_put_free(struct repository_put *base)
{
    struct s3_put *put = (struct s3_put *)base;
    if (put->upload_id[0] != '\0' && !put->is_committed)
        upload_abort(put);
    buffer_done(&put->part);
    buffer_done(&put->parts);
    free(put);
}
