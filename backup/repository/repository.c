#include "backup/repository/repository.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/repository/kind.h"
#include "backup/repository/patience.h"
#include "base/escape.h"

static const struct repository_kind *const kinds[] = {
    &repository_file_kind,  &repository_s3_kind,   &repository_gcs_kind,
    &repository_azure_kind, &repository_exec_kind,
};

enum { FIRST_GET_BYTES = 1 << 20 }; /* a log segment is rarely larger */

DEFINE_STRERROR(repository_strerror, enum repository_err, REPOSITORY_ERRORS)

/* ---- helpers for back ends ---- */

enum repository_err repository_fail(struct repository *repository, enum repository_err err,
                                    const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    error_vset(&repository->error, format, arguments);
    va_end(arguments);
    char *message = repository->error.message;
    escape_terminal_copy(message, sizeof repository->error.message, slice_of_text(message));
    repository->error.cause = err == REPOSITORY_E_UNAVAILABLE ? CAUSE_TRANSIENT
                              : err == REPOSITORY_E_COLD      ? CAUSE_COLD
                                                              : CAUSE_OTHER;
    repository->had_outage |=
        err == REPOSITORY_E_UNAVAILABLE || err == REPOSITORY_E_IO || err == REPOSITORY_E_DENIED;
    return err;
}

enum repository_err repository_fail_long_list(struct repository *repository, const char *prefix)
{
    return repository_fail(repository, REPOSITORY_E_TOO_LARGE,
                           "cannot list \"%.200s\": more than %d objects; remove foreign files",
                           prefix, REPOSITORY_LIST_OBJECTS_MAX);
}

enum repository_err repository_check_cancelled(struct repository *repository)
{
    repository->progress++;
    return atomic_load(&repository->is_cancelled)
               ? repository_fail(repository, REPOSITORY_E_CANCELLED, "%s",
                                 repository_strerror(REPOSITORY_E_CANCELLED))
               : REPOSITORY_OK;
}

static bool is_name_byte(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
           (c != '\0' && strchr("-_.+=", c) != NULL);
}

/* A prefix may end anywhere in a name. Neither may start with '-', which a command would parse as
 * an option. */
static bool is_prefix(const char *text)
{
    bool begins = true; /* at the start of a path component */
    for (const char *at = text; *at != '\0'; at++) {
        if (*at == '/' ? begins : !is_name_byte(*at) || (begins && *at == '.'))
            return false;
        begins = *at == '/';
    }
    return text[0] != '-' && strlen(text) < REPOSITORY_NAME_BYTES_MAX;
}

bool repository_name_is_valid(const char *name)
{
    size_t size = strlen(name);
    return size > 0 && name[size - 1] != '/' && is_prefix(name);
}

/* ---- open and close ---- */

static enum repository_err unknown_kind(const char *url, struct error *error)
{
    error_set(error, "invalid repository URL \"%.200s\"; expected", url);
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++)
        error_append(error, "%s %s", i == 0 ? "" : " or", kinds[i]->syntax);
    return REPOSITORY_E_URL;
}

enum repository_err repository_open(struct repository **ret_repository, const char *url,
                                    struct error *error)
{
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        size_t scheme_bytes = strlen(kinds[i]->scheme);
        if (strncmp(url, kinds[i]->scheme, scheme_bytes) != 0)
            continue;
        struct repository *repository;
        enum repository_err err = kinds[i]->open(&repository, url + scheme_bytes, error);
        if (err == REPOSITORY_OK) {
            repository->kind = kinds[i];
            *ret_repository = repository;
        }
        return err;
    }
    return unknown_kind(url, error);
}

void repository_close(struct repository *repository)
{
    if (repository != NULL)
        repository->kind->close(repository);
}

void repository_keys_set(struct repository *repository, const struct backup_keys *keys)
{
    repository->keys = keys;
}

const struct backup_keys *repository_keys(const struct repository *repository)
{
    return repository->keys;
}

