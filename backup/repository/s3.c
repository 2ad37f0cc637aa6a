/* s3://bucket/prefix: a repository on S3 or a compatible server. Writes are in s3_put.c. */
#include "backup/repository/s3.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "backup/repository/s3_xml.h"
#include "base/assert.h"
#include "base/buffer.h"

enum {
    LIST_BYTES = 2 << 20, /* a page has at most 1000 objects */
    /* Pages may be short or empty, so the limit on objects alone would not end a listing. */
    LIST_PAGES_MAX = REPOSITORY_LIST_OBJECTS_MAX / 500,
    LOCK_BYTES = 4096,
    LOCK_DAYS_MAX = 400, /* a lock cannot be undone, and storage costs money */
};

/* ---- errors ---- */

static enum repository_err err_translate(enum s3_err err)
{
    switch (err) {
    case S3_OK:
        return REPOSITORY_OK;
    case S3_E_ABSENT:
        return REPOSITORY_E_ABSENT;
    case S3_E_EXISTS:
        return REPOSITORY_E_EXISTS;
    case S3_E_DENIED:
        return REPOSITORY_E_DENIED;
    case S3_E_COLD:
        return REPOSITORY_E_COLD;
    case S3_E_FULL:
        return REPOSITORY_E_FULL;
    case S3_E_UNAVAILABLE:
        return REPOSITORY_E_UNAVAILABLE;
    case S3_E_UNSUPPORTED:
        return REPOSITORY_E_UNSUPPORTED;
    case S3_E_REFUSED:
    case S3_E_TOO_LARGE:
        return REPOSITORY_E_IO;
    case S3_E_CANCELLED:
        return REPOSITORY_E_CANCELLED;
    case S3_E_NOMEM:
        break;
    }
    return REPOSITORY_E_NOMEM;
}

enum repository_err s3_fail(struct s3_repository *r, enum s3_err err, const char *verb,
                            const char *name)
{
    return repository_fail(&r->base, err_translate(err), "cannot %s %s: %s", verb, name,
                           s3_error(r->client));
}

/* ---- the URL: BUCKET/PREFIX?NAME=VALUE&… ---- */

struct url {
    char text[1024];
    const char *bucket, *prefix, *endpoint, *region, *credentials, *lock;
};

static enum repository_err url_fail(struct error *error, const char *what, const char *word)
{
    return FAIL(error, REPOSITORY_E_URL,
                "%s \"%.200s\" in the URL; expected s3://bucket/prefix?endpoint=https://host:port, "
                "optionally with region=, credentials=FILE or lock=DAYS",
                what, word);
}

static bool option_parse(struct url *url, char *option)
{
    const struct {
        const char *name;
        const char **value;
    } options[] = { { "endpoint", &url->endpoint },
                    { "region", &url->region },
                    { "credentials", &url->credentials },
                    { "lock", &url->lock } };
    char *value = strchr(option, '=');
    if (value == NULL)
        return false;
    for (size_t i = 0; i < sizeof options / sizeof options[0]; i++) {
        size_t size = strlen(options[i].name);
        if (size == (size_t)(value - option) && memcmp(option, options[i].name, size) == 0) {
            *options[i].value = value + 1;
            return true;
        }
    }
    return false;
}

/* Returns false unless the text is a number from 1 to LOCK_DAYS_MAX. */
static bool days_read(const char *text, uint32_t *ret_days)
{
    char *end;
    unsigned long days = strtoul(text, &end, 10);
    *ret_days = (uint32_t)days;
    return text[0] >= '0' && text[0] <= '9' && *end == '\0' && days >= 1 && days <= LOCK_DAYS_MAX;
}

static bool bucket_is_valid(const char *bucket)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyz0123456789.-";
    size_t size = strlen(bucket);
    return size >= 3 && size <= 63 && strspn(bucket, letters) == size;
}

