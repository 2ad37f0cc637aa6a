/* Generates the directories of the machines, the clients and the operator. */
#include "tools/ctl/setup/deployment.h"
#include "tools/ctl/setup/policy.h"

#define REPOSITORY_CA_FILE "repository.ca" /* in operator/ */

/* The ledger comes first, so that a machine has it before anything that it records. */
const char *deployment_machine_files(const struct deployment *d)
{
    const char *names = deployment_record_files(d);
    if (!d->description.has_outside_ca)
        names = str_join(names, ",", DEPLOYMENT_TLS_FILES);
    names = str_join(names, ",", CONTEXT_NODE_FILE);
    if (deployment_repository(d)[0] != '\0')
        names = str_join(names, ",", DEPLOYMENT_KEYS_FILE);
    return d->shared_files[0] != '\0' ? str_join(names, ",", d->shared_files) : names;
}

const char *deployment_record_files(const struct deployment *d)
{
    return d->shared_files[0] != '\0' ? LEDGER_FILE "," DEPLOYMENT_DIGEST_KEY_FILE
                                                    "," DESCRIPTION_FILE
                                      : LEDGER_FILE "," DESCRIPTION_FILE;
}

/* On a machine, the files belong to root, and the service reads them through its group. */
mode_t deployment_mode_of(const char *name)
{
    static const char public[] =
        LEDGER_FILE "," DESCRIPTION_FILE "," CONTEXT_NODE_FILE "," DEPLOYMENT_CA_FILE
                    "," DEPLOYMENT_CRL_FILE "," DEPLOYMENT_CERT_FILE;
    return str_list_has(public, name) ? 0644 : 0640;
}

/* With standbys, the members need their key too, since a failover turns them into standbys. */
const char *deployment_source_of(const struct deployment *d, const char *name)
{
    if (str_equal(name, DEPLOYMENT_KEYS_FILE))
        return description_count(&d->description, ROLE_STANDBY) > 0 ? "operator/standby.keys"
                                                                    : "operator/members.keys";
    if (str_list_has(LEDGER_FILE "," DEPLOYMENT_DIGEST_KEY_FILE "," DEPLOYMENT_CA_FILE
                                 "," DEPLOYMENT_CRL_FILE,
                     name))
        return str_format("operator/%s", name);
    if (str_equal(name, DESCRIPTION_FILE))
        return name;
    return str_list_has(DEPLOYMENT_TLS_FILES "," CONTEXT_NODE_FILE, name)
               ? nullptr
               : str_format("files/%s", name);
}

static bool machine_generate(struct deployment *d, const struct machine *m)
{
    for (const char *rest = deployment_machine_files(d), *name; (name = str_next(&rest, ','));) {
        const char *from = deployment_source_of(d, name);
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
              slice_of_text(configuration_of_node(d, m)), 0644);
    return true;
}

static bool client_generate(struct deployment *d, const char *name)
{
    bool joins_regions = description_count(&d->description, ROLE_STANDBY) > 0 &&
                         files_text(&d->files, DEPLOYMENT_CONNECTED_FILE);
    files_put(&d->files, str_format("%s/" DEPLOYMENT_CA_FILE, name),
              files_get(&d->files, "operator/" DEPLOYMENT_CA_FILE), 0644);
    files_put(&d->files, str_format("%s/" CONTEXT_FILE, name),
              slice_of_text(configuration_of_context(d, "client", "", joins_regions)), 0644);
    if (!d->description.has_outside_ca)
        return authority_certify(d, str_format("%s/client", name), name, "");
    outside_ca_add_client(d, name);
    return true;
}

/* The operator uses the pruner's credentials or, until there are any, a copy of the machines'. */
static const char *operator_url(struct deployment *d)
{
    const char *url = deployment_repository(d);
    const char *credentials = repository_url_shared_file(url, PORTABLE_CREDENTIALS);
    const char *ca = repository_url_shared_file(url, PORTABLE_CA);
    if (ca) {
        files_put(&d->files, "operator/" REPOSITORY_CA_FILE,
                  files_get(&d->files, str_format("files/%s", ca)), 0644);
        url = repository_url_with_path(url, PORTABLE_CA, REPOSITORY_CA_FILE);
    }
    if (portable_is_bucket(url) && files_text(&d->files, "operator/" DEPLOYMENT_PRUNER_FILE))
        return repository_url_with_credentials(url, DEPLOYMENT_PRUNER_FILE);
    if (!credentials)
        return url;
    const char *own = str_format("operator/%s", credentials);
    if (!files_text(&d->files, own))
        files_put(&d->files, own, files_get(&d->files, str_format("files/%s", credentials)), 0600);
    return repository_url_with_path(url, PORTABLE_CREDENTIALS, credentials);
}

