#include "tools/ctl/setup/rc1_directory.h"

#include <stdio.h>
#include <unistd.h>

#include "base/escape.h"
#include "rpc/wire/tls_issue.h"
#include "server/daemon/options.h"

#define NODE_FILE(name) CONTEXT_NODE_DIR "/" name

/* A top-level entry of holdfast.yaml. */
struct entry {
    const char *key;
    const char *text; /* all of its lines */
    struct entry *next;
};

struct old_machine {
    const char *name;
    const char *host;
    enum role role;
    struct entry *settings; /* those that `apply` would not generate */
};

struct adoption {
    struct deployment *d;
    struct old_machine machines[DESCRIPTION_MACHINES_MAX];
    size_t machine_count;
    const char *clients; /* comma-separated */
    const char *token;
    const char *urls[2]; /* of the backup and the witness; "": none */
    const char *ca_id;
};

static bool has_file(const struct deployment *d, const char *dir, const char *name)
{
    return access(files_path(&d->files, str_format("%s/%s", dir, name)), F_OK) == 0;
}

/* Without a ledger on any machine, this cannot be an adopted directory that has lost its own. */
bool rc1_operator_dir_is_old(struct deployment *d)
{
    if (!has_file(d, "operator", "root.password"))
        return false;
    for (const char *rest = files_list(&d->files, ""), *name; (name = str_next(&rest, ','));)
        if (has_file(d, name, LEDGER_FILE))
            return false;
    return true;
}

/* ---- the machines ---- */

/* An entry continues on the lines that are indented or begin a list item. */
static struct entry *entries_parse(const char *text)
{
    struct entry *first = nullptr;
    struct entry *last = nullptr;
    for (const char *line; (line = str_next(&text, '\n')) != nullptr;) {
        const char *start = line + strspn(line, " \t\r");
        if (*start == '\0' || *start == '#' || text_has_prefix(line, "---"))
            continue;
        if (last && (start != line || line[0] == '-')) {
            last->text = str_format("%s\n%s", last->text, line);
            continue;
        }
        struct entry *e = str_alloc(sizeof *e);
        *e = (struct entry){ str_of(slice_of(line, strcspn(line, ":"))), line, nullptr };
        *(last ? &last->next : &first) = e;
        last = e;
    }
    return first;
}

/* An entry that the operator has changed is kept, even if cluster.yaml does not allow it, so that
 * `apply` names it instead of dropping it. */
static bool is_generated(const struct old_machine *m, const struct entry *e)
{
    const char *const unchanged[][2] = {
        { "data-dir", DEPLOYMENT_DATA_DIR },
        { "listen-client-urls", description_client_url(m->host) },
        { "advertise-client-urls", description_client_url(m->host) },
        { "listen-peer-urls", description_peer_url(m->host) },
        { "initial-advertise-peer-urls", description_peer_url(m->host) },
        { "if-empty", "join" },
        { "cert-file", NODE_FILE(DEPLOYMENT_CERT_FILE) },
        { "key-file", NODE_FILE(DEPLOYMENT_KEY_FILE) },
        { "trusted-ca-file", NODE_FILE(DEPLOYMENT_CA_FILE) },
        { "client-cert-auth", "true" },
        { "peer-cert-file", NODE_FILE(DEPLOYMENT_CERT_FILE) },
        { "peer-key-file", NODE_FILE(DEPLOYMENT_KEY_FILE) },
        { "peer-trusted-ca-file", NODE_FILE(DEPLOYMENT_CA_FILE) },
        { "peer-client-cert-auth", "true" },
        { "initial-root-password-file", NODE_FILE("root.password") },
        { "backup-keys", NODE_FILE(DEPLOYMENT_KEYS_FILE) },
    };
    for (size_t i = 0; i < sizeof unchanged / sizeof *unchanged; i++)
        if (str_equal(e->text, str_format("%s: %s", unchanged[i][0], unchanged[i][1])) ||
            str_equal(e->text, str_format("%s: '%s'", unchanged[i][0], unchanged[i][1])))
            return true;
    return str_list_has(
        "name,initial-cluster,initial-cluster-token,initial-cluster-state,standby-of", e->key);
}

