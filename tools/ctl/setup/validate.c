/* Runs holdfastd's own checks on a generated configuration, before any machine gets it.
 *
 * Those checks open files by their paths on the machine. So each path is first replaced with that
 * of a copy in memory, taken from this directory or else from the machine. Only ports, DNS and the
 * data itself are left for the real start. */
#include <unistd.h>

#include "backup/repository/repository.h"
#include "rpc/wire/addr.h"
#include "server/daemon/auth_token.h"
#include "server/daemon/backup_keys.h"
#include "server/daemon/tls_setup.h"
#include "state/members/membership.h"
#include "storage/disk/operator_keys.h"
#include "tools/ctl/setup/deployment.h"
#include "tools/ctl/setup/remote.h"

#define NODE_DIR CONTEXT_NODE_DIR "/"

struct copy {
    int fd;
    const char *path; /* in this process */
    const char *original;
    struct copy *next;
};

struct validation {
    struct deployment *d;
    const struct machine *m;
    struct remote *remote;
    const char *unchecked;
    struct copy *copies;
    struct error *error;
};

/* ---- files ---- */

static bool copy_make(struct validation *v, const char **path, struct slice contents)
{
    struct copy *c = str_alloc(sizeof *c);
    *c = (struct copy){ .original = *path, .next = v->copies };
    c->fd = files_in_memory(contents, &c->path, v->error);
    if (c->fd < 0)
        return false;
    v->copies = c;
    *path = c->path;
    return true;
}

/* The service runs in a read-only root directory. */
static bool path_check(struct validation *v, const char *path)
{
    return path[0] == '/' ||
           error_set(v->error, "\"%.200s\" would name a file, but is not an absolute path", path);
}

static void leave_unchecked(struct validation *v, const char *path)
{
    if (!str_list_has(v->unchecked, path))
        v->unchecked = str_join(v->unchecked, ",", path);
}

/* Replaces the path of a file that the node reads, with "" if the file is out of reach. */
static bool file_localize(struct validation *v, const char **path)
{
    struct deployment *d = v->d;
    if ((*path)[0] == '\0' || !path_check(v, *path))
        return (*path)[0] == '\0';
    const char *name = text_has_prefix(*path, NODE_DIR) ? *path + strlen(NODE_DIR) : "";
    bool is_ours = str_list_has(deployment_machine_files(d), name);
    struct slice contents = {};
    if (is_ours)
        contents = files_get(&d->files, deployment_source_of(d, name)
                                            ?: str_format("%s/%s", v->m->name, name));
    else if (v->remote && !remote_read(v->remote, *path, &contents, v->error))
        return false;
    if (contents.data)
        return copy_make(v, path, contents);
    leave_unchecked(v, *path);
    *path = "";
    return true;
}

/* systemd creates the service's own directories when it starts. */
static bool output_check(struct validation *v, const char *path)
{
    if (!path_check(v, path))
        return false;
    const char *dir = str_of(slice_of(path, (size_t)(strrchr(path, '/') - path) + 1));
    if (str_list_has("/var/lib/holdfast/,/var/log/holdfast/,/dev/", dir))
        return true;
    if (v->remote)
        return remote_check_writable(v->remote, path, v->error);
    leave_unchecked(v, path);
    return true;
}

static bool outputs_check(struct validation *v, const struct options *o)
{
    for (size_t i = 0; i < o->log_outputs.count; i++) {
        const char *output = o->log_outputs.texts[i];
        if (!str_list_has("default,stderr,stdout,systemd/journal", output) &&
            !output_check(v, output + (text_has_prefix(output, "file://") ? strlen("file://") : 0)))
            return error_wrap(v->error,
                              "--log-outputs takes stderr, stdout, systemd/journal or files");
    }
    return o->audit_level == AUDIT_OFF || str_list_has("syslog,journald", o->audit_log) ||
           output_check(v, o->audit_log) ||
           error_wrap(v->error, "--audit-log takes syslog, journald or a file");
}

/* ---- TLS ---- */

static bool pair_localize(struct validation *v, const char **cert, const char **key,
                          struct tls_pair stand_in)
{
    const char *paths[] = { *cert, *key };
    if (paths[0][0] == '\0' || paths[1][0] == '\0')
        return true;
    if (v->d->description.has_outside_ca ||
        !text_has_prefix(*cert, NODE_DIR DEPLOYMENT_CERT_FILE)) {
        if (!file_localize(v, cert) || !file_localize(v, key))
            return false;
        if ((*cert)[0] != '\0' && (*key)[0] != '\0')
            return true;
    }
    *cert = paths[0];
    *key = paths[1];
    return copy_make(v, cert, stand_in.cert) && copy_make(v, key, stand_in.key);
}

/* The stand-in replaces files that are out of reach, and those that authority.c has yet to check.
 */
