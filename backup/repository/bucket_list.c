/* Listings of a bucket, one page at a time. */
#include <stdio.h>
#include <stdlib.h>

#include "backup/repository/bucket.h"

enum {
    PAGE_BYTES = 2 << 20,
    /* Pages may be short or empty, so the limit on objects alone would not end a listing. */
    PAGES_MAX = REPOSITORY_LIST_OBJECTS_MAX / 500,
};

/* Skips keys outside the repository. */
void bucket_listing_add(struct bucket_listing *listing, const char *key, uint64_t bytes)
{
    const char *prefix = listing->bucket->prefix;
    if (!listing->is_stopped && text_has_prefix(key, prefix))
        listing->is_stopped = !listing->visit(
            listing->owner,
            &(struct repository_entry){ .name = key + strlen(prefix), .bytes = bytes });
}

bool bucket_listing_continue(struct bucket_listing *listing, const char *token)
{
    return snprintf(listing->next, sizeof listing->next, "%s", token) < (int)sizeof listing->next;
}

static enum repository_err page_read(struct bucket *b, struct slice body, void *owner)
{
    struct bucket_listing *listing = owner;
    listing->next[0] = '\0';
    return b->service->page_read(b, body, listing);
}

static enum repository_err page_visit(struct bucket *b, struct bucket_listing *listing,
                                      size_t number, uint8_t *page)
{
    char query[BUCKET_QUERY_BYTES_MAX];
    struct buffer parameters = buffer_text(query, sizeof query);
    struct bucket_response response;
    const struct bucket_call call = { .method = "GET",
                                      .key = "",
                                      .query = query,
                                      .to = page,
                                      .capacity = PAGE_BYTES,
                                      .read = page_read,
                                      .owner = listing };
    snprintf(listing->page_keys, sizeof listing->page_keys, "%zu",
             listing->lists_dirs ? REPOSITORY_PAGE_NAMES_MAX
                                 : repository_page_names(&b->base, number));
    b->service->page_query(listing, &parameters);
    if (parameters.has_overflowed)
        return FAIL(&b->why, REPOSITORY_E_IO, "the names are too long");
    enum repository_err err = bucket_call(b, &call, &response);
    return err == REPOSITORY_E_ABSENT ? REPOSITORY_E_IO : err; /* it is the bucket that is absent */
}

static enum repository_err pages_visit(struct repository *repository, bool lists_dirs,
                                       const char *prefix, const char *after,
                                       repository_visit_fn *visit, void *owner)
{
    struct bucket *b = (struct bucket *)repository;
    struct bucket_listing listing = { .prefix = bucket_key_of(b, prefix),
                                      .lists_dirs = lists_dirs,
                                      .bucket = b,
                                      .visit = visit,
                                      .owner = owner };
    if (after[0] != '\0')
        listing.after = bucket_key_of(b, after);
    uint8_t *page = malloc(PAGE_BYTES);
    if (page == NULL)
        return repository_fail(repository, REPOSITORY_E_NOMEM, "out of memory for a listing");
    enum repository_err err;
    size_t pages = 0;
    do
        err = pages++ < PAGES_MAX ? bucket_fail(b, page_visit(b, &listing, pages - 1, page), "list",
                                                prefix[0] != '\0' ? prefix : "the bucket")
                                  : repository_fail_long_list(repository, prefix);
    while (err == REPOSITORY_OK && !listing.is_stopped && listing.next[0] != '\0');
    free(page);
    return err;
}

enum repository_err bucket_list(struct repository *repository, const char *prefix,
                                const char *after, repository_visit_fn *visit, void *owner)
{
    return pages_visit(repository, false, prefix, after, visit, owner);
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

enum repository_err bucket_list_dirs(struct repository *repository, const char *prefix,
                                     const char *after, repository_visit_fn *visit, void *owner)
{
    struct dirs dirs = { .prefix = prefix, .after = after, .visit = visit, .owner = owner };
    enum repository_err err = pages_visit(repository, true, prefix, after, on_dir, &dirs);
    return dirs.is_unsorted
               ? repository_fail(
                     repository, REPOSITORY_E_IO,
                     "the repository does not sort names by their bytes: it lists %.200s too late",
                     dirs.last)
               : err;
}
