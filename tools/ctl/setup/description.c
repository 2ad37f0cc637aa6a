#include "tools/ctl/setup/description.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/checksum.h"
#include "base/number.h"
#include "tools/ctl/setup/document.h"

enum {
    NAME_BYTES_MAX = 63, /* a common name has at most 64 */
    HOST_BYTES_MAX = 253,
    CERTIFICATE_DAYS_MAX = 3650,
};

const char *const description_lists[ROLE_COUNT] = { "members", "standbys", "spares" };

/* ---- queries ---- */

static const struct setting *setting_find(const struct setting *s, const char *key)
{
    while (s && !str_equal(s->key, key))
        s = s->next;
    return s;
}

const struct setting *description_setting(const struct description *d, const struct machine *m,
                                          const char *key)
{
    const struct setting *own = m ? setting_find(m->settings, key) : NULL;
    return own ? own : setting_find(d->settings, key);
}

const char *description_value(const struct description *d, const struct machine *m, const char *key)
{
    const struct setting *s = description_setting(d, m, key);
    return s ? s->value : "";
}

const struct machine *description_find(const struct description *d, const char *name)
{
    for (size_t i = 0; i < d->machine_count; i++)
        if (str_equal(d->machines[i].name, name))
            return &d->machines[i];
    return NULL;
}

size_t description_count(const struct description *d, enum role role)
{
    size_t count = 0;
    for (size_t i = 0; i < d->machine_count; i++)
        count += d->machines[i].role == role;
    return count;
}

bool description_is_one_time(const char *key)
{
    return str_list_has("force-new-cluster,supersede-timeline,start-over,stop-at", key);
}

/* ---- texts ---- */

static const char *url_of(const char *host, int port)
{
    return str_format(strchr(host, ':') ? "https://[%s]:%d" : "https://%s:%d", host, port);
}

const char *description_client_url(const char *host)
{
    return url_of(host, 2379);
}

const char *description_peer_url(const char *host)
{
    return url_of(host, 2380);
}

const char *description_quote(const char *text)
{
    if ((isalnum((uint8_t)text[0]) || text[0] == '/') && strpbrk(text, " \t") == NULL &&
        text[strlen(text) - 1] != ':' && strcasecmp(text, "null") != 0)
        return text;
    char *quoted = str_alloc(2 * strlen(text) + 1);
    for (char *to = quoted; *text != '\0'; *to++ = *text++)
        if (*text == '\'')
            *to++ = '\'';
    return str_format("'%s'", quoted);
}

const char *description_text(const char *members, const char *standbys, const char *clients,
                             const char *settings)
{
    return str_format(
        "# To change the cluster, edit this file and run `holdfastctl apply` on its directory.\n"
        "# It has no secrets, so you can keep it in git.\n"
        "\n# A zone is a rack or datacenter that can fail as a whole.\n"
        "members:\n%s"
        "\n# The second region. After a failover, leave both lists as they are.\n"
        "standbys:\n%s"
        "\n# Applications, such as: - app: {prefixes: [app/], access: readwrite, quota: 1GiB}\n"
        "clients:\n%s"
        "\n# Flags of holdfastd, for all machines. Each machine can also have its own, like zone.\n"
        "settings:\n%s",
        members, standbys, clients, settings);
}

/* A plain item of a list cannot have a comma or bracket. */
static const char *item_quote(const char *text)
{
    const char *yaml = description_quote(text);
    return yaml == text ? str_format("'%s'", text) : yaml;
}

void description_set(struct description *d, const char *key, const char *value)
{
    struct setting *s = d->settings;
    while (!str_equal(s->key, key))
        s = s->next;
    s->yaml = s->yaml[0] != '[' ? description_quote(value)
                                : str_format("[%s%s", item_quote(value),
                                             s->yaml + 1 + strlen(item_quote(s->value)));
    s->value = value;
}

static const char *settings_flatten(const char *text, const char *path, const struct setting *s)
{
    for (; s; s = s->next)
        text = str_format("%s%s.%s: %s\n", text, path, s->key, s->yaml[0] != '\0' ? s->yaml : "''");
    return text;
}

const char *description_flatten(const struct description *d)
{
    const char *text = str_format("certificate-days: %" PRIu32 "\n", d->certificate_days);
    if (d->load_balancers[0] != '\0')
        text = str_format("%sload-balancers: %s\n", text, d->load_balancers);
    for (const struct machine *m = d->machines; m < d->machines + d->machine_count; m++) {
        const char *path = str_format("%s.%s", description_lists[m->role], m->name);
        text =
            settings_flatten(str_format("%s%s.host: %s\n", text, path, m->host), path, m->settings);
    }
    for (const char *rest = d->clients, *name; (name = str_next(&rest, ',')) != nullptr;) {
        const struct application *app = clients_find(d->applications, name);
        const char *grants = app ? "" : "listed";
        for (const struct grant *g = app ? app->grants : nullptr; g; g = g->next)
            grants = str_join(grants, "; ",
                              str_format("%s on %s with quota %s", clients_access_names[g->access],
                                         g->prefix, clients_quota_text(g->bytes_max, g->keys_max)));
        text = str_format("%sclients.%s.access: %s\n", text, name, grants);
    }
    return settings_flatten(text, "settings", d->settings);
}

