/* The old versions in an S3 bucket, and a read-only view of the bucket as it was at a given time.
 *
 * ListObjectVersions returns the versions and delete markers of each key, newest first. The first
 * one that is not later than the view's time says what the key held then. A walk remembers only the
 * previous entry, so versions that an intruder has piled on a key cost a request per thousand, and
 * no memory. */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "backup/repository/s3.h"
#include "backup/repository/url.h"
#include "backup/repository/xml.h"
#include "base/number.h"

enum {
    PAGE_ENTRIES = REPOSITORY_PAGE_NAMES_MAX,
    PAGE_BYTES = 8 << 20, /* an intruder's keys may have 1 KiB of characters to escape */
    PAGES_MAX = REPOSITORY_LIST_OBJECTS_MAX / 500,
    MARKER_BYTES = 4096, /* such a key, encoded, and what MinIO appends to it */
};

/* ---- one page ---- */

enum entry_kind { ENTRY_VERSION, ENTRY_DELETE_MARKER, ENTRY_DIR };

struct entry {
    enum entry_kind kind;
    const char *key, *id; /* in the page's `xml` */
    uint64_t stored_ms;
    uint64_t bytes;
    bool is_latest;
    size_t position; /* in the response */
};

struct page {
    char key_marker[MARKER_BYTES]; /* where the next page begins */
    char id_marker[S3_VERSION_ID_BYTES];
    bool is_truncated;
    struct entry entries[PAGE_ENTRIES];
    size_t count;
    struct xml xml;
    uint8_t body[PAGE_BYTES];
};

/* Parses "2026-12-21T04:01:02.345Z", whose fraction is optional. Returns 0 for anything else. */
static uint64_t time_read(const char *text)
{
    struct tm utc = { 0 };
    const char *at = strptime(text, "%Y-%m-%dT%T", &utc);
    if (at == NULL)
        return 0;
    time_t seconds = timegm(&utc);
    uint64_t ms = seconds > 0 ? (uint64_t)seconds * 1000 : 1;
    at += *at == '.';
    for (uint64_t unit = 100; *at >= '0' && *at <= '9'; at++, unit /= 10)
        ms += (uint64_t)(*at - '0') * unit;
    return strcmp(at, "Z") == 0 ? ms : 0;
}

/* Returns true if the element completes the entry. */
static bool entry_read(struct entry *entry, const struct xml_element *element, bool is_encoded)
{
    if (xml_is(element, "Key") || xml_is(element, "Prefix")) {
        if (is_encoded)
            s3_key_decode(element->text);
        entry->key = element->text;
    } else if (xml_is(element, "VersionId"))
        entry->id = element->text;
    else if (xml_is(element, "LastModified"))
        entry->stored_ms = time_read(element->text);
    else if (xml_is(element, "IsLatest"))
        entry->is_latest = strcmp(element->text, "true") == 0;
    else if (xml_is(element, "Size"))
        entry->bytes = strtoull(element->text, NULL, 10);
    entry->kind = xml_is(element, "DeleteMarker")     ? ENTRY_DELETE_MARKER
                  : xml_is(element, "CommonPrefixes") ? ENTRY_DIR
                                                      : ENTRY_VERSION;
    return entry->kind != ENTRY_VERSION || xml_is(element, "Version");
}

/* Some servers group a page's entries by kind. Timestamps may be whole seconds, so where they are
 * equal, the server's order decides. */
static int entry_compare(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;
    int order = strcmp(x->key, y->key);
    if (order != 0)
        return order;
    if (x->stored_ms != y->stored_ms)
        return x->stored_ms > y->stored_ms ? -1 : 1;
    if (x->is_latest != y->is_latest)
        return x->is_latest ? -1 : 1;
    return x->position < y->position ? -1 : x->position > y->position;
}

/* A marker that does not fit becomes "". */
static void marker_copy(char *to, size_t size, const char *text)
{
    if ((size_t)snprintf(to, size, "%s", text) >= size)
        to[0] = '\0';
}