static bool options_take(struct adoption *a, struct old_machine *m, const struct options *o)
{
    char host[256];
    const char *url = o->initial_advertise_peer_urls;
    if (!str_equal(o->name, m->name) || !str_is_word(m->name) ||
        !str_is_word(o->initial_cluster_token) ||
        (a->token && !str_equal(a->token, o->initial_cluster_token)) ||
        (sscanf(url, "https://[%255[0-9a-fA-F:]]", host) != 1 &&
         (sscanf(url, "https://%255[^:]", host) != 1 || !str_is_word(host))))
        return error_set(a->d->error,
                         "it must have the name of its directory, an https URL for peers, and the "
                         "token of the other machines; if it is a copy, move it elsewhere");
    m->host = str_format("%s", host);
    m->role = str_equal(o->initial_cluster_state, "primary") || o->standby_of[0] == '\0'
                  ? ROLE_MEMBER
                  : ROLE_STANDBY;
    a->token = str_format("%s", o->initial_cluster_token);
    a->urls[0] =
        str_format("%s", o->backup_repositories.count > 0 ? o->backup_repositories.texts[0] : "");
    a->urls[1] = str_format("%s", o->witness);
    return true;
}

static bool machine_read(struct adoption *a, const char *name)
{
    const char *file = str_format("%s/" CONTEXT_NODE_FILE, name);
    const char *path = files_path(&a->d->files, file);
    const char *text = files_text(&a->d->files, file);
    if (!text || a->machine_count == DESCRIPTION_MACHINES_MAX)
        return error_set(a->d->error, "%.300s cannot be read, or is one machine too many", path);
    struct old_machine *m = &a->machines[a->machine_count++];
    struct options o;
    *m = (struct old_machine){ .name = name, .settings = entries_parse(text) };
    bool ok = options_load_text(&o, path, slice_of_text(text), a->d->error) &&
              (options_take(a, m, &o) || error_wrap(a->d->error, "%.300s", path));
    options_done(&o);
    for (struct entry **link = &m->settings; ok && *link;) {
        if (is_generated(m, *link))
            *link = (*link)->next;
        else
            link = &(*link)->next;
    }
    return ok;
}

static bool parts_read(struct adoption *a)
{
    for (const char *rest = files_list(&a->d->files, ""), *name; (name = str_next(&rest, ','));) {
        if (has_file(a->d, name, CONTEXT_NODE_FILE) && !machine_read(a, name))
            return false;
        if (has_file(a->d, name, "client.crt") && str_is_word(name))
            a->clients = str_join(a->clients, ",", name);
    }
    return a->machine_count > 0 ||
           error_set(a->d->error, "it has no directory with a machine's " CONTEXT_NODE_FILE);
}

/* ---- cluster.yaml ---- */

static bool is_shared(const struct adoption *a, const struct entry *e)
{
    for (const struct old_machine *m = a->machines; m < a->machines + a->machine_count; m++) {
        const struct entry *own = m->settings;
        while (own && !str_equal(own->text, e->text))
            own = own->next;
        if (!own)
            return false;
    }
    return !str_equal(e->key, "zone");
}

static const char *settings_of(const struct adoption *a, const struct old_machine *m, bool shared)
{
    const char *text = "";
    for (const struct entry *e = m->settings; e; e = e->next)
        for (const char *rest = e->text, *line;
             is_shared(a, e) == shared && (line = str_next(&rest, '\n'));)
            text = str_format("%s%s%s\n", text, shared ? "  " : "    ", line);
    return text;
}

static const char *machines_of(const struct adoption *a, enum role role)
{
    const char *text = "";
    for (const struct old_machine *m = a->machines; m < a->machines + a->machine_count; m++)
        if (m->role == role)
            text = str_format("%s  %s:\n    host: %s\n%s", text, m->name,
                              description_quote(m->host), settings_of(a, m, false));
    return text;
}

static const char *description_of(const struct adoption *a)
{
    const char *clients = "";
    for (const char *rest = a->clients, *name; (name = str_next(&rest, ','));)
        clients = str_format("%s  - %s\n", clients, description_quote(name));
    return description_text(machines_of(a, ROLE_MEMBER), machines_of(a, ROLE_STANDBY), clients,
                            settings_of(a, &a->machines[0], true));
}

/* ---- the ledger ---- */

/* Also records the certificates that `init --renew` kept as STEM.crt.SERIAL, which are still valid,
 * so that a revocation covers them. */
