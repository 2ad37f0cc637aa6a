#include "tools/ctl/setup/deployment.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "backup/format/marker.h"
#include "backup/repository/probe.h"
#include "backup/restore/time_spec.h"
#include "base/checksum.h"
#include "base/escape.h"
#include "server/daemon/options.h"
#include "tools/ctl/setup/backup_init.h"
#include "tools/ctl/setup/policy.h"

#define NODE_FILE(name)    CONTEXT_NODE_DIR "/" name
#define REPOSITORY_CA_FILE "repository.ca"      /* in operator/ */
#define PRUNER_FILE        "pruner.credentials" /* likewise */

/* The ledger comes first, so that a machine has it before anything that it records. */
static const char generated_files[] =
    LEDGER_FILE "," DESCRIPTION_FILE "," DEPLOYMENT_CA_FILE "," DEPLOYMENT_CRL_FILE
                "," DEPLOYMENT_KEY_FILE "," DEPLOYMENT_CERT_FILE "," CONTEXT_NODE_FILE;

void deployment_note(struct deployment *d, const char *line)
{
    d->notes = str_format("%s%s\n", d->notes, line);
}

void deployment_advise(struct deployment *d, const char *paragraph)
{
    if (strstr(d->advice, paragraph) == NULL)
        d->advice = str_format("%s\n%s\n", d->advice, paragraph);
}

static const char *repository_of(const struct deployment *d)
{
    return description_value(&d->description, NULL, "backup-repository");
}

const char *deployment_machine_files(const struct deployment *d)
{
    const char *names = generated_files;
    if (repository_of(d)[0] != '\0')
        names = str_join(names, ",", DEPLOYMENT_KEYS_FILE);
    return d->shared_files[0] != '\0' ? str_join(names, ",", d->shared_files) : names;
}

/* On a machine, the files belong to root, and the service reads them through its group. */
mode_t deployment_mode_of(const char *name)
{
    return str_list_has(generated_files, name) && !str_equal(name, DEPLOYMENT_KEY_FILE) ? 0644
                                                                                        : 0640;
}

const struct ledger_event *deployment_added(const struct deployment *d, const char *name,
                                            const char *host)
{
    const struct ledger_event *e = ledger_find(d->ledger.first, LEDGER_ADDED, name, host);
    return ledger_is_active(e) ? e : NULL;
}

bool deployment_lists(const struct deployment *d, const char *name, const char *host)
{
    const struct machine *m = description_find(&d->description, name);
    return m && str_equal(m->host, host);
}

/* ---- reading ---- */