const char *repository_error(const struct repository *repository)
{
    return repository->error.message;
}

bool repository_explain(const struct repository *repository, struct error *error)
{
    *error = repository->error;
    return false;
}

bool repository_had_outage(const struct repository *repository)
{
    return repository->had_outage;
}

const char *repository_host(const struct repository *repository)
{
    return repository->host ?: "";
}

unsigned repository_progress(const struct repository *repository)
{
    return repository->progress;
}

void repository_cancel(struct repository *repository)
{
    atomic_store(&repository->is_cancelled, true);
}

static enum repository_err check(struct repository *repository, const char *name)
{
    enum repository_err err = repository_check_cancelled(repository);
    if (err != REPOSITORY_OK)
        return err;
    if (!repository_name_is_valid(name))
        return repository_fail(repository, REPOSITORY_E_NAME, "invalid object name \"%.200s\"",
                               name);
    return REPOSITORY_OK;
}

/* ---- put ---- */

enum repository_err repository_put_stage(struct repository *repository, const char *name,
                                         enum repository_mode mode, struct slice bytes,
                                         struct repository_put **ret_put)
{
    enum repository_err err = check(repository, name);
    if (err != REPOSITORY_OK)
        return err;
    struct repository_put *put;
    err = repository->kind->put_begin(repository, name, mode, &put);
    if (err != REPOSITORY_OK)
        return err;
    put->repository = repository;
    put->mode = mode;
    memcpy(put->name, name, strlen(name) + 1);
    err = bytes.size > 0 ? repository->kind->put_write(put, bytes) : REPOSITORY_OK;
    if (err == REPOSITORY_OK)
        *ret_put = put;
    else
        repository_put_abort(put);
    return err;
}

enum repository_err repository_put_commit(struct repository_put *put)
{
    enum repository_err err = check(put->repository, put->name);
    if (err == REPOSITORY_OK)
        err = put->repository->kind->put_commit(put);
    repository_put_abort(put);
    return err;
}

void repository_put_abort(struct repository_put *put)
{
    put->repository->kind->put_free(put);
}

enum repository_err repository_put(struct repository *repository, const char *name,
                                   enum repository_mode mode, struct slice bytes)
{
    struct repository_put *put;
    enum repository_err err = repository_put_stage(repository, name, mode, bytes, &put);
    return err == REPOSITORY_OK ? repository_put_commit(put) : err;
}

void repository_put_overlapping(struct repository *repository, const char *name,
                                enum repository_err ret_errs[2])
{
    struct repository_put *first = NULL;
    ret_errs[0] = ret_errs[1] = check(repository, name);
    if (ret_errs[0] == REPOSITORY_OK && repository->kind->put_overlapping != NULL) {
        repository->kind->put_overlapping(repository, name, ret_errs);
        return;
    }
    enum repository_err err = repository_put_stage(repository, name, REPOSITORY_IF_ABSENT,
                                                   slice_of_text("first"), &first);
    if (err != REPOSITORY_OK) {
        ret_errs[0] = ret_errs[1] = err;
        return;
    }
    ret_errs[1] = repository_put(repository, name, REPOSITORY_IF_ABSENT, slice_of_text("second"));
    const struct error why = repository->error;
    ret_errs[0] = repository_put_commit(first);
    if (ret_errs[0] == REPOSITORY_E_EXISTS)
        repository->error = why;
}

bool repository_put_together(struct repository *repository, const char *name,
                             enum repository_err ret_errs[2])
{
    if (repository->kind->put_together == nullptr)
        return false;
    ret_errs[0] = ret_errs[1] = check(repository, name);
    if (ret_errs[0] == REPOSITORY_OK)
        repository->kind->put_together(repository, name, ret_errs);
    return true;
}

/* ---- get ---- */