static enum repository_err url_parse(struct url *url, const char *text, struct error *error)
{
    const char *region = getenv("AWS_REGION");
    *url = (struct url){ .prefix = "",
                         .endpoint = "",
                         .region = region != NULL && region[0] != '\0' ? region : "us-east-1" };
    if (strlen(text) >= sizeof url->text)
        return url_fail(error, "overlong text", text);
    memcpy(url->text, text, strlen(text) + 1);
    char *rest = url->text;
    char *location = strsep(&rest, "?");
    for (char *option = strsep(&rest, "&"); option != NULL; option = strsep(&rest, "&"))
        if (!option_parse(url, option))
            return url_fail(error, "unknown option", option);
    url->bucket = strsep(&location, "/");
    if (location != NULL)
        url->prefix = location;
    if (!bucket_is_valid(url->bucket))
        return url_fail(error, "invalid bucket name", url->bucket);
    if (url->endpoint[0] != '\0' && strncmp(url->endpoint, "http://", 7) != 0 &&
        strncmp(url->endpoint, "https://", 8) != 0)
        return url_fail(error, "missing http:// or https:// in endpoint", url->endpoint);
    return REPOSITORY_OK;
}

/* ---- open and close ---- */

static void s3_close(struct repository *repository)
{
    struct s3_repository *r = (struct s3_repository *)repository;
    s3_client_close(r->client);
    free(r);
}

static bool prefix_set(struct s3_repository *r, const char *prefix)
{
    size_t size = strlen(prefix);
    size -= size > 0 && prefix[size - 1] == '/';
    if (size == 0)
        return true;
    if (size + 1 >= sizeof r->prefix)
        return false;
    memcpy(r->prefix, prefix, size);
    if (!repository_name_is_valid(r->prefix))
        return false;
    r->prefix[size] = '/';
    return true;
}

static enum repository_err s3_open(struct repository **ret_repository, const char *text,
                                   struct error *error)
{
    struct url url;
    enum repository_err err = url_parse(&url, text, error);
    if (err != REPOSITORY_OK)
        return err;
    struct s3_repository *r = calloc(1, sizeof *r);
    if (r == NULL)
        return FAIL(error, REPOSITORY_E_NOMEM, "out of memory");
    const struct s3_options options = { .bucket = url.bucket,
                                        .endpoint = url.endpoint,
                                        .region = url.region,
                                        .credentials_file = url.credentials,
                                        .is_cancelled = &r->base.is_cancelled,
                                        .progress = &r->base.progress };
    if (!prefix_set(r, url.prefix))
        err = url_fail(error, "invalid prefix", url.prefix);
    else if (url.lock != NULL && !days_read(url.lock, &r->lock_days))
        err = url_fail(error, "invalid lock duration (1 to 400 days)", url.lock);
    else
        err = err_translate(s3_client_open(&r->client, &options, error));
    if (err == REPOSITORY_OK)
        *ret_repository = &r->base;
    else
        s3_close(&r->base);
    return err;
}

/* ---- keys ---- */

struct s3_key s3_key_of(const struct s3_repository *r, const char *name)
{
    struct s3_key key;
    int size = snprintf(key.text, sizeof key.text, "%s%s", r->prefix, name);
    ASSERT(size < (int)sizeof key.text);
    return key;
}

_Static_assert(2 * (int)REPOSITORY_NAME_BYTES_MAX <= (int)S3_KEY_BYTES_MAX, "");

/* ---- get ---- */

/* Parses the total size from a Content-Range such as "bytes 0-9/200". */
static bool total_read(const char *range, uint64_t *ret_total)
{
    const char *slash = range != NULL ? strchr(range, '/') : NULL;
    return slash != NULL && sscanf(slash, "/%" SCNu64, ret_total) == 1;
}

static enum repository_err size_get(struct s3_repository *r, const char *name, const char *key,
                                    struct repository_got *ret_got)
{
    struct s3_response response;
    const struct s3_call call = { .method = "HEAD", .key = key };
    enum s3_err err = s3_call(r->client, &call, &response);
    if (err != S3_OK)
        return s3_fail(r, err, "read", name);
    const char *size = s3_header(r->client, "content-length");
    *ret_got = (struct repository_got){ .total = size != NULL ? strtoull(size, NULL, 10) : 0 };
    return REPOSITORY_OK;
}

