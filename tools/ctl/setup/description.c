#include "tools/ctl/setup/description.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>
#include <yaml.h>

#include "base/checksum.h"
#include "base/number.h"
#include "server/daemon/options.h"

#define GENERATION "generation:"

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
        "# That command also maintains the generation, by which it recognizes an outdated copy.\n"
        "generation: 1\n"
        "\n# A zone is a rack or datacenter that can fail as a whole.\n"
        "members:\n%s"
        "\n# The second region. After a failover, leave both lists as they are.\n"
        "standbys:\n%s"
        "\n# Users that get a certificate.\n"
        "clients:\n%s"
        "\n# Flags of holdfastd, for all machines. Each machine can also have its own, like zone.\n"
        "settings:\n%s",
        members, standbys, clients, settings);
}

static const char *generation_line(const char *text)
{
    const char *line = strstr(text, "\n" GENERATION);
    return text_has_prefix(text, GENERATION) ? text : line ? line + 1 : NULL;
}

const char *description_renumber(const char *text, uint64_t generation)
{
    const char *line = generation_line(text);
    return str_format("%.*s" GENERATION " %" PRIu64 "%s", (int)(line - text), text, generation,
                      strchrnul(line, '\n'));
}

/* ---- nodes ---- */

struct parser {
    struct description *d;
    yaml_document_t document;
    size_t line; /* of the latest key or item */
    struct error *error;
};

typedef bool entry_fn(struct parser *p, const char *key, const yaml_node_t *value, void *owner);

static const yaml_node_t *node_at(struct parser *p, int index)
{
    return yaml_document_get_node(&p->document, index);
}

/* Returns NULL unless the node is a scalar on one line. */
static const char *scalar_of(struct parser *p, const yaml_node_t *node)
{
    const char *text =
        node->type == YAML_SCALAR_NODE ? (const char *)node->data.scalar.value : NULL;
    p->line = node->start_mark.line + 1;
    if (text && strcspn(text, "\r\n") == node->data.scalar.length)
        return str_format("%s", text);
    error_set(p->error, "expected a single value");
    return NULL;
}

static bool is_empty(const yaml_node_t *node)
{
    return node->type == YAML_SCALAR_NODE && node->data.scalar.length == 0;
}

/* A scalar counts as a list of itself. Returns NULL after the last item. */
static const yaml_node_t *item_at(struct parser *p, const yaml_node_t *list, ptrdiff_t i)
{
    if (list->type != YAML_SEQUENCE_NODE)
        return i == 0 && !is_empty(list) ? list : NULL;
    const yaml_node_item_t *first = list->data.sequence.items.start;
    return i < list->data.sequence.items.top - first ? node_at(p, first[i]) : NULL;
}

static bool mapping_read(struct parser *p, const yaml_node_t *node, const char *example,
                         entry_fn *read, void *owner)
{
    const char *keys = "";
    if (node == NULL || node->type != YAML_MAPPING_NODE)
        return (node && is_empty(node)) ||
               error_set(p->error, "expected entries like \"%s\"", example);
    for (const yaml_node_pair_t *pair = node->data.mapping.pairs.start;
         pair < node->data.mapping.pairs.top; pair++) {
        const char *key = scalar_of(p, node_at(p, pair->key));
        if (key && str_list_has(keys, key))
            return error_set(p->error, "%.100s appears twice", key);
        if (!key || !read(p, key, node_at(p, pair->value), owner))
            return false;
        keys = str_join(keys, ",", key);
    }
    return true;
}

static bool number_read(struct parser *p, const yaml_node_t *node, uint64_t max,
                        uint64_t *ret_value)
{
    const char *text = scalar_of(p, node);
    const char *why;
    return (text && number_parse_uint(text, 10, ret_value, &why) && *ret_value >= 1 &&
            *ret_value <= max) ||
           error_set(p->error, "expected a number from 1 to %" PRIu64, max);
}

/* ---- settings ---- */

