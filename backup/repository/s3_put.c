/* Uploads to S3, with If-None-Match on the PUT. */
#include "backup/repository/s3.h"

enum { RESPONSE_BYTES = 4096 };

/* Tests the permission without storing anything, with a body that does not match its digest. */
static bool may_write(const struct bucket_put *put)
{
    struct bucket_key key = put->key;
    char *last = key.text + strlen(key.text) - 1;
    *last = *last == '_' ? '-' : '_';
    struct bucket_response response;
    const struct bucket_call call = { .method = "PUT",
                                      .key = key.text,
                                      .put_id = put->id,
                                      .if_absent = true,
                                      .has_wrong_digest = true,
                                      .body = slice_of_text("test") };
    return bucket_call(put->bucket, &call, &response) == REPOSITORY_E_IO && response.status == 400;
}

const char *s3_product_name(const char *host)
{
    static const char *const products[][2] = { { ".backblazeb2.com", "Backblaze B2" },
                                               { ".aliyuncs.com", "Alibaba Cloud OSS" } };
    for (size_t i = 0; i < sizeof products / sizeof products[0]; i++) {
        const char *domain = strstr(host, products[i][0]);
        if (domain != nullptr && strcmp(domain, products[i][0]) == 0)
            return products[i][1];
    }
    return host;
}

/* The server does not say which header it lacks. */
static enum repository_err condition_refused(struct bucket *b)
{
    bool has_others = bucket_option(b, "lock") != nullptr || bucket_option(b, "kms-key") != nullptr;
    return FAIL(&b->why, REPOSITORY_E_UNSUPPORTED,
                "%s does not support conditional writes (If-None-Match)%s. Without them, one "
                "cluster could overwrite another's files, so use another store",
                s3_product_name(b->host),
                has_others ? ", or else the URL's lock= or kms-key=" : "");
}

/* A PUT that has succeeded has no body. */
static enum repository_err confirmation_read(struct bucket *b, struct slice body, void *)
{
    return body.size == 0
               ? REPOSITORY_OK
               : FAIL(&b->why, REPOSITORY_E_UNAVAILABLE, "%s did not confirm the upload", b->host);
}

enum repository_err s3_put(struct bucket_put *put)
{
    struct bucket *b = put->bucket;
    uint8_t response[RESPONSE_BYTES];
    const struct bucket_call call = { .method = "PUT",
                                      .body = put->body,
                                      .to = response,
                                      .capacity = sizeof response,
                                      .read = confirmation_read };
    enum repository_err err = bucket_put_create(put, call);
    if (put->base.mode != REPOSITORY_IF_ABSENT)
        return err;
    if (err == REPOSITORY_E_UNSUPPORTED && ((struct s3_bucket *)b)->lacks_feature)
        return condition_refused(b);
    if (err != REPOSITORY_E_DENIED)
        return err;
    /* Some servers check the existing object's lock before they evaluate the condition. */
    const struct error why = b->why;
    bool exists = s3_is_locked(b, put->key.text) && may_write(put);
    b->why = why;
    return exists ? REPOSITORY_E_EXISTS : err;
}