static enum repository_err s3_get(struct repository *repository, const char *name, uint64_t offset,
                                  uint8_t *to, size_t size, struct repository_got *ret_got)
{
    struct s3_repository *r = (struct s3_repository *)repository;
    const struct s3_key key = s3_key_of(r, name);
    char range[64];
    struct s3_response response;
    if (size == 0)
        return size_get(r, name, key.text, ret_got);
    snprintf(range, sizeof range, "bytes=%" PRIu64 "-%" PRIu64, offset, offset + size - 1);
    const struct s3_call call = {
        .method = "GET", .key = key.text, .range = range, .to = to, .capacity = size
    };
    enum s3_err err = s3_call(r->client, &call, &response);
    if (response.status == 416) /* the offset is past the end */
        return size_get(r, name, key.text, ret_got);
    if (err != S3_OK)
        return s3_fail(r, err, "read", name);
    uint64_t total = response.size; /* correct if the whole object was returned */
    if (response.status == 206 ? !total_read(s3_header(r->client, "content-range"), &total)
                               : offset > 0)
        return repository_fail(repository, REPOSITORY_E_UNSUPPORTED,
                               "the server does not support range requests");
    *ret_got = (struct repository_got){ .size = response.size, .total = total };
    return REPOSITORY_OK;
}

static enum repository_err s3_stored_ms(struct repository *repository, const char *name,
                                        uint64_t *ret_wall_ms)
{
    struct s3_repository *r = (struct s3_repository *)repository;
    struct repository_got got;
    struct tm utc = { 0 };
    enum repository_err err = size_get(r, name, s3_key_of(r, name).text, &got);
    const char *date = err == REPOSITORY_OK ? s3_header(r->client, "last-modified") : NULL;
    if (date != NULL && strptime(date, "%a, %d %b %Y %T GMT", &utc) != NULL)
        *ret_wall_ms = (uint64_t)timegm(&utc) * 1000;
    return err;
}

/* ---- list ---- */

/* Most listings stop after a few names, so the first page is short. */
#define FIRST_PAGE_KEYS "200"

struct page {
    bool lists_dirs;
    char next[S3_QUERY_BYTES_MAX / 2]; /* the continuation token */
    bool is_last;
    bool is_stopped; /* the visitor stopped the listing */
};

/* Skips keys outside the repository. */
static bool entry_visit(const struct s3_repository *r, const char *key, uint64_t bytes,
                        repository_visit_fn *visit, void *owner)
{
    size_t prefix_bytes = strlen(r->prefix);
    if (strncmp(key, r->prefix, prefix_bytes) != 0)
        return true;
    const struct repository_entry entry = { .name = key + prefix_bytes, .bytes = bytes };
    return visit(owner, &entry);
}

static void page_read(const struct s3_repository *r, struct slice xml, struct page *page,
                      repository_visit_fn *visit, void *owner)
{
    char key[S3_KEY_BYTES_MAX] = "", number[32] = "", truncated[8] = "";
    struct xml_element element;
    while (!page->is_stopped && xml_next(&xml, &element)) {
        if ((xml_is(&element, "Key") || xml_is(&element, "Prefix")) &&
            !xml_text(&element, key, sizeof key))
            key[0] = '\0'; /* too long to be one of ours */
        if (xml_is(&element, "Size"))
            IGNORE(xml_text(&element, number, sizeof number), "a valid size always fits");
        if (xml_is(&element, "Contents") || xml_is(&element, "CommonPrefixes"))
            page->is_stopped = !entry_visit(r, key, strtoull(number, NULL, 10), visit, owner);
        if (xml_is(&element, "IsTruncated"))
            IGNORE(xml_text(&element, truncated, sizeof truncated),
                   "\"true\" and \"false\" always fit");
        if (xml_is(&element, "NextContinuationToken") &&
            !xml_text(&element, page->next, sizeof page->next))
            page->next[0] = '\0';
    }
    page->is_last = strcmp(truncated, "true") != 0;
}