static enum repository_err page_read(struct bucket *b, struct slice body, void *owner)
{
    struct page *page = owner;
    const struct xml *xml = &page->xml;
    page->count = 0;
    xml_done(&page->xml);
    page->xml = xml_parse(body);
    if (xml->state == XML_COMPLETE && strcmp(xml->root, "ListBucketResult") == 0)
        return FAIL(&b->why, REPOSITORY_E_UNSUPPORTED, "the server does not list versions");
    enum repository_err err = s3_page_check(b, xml, "ListVersionsResult", &page->is_truncated);
    if (err != REPOSITORY_OK)
        return err;
    marker_copy(page->key_marker, sizeof page->key_marker, xml_text(xml, "NextKeyMarker"));
    marker_copy(page->id_marker, sizeof page->id_marker, xml_text(xml, "NextVersionIdMarker"));
    bool is_encoded = s3_page_is_encoded(xml);
    if (is_encoded)
        page->key_marker[url_decode(page->key_marker, strlen(page->key_marker))] = '\0';
    if (page->is_truncated && page->key_marker[0] == '\0')
        return FAIL(&b->why, REPOSITORY_E_IO,
                    "the server sent a truncated listing without a marker");
    struct entry entry = { .key = "", .id = "" };
    for (struct xml_element element = {}; xml_next(xml, &element);) {
        if (!entry_read(&entry, &element, is_encoded))
            continue;
        if (page->count == PAGE_ENTRIES || (entry.kind != ENTRY_DIR && entry.stored_ms == 0))
            return bucket_malformed(b);
        page->entries[page->count++] = entry;
        entry = (struct entry){ .key = "", .id = "", .position = page->count };
    }
    qsort(page->entries, page->count, sizeof *page->entries, entry_compare);
    return REPOSITORY_OK;
}

/* ---- walking through the pages ---- */

struct walk {
    struct bucket *bucket;
    const char *prefix;
    const char *after;
    bool lists_dirs;
    void (*take)(struct walk *walk, const struct entry *entry); /* may set the next two */
    bool is_stopped;
    enum repository_err err; /* with the reason in bucket.why */
    bool is_refused;         /* the very first request */
    /* For `take`. */
    repository_visit_fn *visit;
    void *owner;
    char name[REPOSITORY_NAME_BYTES_MAX]; /* of the entry */
    uint64_t newer_ms; /* the time of the previous entry, if that has the same name; or 0 */
};

static enum repository_err page_fetch(struct walk *w, struct page *page, int entries)
{
    char query[3 * BUCKET_QUERY_BYTES_MAX];
    struct buffer parameters = buffer_text(query, sizeof query);
    struct bucket_response response;
    const struct bucket_call call = { .method = "GET",
                                      .key = "",
                                      .query = query,
                                      .to = page->body,
                                      .capacity = PAGE_BYTES,
                                      .read = page_read,
                                      .owner = page };
    url_query_add_if_set(&parameters, "delimiter", w->lists_dirs ? "/" : "");
    url_query_add(&parameters, "encoding-type", "url");
    url_query_add_if_set(&parameters, "key-marker", page->key_marker);
    buffer_add_format(&parameters, "&max-keys=%d", entries);
    url_query_add(&parameters, "prefix", bucket_key_of(w->bucket, w->prefix).text);
    url_query_add_if_set(&parameters, "version-id-marker", page->id_marker);
    bool fits = url_query_add(&parameters, "versions", "");
    ASSERT(fits);
    bool is_first = page->key_marker[0] == '\0';
    enum repository_err err = bucket_call(w->bucket, &call, &response);
    bool is_refusal = response.status < 300
                          ? err == REPOSITORY_E_UNSUPPORTED
                          : (response.status / 100 == 4 || err == REPOSITORY_E_UNSUPPORTED) &&
                                err != REPOSITORY_E_UNAVAILABLE &&
                                ((struct s3_bucket *)w->bucket)->is_refusal_lasting;
    w->is_refused = is_first && is_refusal;
    return err == REPOSITORY_E_ABSENT || err == REPOSITORY_E_UNSUPPORTED ? REPOSITORY_E_IO : err;
}