enum repository_err repository_get(struct repository *repository, const char *name, uint64_t offset,
                                   uint8_t *to, size_t size, struct repository_got *ret_got)
{
    enum repository_err err = check(repository, name);
    struct patient_call call = patience_begin(repository);
    if (err == REPOSITORY_OK)
        do
            err = repository->kind->get(repository, name, offset, to, size, ret_got);
        while (patience_retries(&call, &err));
    if (err != REPOSITORY_OK)
        return err;
    uint64_t rest = offset < ret_got->total ? ret_got->total - offset : 0;
    if (ret_got->size != (rest < size ? rest : size))
        return repository_fail(repository, REPOSITORY_E_IO,
                               "cannot read %s: the bytes received do not match its reported size",
                               name);
    return REPOSITORY_OK;
}

/* Reads the rest of the object, after the first got->size bytes. */
static enum repository_err get_rest(struct repository *repository, const char *name,
                                    uint8_t **bytes, struct repository_got *got)
{
    uint8_t *larger = realloc(*bytes, (size_t)got->total);
    if (larger == NULL)
        return repository_fail(repository, REPOSITORY_E_NOMEM, "out of memory for %s", name);
    *bytes = larger;
    struct repository_got rest;
    enum repository_err err = repository_get(repository, name, got->size, larger + got->size,
                                             (size_t)got->total - got->size, &rest);
    if (err != REPOSITORY_OK)
        return err;
    if (rest.total != got->total)
        return repository_fail(repository, REPOSITORY_E_IO,
                               "%s was replaced while it was being read; try again", name);
    got->size += rest.size;
    return REPOSITORY_OK;
}

enum repository_err repository_get_whole(struct repository *repository, const char *name,
                                         size_t size_max, uint8_t **ret_bytes, size_t *ret_size)
{
    size_t first = size_max < FIRST_GET_BYTES ? size_max : FIRST_GET_BYTES;
    uint8_t *bytes = malloc(first == 0 ? 1 : first);
    if (bytes == NULL)
        return repository_fail(repository, REPOSITORY_E_NOMEM, "out of memory for %s", name);
    struct repository_got got;
    enum repository_err err = repository_get(repository, name, 0, bytes, first, &got);
    if (err == REPOSITORY_OK && got.total > size_max)
        err = repository_fail(repository, REPOSITORY_E_TOO_LARGE,
                              "%s has %llu bytes, at most %zu are expected", name,
                              (unsigned long long)got.total, size_max);
    if (err == REPOSITORY_OK && got.total > got.size)
        err = get_rest(repository, name, &bytes, &got);
    if (err != REPOSITORY_OK) {
        free(bytes);
        return err;
    }
    *ret_bytes = bytes;
    *ret_size = got.size;
    return REPOSITORY_OK;
}

void repository_may_send_set(struct repository *repository, const atomic_bool *may_send)
{
    repository->may_send = may_send;
}

bool repository_put_was_refused(const struct repository *repository)
{
    return repository->was_refused;
}

enum repository_err repository_stored_ms(struct repository *repository, const char *name,
                                         uint64_t *ret_wall_ms)
{
    enum repository_err err = check(repository, name);
    *ret_wall_ms = 0;
    struct patient_call call = patience_begin(repository);
    if (err == REPOSITORY_OK && repository->kind->stored_ms != NULL)
        do
            err = repository->kind->stored_ms(repository, name, ret_wall_ms);
        while (patience_retries(&call, &err));
    return err;
}

/* ---- create ---- */

struct lookup {
    const char *name;
    bool is_listed;
};

static bool on_lookup_name(void *owner, const struct repository_entry *entry)
{
    struct lookup *lookup = owner;
    lookup->is_listed = strcmp(entry->name, lookup->name) == 0;
    return false;
}