/* ---- settings ---- */

static bool number_read(struct document *p, const yaml_node_t *node, uint64_t max,
                        uint64_t *ret_value)
{
    const char *text = document_scalar(p, node);
    const char *why;
    return (text && number_parse_uint(text, 10, ret_value, &why) && *ret_value >= 1 &&
            *ret_value <= max) ||
           error_set(p->error, "expected a number from 1 to %" PRIu64, max);
}

static bool setting_read(struct document *p, const char *key, const yaml_node_t *value, void *owner)
{
    struct setting **link = owner;
    struct setting *s = str_alloc(sizeof *s);
    const yaml_node_t *item;
    *s = (struct setting){ .key = key, .yaml = "", .value = "", .line = p->line };
    for (ptrdiff_t i = 0; (item = document_item(p, value, i)) != NULL; i++) {
        const char *text = document_scalar(p, item);
        text = text ? setting_normalize(key, text, p->error) : nullptr;
        if (!text)
            return false;
        s->yaml =
            str_join(s->yaml, ", ", item != value ? item_quote(text) : description_quote(text));
        s->value = i == 0 ? text : s->value;
    }
    if (value->type == YAML_SEQUENCE_NODE)
        s->yaml = str_format("[%s]", s->yaml);
    while (*link)
        link = &(*link)->next;
    *link = s;
    return setting_check(s, p->error);
}

/* ---- machines and clients ---- */

/* A name is also a directory, and the user that its certificate stands for. */
static bool name_check(struct document *p, const char *name)
{
    const struct description *d = p->context;
    if (!str_is_word(name) || strlen(name) > NAME_BYTES_MAX)
        return error_set(p->error, "invalid name \"%.100s\": use up to %d letters, digits and -_.",
                         name, NAME_BYTES_MAX);
    if (str_list_has("root,all,operator,files,before-pull," DESCRIPTION_FILE, name))
        return error_set(p->error, "the name \"%s\" is reserved; choose another", name);
    return (!description_find(d, name) && !str_list_has(d->clients, name)) ||
           error_set(p->error, "the name %s is in use; choose another", name);
}

static bool host_check(struct document *p, const char *host)
{
    struct in6_addr address;
    return (str_is_word(host) && strlen(host) <= HOST_BYTES_MAX) ||
           inet_pton(AF_INET6, host, &address) == 1 ||
           error_set(p->error,
                     "invalid host \"%.100s\": expected a DNS name or an IP address, without a "
                     "scheme or port",
                     host);
}

static bool attribute_read(struct document *p, const char *key, const yaml_node_t *value,
                           void *owner)
{
    struct machine *m = owner;
    if (str_list_has("backup-repository,witness", key))
        return error_set(p->error, "%s must be the same on all machines; move it to settings", key);
    if (!str_equal(key, "host"))
        return setting_read(p, key, value, &m->settings);
    m->host = document_scalar(p, value);
    return m->host && host_check(p, m->host);
}

static bool machine_read(struct document *p, const char *name, const yaml_node_t *value,
                         void *owner)
{
    struct description *d = p->context;
    struct machine m = { .name = name, .role = *(enum role *)owner };
    if (description_count(d, m.role) == DESCRIPTION_LIST_MAX)
        return error_set(p->error, "at most %d %s are allowed; use three or five",
                         DESCRIPTION_LIST_MAX, description_lists[m.role]);
    if (!name_check(p, name) || !document_mapping(p, value, "host: 10.0.0.1", attribute_read, &m))
        return false;
    if (m.host == NULL)
        return error_set(p->error, "%s needs a host, as in {host: 10.0.0.1, zone: a}", name);
    for (size_t i = 0; i < d->machine_count; i++)
        if (str_equal(d->machines[i].host, m.host))
            return error_set(p->error,
                             "%s and %s have the same host, but each needs a machine of its own; "
                             "to try a cluster on one, run `holdfast-demo --cluster` from the "
                             "release tarball",
                             d->machines[i].name, name);
    size_t at = d->machine_count++;
    for (; at > 0 && strcmp(d->machines[at - 1].name, name) > 0; at--)
        d->machines[at] = d->machines[at - 1];
    d->machines[at] = m;
    return true;
}

static bool load_balancers_read(struct document *p, const yaml_node_t *node, const char **list)
{
    const yaml_node_t *item;
    for (ptrdiff_t i = 0; (item = document_item(p, node, i)) != NULL; i++) {
        const char *text = document_scalar(p, item);
        if (!text || !host_check(p, text))
            return false;
        *list = str_join(*list, ",", text);
    }
    return true;
}