static bool operator_generate(struct deployment *d)
{
    const char *witness = description_value(&d->description, nullptr, "witness");
    if (policy_put_for_backup(&d->files, "operator/", deployment_repository(d)) && d->imports_files)
        deployment_advise(d, policy_advice(files_path(&d->files, "operator")));
    policy_put_for_witness(&d->files, "operator/", witness);
    files_put(&d->files, "operator/" CONTEXT_FILE,
              slice_of_text(configuration_of_context(d, "root", operator_url(d), false)), 0644);
    return d->description.has_outside_ca || authority_certify(d, "operator/root", "root", "");
}

static void directory_remove(struct deployment *d, const char *name)
{
    const char *names =
        str_format("%s,client.crt,client.key," CONTEXT_FILE "," DEPLOYMENT_TLS_FILES,
                   deployment_machine_files(d));
    if (!description_find(&d->description, name) && !str_list_has(d->description.clients, name))
        for (const char *file; (file = str_next(&names, ',')) != nullptr;)
            files_put(&d->files, str_format("%s/%s", name, file), (struct slice){}, 0);
}

void deployment_retire(struct deployment *d, const char *name, const char *host)
{
    bool has_joined = ledger_find(deployment_added(d, name, host), LEDGER_JOINED, name, host);
    authority_revoke(d, name, host);
    if (d->description.has_outside_ca)
        outside_ca_revoke(d, name, host);
    ledger_add(&d->ledger, LEDGER_RETIRED, name, host);
    directory_remove(d, name);
    if (has_joined && (deployment_repository(d)[0] != '\0' || d->shared_files[0] != '\0'))
        deployment_advise(
            d, "Once revoked, a retired machine's certificates give no access. Its other secrets\n"
               "remain usable: the bucket's credentials, the backup's signing key, and anything\n"
               "else in /etc/holdfast. Erase its disk or, if it is lost, replace those secrets as\n"
               "docs/security.md#if-a-machine-is-lost-or-stolen describes.");
}

const char *deployment_removed_clients(const struct deployment *d)
{
    const char *known = ledger_owned(&d->ledger, "client"), *removed = "";
    for (const struct ledger_event *e = d->ledger.first; e; e = e->next)
        if (e->kind == LEDGER_ISSUED && e->fields[1][0] == '\0' &&
            !str_list_has(known, e->fields[0]) && !ledger_find_fields(e, LEDGER_REVOKED, e->fields))
            known = str_join(known, ",", e->fields[0]);
    for (const char *name; (name = str_next(&known, ',')) != nullptr;)
        if (!str_equal(name, "root") && !str_list_has(d->description.clients, name))
            removed = str_join(removed, ",", name);
    return removed;
}

static bool certificates_generate(struct deployment *d)
{
    const struct description *all = &d->description;
    for (const char *rest = deployment_removed_clients(d), *name; (name = str_next(&rest, ','));) {
        authority_revoke(d, name, "");
        if (all->has_outside_ca)
            outside_ca_revoke(d, name, "");
        ledger_own(&d->ledger, "client", name, false);
        directory_remove(d, name);
    }
    if (!all->has_outside_ca && !authority_update(d))
        return false;
    for (const struct machine *m = all->machines; m < all->machines + all->machine_count; m++) {
        const char *hosts =
            all->load_balancers[0] != '\0' ? str_join(m->host, ",", all->load_balancers) : m->host;
        if (!deployment_added(d, m->name, m->host))
            ledger_add(&d->ledger, LEDGER_ADDED, m->name, m->host, description_lists[m->role]);
        if (!all->has_outside_ca &&
            !authority_certify(d, str_format("%s/node", m->name), m->name, hosts))
            return false;
    }
    for (const char *rest = all->clients, *name; (name = str_next(&rest, ',')) != nullptr;)
        if (!client_generate(d, name))
            return false;
    return operator_generate(d);
}

bool deployment_generate_machines(struct deployment *d)
{
    files_put(&d->files, "operator/" LEDGER_FILE, slice_of_text(d->ledger.text), 0644);
    for (size_t i = 0; i < d->description.machine_count; i++)
        if (!machine_generate(d, &d->description.machines[i]))
            return false;
    return !error_is_set(&d->files.problem) || error_set(d->error, "%s", d->files.problem.message);
}

bool deployment_generate(struct deployment *d)
{
    deployment_ignore_secrets(d);
    bool ok = repositories_prepare(d) && shared_files_record(d) && certificates_generate(d) &&
              deployment_generate_machines(d);
    d->renewals = "";
    return ok;
}
