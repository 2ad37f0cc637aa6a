/* Tests the repositories that a description names, before any machine is told to use them. */
#include <inttypes.h>

#include "backup/format/marker.h"
#include "backup/repository/probe.h"
#include "base/checksum.h"
#include "tools/ctl/setup/backup_init.h"
#include "tools/ctl/setup/deployment.h"

const char *deployment_location_digest(const char *url)
{
    return str_format("%016" PRIx64, checksum(slice_of(url, strcspn(url, "?")), 0));
}

static const char *access_digest(struct deployment *d, const char *key)
{
    const char *url = description_value(&d->description, nullptr, key);
    uint64_t sum = 0;
    for (enum portable_file file = 0; file < PORTABLE_FILE_COUNT; file++) {
        const char *name = repository_url_shared_file(url, file);
        if (name)
            sum = checksum(files_get(&d->files, str_format("files/%s", name)), sum);
    }
    return str_format("%016" PRIx64, checksum(slice_of_text(url), sum));
}

static bool shared_files_check(struct deployment *d, const char *key, const char *url)
{
    for (enum portable_file file = 0; file < PORTABLE_FILE_COUNT && !d->imports_files; file++) {
        const char *name = repository_url_shared_file(url, file);
        if (name && !str_list_has(d->shared_files, name))
            return error_set(d->error, "%s names the %s %.100s, but %.300s lacks that file", key,
                             portable_file_options[file], name, files_path(&d->files, "files"));
    }
    return true;
}

/* A node starts even with wrong options or credentials, and its backup would stop. Returns as
 * repository_prepare does. */
static const char *access_check(struct deployment *d, const char *key, const char *url)
{
    struct repository *repository;
    if (!portable_is_bucket(url) ||
        ledger_find(d->ledger.first, LEDGER_REPOSITORY, access_digest(d, key)))
        return repository_url_here(d, url);
    const char *here = repository_url_complete(d, key);
    bool ok = here && repository_open(&repository, here, d->error) == REPOSITORY_OK;
    if (ok) {
        bool has_marker;
        ok = d->is_dry ? marker_find(repository, &has_marker, d->error)
                       : probe_run(repository, probe_id_new(), d->error) != PROBE_UNKNOWN;
        repository_close(repository);
    }
    if (ok)
        ledger_add(&d->ledger, LEDGER_REPOSITORY, access_digest(d, key));
    else
        error_wrap(d->error, "%s, with its new options or credentials", key);
    return ok ? here : nullptr;
}

/* Returns a URL that works on this machine before the files are written, "" if the setting is
 * absent, or nullptr. A repository that is in use is not marked again: if it is not mounted, the
 * marker would make the cluster archive to the empty mount point. */
static const char *repository_prepare(struct deployment *d, const char *key, bool needs_keys)
{
    const char *url = description_value(&d->description, nullptr, key);
    const char *digest = deployment_location_digest(url);
    if (!shared_files_check(d, key, url))
        return nullptr;
    if (url[0] == '\0' || ledger_find(d->ledger.first, LEDGER_REPOSITORY, digest))
        return !needs_keys || deployment_required_text(d, "operator/members.keys")
                   ? access_check(d, key, url)
                   : nullptr;
    const char *here = repository_url_complete(d, key);
    const char *remedy = needs_keys ? "choose another prefix or directory for a new cluster or, to "
                                      "recover the directory of the existing one, see `holdfastctl "
                                      "help pull`"
                                    : nullptr;
    struct output *report = str_equal(key, "witness") ? nullptr : d->report;
    if (!here || !(d->is_dry ? backup_repository_inspect(here, remedy, d->error)
                             : backup_repository_test(report, here, remedy, d->error))) {
        error_wrap(d->error, "%s", key);
        return nullptr;
    }
    d->unmarked = str_join(d->unmarked, "\n", here);
    ledger_add(&d->ledger, LEDGER_REPOSITORY, digest);
    if (portable_is_bucket(url))
        ledger_add(&d->ledger, LEDGER_REPOSITORY, access_digest(d, key));
    return !needs_keys || archive_keys_create(d) ? here : nullptr;
}

/* Records that the location is used for this, and returns whether that is new. */
static bool use_add(struct deployment *d, const char *url, const char *use)
{
    uint64_t location = checksum(slice_of(url, strcspn(url, "?")), 0);
    const char *digest = str_format("%016" PRIx64, checksum(slice_of_text(use), location));
    if (url[0] == '\0' || ledger_find(d->ledger.first, LEDGER_REPOSITORY, digest))
        return false;
    ledger_add(&d->ledger, LEDGER_REPOSITORY, digest);
    return true;
}

/* Only a proven fault is a reason to refuse. The cluster's own probes follow. */
static bool fault_check(struct deployment *d, const char *url, const char *use)
{
    struct repository *repository;
    struct error why;
    if (repository_open(&repository, url, &why) != REPOSITORY_OK)
        return true;
    bool is_faulty = (d->is_dry ? probe_recall(repository, &why)
                                : probe_run(repository, probe_id_new(), &why)) == PROBE_FAULTY;
    repository_close(repository);
    return !is_faulty || error_set(d->error, "cannot add %s: %s", use, why.message);
}

static bool has_lease(const struct description *all)
{
    for (const struct machine *m = all->machines; m < all->machines + all->machine_count; m++) {
        const char *value = description_value(all, m, "backup-lease");
        if (value[0] != '\0' && !str_equal(value, "false"))
            return true;
    }
    return false;
}

/* A cluster that already relies on a faulty repository must remain manageable, so only new uses are
 * refused. Standbys count by their number, which lets a lost machine be replaced. */
static bool new_uses_check(struct deployment *d, const char *url, const char *witness)
{
    const char *use = nullptr;
    for (size_t i = 0; i < description_count(&d->description, ROLE_STANDBY); i++)
        if (use_add(d, url, str_format("standby %zu", i)))
            use = "a standby";
    if (has_lease(&d->description) && use_add(d, url, "backup-lease"))
        use = "backup-lease";
    return (!use || fault_check(d, url, use)) &&
           (!use_add(d, witness, "witness") || fault_check(d, witness, "a witness"));
}

bool repositories_prepare(struct deployment *d)
{
    bool needs_keys =
        deployment_repository(d)[0] != '\0' && !files_text(&d->files, "operator/members.keys");
    const char *backup = repository_prepare(d, "backup-repository", needs_keys);
    const char *witness = backup ? repository_prepare(d, "witness", false) : nullptr;
    return witness && new_uses_check(d, backup, witness);
}

bool repositories_mark(struct deployment *d)
{
    for (const char *url; (url = str_next(&d->unmarked, '\n')) != nullptr;)
        if (!backup_repository_mark(url, d->error))
            return false;
    return true;
}
