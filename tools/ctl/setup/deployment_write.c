/* The contents of a deployment's directories. */
#include <arpa/inet.h>
#include <errno.h>
#include <sys/random.h>
#include <sys/stat.h>

#include "tools/ctl/setup/backup_init.h"
#include "tools/ctl/setup/certs.h"
#include "tools/ctl/setup/deployment.h"

#define NODE_FILE(name) CONTEXT_NODE_DIR "/" name

enum { RANDOM_BYTES = 16 };

struct text {
    char text[CONTEXT_VALUE_BYTES];
};

/* ---- values ---- */

enum list_kind { LIST_CLIENT_URLS, LIST_PEER_URLS, LIST_INITIAL_CLUSTER };

static struct text list_of(const struct deployment *d, enum part_role role, enum list_kind kind)
{
    struct text list;
    struct buffer to = buffer_text(list.text, sizeof list.text);
    for (const struct part *p = d->parts; p < d->parts + d->part_count; p++) {
        if (p->role != role)
            continue;
        buffer_add_text(&to, to.size > 0 ? "," : "");
        if (kind == LIST_INITIAL_CLUSTER)
            buffer_add_format(&to, "%s=", p->name);
        buffer_add_text(&to, kind == LIST_CLIENT_URLS ? p->client_url : p->peer_url);
    }
    return list;
}

/* Returns the URL with another path for its credentials, if it names any. */
static struct text url_of(const struct deployment_repository *r, const char *credentials)
{
    struct text url;
    struct buffer to = buffer_text(url.text, sizeof url.text);
    struct slice old = context_credentials_of(r->url);
    const char *at = (const char *)old.data;
    if (at == NULL)
        buffer_add_text(&to, r->url);
    else
        buffer_add_format(&to, "%.*s%s%s", (int)(at - r->url), r->url, credentials, at + old.size);
    return url;
}

static bool random_text(char ret_text[2 * RANDOM_BYTES + 1], struct error *error)
{
    uint8_t bytes[RANDOM_BYTES];
    struct buffer text = buffer_text(ret_text, 2 * RANDOM_BYTES + 1);
    return (getrandom(bytes, sizeof bytes, 0) == sizeof bytes &&
            buffer_add_hex(&text, slice_of(bytes, sizeof bytes))) ||
           error_set(error, "cannot generate random numbers");
}

/* ---- what all directories have ---- */

static bool is_renewed(const struct deployment *d, const char *name)
{
    for (struct slice rest = d->renewals, item; flag_list_next(&rest, &item);)
        if (slice_is_text(item, name) || slice_is_text(item, "all"))
            return true;
    return false;
}

static bool certificate_write(const struct deployment *d, struct files *f, const char *stem,
                              const char *name, const char *host)
{
    const struct certs_pair pair = certs_pair_of(f->dir.text, stem);
    struct path kept;
    struct stat status;
    if (stat(pair.cert.text, &status) == 0 && !is_renewed(d, name))
        return true;
    f->has_changed = true;
    if (!certs_issue(path_join(d->dir, DEPLOYMENT_OPERATOR).text, &pair, name, host, &kept,
                     d->error))
        return false;
    return (chmod(pair.key.text, f->secret_mode) == 0 && chmod(pair.cert.text, 0644) == 0) ||
           error_set(d->error, "cannot change the mode of %.300s: %s", pair.key.text,
                     strerror(errno));
}