bool deployment_open(struct deployment *d, const char *dir, struct error *error)
{
    *d = (struct deployment){ .files = { .dir = dir },
                              .shared_files = "",
                              .renewals = "",
                              .text_as_read = "",
                              .notes = "",
                              .advice = "",
                              .unmarked = "",
                              .error = error };
    if (dir[0] == '\0')
        return error_set(error, "the name of the directory is empty");
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ||
               error_set(error,
                         "cannot open %.300s as the directory that has " DESCRIPTION_FILE ": %s",
                         dir, strerror(errno));
    return flock(fd, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK ||
           error_set(error, "another holdfastctl is working in %.300s; wait for it", dir);
}

static const char *required_text(struct deployment *d, const char *name)
{
    const char *text = files_text(&d->files, name);
    if (error_is_set(&d->files.problem))
        *d->error = d->files.problem;
    else if (text == NULL)
        error_set(d->error,
                  "%.300s is missing. Name the directory that `holdfastctl init` wrote or, if that "
                  "is lost, recover it from a machine: holdfastctl pull %s HOST",
                  files_path(&d->files, name), SHELL_WORD(d->files.dir));
    return error_is_set(&d->files.problem) ? NULL : text;
}

/* Returns the first secret key in a file of AWS profiles, or else the whole file. */
static const char *secret_of(const char *text)
{
    const char *at = strstr(text, "aws_secret_access_key");
    at = at ? strchr(at, '=') : NULL;
    return str_of(slice_trim(at ? slice_of(at + 1, strcspn(at + 1, "\n")) : slice_of_text(text)));
}

/* The right to delete backups must not reach a machine, under whatever name. */
static bool pruner_check(struct deployment *d)
{
    const char *own = secret_of(files_text(&d->files, "operator/" PRUNER_FILE) ?: "");
    for (const char *rest = d->shared_files, *name; (name = str_next(&rest, ',')) != NULL;) {
        const char *path = str_format("files/%s", name);
        if (str_equal(name, PRUNER_FILE) ||
            (own[0] != '\0' && strstr(files_text(&d->files, path), own)))
            return error_set(d->error,
                             "%.300s has the pruner's credentials, which every machine would get. "
                             "Keep them only in %.300s, and give the members their own",
                             files_path(&d->files, path),
                             files_path(&d->files, "operator/" PRUNER_FILE));
    }
    return true;
}

static bool shared_files_read(struct deployment *d)
{
    d->shared_files = files_list(&d->files, "files");
    for (const char *rest = d->shared_files, *name; (name = str_next(&rest, ',')) != NULL;)
        if (!str_is_word(name) || str_list_has(generated_files, name) ||
            str_list_has(DEPLOYMENT_KEYS_FILE "," DEPLOYMENT_OVERRIDE_FILE "," CONTEXT_FILE,
                         name) ||
            !files_text(&d->files, str_format("files/%s", name)))
            return error_set(d->error,
                             "%.300s cannot be copied to the machines: it must be a readable file "
                             "whose name has only letters, digits and -_. and is not reserved",
                             files_path(&d->files, str_format("files/%s", name)));
    return true;
}

bool deployment_read(struct deployment *d)
{
    struct description *now = &d->description;
    const char *path = files_path(&d->files, DESCRIPTION_FILE);
    const char *text = required_text(d, DESCRIPTION_FILE);
    const char *ledger = text ? required_text(d, "operator/" LEDGER_FILE) : NULL;
    if (!ledger || !required_text(d, "operator/" DEPLOYMENT_CA_FILE) ||
        !description_parse(now, path, text, d->error))
        return false;
    d->text_as_read = text;
    if (!ledger_parse(&d->ledger, ledger, d->error))
        return error_wrap(d->error, "%.300s", files_path(&d->files, "operator/" LEDGER_FILE));
    const struct ledger_event *last = ledger_find(d->ledger.first, LEDGER_APPLIED, NULL);
    if (last && strtoull(last->fields[0], NULL, 10) != now->generation &&
        !str_equal(last->fields[1], now->digest))
        return error_set(d->error,
                         "%.300s is based on generation %" PRIu64 ", but %s has applied generation "
                         "%s. Catch up with `holdfastctl pull %s %s`, and repeat your edit. To "
                         "go back to this version on purpose, give it the newer number",
                         path, now->generation, last->fields[3], last->fields[0],
                         SHELL_WORD(d->files.dir), SHELL_WORD(now->machines[0].host));
    if (!last || !str_equal(last->fields[1], now->digest))
        deployment_note(d, "Record the changes to " DESCRIPTION_FILE);
    return shared_files_read(d) && pruner_check(d);
}

/* ---- repositories ---- */

const char *deployment_location_digest(const char *url)
{
    return str_format("%016" PRIx64, checksum(slice_of(url, strcspn(url, "?")), 0));
}

static const char *access_digest(struct deployment *d, const char *key)
{
    const char *url = description_value(&d->description, NULL, key);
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
    return ok ? here : NULL;
}

/* Returns a URL that works on this machine before the files are written, "" if the setting is
 * absent, or NULL. A repository that is in use is not marked again: if it is not mounted, the
 * marker would make the cluster archive to the empty mount point. */
static const char *repository_prepare(struct deployment *d, const char *key, bool needs_keys)
{
    const char *url = description_value(&d->description, NULL, key);
    const char *digest = deployment_location_digest(url);
    if (!shared_files_check(d, key, url))
        return NULL;
    if (url[0] == '\0' || ledger_find(d->ledger.first, LEDGER_REPOSITORY, digest))
        return !needs_keys || required_text(d, "operator/members.keys") ? access_check(d, key, url)
                                                                        : NULL;
    const char *here = repository_url_complete(d, key);
    const char *remedy = needs_keys ? "choose another prefix or directory for a new cluster or, to "
                                      "recover the directory of the existing one, see `holdfastctl "
                                      "help pull`"
                                    : NULL;
    struct output *report = str_equal(key, "witness") ? NULL : d->report;
    if (!here || !(d->is_dry ? backup_repository_inspect(here, remedy, d->error)
                             : backup_repository_test(report, here, remedy, d->error))) {
        error_wrap(d->error, "%s", key);
        return NULL;
    }
    d->unmarked = str_join(d->unmarked, "\n", here);
    ledger_add(&d->ledger, LEDGER_REPOSITORY, digest);
    if (portable_is_bucket(url))
        ledger_add(&d->ledger, LEDGER_REPOSITORY, access_digest(d, key));
    return !needs_keys || archive_keys_create(d) ? here : NULL;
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
    const char *use = NULL;
    for (size_t i = 0; i < description_count(&d->description, ROLE_STANDBY); i++)
        if (use_add(d, url, str_format("standby %zu", i)))
            use = "a standby";
    if (has_lease(&d->description) && use_add(d, url, "backup-lease"))
        use = "backup-lease";
    return (!use || fault_check(d, url, use)) &&
           (!use_add(d, witness, "witness") || fault_check(d, witness, "a witness"));
}

/* ---- configuration files ---- */

enum list_kind { LIST_CLIENT_URLS, LIST_PEER_URLS, LIST_INITIAL_CLUSTER };

static const char *list_of(const struct description *d, enum role role, enum list_kind kind)
{
    const char *list = "";
    for (const struct machine *m = d->machines; m < d->machines + d->machine_count; m++) {
        const char *url = kind == LIST_CLIENT_URLS ? description_client_url(m->host)
                                                   : description_peer_url(m->host);
        if (m->role == role)
            list = str_join(list, ",",
                            kind == LIST_INITIAL_CLUSTER ? str_format("%s=%s", m->name, url) : url);
    }
    return list;
}

static const char *line_of(const char *key, const char *value)
{
    return value[0] != '\0' ? str_format("%s: %s\n", key, description_quote(value)) : "";
}

static const char *context_of(const struct deployment *d, const char *stem, const char *repository,
                              bool joins_regions)
{
    const char *members = list_of(&d->description, ROLE_MEMBER, LIST_CLIENT_URLS);
    const char *standbys = list_of(&d->description, ROLE_STANDBY, LIST_CLIENT_URLS);
    return str_format(
        "# Defaults for the flags of holdfastctl, generated from " DESCRIPTION_FILE ".\n"
        "# Paths are relative to this file.\n"
        "%s%scacert: " DEPLOYMENT_CA_FILE "\ncert: %s.crt\nkey: %s.key\n%s%s",
        line_of("endpoints", joins_regions ? str_join(members, ",", standbys) : members),
        line_of("standby-endpoints", joins_regions ? "" : standbys), stem, stem,
        line_of("repository", repository),
        line_of("keys", repository[0] != '\0' ? "recovery.key" : ""));
}

static const char *settings_of(const struct description *d, const struct machine *m)
{
    const struct setting *lists[] = { d->settings, m->settings };
    const char *text = "";
    for (size_t i = 0; i < 2; i++)
        for (const struct setting *s = lists[i]; s; s = s->next)
            if (description_setting(d, m, s->key) == s && s->value[0] != '\0')
                text = str_format("%s%s: %s\n", text, s->key, s->yaml);
    return text;
}

/* Listing a retired host again ends the ban on its peer URL. A standby or spare has no `member add`
 * to say so. */
static const char *added_at_of(const struct deployment *d, const struct machine *m)
{
    const struct ledger_event *added = deployment_added(d, m->name, m->host);
    uint64_t added_ms;
    if (!added || !ledger_find(d->ledger.first, LEDGER_RETIRED, nullptr, m->host) ||
        !time_spec_parse_start(str_next(&(const char *){ added->line }, ' '), 0, &added_ms))
        return "";
    return str_format("%" PRIu64, added_ms);
}

static const char *configuration_of(const struct deployment *deployment, const struct machine *m)
{
    const struct description *d = &deployment->description;
    bool is_spare = m->role == ROLE_SPARE;
    enum role other = m->role == ROLE_MEMBER ? ROLE_STANDBY : ROLE_MEMBER;
    /* On its own machine, a host name often resolves to a loopback address. */
    struct in_addr address;
    bool is_address = strchr(m->host, ':') != NULL || inet_pton(AF_INET, m->host, &address) == 1;
    const char *const defaults[][2] = {
        { "name", m->name },
        { "override-file", NODE_FILE(DEPLOYMENT_OVERRIDE_FILE) },
        { "data-dir", DEPLOYMENT_DATA_DIR },
        { "listen-client-urls", description_client_url(is_address ? m->host : "0.0.0.0") },
        { "advertise-client-urls", description_client_url(m->host) },
        { "listen-peer-urls", description_peer_url(is_address ? m->host : "0.0.0.0") },
        { "initial-advertise-peer-urls", description_peer_url(m->host) },
        { "initial-cluster", is_spare ? "" : list_of(d, m->role, LIST_INITIAL_CLUSTER) },
        { "initial-cluster-token", deployment->ledger.first->fields[0] },
        { "initial-cluster-state", m->role == ROLE_MEMBER ? "primary" : "" },
        { is_spare ? "spare" : "standby-of", list_of(d, other, LIST_PEER_URLS) },
        { "other-region-client-urls", is_spare ? "" : list_of(d, other, LIST_CLIENT_URLS) },
        { "if-empty", is_spare ? "" : "join" },
        { "added-at", added_at_of(deployment, m) },
        { "cert-file", NODE_FILE(DEPLOYMENT_CERT_FILE) },
        { "key-file", NODE_FILE(DEPLOYMENT_KEY_FILE) },
        { "trusted-ca-file", NODE_FILE(DEPLOYMENT_CA_FILE) },
        { "client-crl-file", NODE_FILE(DEPLOYMENT_CRL_FILE) },
        { "client-cert-auth", "true" },
        { "peer-cert-file", NODE_FILE(DEPLOYMENT_CERT_FILE) },
        { "peer-key-file", NODE_FILE(DEPLOYMENT_KEY_FILE) },
        { "peer-trusted-ca-file", NODE_FILE(DEPLOYMENT_CA_FILE) },
        { "peer-crl-file", NODE_FILE(DEPLOYMENT_CRL_FILE) },
        { "peer-client-cert-auth", "true" },
        { "require-auth", "true" },
        { "backup-keys",
          repository_of(deployment)[0] != '\0' ? NODE_FILE(DEPLOYMENT_KEYS_FILE) : "" },
    };
    const char *text =
        "# Generated from " DESCRIPTION_FILE " by holdfastctl, which overwrites any edits.\n"
        "# Settings for a recovery go in " DEPLOYMENT_OVERRIDE_FILE ".\n";
    for (size_t i = 0; i < sizeof defaults / sizeof defaults[0]; i++)
        if (!description_setting(d, m, defaults[i][0]))
            text = str_format("%s%s", text, line_of(defaults[i][0], defaults[i][1]));
    return str_format("%s\n%s", text, settings_of(d, m));
}

bool deployment_check_settings(const struct deployment *d)
{
    const struct description *all = &d->description;
    for (const struct machine *m = all->machines; m < all->machines + all->machine_count; m++) {
        struct options o;
        bool ok = options_load_text(&o, m->name, slice_of_text(configuration_of(d, m)), d->error) &&
                  options_are_safe(&o, d->error);
        options_done(&o);
        if (!ok)
            return error_wrap(d->error, DESCRIPTION_FILE ": %s", m->name);
    }
    return true;
}

/* ---- directories ---- */

/* Returns where a machine's file is copied from, or NULL if it is the machine's own. With standbys,
 * the members need their key too, since a failover turns them into standbys. */
static const char *source_of(const struct deployment *d, const char *name)
{
    if (str_equal(name, DEPLOYMENT_KEYS_FILE))
        return description_count(&d->description, ROLE_STANDBY) > 0 ? "operator/standby.keys"
                                                                    : "operator/members.keys";
    if (str_list_has(LEDGER_FILE "," DEPLOYMENT_CA_FILE "," DEPLOYMENT_CRL_FILE, name))
        return str_format("operator/%s", name);
    if (str_equal(name, DESCRIPTION_FILE))
        return name;
    return str_list_has(generated_files, name) ? NULL : str_format("files/%s", name);
}

static bool machine_generate(struct deployment *d, const struct machine *m)
{
    for (const char *rest = deployment_machine_files(d), *name; (name = str_next(&rest, ','));) {
        const char *from = source_of(d, name);
        if (from && !files_text(&d->files, from))
            return error_set(d->error,
                             "%.300s is missing; put it back, or replace it with `holdfastctl "
                             "apply --rotate backup-keys`",
                             files_path(&d->files, from));
        if (from)
            files_put(&d->files, str_format("%s/%s", m->name, name), files_get(&d->files, from),
                      deployment_mode_of(name));
    }
    files_put(&d->files, str_format("%s/" CONTEXT_NODE_FILE, m->name),
              slice_of_text(configuration_of(d, m)), 0644);
    return true;
}

static bool client_generate(struct deployment *d, const char *name)
{
    bool joins_regions = description_count(&d->description, ROLE_STANDBY) > 0 &&
                         files_text(&d->files, DEPLOYMENT_CONNECTED_FILE);
    files_put(&d->files, str_format("%s/" DEPLOYMENT_CA_FILE, name),
              files_get(&d->files, "operator/" DEPLOYMENT_CA_FILE), 0644);
    files_put(&d->files, str_format("%s/" CONTEXT_FILE, name),
              slice_of_text(context_of(d, "client", "", joins_regions)), 0644);
    return authority_certify(d, str_format("%s/client", name), name, "");
}

/* The operator uses the pruner's credentials or, until there are any, a copy of the machines'. */
static const char *operator_url(struct deployment *d)
{
    const char *url = repository_of(d);
    const char *credentials = repository_url_shared_file(url, PORTABLE_CREDENTIALS);
    const char *ca = repository_url_shared_file(url, PORTABLE_CA);
    if (ca) {
        files_put(&d->files, "operator/" REPOSITORY_CA_FILE,
                  files_get(&d->files, str_format("files/%s", ca)), 0644);
        url = repository_url_with_path(url, PORTABLE_CA, REPOSITORY_CA_FILE);
    }
    if (portable_is_bucket(url) && files_text(&d->files, "operator/" PRUNER_FILE))
        return repository_url_with_credentials(url, PRUNER_FILE);
    if (!credentials)
        return url;
    const char *own = str_format("operator/%s", credentials);
    if (!files_text(&d->files, own))
        files_put(&d->files, own, files_get(&d->files, str_format("files/%s", credentials)), 0600);
    return repository_url_with_path(url, PORTABLE_CREDENTIALS, credentials);
}

static bool operator_generate(struct deployment *d)
{
    const char *witness = description_value(&d->description, NULL, "witness");
    bool is_first = !files_text(&d->files, "operator/" CONTEXT_FILE);
    if (policy_put_for_backup(&d->files, "operator/", repository_of(d)) && is_first)
        deployment_advise(d, policy_advice(files_path(&d->files, "operator")));
    policy_put_for_witness(&d->files, "operator/", witness);
    files_put(&d->files, "operator/" CONTEXT_FILE,
              slice_of_text(context_of(d, "root", operator_url(d), false)), 0644);
    return authority_certify(d, "operator/root", "root", "");
}

static void directory_remove(struct deployment *d, const char *name)
{
    const char *names =
        str_format("%s,client.crt,client.key," CONTEXT_FILE, deployment_machine_files(d));
    if (!description_find(&d->description, name) && !str_list_has(d->description.clients, name))
        for (const char *file; (file = str_next(&names, ',')) != NULL;)
            files_put(&d->files, str_format("%s/%s", name, file), (struct slice){ 0 }, 0);
}

void deployment_retire(struct deployment *d, const char *name, const char *host)
{
    bool has_joined = ledger_find(deployment_added(d, name, host), LEDGER_JOINED, name, host);
    authority_revoke(d, name, host);
    ledger_add(&d->ledger, LEDGER_RETIRED, name, host);
    directory_remove(d, name);
    if (has_joined && (repository_of(d)[0] != '\0' || d->shared_files[0] != '\0'))
        deployment_advise(
            d, "A retired machine's certificates give no access to the cluster. Its other secrets\n"
               "remain usable: the bucket's credentials, the backup's signing key, and anything\n"
               "else in /etc/holdfast. Erase its disk or, if it is lost, replace those secrets as\n"
               "docs/how-to/replace-a-member.md describes.");
}

static bool certificates_generate(struct deployment *d)
{
    const struct description *all = &d->description;
    for (const struct ledger_event *e = d->ledger.first; e; e = e->next)
        if (e->kind == LEDGER_ISSUED && e->fields[1][0] == '\0' &&
            !str_equal(e->fields[0], "root") && !str_list_has(all->clients, e->fields[0]) &&
            authority_revoke(d, e->fields[0], "") > 0)
            directory_remove(d, e->fields[0]);
    if (!authority_update(d))
        return false;
    for (const struct machine *m = all->machines; m < all->machines + all->machine_count; m++) {
        const char *hosts =
            all->load_balancers[0] != '\0' ? str_join(m->host, ",", all->load_balancers) : m->host;
        if (!deployment_added(d, m->name, m->host))
            ledger_add(&d->ledger, LEDGER_ADDED, m->name, m->host, description_lists[m->role]);
        if (!authority_certify(d, str_format("%s/node", m->name), m->name, hosts))
            return false;
    }
    for (const char *rest = all->clients, *name; (name = str_next(&rest, ',')) != NULL;)
        if (!client_generate(d, name))
            return false;
    return operator_generate(d);
}

static bool machines_generate(struct deployment *d)
{
    files_put(&d->files, "operator/" LEDGER_FILE, slice_of_text(d->ledger.text), 0644);
    for (size_t i = 0; i < d->description.machine_count; i++)
        if (!machine_generate(d, &d->description.machines[i]))
            return false;
    return !error_is_set(&d->files.problem) || error_set(d->error, "%s", d->files.problem.message);
}

bool deployment_generate(struct deployment *d)
{
    bool needs_keys =
        repository_of(d)[0] != '\0' && !files_text(&d->files, "operator/members.keys");
    const char *backup = repository_prepare(d, "backup-repository", needs_keys);
    const char *witness = backup ? repository_prepare(d, "witness", false) : NULL;
    bool ok = witness && new_uses_check(d, backup, witness) && certificates_generate(d) &&
              machines_generate(d);
    d->renewals = "";
    return ok;
}

/* ---- writing ---- */

static const char *user_name(void)
{
    char host[64] = "";
    const char *user = getenv("USER");
    IGNORE(gethostname(host, sizeof host - 1) != 0, "the name is only informative");
    return str_format("%s@%s", user && str_is_word(user) ? user : "unknown",
                      str_is_word(host) ? host : "unknown");
}

/* The description gets its new number after the ledger has been written. If that is interrupted,
 * its digest shows that it is not out of date. */
static bool generation_record(struct deployment *d)
{
    const struct ledger_event *last = ledger_find(d->ledger.first, LEDGER_APPLIED, NULL);
    uint64_t generation = last ? strtoull(last->fields[0], NULL, 10) : 0;
    generation += !last || !str_equal(last->fields[1], d->description.digest);
    /* An edit that was saved while the plan was on the screen must not be overwritten. */
    struct files fresh = { .dir = d->files.dir };
    const char *text = files_text(&d->files, DESCRIPTION_FILE);
    const struct slice saved = files_get(&fresh, DESCRIPTION_FILE);
    if (last && !slice_is_text(saved, text) && !slice_is_text(saved, d->text_as_read))
        return error_set(d->error, DESCRIPTION_FILE " has changed meanwhile; repeat the command");
    ledger_add(&d->ledger, LEDGER_APPLIED, str_format("%" PRIu64, generation),
               d->description.digest, d->shared_files, user_name());
    files_put(&d->files, "operator/" LEDGER_FILE, slice_of_text(d->ledger.text), 0644);
    files_put(&d->files, DESCRIPTION_FILE, slice_of_text(description_renumber(text, generation)),
              0644);
    return true;
}

static bool repositories_mark(struct deployment *d)
{
    for (const char *url; (url = str_next(&d->unmarked, '\n')) != NULL;)
        if (!backup_repository_mark(url, d->error))
            return false;
    return true;
}

bool deployment_commit(struct deployment *d, bool is_applied)
{
    ASSERT(!d->is_dry);
    bool ok = deployment_generate(d) && (!is_applied || generation_record(d)) &&
              machines_generate(d) && repositories_mark(d) && files_commit(&d->files, d->error);
    d->notes = "";
    return ok;
}
