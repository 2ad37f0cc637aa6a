/* A bucket's URL, and the operations that take one request. */
#include "backup/repository/bucket.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "backup/repository/curl.h"
#include "backup/repository/url.h"

/* ---- the URL: BUCKET/PREFIX?NAME=VALUE&… ---- */

bool bucket_url_fail(const struct bucket *b, struct error *error, const char *what,
                     const char *word)
{
    return error_set(error, "%s \"%.200s\" in the URL; expected %s", what, word,
                     b->service->syntax);
}

/* Returns BUCKET_OPTIONS_MAX if the service has no such option. */
static size_t option_find(const struct bucket *b, const char *name)
{
    size_t i = 0;
    while (i < BUCKET_OPTIONS_MAX &&
           (b->service->options[i] == NULL || strcmp(b->service->options[i], name) != 0))
        i++;
    return i;
}

const char *bucket_option(const struct bucket *b, const char *name)
{
    size_t i = option_find(b, name);
    ASSERT(i < BUCKET_OPTIONS_MAX);
    return b->options[i];
}

bool bucket_option_set(struct bucket *b, const char *name, const char *value, struct error *error)
{
    size_t i = option_find(b, name);
    ASSERT(i < BUCKET_OPTIONS_MAX);
    if (value != NULL && strlen(value) >= sizeof b->values[i])
        return error_set(error, "the setting for %s is too long", name);
    b->options[i] = value != NULL ? memcpy(b->values[i], value, strlen(value) + 1) : NULL;
    return true;
}

/* The union of what the services allow. */
static bool name_is_valid(const char *name)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyz0123456789._-";
    size_t size = strlen(name);
    return size >= 3 && size <= 222 && strspn(name, letters) == size;
}

static bool prefix_set(struct bucket *b, const char *prefix)
{
    size_t size = strlen(prefix);
    size -= size > 0 && prefix[size - 1] == '/';
    if (size == 0)
        return true;
    if (size + 1 >= sizeof b->prefix)
        return false;
    memcpy(b->prefix, prefix, size);
    if (!repository_name_is_valid(b->prefix))
        return false;
    b->prefix[size] = '/';
    return true;
}

static bool location_parse(struct bucket *b, const char *location, struct error *error)
{
    if (strlen(location) >= sizeof b->words)
        return bucket_url_fail(b, error, "overlong text", location);
    memcpy(b->location, location, strlen(location) + 1);
    char *rest = memcpy(b->words, location, strlen(location) + 1);
    char *prefix = strsep(&rest, "?");
    for (char *value; (value = strsep(&rest, "&")) != NULL;) {
        const char *name = strsep(&value, "=");
        size_t i = option_find(b, name);
        if (value == NULL || i == BUCKET_OPTIONS_MAX)
            return bucket_url_fail(b, error, "unknown option", name);
        b->options[i] = value;
    }
    b->name = strsep(&prefix, "/");
    if (!name_is_valid(b->name))
        return bucket_url_fail(b, error, "invalid bucket name", b->name);
    return prefix == NULL || prefix_set(b, prefix) ||
           bucket_url_fail(b, error, "invalid prefix", prefix);
}

bool bucket_endpoint_set(struct bucket *b, const char *endpoint, struct error *error)
{
    struct url url;
    if (!url_parse(endpoint, &url) || url.has_extras || url.path[0] == '\0')
        return bucket_url_fail(b, error, "endpoint is not http://HOST or https://HOST:", endpoint);
    int root_bytes = (int)strlen(url.path);
    while (root_bytes > 0 && url.path[root_bytes - 1] == '/')
        root_bytes--;
    b->is_secure = url.is_secure;
    snprintf(b->host, sizeof b->host, "%s", url.host);
    snprintf(b->root, sizeof b->root, "%.*s", root_bytes, url.path);
    return true;
}

/* ---- open and close ---- */

bool bucket_exchange_open(struct bucket *b, struct error *error)
{
    struct exchange *exchange =
        exchange_open(&(struct exchange_options){ .is_cancelled = &b->base.is_cancelled,
                                                  .progress = &b->base.progress,
                                                  .ca_file = bucket_option(b, "ca") });
    if (exchange == NULL)
        return error_set(error, "out of memory");
    exchange_close(b->exchange);
    b->exchange = exchange;
    return true;
}

static enum repository_err bucket_init(struct bucket *b, const char *location, struct error *error)
{
    if (curl_library() == NULL)
        return FAIL(error, REPOSITORY_E_IO,
                    "object storage requires libcurl: install the libcurl4 package");
    if (!bucket_option_set(b, "ca", token_getenv(b->service->ca_variable), error) ||
        !location_parse(b, location, error) || !b->service->open(b, error))
        return REPOSITORY_E_URL;
    return bucket_exchange_open(b, error) ? REPOSITORY_OK : REPOSITORY_E_NOMEM;
}

enum repository_err bucket_open(const struct bucket_service *service,
                                struct repository **ret_repository, const char *location,
                                struct error *error)
{
    struct bucket *b = calloc(1, service->struct_bytes);
    if (b == NULL)
        return FAIL(error, REPOSITORY_E_NOMEM, "out of memory");
    b->service = service;
    b->base.host = b->host;
    enum repository_err err = bucket_init(b, location, error);
    if (err == REPOSITORY_OK)
        *ret_repository = &b->base;
    else
        bucket_close(&b->base);
    return err;
}

void bucket_close(struct repository *repository)
{
    struct bucket *b = (struct bucket *)repository;
    exchange_close(b->exchange);
    identity_close(b->identity);
    explicit_bzero(b, b->service->struct_bytes); /* it holds credentials */
    free(b);
}