static bool setting_check(const struct setting *s, struct error *error)
{
    static const char generated[] =
        "name,advertise-client-urls,initial-advertise-peer-urls,initial-cluster,"
        "initial-cluster-state,initial-cluster-token,join,spare,standby-of,backup-keys,config-file,"
        "override-file,cert-file,key-file,trusted-ca-file,client-crl-file,client-cert-auth,"
        "peer-cert-file,peer-key-file,peer-trusted-ca-file,peer-crl-file,peer-client-cert-auth,"
        "peer-client-cert-file,peer-client-key-file";
    struct options options;
    if (!str_is_word(s->key) || strpbrk(s->key, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") != NULL)
        return error_set(error,
                         "\"%.100s\" is not a flag of holdfastd; write \"flag: value\", with a "
                         "colon and a space",
                         s->key);
    if (description_is_one_time(s->key))
        return error_set(error,
                         "%s is for one recovery, and must not reach every machine or stay set; "
                         "put it in /etc/holdfast/override.yaml on the machine",
                         s->key);
    if (str_list_has(generated, s->key))
        return error_set(error, "%s is generated from the rest of this file; remove it", s->key);
    bool ok = options_load_text(&options, "", slice_of_text(str_format("%s: %s", s->key, s->yaml)),
                                error);
    /* A node only warns of a misspelled key, which could leave it without a security setting. */
    const char *warning = ok && options.warning_count > 0 ? options.warnings[0] : NULL;
    if (warning)
        ok = error_set(error, "%s", strstr(warning, "unknown key") ?: warning);
    options_done(&options);
    return ok;
}

static bool setting_read(struct parser *p, const char *key, const yaml_node_t *value, void *owner)
{
    struct setting **link = owner;
    struct setting *s = str_alloc(sizeof *s);
    const yaml_node_t *item;
    *s = (struct setting){ .key = key, .yaml = "", .value = "" };
    for (ptrdiff_t i = 0; (item = item_at(p, value, i)) != NULL; i++) {
        const char *text = scalar_of(p, item);
        if (!text)
            return false;
        const char *yaml = description_quote(text);
        if (item != value && yaml == text) /* a plain item cannot have a comma or bracket */
            yaml = str_format("'%s'", text);
        s->yaml = str_join(s->yaml, ", ", yaml);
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
static bool name_check(struct parser *p, const char *name)
{
    if (!str_is_word(name) || strlen(name) > NAME_BYTES_MAX)
        return error_set(p->error, "invalid name \"%.100s\": use up to %d letters, digits and -_.",
                         name, NAME_BYTES_MAX);
    if (str_list_has("root,all,operator,files,before-pull," DESCRIPTION_FILE, name))
        return error_set(p->error, "the name \"%s\" is reserved; choose another", name);
    return (!description_find(p->d, name) && !str_list_has(p->d->clients, name)) ||
           error_set(p->error, "the name %s is in use; choose another", name);
}

static bool host_check(struct parser *p, const char *host)
{
    struct in6_addr address;
    return (str_is_word(host) && strlen(host) <= HOST_BYTES_MAX) ||
           inet_pton(AF_INET6, host, &address) == 1 ||
           error_set(p->error,
                     "invalid host \"%.100s\": expected a DNS name or an IP address, without a "
                     "scheme or port",
                     host);
}

static bool attribute_read(struct parser *p, const char *key, const yaml_node_t *value, void *owner)
{
    struct machine *m = owner;
    if (str_list_has("backup-repository,witness", key))
        return error_set(p->error, "%s must be the same on all machines; move it to settings", key);
    if (!str_equal(key, "host"))
        return setting_read(p, key, value, &m->settings);
    m->host = scalar_of(p, value);
    return m->host && host_check(p, m->host);
}

static bool machine_read(struct parser *p, const char *name, const yaml_node_t *value, void *owner)
{
    struct description *d = p->d;
    struct machine m = { .name = name, .role = *(enum role *)owner };
    if (description_count(d, m.role) == DESCRIPTION_LIST_MAX)
        return error_set(p->error, "at most %d %s are allowed; use three or five",
                         DESCRIPTION_LIST_MAX, description_lists[m.role]);
    if (!name_check(p, name) || !mapping_read(p, value, "host: 10.0.0.1", attribute_read, &m))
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

static bool list_read(struct parser *p, const yaml_node_t *node,
                      bool (*check)(struct parser *p, const char *item), const char **list)
{
    const yaml_node_t *item;
    for (ptrdiff_t i = 0; (item = item_at(p, node, i)) != NULL; i++) {
        const char *text = scalar_of(p, item);
        if (!text || !check(p, text))
            return false;
        *list = str_join(*list, ",", text);
    }
    return true;
}

/* ---- the file ---- */

static bool section_read(struct parser *p, const char *key, const yaml_node_t *value, void *owner)
{
    struct description *d = owner;
    uint64_t days;
    for (enum role role = 0; role < ROLE_COUNT; role++)
        if (str_equal(key, description_lists[role]))
            return mapping_read(p, value, "n1: {host: 10.0.0.1, zone: a}", machine_read, &role);
    if (str_equal(key, "clients"))
        return list_read(p, value, name_check, &d->clients);
    if (str_equal(key, "load-balancers"))
        return list_read(p, value, host_check, &d->load_balancers);
    if (str_equal(key, "settings"))
        return mapping_read(p, value, "log-level: info", setting_read, &d->settings);
    if (str_equal(key, "generation"))
        return number_read(p, value, UINT32_MAX, &d->generation);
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

static bool document_read(struct parser *p, const char *text)
{
    yaml_parser_t yaml;
    if (!yaml_parser_initialize(&yaml))
        return error_set(p->error, "out of memory");
    yaml_parser_set_input_string(&yaml, (const uint8_t *)text, strlen(text));
    bool ok = yaml_parser_load(&yaml, &p->document);
    if (ok) {
        ok = mapping_read(p, yaml_document_get_root_node(&p->document), "members:", section_read,
                          p->d);
        yaml_document_delete(&p->document);
    } else {
        p->line = yaml.problem_mark.line + 1;
        error_set(p->error, "invalid YAML: %s", yaml.problem ? yaml.problem : "out of memory");
    }
    yaml_parser_delete(&yaml);
    return ok;
}

static bool whole_check(const struct description *d, const char *text, struct error *error)
{
    if (d->generation == 0 || generation_line(text) == NULL)
        return error_set(error, "the line \"" GENERATION " N\" is missing; put it back");
    if (description_count(d, ROLE_MEMBER) == 0)
        return error_set(error, "it lists no members; if the standbys are now the only region, "
                                "move them to members");
    return description_count(d, ROLE_STANDBY) == 0 ||
           description_value(d, NULL, "backup-repository")[0] != '\0' ||
           error_set(error, "standbys start from the backup, so they need backup-repository");
}

bool description_parse(struct description *d, const char *path, const char *text,
                       struct error *error)
{
    struct parser p = { .d = d, .line = 1, .error = error };
    *d = (struct description){ .clients = "",
                               .load_balancers = "",
                               .certificate_days = DESCRIPTION_CERTIFICATE_DAYS };
    if (!document_read(&p, text))
        return error_wrap(error, "%.300s:%zu", path, p.line);
    if (!whole_check(d, text, error))
        return error_wrap(error, "%.300s", path);
    d->digest =
        str_format("%016" PRIx64, checksum(slice_of_text(description_renumber(text, 0)), 0));
    return true;
}