static bool context_write(const struct deployment *d, struct files *f, bool is_operator)
{
    const struct text members = list_of(d, PART_MEMBER, LIST_CLIENT_URLS);
    const struct text standbys = list_of(d, PART_STANDBY, LIST_CLIENT_URLS);
    const struct text backup = url_of(&d->backup, "backup.credentials");
    bool has_backup = is_operator && backup.text[0] != '\0';
    const struct setting settings[] = {
        { "endpoints", members.text,
          "Defaults for the flags of holdfastctl. Paths are relative to this file.", false },
        { "standby-endpoints", standbys.text, NULL, false },
        { "cacert", "ca.crt", NULL, true },
        { "cert", is_operator ? "root.crt" : "client.crt", NULL, true },
        { "key", is_operator ? "root.key" : "client.key", NULL, true },
        { "repository", has_backup ? backup.text : "", NULL, !d->backup.is_given },
        { "keys", has_backup ? "recovery.key" : "", NULL, !d->backup.is_given },
    };
    return files_configure(f, CONTEXT_FILE, settings, sizeof settings / sizeof settings[0]);
}

/* ---- the operator ---- */

static bool credentials_import(struct files *f, const struct deployment_repository *r,
                               const char *name)
{
    char path[PATH_MAX];
    struct slice given = context_credentials_of(r->url);
    if (!r->is_given || given.data == NULL)
        return true;
    snprintf(path, sizeof path, "%.*s", (int)given.size, (const char *)given.data);
    return files_copy(f, name, path, f->secret_mode);
}

/* The standbys' key exists from the start, so that a later standby can read the whole backup. */
static bool keys_write(const struct deployment *d, const struct files *f, const struct ctl *ctl)
{
    struct ctl_error why;
    return !d->backup.is_given || files_has(f, "members.keys") ||
           backup_keys_generate(ctl, deployment_file(d, "members.keys").text,
                                deployment_file(d, "standby.keys").text,
                                deployment_file(d, "recovery.key").text, &why) ||
           error_set(d->error, "%s", why.cause.message);
}

static bool operator_write(const struct deployment *d, const struct ctl *ctl)
{
    struct files f = { .dir = path_join(d->dir, DEPLOYMENT_OPERATOR),
                       .secret_mode = 0600,
                       .error = d->error };
    char password[2 * RANDOM_BYTES + 1];
    bool is_created;
    return files_open(&f, 0700) && certs_ca_ensure(f.dir.text, &is_created, d->error) &&
           certificate_write(d, &f, "root", "root", "") &&
           (files_has(&f, "root.password") ||
            (random_text(password, d->error) &&
             files_write(&f, "root.password", password, f.secret_mode))) &&
           keys_write(d, &f, ctl) && credentials_import(&f, &d->backup, "backup.credentials") &&
           credentials_import(&f, &d->witness, "witness.credentials") && context_write(d, &f, true);
}

/* ---- machines and clients ---- */