/* Distinguishes a permanent obstruction from a repository failure. Listings show only objects. */
static enum repository_err unreadable_classify(struct repository *repository, const char *name,
                                               enum repository_err read_err)
{
    struct lookup lookup = { .name = name };
    if (read_err == REPOSITORY_E_IO) {
        enum repository_err err =
            repository_list_first(repository, name, 1, on_lookup_name, &lookup);
        if (err != REPOSITORY_OK)
            return err;
        if (lookup.is_listed)
            return read_err;
    } else if (read_err != REPOSITORY_E_ABSENT && read_err != REPOSITORY_E_DENIED) {
        return read_err;
    }
    return repository_fail(repository, REPOSITORY_E_OBSTRUCTED, "cannot create %s: %s; remove it",
                           name, repository_strerror(REPOSITORY_E_OBSTRUCTED));
}

enum repository_err repository_create(struct repository *repository, const char *name,
                                      struct slice bytes)
{
    uint8_t *found = NULL;
    size_t size = 0;
    struct patient_call call = patience_begin(repository);
    enum repository_err err = repository_put(repository, name, REPOSITORY_IF_ABSENT, bytes);
    repository->was_refused =
        err == REPOSITORY_E_DENIED || err == REPOSITORY_E_FULL || err == REPOSITORY_E_UNSUPPORTED;
    while (patience_retries(&call, &err))
        err = repository_put(repository, name, REPOSITORY_IF_ABSENT, bytes);
    if (err != REPOSITORY_E_EXISTS)
        return err;
    err = repository_get_whole(repository, name, bytes.size, &found, &size);
    if (err != REPOSITORY_OK && err != REPOSITORY_E_TOO_LARGE)
        return unreadable_classify(repository, name, err);
    bool is_same = err == REPOSITORY_OK && slice_equal(slice_of(found, size), bytes);
    free(found);
    return is_same ? REPOSITORY_OK
                   : repository_fail(repository, REPOSITORY_E_EXISTS,
                                     "cannot create %s: it already exists with different content",
                                     name);
}

/* ---- list and remove ---- */

struct checked_list {
    const char *prefix;
    const char *after;
    bool with_removed;
    repository_visit_fn *visit;
    void *owner;
    char last[REPOSITORY_NAME_BYTES_MAX];      /* the name that was visited last */
    size_t count;                              /* includes skipped names */
    char misplaced[REPOSITORY_NAME_BYTES_MAX]; /* the name that broke the order, or "" */
};

/* Enforces the contract of repository_list, whatever the back end returns. */
static bool on_unchecked_entry(void *owner, const struct repository_entry *entry)
{
    struct checked_list *list = owner;
    const char *name = entry->name;
    if (++list->count > REPOSITORY_LIST_OBJECTS_MAX)
        return false;
    if (strncmp(name, list->prefix, strlen(list->prefix)) != 0 || strcmp(name, list->after) <= 0 ||
        !repository_name_is_valid(name) || (entry->hidden_ms > 0 && !list->with_removed))
        return true;
    if (strcmp(name, list->last) <= 0) {
        memcpy(list->misplaced, name, strlen(name) + 1);
        return false;
    }
    memcpy(list->last, name, strlen(name) + 1);
    return list->visit(list->owner, entry);
}

/* Most listings stop after a few names, so the pages start short. */
size_t repository_page_names(const struct repository *repository, size_t page)
{
    size_t names = repository->wanted_names > 0 ? repository->wanted_names : 200;
    for (; page > 0 && names < REPOSITORY_PAGE_NAMES_MAX; page--)
        names *= 8;
    return names < REPOSITORY_PAGE_NAMES_MAX ? names : REPOSITORY_PAGE_NAMES_MAX;
}