/* Skips what was not requested, and the keys that cannot be ours. */
static void entry_pass(struct walk *w, const struct entry *entry)
{
    if ((entry->kind == ENTRY_DIR) != w->lists_dirs ||
        !text_has_prefix(entry->key, w->bucket->prefix))
        return;
    const char *name = entry->key + strlen(w->bucket->prefix);
    if (strlen(name) >= sizeof w->name || !text_has_prefix(name, w->prefix) ||
        strcmp(name, w->after) <= 0)
        return;
    if (strcmp(name, w->name) != 0)
        w->newer_ms = 0;
    else if (w->lists_dirs)
        return; /* some servers repeat a directory on the next page */
    memcpy(w->name, name, strlen(name) + 1);
    w->take(w, entry);
    w->newer_ms = entry->stored_ms;
}

/* Leaves the reason for a failure in bucket.why. */
static enum repository_err walk_run(struct walk *w)
{
    struct page *page = malloc(sizeof *page);
    if (page == NULL)
        return FAIL(&w->bucket->why, REPOSITORY_E_NOMEM, "out of memory");
    snprintf(page->key_marker, sizeof page->key_marker, "%s",
             w->after[0] != '\0' ? bucket_key_of(w->bucket, w->after).text : "");
    page->id_marker[0] = '\0';
    page->xml = (struct xml){};
    for (size_t pages = 0; w->err == REPOSITORY_OK && !w->is_stopped; pages++) {
        if (pages == PAGES_MAX)
            w->err = FAIL(&w->bucket->why, REPOSITORY_E_TOO_LARGE, "there are too many");
        else
            w->err = page_fetch(w, page, (int)repository_page_names(&w->bucket->base, pages));
        for (size_t i = 0; w->err == REPOSITORY_OK && !w->is_stopped && i < page->count; i++)
            entry_pass(w, &page->entries[i]);
        if (w->err == REPOSITORY_OK && !page->is_truncated)
            break;
    }
    xml_done(&page->xml);
    free(page);
    return w->err;
}

static enum repository_err walk_fail(const struct walk *w, enum repository_err err)
{
    return bucket_fail(w->bucket, err, "list the versions of",
                       w->prefix[0] != '\0' ? w->prefix : "the bucket");
}

static void walk_visit(struct walk *w, const struct entry *entry, uint64_t hidden_ms)
{
    w->is_stopped =
        !w->visit(w->owner, &(struct repository_entry){ w->name, entry->bytes, hidden_ms });
}

/* ---- all versions ---- */

/* A delete marker counts as a hidden version, since the one that it hides may have expired. */
static void version_take(struct walk *w, const struct entry *entry)
{
    walk_visit(w, entry, entry->kind == ENTRY_DELETE_MARKER ? entry->stored_ms : w->newer_ms);
}

/* Servers refuse in many ways. Any other failure leaves the question open (A2), since an intruder
 * or a proxy may have caused it. */
enum repository_err s3_list_versions(struct repository *repository, const char *prefix,
                                     bool lists_dirs, repository_visit_fn *visit, void *owner)
{
    struct walk w = { (struct bucket *)repository,
                      prefix,
                      "",
                      lists_dirs,
                      version_take,
                      .visit = visit,
                      .owner = owner };
    enum repository_err err = walk_run(&w);
    return walk_fail(&w, w.is_refused ? REPOSITORY_E_UNSUPPORTED : err);
}

/* ---- the view ---- */

/* Whether the entry was the newest one of its key at the time of the view. */
static bool was_current(const struct walk *w, const struct entry *entry)
{
    uint64_t at_ms = w->bucket->base.rewound_ms;
    return entry->stored_ms <= at_ms && (w->newer_ms == 0 || w->newer_ms > at_ms);
}

static void object_take(struct walk *w, const struct entry *entry)
{
    if (was_current(w, entry))
        walk_visit(w, entry, entry->kind == ENTRY_DELETE_MARKER ? entry->stored_ms : 0);
}

static enum repository_err view_list(struct repository *repository, const char *prefix,
                                     const char *after, repository_visit_fn *visit, void *owner)
{
    struct walk w = { (struct bucket *)repository,
                      prefix,
                      after,
                      false,
                      object_take,
                      .visit = visit,
                      .owner = owner };
    return walk_fail(&w, walk_run(&w));
}

static bool on_first_object(void *has_object, const struct repository_entry *entry)
{
    *(bool *)has_object = entry->hidden_ms == 0;
    return entry->hidden_ms > 0;
}

/* A directory that was planted later must not count against a reader's limits, or look like another
 * cluster. It takes a request to tell. */