/* `value` may be nullptr. */
static bool client_read(struct document *p, const char *name, const yaml_node_t *value, void *owner)
{
    struct description *d = owner;
    if (str_list_has("prefixes,access,quota", name) && value)
        return error_set(p->error, "indent %s further than the name of its client", name);
    if (!name_check(p, name))
        return false;
    d->clients = str_join(d->clients, ",", name);
    return value == nullptr || clients_read(p, name, value, &d->applications);
}

/* Each item is a name, or a mapping from names to their entries. */
static bool client_list_read(struct document *p, const yaml_node_t *node, struct description *d)
{
    const yaml_node_t *item;
    for (ptrdiff_t i = 0; (item = document_item(p, node, i)) != nullptr; i++) {
        const char *name = item->type == YAML_MAPPING_NODE ? nullptr : document_scalar(p, item);
        if (!(name ? client_read(p, name, nullptr, d)
                   : document_mapping(p, item, "- app", client_read, d)))
            return false;
    }
    return true;
}

/* ---- the file ---- */

static bool section_read(struct document *p, const char *key, const yaml_node_t *value, void *owner)
{
    struct description *d = owner;
    uint64_t days;
    for (enum role role = 0; role < ROLE_COUNT; role++)
        if (str_equal(key, description_lists[role]))
            return document_mapping(p, value, "n1: {host: 10.0.0.1, zone: a}", machine_read, &role);
    if (str_equal(key, "clients"))
        return client_list_read(p, value, d);
    if (str_equal(key, "load-balancers"))
        return load_balancers_read(p, value, &d->load_balancers);
    if (str_equal(key, "settings"))
        return document_mapping(p, value, "log-level: info", setting_read, &d->settings);
    if (str_equal(key, "generation")) /* 1.0.0-rc.2 kept it here as well as in the ledger */
        return true;
    if (!str_equal(key, "certificate-days"))
        return error_set(p->error,
                         "unknown key \"%.60s\": expected members, standbys, spares, clients, "
                         "load-balancers, certificate-days or settings. Indent a machine under its "
                         "list, and a flag of holdfastd under settings",
                         key);
    if (!number_read(p, value, CERTIFICATE_DAYS_MAX, &days))
        return false;
    d->certificate_days = (uint32_t)days;
    return true;
}

/* Fails unless either all machines or none have certificates from elsewhere. */
static bool certificates_check(struct description *d, size_t *ret_line, struct error *error)
{
    const struct machine *end = d->machines + d->machine_count;
    for (const struct machine *m = d->machines; m < end; m++) {
        const struct setting *s = description_setting(d, m, "cert-file");
        d->has_outside_ca |= s != nullptr;
        *ret_line = s ? s->line : *ret_line;
    }
    for (const struct machine *m = d->machines; m < end; m++) {
        const char *keys =
            d->has_outside_ca ? "cert-file,key-file,trusted-ca-file" : SETTING_TLS_FILES;
        for (const char *key; (key = str_next(&keys, ',')) != nullptr;) {
            const struct setting *s = description_setting(d, m, key);
            *ret_line = s ? s->line : *ret_line;
            if (d->has_outside_ca && (!s || s->value[0] == '\0'))
                return error_set(error,
                                 "with certificates from another tool, every machine needs "
                                 "cert-file, key-file and trusted-ca-file, but %s lacks %s",
                                 m->name, key);
            if (!d->has_outside_ca && s)
                return error_set(error,
                                 "%s is generated. Remove it or, if another tool manages the "
                                 "certificates, set cert-file too",
                                 key);
        }
    }
    return true;
}

/* The ledgers of 1.0.0-rc.2 have digests for which the generation was set to 0. */
static const char *digest_of(struct slice file)
{
    const char *text = str_format("\n%s", str_of(file));
    const char *line = strstr(text, "\ngeneration:");
    if (line)
        file = slice_of_text(str_format("%.*s\ngeneration: 0%s", (int)(line - text), text,
                                        strchrnul(line + 1, '\n')) +
                             1);
    return str_format("%016" PRIx64, checksum(file, 0));
}

static bool whole_check(const struct description *d, struct error *error)
{
    if (description_count(d, ROLE_MEMBER) == 0)
        return error_set(error, "it lists no members; if the standbys are now the only region, "
                                "move them to members");
    return description_count(d, ROLE_STANDBY) == 0 ||
           description_value(d, NULL, "backup-repository")[0] != '\0' ||
           error_set(error, "standbys start from the backup, so they need backup-repository");
}

bool description_parse(struct description *d, const char *path, struct slice text,
                       struct error *error)
{
    struct document p = { .context = d, .error = error };
    *d = (struct description){ .clients = "",
                               .load_balancers = "",
                               .certificate_days = DESCRIPTION_CERTIFICATE_DAYS };
    if (!document_read(&p, text, "members:", section_read, d) ||
        !certificates_check(d, &p.line, error))
        return error_wrap(error, "%.300s:%zu", path, p.line);
    if (!whole_check(d, error))
        return error_wrap(error, "%.300s", path);
    d->digest = digest_of(text);
    return true;
}