static bool side_localize(struct validation *v, struct options_tls *tls, struct tls_pair stand_in)
{
    const char *ca_file = tls->ca_file;
    if (!v->d->description.has_outside_ca)
        tls->ca_file = tls->crl_file = "";
    if (!pair_localize(v, &tls->cert_file, &tls->key_file, stand_in) ||
        !pair_localize(v, &tls->dial_cert_file, &tls->dial_key_file, stand_in) ||
        !file_localize(v, &tls->crl_file) || !file_localize(v, &tls->ca_file))
        return false;
    if (tls->ca_file[0] != '\0')
        return true;
    tls->ca_file = ca_file;
    return copy_make(v, &tls->ca_file, stand_in.cert);
}

static bool tls_check(struct validation *v, struct options *o)
{
    struct buffer cert = buffer_growable(FILES_BYTES_MAX), key = buffer_growable(FILES_BYTES_MAX);
    struct tls_setup *setup = str_alloc(sizeof *setup);
    const struct tls_issue request = { TLS_FOR_ITSELF, "stand-in", "", .days = 3650 };
    bool ok = tls_issue(&request, &cert, &key, v->error);
    const struct tls_pair stand_in = { buffer_slice(&cert), buffer_slice(&key) };
    ok = ok && side_localize(v, &o->client_tls, stand_in) &&
         side_localize(v, &o->peer_tls, stand_in) &&
         tls_setup_open(setup, nullptr, o, v->error) == EXIT_CODE_OK;
    tls_setup_close(setup);
    buffer_done(&cert);
    buffer_done(&key);
    return ok;
}

/* The node would start, but `apply` or its peers could not reach it. */
static bool names_check(struct validation *v, const struct options *o)
{
    const struct description *all = &v->d->description;
    if (o->client_tls.allowed_cn[0] != '\0' && !str_list_has(o->client_tls.allowed_cn, "root"))
        return error_set(v->error, "--client-cert-allowed-cn would lock you out; add root");
    for (size_t i = 0; i < all->machine_count && !all->has_outside_ca; i++)
        if (o->peer_tls.allowed_cn[0] != '\0' && &all->machines[i] != v->m &&
            !str_list_has(o->peer_tls.allowed_cn, all->machines[i].name))
            return error_set(v->error, "--peer-cert-allowed-cn would lock out %s; add it",
                             all->machines[i].name);
    return true;
}

/* ---- keys ---- */

static bool auth_token_check(struct validation *v, const char *flag)
{
    const char *local = "";
    bool is_complete = true;
    for (const char *option; (option = str_next(&flag, ',')) != nullptr;) {
        if (text_has_prefix(option, "priv-key=") || text_has_prefix(option, "pub-key=")) {
            const char *name = str_next(&option, '=');
            bool is_given = option[0] != '\0';
            if (!file_localize(v, &option))
                return error_wrap(v->error, "--auth-token");
            bool is_missing = is_given && option[0] == '\0';
            is_complete &= !is_missing;
            option = str_format("%s=%s", name, is_missing ? "/dev/null/absent" : option);
        }
        local = str_join(local, ",", option);
    }
    struct jwt *jwt = nullptr;
    bool ok = auth_token_open(&jwt, local, v->error);
    jwt_close(jwt);
    return ok || (!is_complete && v->error->cause == CAUSE_NO_KEY);
}

/* A command or a systemd credential works only within the service. */
static bool encryption_key_check(struct validation *v, const char *source)
{
    if (source[0] == '\0' || operator_keys_can_retry(source) ||
        text_has_prefix(source, "credential:"))
        return true;
    if (text_has_prefix(source, "file:")) {
        const char *path = source + strlen("file:");
        if (!path_check(v, path) || !file_localize(v, &path))
            return error_wrap(v->error, "--encryption-key");
        if (path[0] == '\0')
            return true;
        source = str_format("file:%s", path);
    }
    struct operator_keys keys;
    bool ok = operator_keys_read(source, &keys, v->error);
    explicit_bzero(&keys, sizeof keys);
    return ok;
}

static bool backup_keys_check(struct validation *v, struct options *o)
{
    struct backup_keys keys = {};
    bool ok = file_localize(v, &o->backup_keys) && backup_keys_load(&keys, o, v->error);
    explicit_bzero(&keys, sizeof keys);
    return ok;
}

/* ---- addresses ---- */

static const struct machine *other_machine_at(const struct validation *v, const char *host)
{
    const struct description *all = &v->d->description;
    for (const struct machine *m = all->machines; m < all->machines + all->machine_count; m++)
        if (m != v->m && str_equal(m->host, host))
            return m;
    return nullptr;
}