static enum repository_err page_get(struct s3_repository *r, const char *prefix, const char *after,
                                    struct page *page, uint8_t *to, size_t *ret_size)
{
    const struct s3_key prefix_key = s3_key_of(r, prefix), after_key = s3_key_of(r, after);
    char query[S3_QUERY_BYTES_MAX];
    struct buffer parameters = buffer_text(query, sizeof query);
    struct s3_response response;
    const struct s3_call call = {
        .method = "GET", .key = "", .query = query, .to = to, .capacity = LIST_BYTES
    };
    bool ok =
        (page->next[0] == '\0' || s3_query_add(&parameters, "continuation-token", page->next)) &&
        (!page->lists_dirs || s3_query_add(&parameters, "delimiter", "/")) &&
        s3_query_add(&parameters, "list-type", "2") &&
        (page->next[0] != '\0' || page->lists_dirs ||
         s3_query_add(&parameters, "max-keys", FIRST_PAGE_KEYS)) &&
        s3_query_add(&parameters, "prefix", prefix_key.text) &&
        (after[0] == '\0' || s3_query_add(&parameters, "start-after", after_key.text));
    if (!ok)
        return repository_fail(&r->base, REPOSITORY_E_IO, "cannot list %s: the names are too long",
                               prefix);
    enum s3_err err = s3_call(r->client, &call, &response);
    if (err != S3_OK)
        return s3_fail(r, err, "list", prefix[0] != '\0' ? prefix : "the bucket");
    *ret_size = response.size;
    return REPOSITORY_OK;
}

static enum repository_err pages_list(struct repository *repository, bool lists_dirs,
                                      const char *prefix, const char *after,
                                      repository_visit_fn *visit, void *owner)
{
    struct s3_repository *r = (struct s3_repository *)repository;
    struct page page = { .lists_dirs = lists_dirs };
    size_t size = 0;
    uint8_t *xml = malloc(LIST_BYTES);
    if (xml == NULL)
        return repository_fail(repository, REPOSITORY_E_NOMEM, "out of memory for a listing");
    enum repository_err err = REPOSITORY_OK;
    for (size_t pages = 0; err == REPOSITORY_OK && !page.is_last && !page.is_stopped; pages++) {
        err = pages < LIST_PAGES_MAX ? page_get(r, prefix, after, &page, xml, &size)
                                     : repository_fail_long_list(repository, prefix);
        page.next[0] = '\0';
        if (err == REPOSITORY_OK)
            page_read(r, slice_of(xml, size), &page, visit, owner);
        if (err == REPOSITORY_OK && !page.is_last && !page.is_stopped && page.next[0] == '\0')
            err =
                repository_fail(repository, REPOSITORY_E_IO,
                                "the server sent a truncated listing without a continuation token");
    }
    free(xml);
    return err;
}

static enum repository_err s3_list(struct repository *repository, const char *prefix,
                                   const char *after, repository_visit_fn *visit, void *owner)
{
    return pages_list(repository, false, prefix, after, visit, owner);
}

struct dirs {
    const char *prefix;
    const char *after;
    repository_visit_fn *visit;
    void *owner;
    char last[REPOSITORY_NAME_BYTES_MAX];
    bool is_unsorted;
};

/* Also accepts the objects in a directory, from a server that ignores the delimiter. */
static bool on_dir(void *owner, const struct repository_entry *entry)
{
    struct dirs *d = owner;
    char name[REPOSITORY_NAME_BYTES_MAX] = "";
    size_t size = strlen(d->prefix);
    if (strncmp(entry->name, d->prefix, size) != 0)
        return true;
    size += strcspn(entry->name + size, "/");
    if (entry->name[size] != '/' || size + 1 >= sizeof name ||
        !repository_name_is_valid(memcpy(name, entry->name, size)))
        return true;
    name[size] = '/';
    if (strcmp(name, d->after) <= 0 || strcmp(name, d->last) == 0)
        return true;
    d->is_unsorted = strcmp(name, d->last) < 0;
    memcpy(d->last, name, sizeof name);
    return !d->is_unsorted && d->visit(d->owner, &(struct repository_entry){ .name = name });
}

