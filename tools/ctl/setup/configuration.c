/* The text of each machine's holdfast.yaml, and of the contexts. */
#include <arpa/inet.h>
#include <inttypes.h>

#include "backup/restore/time_spec.h"
#include "tools/ctl/setup/deployment.h"

#define NODE_FILE(name) CONTEXT_NODE_DIR "/" name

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

const char *configuration_of_context(const struct deployment *d, const char *stem,
                                     const char *repository, bool joins_regions)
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

/* With an outside CA, the peers' files default to those for clients. */
static const char *tls_file_of(const struct description *d, const struct machine *m,
                               const char *key, const char *name)
{
    return d->has_outside_ca ? description_value(d, m, key) : str_format(NODE_FILE("%s"), name);
}

const char *configuration_of_node(const struct deployment *deployment, const struct machine *m)
{
    const struct description *d = &deployment->description;
    const struct ledger_event *created = deployment->ledger.first;
    bool is_spare = m->role == ROLE_SPARE;
    enum role other = m->role == ROLE_MEMBER ? ROLE_STANDBY : ROLE_MEMBER;
    /* On its own machine, a host name often resolves to a loopback address. */
    struct in_addr address;
    bool is_address = strchr(m->host, ':') != nullptr || inet_pton(AF_INET, m->host, &address) == 1;
    const char *const defaults[][2] = {
        { "name", m->name },
        { "override-file", NODE_FILE(DEPLOYMENT_OVERRIDE_FILE) },
        { "data-dir", DEPLOYMENT_DATA_DIR },
        { "listen-client-urls", description_client_url(is_address ? m->host : "0.0.0.0") },
        { "advertise-client-urls", description_client_url(m->host) },
        { "listen-peer-urls", description_peer_url(is_address ? m->host : "0.0.0.0") },
        { "initial-advertise-peer-urls", description_peer_url(m->host) },
        { "initial-cluster", is_spare ? "" : list_of(d, m->role, LIST_INITIAL_CLUSTER) },
        { "initial-cluster-token", created ? created->fields[0] : "" },
        { "initial-cluster-state", m->role == ROLE_MEMBER ? "primary" : "" },
        { is_spare ? "spare" : "standby-of", list_of(d, other, LIST_PEER_URLS) },
        { "other-region-client-urls", is_spare ? "" : list_of(d, other, LIST_CLIENT_URLS) },
        { "if-empty", is_spare ? "" : "join" },
        { "added-at", added_at_of(deployment, m) },
        { "cert-file", tls_file_of(d, m, "cert-file", DEPLOYMENT_CERT_FILE) },
        { "key-file", tls_file_of(d, m, "key-file", DEPLOYMENT_KEY_FILE) },
        { "trusted-ca-file", tls_file_of(d, m, "trusted-ca-file", DEPLOYMENT_CA_FILE) },
        { "client-crl-file", tls_file_of(d, m, "client-crl-file", DEPLOYMENT_CRL_FILE) },
        { "client-cert-auth", "true" },
        { "peer-cert-file", tls_file_of(d, m, "cert-file", DEPLOYMENT_CERT_FILE) },
        { "peer-key-file", tls_file_of(d, m, "key-file", DEPLOYMENT_KEY_FILE) },
        { "peer-trusted-ca-file", tls_file_of(d, m, "trusted-ca-file", DEPLOYMENT_CA_FILE) },
        { "peer-crl-file", tls_file_of(d, m, "client-crl-file", DEPLOYMENT_CRL_FILE) },
        { "peer-client-cert-auth", "true" },
        { "require-auth", "true" },
        { "backup-keys",
          deployment_repository(deployment)[0] != '\0' ? NODE_FILE(DEPLOYMENT_KEYS_FILE) : "" },
    };
    const char *text =
        "# Generated from " DESCRIPTION_FILE " by holdfastctl, which overwrites any edits.\n"
        "# Settings for a recovery go in " DEPLOYMENT_OVERRIDE_FILE ".\n";
    for (size_t i = 0; i < sizeof defaults / sizeof defaults[0]; i++)
        if (!description_setting(d, m, defaults[i][0]))
            text = str_format("%s%s", text, line_of(defaults[i][0], defaults[i][1]));
    return str_format("%s\n%s", text, settings_of(d, m));
}
