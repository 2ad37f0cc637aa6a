/* The URLs in cluster.yaml. They name their files by the paths on the machines, and have every
 * option that their test took from the operator's shell, which the service does not share. */
#include <inttypes.h>
#include <stdio.h>

#include "base/checksum.h"
#include "tools/ctl/setup/deployment.h"

#define SHARED_DIR CONTEXT_NODE_DIR "/"

const char *repository_url_shared_file(const char *url, enum portable_file file)
{
    const char *path = str_of(portable_path(url, file));
    return text_has_prefix(path, SHARED_DIR) ? path + strlen(SHARED_DIR) : NULL;
}

const char *repository_url_with_path(const char *url, enum portable_file file, const char *path)
{
    const struct slice old = portable_path(url, file);
    const char *at = (const char *)old.data;
    return str_format("%.*s%s%s", (int)(at - url), url, path, at + old.size);
}

const char *repository_url_with_credentials(const char *url, const char *path)
{
    const char *location = str_next(&url, '?'), *options = str_format("credentials=%s", path);
    for (const char *option; (option = str_next(&url, '&')) != NULL;)
        if (!text_has_prefix(option, "credentials=") && !text_has_prefix(option, "profile="))
            options = str_join(options, "&", option);
    return str_format(text_has_prefix(location, "s3://") ? "%s?%s&profile=default" : "%s?%s",
                      location, options);
}

const char *repository_url_here(const struct deployment *d, const char *url)
{
    for (enum portable_file file = 0; file < PORTABLE_FILE_COUNT && !d->imports_files; file++) {
        const char *name = repository_url_shared_file(url, file);
        if (name)
            url = repository_url_with_path(url, file,
                                           files_path(&d->files, str_format("files/%s", name)));
    }
    return url;
}

/* Copies a local file to files/, and returns the path that it will have on the machines or NULL. */
static const char *file_share(struct deployment *d, const char *key, const struct portable *p,
                              enum portable_file file)
{
    const char *path = str_of(portable_path(p->url, file));
    const char *name =
        str_format("%.*s.%s", (int)strcspn(key, "-"), key, portable_file_options[file]);
    struct files here = { .dir = path[0] == '/' ? "/" : "." };
    const struct slice contents =
        file == PORTABLE_CREDENTIALS ? slice_of_text(p->credentials.text) : files_get(&here, path);
    if (contents.data == NULL) {
        error_set(d->error, "cannot read %.300s", path);
        return NULL;
    }
    files_put(&d->files, str_format("files/%s", name), contents, 0600);
    if (!str_list_has(d->shared_files, name))
        d->shared_files = str_join(d->shared_files, ",", name);
    deployment_note(d, str_format("Copy %s to files/%s", path, name));
    return str_format(SHARED_DIR "%s", name);
}

static const char *digest_of(const struct deployment *d, const char *key)
{
    const char *url = description_value(&d->description, nullptr, key);
    return str_format("%016" PRIx64, checksum(slice_of_text(url), checksum(slice_of_text(key), 0)));
}

void repository_url_recall(struct deployment *d, const char *key)
{
    for (const struct ledger_event *e = d->ledger.first; e; e = e->next)
        if (e->kind == LEDGER_COMPLETED && str_equal(e->fields[0], digest_of(d, key)) &&
            description_setting(&d->description, nullptr, key))
            description_set(&d->description, key, str_of_hex(e->fields[1]));
}

/* Only `init` writes the description, whose lines it therefore knows. */
static bool url_record(struct deployment *d, const char *key, const char *url)
{
    const char *old = description_value(&d->description, nullptr, key);
    if (!d->imports_files) {
        ledger_add(&d->ledger, LEDGER_COMPLETED, digest_of(d, key), str_hex(slice_of_text(url)));
        description_set(&d->description, key, url);
        deployment_note(d, str_format("Set %s to %s, as it was tested", key, url));
        return true;
    }
    const struct slice text =
        slice_of_text(str_replace(files_text(&d->files, DESCRIPTION_FILE),
                                  str_format("%s: %s\n", key, description_quote(old)),
                                  str_format("%s: %s\n", key, description_quote(url))));
    files_put(&d->files, DESCRIPTION_FILE, text, 0644);
    return description_parse(&d->description, DESCRIPTION_FILE, text, d->error);
}

const char *repository_url_complete(struct deployment *d, const char *key)
{
    static struct portable p; /* large */
    const char *given = description_value(&d->description, NULL, key);
    if (!portable_is_bucket(given))
        return given;
    if (!portable_make(&p, repository_url_here(d, given), d->error))
        return NULL;
    const char *url = p.url;
    for (enum portable_file file = 0; file < PORTABLE_FILE_COUNT; file++) {
        const struct slice written = portable_path(given, file);
        if (portable_path(url, file).data == NULL)
            continue;
        const char *path =
            written.data && !d->imports_files ? str_of(written) : file_share(d, key, &p, file);
        if (path == NULL)
            return NULL;
        url = repository_url_with_path(url, file, path);
    }
    if (error_is_set(&p.warning))
        fprintf(stderr, "Warning: %s: %s\n", key, p.warning.message);
    return str_equal(url, given) || url_record(d, key, url) ? str_format("%s", p.url) : NULL;
}