static enum repository_err list_checked(struct repository *repository, const char *prefix,
                                        const char *after, size_t wanted, bool with_removed,
                                        repository_visit_fn *visit, void *owner)
{
    enum repository_err err = check(repository, "x");
    if (err != REPOSITORY_OK)
        return err;
    if (!is_prefix(prefix) || !is_prefix(after))
        return repository_fail(repository, REPOSITORY_E_NAME,
                               "invalid object name prefix \"%.200s\"",
                               is_prefix(prefix) ? after : prefix);
    struct checked_list list = { prefix, after, with_removed, visit, .owner = owner };
    repository->wanted_names = wanted;
    struct patient_call call = patience_begin(repository);
    char resumed[REPOSITORY_NAME_BYTES_MAX];
    do {
        if (list.last[0] != '\0')
            list.after = memcpy(resumed, list.last, sizeof resumed);
        err = repository->kind->list(repository, prefix, list.after, on_unchecked_entry, &list);
    } while (patience_retries(&call, &err));
    repository->wanted_names = 0;
    if (list.count > REPOSITORY_LIST_OBJECTS_MAX)
        return repository_fail_long_list(repository, prefix);
    if (list.misplaced[0] != '\0')
        return repository_fail(repository, REPOSITORY_E_IO,
                               "the repository does not sort names by their bytes (LC_ALL=C sort): "
                               "it lists %.200s after %.200s",
                               list.misplaced, list.last);
    return err;
}

enum repository_err repository_list(struct repository *repository, const char *prefix,
                                    const char *after, repository_visit_fn *visit, void *owner)
{
    return list_checked(repository, prefix, after, 0, false, visit, owner);
}

enum repository_err repository_list_first(struct repository *repository, const char *prefix,
                                          size_t wanted, repository_visit_fn *visit, void *owner)
{
    return list_checked(repository, prefix, "", wanted, false, visit, owner);
}

/* Derives directories from the names of their objects. */
struct dir_list {
    size_t prefix_bytes;
    size_t objects_max; /* per directory, before a new listing skips the rest */
    repository_visit_fn *visit;
    void *owner;
    char dir[REPOSITORY_NAME_BYTES_MAX]; /* the last one visited */
    size_t objects;                      /* in that directory */
    bool skips;
};

static bool on_dir_object(void *owner, const struct repository_entry *entry)
{
    struct dir_list *list = owner;
    const char *slash = strchr(entry->name + list->prefix_bytes, '/');
    if (slash == NULL)
        return true;
    size_t size = (size_t)(slash + 1 - entry->name);
    if (strncmp(entry->name, list->dir, size) == 0) {
        list->skips = ++list->objects == list->objects_max;
        return !list->skips;
    }
    memcpy(list->dir, entry->name, size);
    list->dir[size] = '\0';
    list->objects = 1;
    return list->visit(list->owner, &(struct repository_entry){ .name = list->dir });
}

/* Remembers how far a kind's listing has got. */
struct tracked_list {
    repository_visit_fn *visit;
    void *owner;
    char last[REPOSITORY_NAME_BYTES_MAX];
};

static bool on_tracked_entry(void *owner, const struct repository_entry *entry)
{
    struct tracked_list *list = owner;
    snprintf(list->last, sizeof list->last, "%s", entry->name);
    return list->visit(list->owner, entry);
}

static enum repository_err list_dirs_of_kind(struct repository *repository, const char *prefix,
                                             const char *after, repository_visit_fn *visit,
                                             void *owner)
{
    struct tracked_list list = { .visit = visit, .owner = owner };
    struct patient_call call = patience_begin(repository);
    char resumed[REPOSITORY_NAME_BYTES_MAX];
    enum repository_err err;
    do {
        if (list.last[0] != '\0')
            after = memcpy(resumed, list.last, sizeof resumed);
        err = repository->kind->list_dirs(repository, prefix, after, on_tracked_entry, &list);
    } while (patience_retries(&call, &err));
    return err;
}