static bool listeners_check(struct validation *v, const struct options *o)
{
    const struct options_urls *lists[] = { &o->listen_client_urls, &o->listen_peer_urls,
                                           &o->listen_http_urls, &o->listen_metrics_urls };
    struct addr_url *urls =
        str_alloc(sizeof *urls * OPTIONS_URLS_MAX * (sizeof lists / sizeof lists[0]));
    size_t count = 0;
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        size_t others = count; /* one client port may serve both schemes */
        for (size_t k = 0; k < lists[i]->count; k++, count++) {
            const char *text = lists[i]->texts[k], *why;
            struct addr_url *url = &urls[count];
            if (!addr_parse_url(slice_of_text(text), url, &why))
                return error_set(v->error, "cannot listen on \"%.200s\": %s", text, why);
            const struct machine *owner = other_machine_at(v, url->host);
            if (owner)
                return error_set(
                    v->error,
                    "cannot listen on %.200s, which is the address of %s. Use 0.0.0.0, "
                    "or give each machine its own setting, beside its host",
                    text, owner->name);
            for (const struct addr_url *u = urls; u < urls + others; u++)
                if (!url->is_unix && !u->is_unix && url->port != 0 && u->port == url->port &&
                    (str_equal(u->host, url->host) || str_equal(u->host, "0.0.0.0") ||
                     str_equal(url->host, "0.0.0.0")))
                    return error_set(v->error, "another listener has the port of %.200s", text);
        }
    }
    return true;
}

/* repositories.c tests access, which needs credentials. */
static bool repository_url_check(struct validation *v, const char *url)
{
    struct repository *repository = nullptr;
    bool ok = url[0] == '\0' || portable_is_bucket(url) ||
              repository_open(&repository, url, v->error) != REPOSITORY_E_URL;
    repository_close(repository);
    return ok;
}

static bool cluster_check(struct validation *v, const struct options *o)
{
    for (size_t i = 0; i < o->backup_repositories.count; i++)
        if (!repository_url_check(v, o->backup_repositories.texts[i]))
            return false;
    if (options_discovers(o))
        return error_set(v->error,
                         "this file lists the members, so remove the settings for discovery");
    if (strlen(o->zone) > MEMBERSHIP_ZONE_BYTES_MAX)
        return error_set(v->error, "--zone has more than %d bytes", MEMBERSHIP_ZONE_BYTES_MAX);
    return repository_url_check(v, o->witness);
}

/* ---- a configuration ---- */

static bool options_check(struct validation *v, struct options *o)
{
    if (!path_check(v, o->data_dir) || !file_localize(v, &o->root_password_file))
        return false;
    o->data_dir = "/"; /* for a quota that is a share of its disk */
    return options_validate(o, v->error) && options_are_safe(o, v->error) &&
           listeners_check(v, o) && cluster_check(v, o) && tls_check(v, o) && names_check(v, o) &&
           auth_token_check(v, o->auth_token) && encryption_key_check(v, o->encryption_key) &&
           backup_keys_check(v, o) && outputs_check(v, o);
}

static bool configuration_check(struct validation *v, const char *text)
{
    struct options o;
    bool ok =
        options_parse_text(&o, v->m->name, slice_of_text(text), v->error) && options_check(v, &o);
    for (size_t i = 0; ok && i < o.warning_count; i++)
        deployment_advise(v->d, str_format("Warning: %s", o.warnings[i]));
    options_done(&o);
    /* Descriptors are allocated in order, so the longer of two similar paths comes first. */
    for (; v->copies; v->copies = v->copies->next) {
        if (!ok)
            error_set(v->error, "%s",
                      str_replace(v->error->message, v->copies->path, v->copies->original));
        close(v->copies->fd);
    }
    return ok;
}

/* Returns the line of the last setting without which the error would be another or none, or 0. */
static size_t culprit_find(const struct validation *failed, const char *text)
{
    const struct description *all = &failed->d->description;
    size_t found = 0;
    for (const char *rest = text, *line; (line = str_next(&rest, '\n')) != nullptr;) {
        const struct setting *s =
            description_setting(all, failed->m, str_of(slice_of(line, strcspn(line, ":"))));
        struct error error;
        struct validation v = *failed;
        v.error = &error;
        if (s == nullptr || s->line < found)
            continue;
        /* The settings that others depend on would always seem to matter. */
        bool is_fixed =
            configuration_check(&v, str_replace(text, str_format("\n%s\n", line), "\n"));
        if (is_fixed || (!str_equal(error.message, failed->error->message) &&
                         strstr(failed->error->message, s->key)))
            found = s->line;
    }
    return found;
}

bool validate_machine(struct deployment *d, const struct machine *m, struct remote *remote,
                      const char **unchecked)
{
    struct validation v = { d, m, remote, unchecked ? *unchecked : "", .error = d->error };
    const char *text = configuration_of_node(d, m);
    const char *path = files_path(&d->files, DESCRIPTION_FILE);
    if (configuration_check(&v, text)) {
        if (unchecked)
            *unchecked = v.unchecked;
        return true;
    }
    size_t line = culprit_find(&v, text);
    return line > 0 ? error_wrap(d->error, "%.300s:%zu: %s", path, line, m->name)
                    : error_wrap(d->error, "%.300s: %s", path, m->name);
}

bool validate_all(struct deployment *d, const char **unchecked)
{
    for (size_t i = 0; i < d->description.machine_count; i++)
        if (!validate_machine(d, &d->description.machines[i], nullptr, unchecked))
            return false;
    return true;
}