/* ---- objects ---- */

struct bucket_key bucket_key_of(const struct bucket *b, const char *name)
{
    struct bucket_key key;
    int size = snprintf(key.text, sizeof key.text, "%s%s", b->prefix, name);
    ASSERT(size < (int)sizeof key.text);
    return key;
}

enum repository_err bucket_fail(struct bucket *b, enum repository_err err, const char *verb,
                                const char *name)
{
    return err == REPOSITORY_OK
               ? err
               : repository_fail(&b->base, err, "cannot %s %s: %s", verb, name, b->why.message);
}

enum repository_err bucket_head(struct bucket *b, const char *key, const char *put_id_header,
                                struct bucket_stat *ret_stat)
{
    struct bucket_response response;
    struct tm utc = { 0 };
    enum repository_err err =
        bucket_call(b, &(struct bucket_call){ .method = "HEAD", .key = key }, &response);
    if (err != REPOSITORY_OK)
        return err;
    const char *text = exchange_header(b->exchange, "content-length");
    if (response.status != 200 || text == NULL)
        return bucket_malformed(b);
    *ret_stat = (struct bucket_stat){ .bytes = strtoull(text, NULL, 10) };
    text = exchange_header(b->exchange, "last-modified");
    if (text != NULL && strptime(text, "%a, %d %b %Y %T GMT", &utc) != NULL)
        ret_stat->stored_ms = (uint64_t)timegm(&utc) * 1000;
    text = exchange_header(b->exchange, put_id_header);
    snprintf(ret_stat->put_id, sizeof ret_stat->put_id, "%s", text != NULL ? text : "");
    return REPOSITORY_OK;
}

static enum repository_err stat_get(struct bucket *b, const char *name,
                                    struct bucket_stat *ret_stat)
{
    *ret_stat = (struct bucket_stat){ 0 };
    return bucket_fail(b, b->service->stat(b, bucket_key_of(b, name).text, ret_stat), "read", name);
}

/* Parses the total size from a Content-Range such as "bytes 0-9/200", which must begin at `offset`.
 */
static bool total_read(const char *range, uint64_t offset, uint64_t *ret_total)
{
    uint64_t first;
    return range != NULL &&
           sscanf(range, "bytes %" SCNu64 "-%*[0-9]/%" SCNu64, &first, ret_total) == 2 &&
           first == offset;
}

enum repository_err bucket_range_get(struct bucket *b, const char *key, const char *query,
                                     uint64_t offset, uint8_t *to, size_t size,
                                     struct repository_got *ret_got, long *ret_status)
{
    char range[64];
    struct bucket_response response;
    snprintf(range, sizeof range, "bytes=%" PRIu64 "-%" PRIu64, offset, offset + size - 1);
    const struct bucket_call call = {
        .method = "GET", .key = key, .query = query, .range = range, .to = to, .capacity = size
    };
    enum repository_err err = bucket_call(b, &call, &response);
    *ret_status = response.status;
    *ret_got = (struct repository_got){ .size = response.size, .total = response.size };
    if (err != REPOSITORY_OK)
        return err;
    if (response.status == 200 && offset > 0)
        return FAIL(&b->why, REPOSITORY_E_UNSUPPORTED,
                    "the server does not support range requests");
    /* Without a length or chunks, a body that was cut off would pass for a shorter object. */
    bool is_complete =
        response.status == 206
            ? total_read(exchange_header(b->exchange, "content-range"), offset, &ret_got->total)
            : response.status == 200 && (exchange_header(b->exchange, "content-length") != NULL ||
                                         exchange_header(b->exchange, "transfer-encoding") != NULL);
    return is_complete ? REPOSITORY_OK : bucket_malformed(b);
}

enum repository_err bucket_get(struct repository *repository, const char *name, uint64_t offset,
                               uint8_t *to, size_t size, struct repository_got *ret_got)
{
    struct bucket *b = (struct bucket *)repository;
    long status = 0;
    enum repository_err err = size > 0 ? bucket_range_get(b, bucket_key_of(b, name).text, NULL,
                                                          offset, to, size, ret_got, &status)
                                       : REPOSITORY_OK;
    bool is_past_end = size == 0 || status == 416;
    bool may_be_absent = status == 404 && err == REPOSITORY_E_IO && b->service->has_bare_404;
    if (!is_past_end && !may_be_absent)
        return bucket_fail(b, err, "read", name);
    struct bucket_stat stat;
    err = stat_get(b, name, &stat);
    *ret_got = (struct repository_got){ .total = stat.bytes };
    return err;
}

enum repository_err bucket_stored_ms(struct repository *repository, const char *name,
                                     uint64_t *ret_wall_ms)
{
    struct bucket_stat stat;
    enum repository_err err = stat_get((struct bucket *)repository, name, &stat);
    *ret_wall_ms = stat.stored_ms;
    return err;
}

enum repository_err bucket_remove(struct repository *repository, const char *name)
{
    struct bucket *b = (struct bucket *)repository;
    const struct bucket_key key = bucket_key_of(b, name);
    uint8_t ignored[256];
    struct bucket_response response;
    const struct bucket_call call = {
        .method = "DELETE", .key = key.text, .to = ignored, .capacity = sizeof ignored
    };
    enum repository_err err = bucket_call(b, &call, &response);
    return err == REPOSITORY_E_ABSENT ? REPOSITORY_OK : bucket_fail(b, err, "remove", name);
}

enum repository_err bucket_lock_unknown(struct repository *repository, uint32_t *ret_days)
{
    *ret_days = 0;
    return repository_fail(repository, REPOSITORY_E_UNSUPPORTED,
                           "see the retention policy in the service's own console");
}