static bool configuration_write(const struct deployment *d, struct files *f, const struct part *p)
{
    bool is_member = p->role == PART_MEMBER;
    const struct text group = list_of(d, p->role, LIST_INITIAL_CLUSTER);
    const struct text others = list_of(d, is_member ? PART_STANDBY : PART_MEMBER, LIST_PEER_URLS);
    const struct text backup = url_of(&d->backup, NODE_FILE("backup.credentials"));
    const struct text witness = url_of(&d->witness, NODE_FILE("witness.credentials"));
    /* On its own machine, a host name often resolves to a loopback address. */
    struct in_addr address;
    bool is_address = strchr(p->host, ':') != NULL || inet_pton(AF_INET, p->host, &address) == 1;
    const struct setting settings[] = {
        { "name", p->name,
          "Written by `holdfastctl init`, which keeps your changes. `man holdfastd` describes the "
          "settings.",
          true },
        { "zone", p->zone, NULL, false },
        { "data-dir", "/var/lib/holdfast/data", NULL, true },
        { "listen-client-urls", is_address ? p->client_url : "https://0.0.0.0:2379", NULL, true },
        { "advertise-client-urls", p->client_url, NULL, true },
        { "listen-peer-urls", is_address ? p->peer_url : "https://0.0.0.0:2380", NULL, true },
        { "initial-advertise-peer-urls", p->peer_url, NULL, true },
        { "initial-cluster", group.text, "The nodes of this region. `init` maintains the list.",
          false },
        { "initial-cluster-token", d->token, NULL, true },
        { "initial-cluster-state", is_member ? "primary" : "", NULL, true },
        { "if-empty", "join", NULL, true },
        { "cert-file", NODE_FILE("node.crt"), "mTLS. The files are reloaded when they change.",
          true },
        { "key-file", NODE_FILE("node.key"), NULL, true },
        { "trusted-ca-file", NODE_FILE("ca.crt"), NULL, true },
        { "client-cert-auth", "true", NULL, true },
        { "peer-cert-file", NODE_FILE("node.crt"), NULL, true },
        { "peer-key-file", NODE_FILE("node.key"), NULL, true },
        { "peer-trusted-ca-file", NODE_FILE("ca.crt"), NULL, true },
        { "peer-client-cert-auth", "true", NULL, true },
        { "initial-root-password-file", NODE_FILE("root.password"),
          "Enables authentication. The common name of a client's certificate is its user.", true },
        { "auto-compaction-retention", "24h",
          "Keep a day of history, and refuse puts before the disk is full.", true },
        { "quota-backend-bytes", "80%", NULL, true },
        { "backup-repository", backup.text, "Every change is encrypted, and archived here.",
          !d->backup.is_given },
        { "backup-keys", backup.text[0] != '\0' ? NODE_FILE("backup.keys") : "", NULL,
          !d->backup.is_given },
        { "standby-of", others.text,
          "The other region, which this node follows whenever that is the primary. `init` "
          "maintains the list.",
          false },
        { "witness", witness.text, "The tie-breaker between two sites.", !d->witness.is_given },
    };
    return files_configure(f, CONTEXT_NODE_FILE, settings, sizeof settings / sizeof settings[0]);
}

/* With standbys, the members need their key too, since a failover turns them into standbys. */
static bool secrets_copy(const struct deployment *d, struct files *f)
{
    const struct {
        const char *name;
        const char *from;
        bool is_needed;
    } secrets[] = {
        { "root.password", "root.password", true },
        { "backup.keys", deployment_count(d, PART_STANDBY) > 0 ? "standby.keys" : "members.keys",
          d->backup.url[0] != '\0' },
        { "backup.credentials", "backup.credentials",
          context_credentials_of(d->backup.url).data != NULL },
        { "witness.credentials", "witness.credentials",
          context_credentials_of(d->witness.url).data != NULL },
    };
    for (size_t i = 0; i < sizeof secrets / sizeof secrets[0]; i++)
        if (secrets[i].is_needed &&
            !files_copy(f, secrets[i].name, deployment_file(d, secrets[i].from).text,
                        f->secret_mode))
            return false;
    return true;
}

/* The YAML file comes last, because it marks the directory as complete. On a machine, the files
 * belong to root, and the service reads them through its group. */
static bool part_write(const struct deployment *d, struct part *p)
{
    bool is_client = p->role == PART_CLIENT;
    struct files f = { .dir = path_join(d->dir, p->name),
                       .secret_mode = is_client ? 0600 : 0640,
                       .error = d->error };
    bool ok = files_open(&f, 0755) &&
              files_copy(&f, "ca.crt", deployment_file(d, "ca.crt").text, 0644) &&
              certificate_write(d, &f, is_client ? "client" : "node", p->name, p->host) &&
              (is_client ? context_write(d, &f, false)
                         : secrets_copy(d, &f) && configuration_write(d, &f, p));
    p->has_changed = f.has_changed;
    return ok;
}

bool deployment_write(struct deployment *d, const struct ctl *ctl)
{
    struct files top = { .dir = path_join(d->dir, ""), .error = d->error };
    bool ok = (d->token[0] != '\0' || random_text(d->token, d->error)) && files_open(&top, 0700) &&
              operator_write(d, ctl);
    for (size_t i = 0; ok && i < d->part_count; i++)
        ok = part_write(d, &d->parts[i]);
    return ok;
}