static void dir_take(struct walk *w, const struct entry *entry)
{
    bool has_object = false;
    struct walk inside = {
        w->bucket, w->name, "", false, object_take, .visit = on_first_object, .owner = &has_object
    };
    char name[REPOSITORY_NAME_BYTES_MAX];
    snprintf(name, sizeof name, "%.*s", (int)strlen(w->name) - 1, w->name);
    if (repository_name_is_valid(name))
        w->err = walk_run(&inside);
    if (has_object)
        walk_visit(w, entry, 0);
}

static enum repository_err view_list_dirs(struct repository *repository, const char *prefix,
                                          const char *after, repository_visit_fn *visit,
                                          void *owner)
{
    struct walk w = {
        (struct bucket *)repository, prefix, after, true, dir_take, .visit = visit, .owner = owner
    };
    return walk_fail(&w, walk_run(&w));
}

/* The name is the walk's prefix, so it comes first if it exists. */
static void lookup_take(struct walk *w, const struct entry *entry)
{
    struct s3_version *version = w->owner;
    bool is_same = strcmp(w->name, w->prefix) == 0;
    w->is_stopped = !is_same || was_current(w, entry);
    if (!is_same || !w->is_stopped || entry->kind == ENTRY_DELETE_MARKER)
        return;
    marker_copy(version->id, sizeof version->id, entry->id);
    if (version->id[0] == '\0') {
        w->err = FAIL(&w->bucket->why, REPOSITORY_E_IO, "the server sent no valid version ID");
        return;
    }
    memcpy(version->name, w->name, sizeof w->name);
    version->bytes = entry->bytes;
}

/* Sets s3->last_read. */
static enum repository_err lookup(struct s3_bucket *s3, const char *name)
{
    struct walk w = { &s3->base, name, "", false, lookup_take, .owner = &s3->last_read };
    if (strcmp(s3->last_read.name, name) == 0)
        return REPOSITORY_OK;
    s3->last_read.name[0] = '\0';
    enum repository_err err = walk_fail(&w, walk_run(&w));
    return err != REPOSITORY_OK || s3->last_read.name[0] != '\0'
               ? err
               : repository_fail(&s3->base.base, REPOSITORY_E_ABSENT,
                                 "cannot read %s: the bucket has no version of it from that time",
                                 name);
}

static enum repository_err view_get(struct repository *repository, const char *name,
                                    uint64_t offset, uint8_t *to, size_t size,
                                    struct repository_got *ret_got)
{
    struct s3_bucket *s3 = (struct s3_bucket *)repository;
    const struct s3_version *version = &s3->last_read;
    enum repository_err err = lookup(s3, name);
    *ret_got = (struct repository_got){ .total = version->bytes };
    if (err != REPOSITORY_OK || size == 0 || offset >= version->bytes)
        return err;
    char query[BUCKET_QUERY_BYTES_MAX];
    struct buffer parameters = buffer_text(query, sizeof query);
    struct repository_got got;
    long status;
    url_query_add(&parameters, "versionId", version->id);
    err = bucket_range_get(&s3->base, bucket_key_of(&s3->base, name).text, query, offset, to,
                           min_u64(size, version->bytes - offset), &got, &status);
    ret_got->size = got.size;
    return bucket_fail(&s3->base, err, "read", name);
}

static enum repository_err view_remove(struct repository *repository, const char *name)
{
    return repository_fail(repository, REPOSITORY_E_UNSUPPORTED,
                           "cannot change %s: a view of an earlier time is read-only", name);
}

static enum repository_err view_put_begin(struct repository *repository, const char *name,
                                          enum repository_mode mode,
                                          struct repository_put **ret_put)
{
    (void)mode, (void)ret_put;
    return view_remove(repository, name);
}

static enum repository_err view_lock_days(struct repository *repository, uint32_t *ret_days)
{
    return repository_s3_kind.lock_days(repository, ret_days);
}

const struct repository_kind s3_view_kind = {
    .close = bucket_close,
    .pause = repository_sleep,
    .put_begin = view_put_begin,
    .get = view_get,
    .list = view_list,
    .list_dirs = view_list_dirs,
    .remove = view_remove,
    .lock_days = view_lock_days,
};