static void certificates_record(struct adoption *a, const char *dir, const char *stem,
                                const char *name, const char *host)
{
    struct deployment *d = a->d;
    for (const char *rest = files_list(&d->files, dir), *file; (file = str_next(&rest, ','));) {
        struct tls_identity cert;
        if (text_has_prefix(file, str_format("%s.crt", stem)) &&
            tls_identify(
                (struct tls_pair){ .cert = files_get(&d->files, str_format("%s/%s", dir, file)) },
                &cert))
            ledger_add(&d->ledger, LEDGER_ISSUED, name, host, cert.serial, a->ca_id,
                       ledger_time(cert.until_s));
    }
}

/* Every machine counts as joined, so that `apply` never takes the cluster for a new one. */
static bool ledger_make(struct adoption *a)
{
    struct deployment *d = a->d;
    struct tls_identity ca;
    if (!tls_identify(
            (struct tls_pair){ .cert = files_get(&d->files, "operator/" DEPLOYMENT_CA_FILE) }, &ca))
        return error_set(d->error, "operator/" DEPLOYMENT_CA_FILE " is missing or invalid");
    a->ca_id = str_format("%s", ca.key_id);
    ledger_add(&d->ledger, LEDGER_CREATED, a->token);
    ledger_add(&d->ledger, LEDGER_TRUSTED, a->ca_id);
    certificates_record(a, "operator", "root", "root", "");
    for (const char *rest = a->clients, *name; (name = str_next(&rest, ','));)
        certificates_record(a, name, "client", name, "");
    for (const struct old_machine *m = a->machines; m < a->machines + a->machine_count; m++) {
        ledger_add(&d->ledger, LEDGER_ADDED, m->name, m->host, description_lists[m->role]);
        ledger_add(&d->ledger, LEDGER_JOINED, m->name, m->host);
        certificates_record(a, m->name, "node", m->name, m->host);
    }
    for (size_t i = 0; i < sizeof a->urls / sizeof *a->urls; i++)
        if (a->urls[i][0] != '\0')
            ledger_add(&d->ledger, LEDGER_REPOSITORY, deployment_location_digest(a->urls[i]));
    return a->urls[0][0] == '\0' || archive_keys_adopt(d);
}

/* ---- the directory ---- */

static void file_add(struct deployment *d, const char *name, struct slice contents, mode_t mode)
{
    if (contents.data && !files_text(&d->files, name))
        files_put(&d->files, name, contents, mode);
}

static bool files_add(struct adoption *a)
{
    struct deployment *d = a->d;
    if (!parts_read(a) || !ledger_make(a))
        return false;
    for (const char *rest = "backup.credentials,witness.credentials", *name;
         (name = str_next(&rest, ','));) {
        const char *from = str_format("%s/%s", a->machines[0].name, name);
        file_add(d, str_format("files/%s", name), files_get(&d->files, from), 0600);
    }
    deployment_ignore_secrets(d);
    file_add(d, DESCRIPTION_FILE, slice_of_text(description_of(a)), 0644);
    file_add(d, "operator/" LEDGER_FILE, slice_of_text(d->ledger.text), 0644);
    return d->is_dry ? description_parse(&d->description, DESCRIPTION_FILE,
                                         files_get(&d->files, DESCRIPTION_FILE), d->error)
                     : files_commit(&d->files, d->error);
}

bool rc1_operator_dir_adopt(struct deployment *d)
{
    struct adoption a = { .d = d, .clients = "", .urls = { "", "" } };
    const char *path = files_path(&d->files, DESCRIPTION_FILE);
    if (!files_add(&a))
        return error_wrap(d->error, "cannot adopt %.300s, which 1.0.0-rc.1 wrote", d->files.dir);
    if (d->is_dry)
        printf("This directory is from 1.0.0-rc.1. It would be adopted, with this %s:\n\n%s",
               TERMINAL_TEXT(path), files_text(&d->files, DESCRIPTION_FILE));
    else
        printf("Adopted the directory of 1.0.0-rc.1, with its CA and keys, and wrote %s.\n"
               "Review it, and give backup-repository and witness the URLs of the converted\n"
               "repositories. Then run this command again.\n",
               TERMINAL_TEXT(path));
    return true;
}
