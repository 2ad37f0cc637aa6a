#include "backup/repository/portable.h"

#include <stdio.h>

#include "backup/repository/bucket.h"

const char *const portable_file_options[PORTABLE_FILE_COUNT] = { "credentials", "ca" };

/* ---- the URL ---- */

bool portable_is_bucket(const char *url)
{
    return text_has_prefix(url, repository_s3_kind.scheme) ||
           text_has_prefix(url, repository_gcs_kind.scheme) ||
           text_has_prefix(url, repository_azure_kind.scheme);
}

/* As in bucket.c, the last value counts. */
static struct slice option_find(const char *url, const char *name)
{
    struct slice found = { 0 };
    size_t size = strlen(name);
    for (const char *at = strchr(url, '?'); at != NULL; at = strchr(at + 1, '&'))
        if (strncmp(at + 1, name, size) == 0 && at[1 + size] == '=')
            found = slice_of(at + size + 2, strcspn(at + size + 2, "&"));
    return found;
}

struct slice portable_path(const char *url, enum portable_file file)
{
    return portable_is_bucket(url) ? option_find(url, portable_file_options[file])
                                   : (struct slice){ 0 };
}

/* Changes the URL as little as possible, so that one that is complete stays the same. */
static bool option_record(struct portable *p, const char *name, const char *value,
                          struct error *error)
{
    char url[sizeof p->url];
    const char *given = (const char *)option_find(p->url, name).data;
    int size = given != NULL ? snprintf(url, sizeof url, "%.*s%s%s", (int)(given - p->url), p->url,
                                        value, strchrnul(given, '&'))
                             : snprintf(url, sizeof url, "%s%c%s=%s", p->url,
                                        strchr(p->url, '?') != NULL ? '&' : '?', name, value);
    if (size >= (int)sizeof url || strchr(value, '&') != NULL)
        return error_set(error, "%s=%.200s cannot be added to the URL: it is too long, or has an &",
                         name, value);
    memcpy(p->url, url, sizeof url);
    return true;
}

static bool options_record(const struct bucket *b, struct portable *p, struct error *error)
{
    for (size_t i = 0; i < BUCKET_OPTIONS_MAX; i++) {
        const char *name = b->service->options[i];
        const char *value = name != NULL ? bucket_option(b, name) : NULL;
        bool is_used = value != NULL && (b->is_secure || strcmp(name, "ca") != 0);
        if (is_used && !option_record(p, name, value, error))
            return false;
    }
    return true;
}

/* ---- what a URL cannot have ---- */

static const char *first_variable(const char *const *names)
{
    while (*names != NULL && token_getenv(*names) == NULL)
        names++;
    return *names;
}

static bool credentials_export(struct bucket *b, struct portable *p, struct error *error)
{
    const char *file = bucket_option(b, "credentials");
    if (b->service->credentials_export != NULL)
        return b->service->credentials_export(b, p, error);
    if (file != NULL)
        return token_file_read(file, &p->credentials, error);
    snprintf(p->source, sizeof p->source, "%s",
             first_variable(b->service->credentials_variables) ?: "");
    return true;
}

/* A proxy is a property of a machine's network rather than of the bucket, so it is not an option.
 */
static void warning_write(const struct bucket *b, struct portable *p)
{
    const char *const proxies[] = { b->is_secure ? "https_proxy" : "http_proxy", "all_proxy",
                                    "ALL_PROXY", b->is_secure ? "HTTPS_PROXY" : NULL, NULL };
    const char *proxy = first_variable(proxies);
    bool has_file = bucket_option(b, "credentials") != NULL, has_source = p->source[0] != '\0';
    struct error *w = &p->warning;
    if (has_file && has_source)
        error_set(w,
                  "The credentials depend on %s. That must work on every machine, for the "
                  "service's user.",
                  p->source);
    if (!has_file && has_source)
        error_set(w, "The test took its credentials from %s, which the machines will not have. ",
                  p->source);
    if (!has_file)
        error_append(w,
                     "The machines need %s with access to the bucket, or else %s as "
                     "credentials=FILE in the URL.",
                     b->service->identity, b->service->credentials_file);
    if (!has_file && option_find(p->url, "profile").data != NULL)
        error_append(w, " Without that file, remove profile= from the URL.");
    if (proxy != NULL)
        error_append(w,
                     "%sThis shell has a proxy in %s. If the machines need one, set the variable "
                     "with `systemctl edit holdfast holdfast-backup@`.",
                     error_is_set(w) ? " " : "", proxy);
}

static bool listing_stop(void *owner, const struct repository_entry *entry)
{
    (void)owner, (void)entry;
    return false;
}

bool portable_make(struct portable *ret_portable, const char *url, struct error *error)
{
    struct repository *repository;
    ASSERT(portable_is_bucket(url));
    *ret_portable = (struct portable){ 0 };
    if (strlen(url) >= sizeof ret_portable->url)
        return error_set(error, "the URL is too long");
    memcpy(ret_portable->url, url, strlen(url));
    if (repository_open(&repository, url, error) != REPOSITORY_OK)
        return false;
    struct bucket *b = (struct bucket *)repository;
    bool ok = (repository_list(repository, "", "", listing_stop, NULL) == REPOSITORY_OK ||
               error_set(error, "%s", repository_error(repository))) &&
              credentials_export(b, ret_portable, error) && options_record(b, ret_portable, error);
    if (ok)
        warning_write(b, ret_portable);
    repository_close(repository);
    return ok;
}