enum repository_err repository_list_dirs(struct repository *repository, const char *prefix,
                                         const char *after, repository_visit_fn *visit, void *owner)
{
    enum repository_err err = check(repository, "x");
    if (err != REPOSITORY_OK)
        return err;
    ASSERT(is_prefix(prefix) && (prefix[0] == '\0' || prefix[strlen(prefix) - 1] == '/'));
    if (repository->kind->list_dirs != NULL)
        return list_dirs_of_kind(repository, prefix, after, visit, owner);
    struct dir_list list = {
        .prefix_bytes = strlen(prefix), .objects_max = 1000, .visit = visit, .owner = owner
    };
    snprintf(list.dir, sizeof list.dir, "%s", after);
    for (size_t listed = 0; listed <= REPOSITORY_LIST_OBJECTS_MAX; listed += list.objects_max) {
        char from[REPOSITORY_NAME_BYTES_MAX];
        memcpy(from, list.dir, sizeof from);
        if (from[0] != '\0' && from[strlen(from) - 1] == '/')
            from[strlen(from) - 1] = '0'; /* follows '/', so it sorts after the whole directory */
        list.skips = false;
        err = repository_list(repository, prefix, from, on_dir_object, &list);
        if (err != REPOSITORY_OK || !list.skips)
            return err;
    }
    return repository_fail_long_list(repository, prefix);
}

enum repository_err repository_remove(struct repository *repository, const char *name)
{
    enum repository_err err = check(repository, name);
    struct patient_call call = patience_begin(repository);
    if (err == REPOSITORY_OK)
        do
            err = repository->kind->remove(repository, name);
        while (patience_retries(&call, &err));
    repository->has_refused_removal |=
        err == REPOSITORY_E_DENIED || err == REPOSITORY_E_LOCKED || err == REPOSITORY_E_UNSUPPORTED;
    return err;
}

bool repository_may_remove(const struct repository *repository)
{
    return !repository->has_refused_removal;
}

enum repository_err repository_vet(struct repository *repository, const char *dir)
{
    enum repository_err err = check(repository, dir);
    return err == REPOSITORY_OK && repository->kind->vet != nullptr
               ? repository->kind->vet(repository, dir)
               : err;
}

enum repository_err repository_lock_days(struct repository *repository, uint32_t *ret_days)
{
    enum repository_err err = check(repository, "x");
    *ret_days = 0;
    struct patient_call call = patience_begin(repository);
    if (err == REPOSITORY_OK && repository->kind->lock_days != NULL)
        do
            err = repository->kind->lock_days(repository, ret_days);
        while (patience_retries(&call, &err));
    return err;
}

/* ---- old versions ---- */

enum repository_err repository_rewind(struct repository *repository, uint64_t wall_ms)
{
    ASSERT(wall_ms > 0);
    if (repository->kind->view == NULL)
        return repository_fail(
            repository, REPOSITORY_E_UNSUPPORTED,
            "only a versioned S3 bucket can be read as it was at an earlier time");
    repository->kind = repository->kind->view;
    repository->rewound_ms = wall_ms;
    return REPOSITORY_OK;
}

bool repository_is_rewound(const struct repository *repository)
{
    return repository->rewound_ms > 0;
}

enum repository_err repository_list_with_removed(struct repository *repository, const char *prefix,
                                                 size_t wanted, repository_visit_fn *visit,
                                                 void *owner)
{
    return list_checked(repository, prefix, "", wanted, true, visit, owner);
}

enum repository_err repository_list_versions(struct repository *repository, const char *prefix,
                                             bool lists_dirs, repository_visit_fn *visit,
                                             void *owner)
{
    enum repository_err err = check(repository, "x");
    ASSERT(is_prefix(prefix));
    if (err != REPOSITORY_OK)
        return err;
    if (repository->kind->list_versions == NULL)
        return repository_fail(repository, REPOSITORY_E_UNSUPPORTED,
                               "the repository keeps no old versions");
    /* A name does not identify a version, so such a listing cannot be resumed. */
    struct tracked_list list = { .visit = visit, .owner = owner };
    struct patient_call call = patience_begin(repository);
    do
        err = repository->kind->list_versions(repository, prefix, lists_dirs, on_tracked_entry,
                                              &list);
    while (list.last[0] == '\0' && patience_retries(&call, &err));
    return err;
}