static enum repository_err s3_list_dirs(struct repository *repository, const char *prefix,
                                        const char *after, repository_visit_fn *visit, void *owner)
{
    struct dirs dirs = { .prefix = prefix, .after = after, .visit = visit, .owner = owner };
    enum repository_err err = pages_list(repository, true, prefix, after, on_dir, &dirs);
    return dirs.is_unsorted
               ? repository_fail(
                     repository, REPOSITORY_E_IO,
                     "the repository does not sort names by their bytes: it lists %.200s too late",
                     dirs.last)
               : err;
}

/* ---- remove ---- */

bool s3_object_is_locked(struct s3_repository *r, const struct s3_key *key)
{
    struct s3_response response;
    const struct s3_call call = { .method = "HEAD", .key = key->text };
    return s3_call(r->client, &call, &response) == S3_OK && s3_is_locked(r->client);
}

static enum repository_err s3_remove(struct repository *repository, const char *name)
{
    struct s3_repository *r = (struct s3_repository *)repository;
    const struct s3_key key = s3_key_of(r, name);
    struct s3_response response;
    const struct s3_call call = { .method = "DELETE", .key = key.text };
    enum s3_err err = s3_call(r->client, &call, &response);
    if (err == S3_OK || err == S3_E_ABSENT)
        return REPOSITORY_OK;
    enum repository_err failed = s3_fail(r, err, "remove", name);
    return (err == S3_E_DENIED || err == S3_E_REFUSED) && s3_object_is_locked(r, &key)
               ? REPOSITORY_E_LOCKED
               : failed;
}

/* ---- object lock ---- */

/* Parses <DefaultRetention><Mode>…</Mode><Days>14</Days></DefaultRetention>, or the same with
 * Years. */
static uint32_t lock_read(struct slice xml)
{
    char number[16] = "";
    uint32_t unit = 0;
    struct xml_element element;
    while (xml_next(&xml, &element)) {
        if (!xml_is(&element, "Days") && !xml_is(&element, "Years"))
            continue;
        unit = xml_is(&element, "Days") ? 1 : 365;
        if (!xml_text(&element, number, sizeof number))
            return 0;
    }
    return (uint32_t)strtoul(number, NULL, 10) * unit;
}

static enum repository_err s3_lock_days(struct repository *repository, uint32_t *ret_days)
{
    struct s3_repository *r = (struct s3_repository *)repository;
    uint8_t xml[LOCK_BYTES];
    struct s3_response response;
    const struct s3_call call = {
        .method = "GET", .key = "", .query = "object-lock=", .to = xml, .capacity = sizeof xml
    };
    *ret_days = r->lock_days;
    if (r->lock_days > 0)
        return REPOSITORY_OK;
    enum s3_err err = s3_call(r->client, &call, &response);
    if (err == S3_E_ABSENT || err == S3_E_UNSUPPORTED) /* no object lock on this bucket or server */
        return REPOSITORY_OK;
    if (err != S3_OK)
        return s3_fail(r, err, "read", "the bucket's object lock configuration");
    *ret_days = lock_read(slice_of(xml, response.size));
    return REPOSITORY_OK;
}

const struct repository_kind repository_s3_kind = {
    .scheme = "s3://",
    .syntax = "s3://bucket/prefix?endpoint=https://host:port",
    .open = s3_open,
    .close = s3_close,
    .put_begin = s3_put_begin,
    .put_write = s3_put_write,
    .put_commit = s3_put_commit,
    .put_free = s3_put_free,
    .get = s3_get,
    .list = s3_list,
    .list_dirs = s3_list_dirs,
    .remove = s3_remove,
    .lock_days = s3_lock_days,
    .stored_ms = s3_stored_ms,
};
