/* Certificates that another tool puts on the machines, and renews there. `apply` only reads them.
 */
#include "rpc/wire/tls_verify.h"
#include "server/daemon/options.h"
#include "tools/ctl/setup/deployment.h"
#include "tools/ctl/setup/remote.h"

/* ---- what the operator must do ---- */

void outside_ca_add_client(struct deployment *d, const char *name)
{
    if (ledger_owns(&d->ledger, "client", name))
        return;
    ledger_own(&d->ledger, "client", name, true);
    deployment_note(d, str_format("Add the client %s", name));
    deployment_advise(
        d,
        str_format(
            "The client %s needs a certificate from your CA with CN=%s, and the endpoints in %s.",
            name, name, files_path(&d->files, str_format("%s/" CONTEXT_FILE, name))));
}

void outside_ca_revoke(struct deployment *d, const char *name, const char *host)
{
    const struct description *all = &d->description;
    const char *whose =
        host[0] != '\0' ? str_format("for %s (%s)", host, name) : str_format("with CN=%s", name);
    if (host[0] == '\0')
        deployment_note(
            d, str_format("Remove the client %s. Your CA must revoke its certificates", name));
    deployment_advise(
        d, str_format("Have your CA revoke all certificates %s, and stop renewing them.", whose));
    for (size_t i = 0; i < all->machine_count; i++)
        if (description_value(all, &all->machines[i], "client-crl-file")[0] == '\0')
            deployment_advise(d, "Without client-crl-file, the nodes accept a revoked certificate "
                                 "until it expires.");
}

const char *outside_ca_missing(struct deployment *d)
{
    const char *missing = "";
    for (const char *rest = DEPLOYMENT_CA_FILE ",root.crt,root.key", *name;
         (name = str_next(&rest, ','));)
        if (!files_text(&d->files, str_format("operator/%s", name)))
            missing = str_join(missing, ", ", name);
    return missing;
}

/* ---- checks ---- */

struct tls_file_copy {
    const char *origin; /* for messages */
    struct slice text;
};

enum { CLIENTS_CERT, CLIENTS_CA, PEERS_CERT, PEERS_DIAL_CERT, PEERS_CA, NODE_FILE_COUNT };

static bool node_read(struct deployment *d, const struct machine *m, struct remote *r,
                      struct tls_file_copy ret_files[NODE_FILE_COUNT])
{
    struct options o;
    bool ok = options_load_text(&o, m->name, slice_of_text(configuration_of_node(d, m)), d->error);
    const struct options_tls *clients = &o.client_tls, *peers = &o.peer_tls;
    for (size_t i = 0; ok && i < NODE_FILE_COUNT; i++) {
        const char *path = (const char *[NODE_FILE_COUNT]){
            clients->cert_file, clients->ca_file, peers->cert_file,
            peers->dial_cert_file[0] != '\0' ? peers->dial_cert_file : peers->cert_file,
            peers->ca_file
        }[i];
        ret_files[i].origin = str_format("%s on %s", path, m->name);
        ok = remote_read(r, path, &ret_files[i].text, d->error);
    }
    if (ok &&
        ((clients->crl_file[0] == '\0' && authority_has_revoked(d, ret_files[CLIENTS_CA].text)) ||
         (peers->crl_file[0] == '\0' && authority_has_revoked(d, ret_files[PEERS_CA].text))))
        ok = error_set(d->error,
                       "%s still trusts the cluster's own CA, and would accept the certificates "
                       "that it has revoked; set client-crl-file: " CONTEXT_NODE_DIR
                       "/" DEPLOYMENT_CRL_FILE,
                       m->name);
    options_done(&o);
    return ok;
}

static bool is_accepted(struct deployment *d, struct tls_file_copy cert, struct tls_file_copy ca,
                        struct tls_verify how)
{
    how.chain = cert.text;
    how.cas = ca.text;
    return tls_verify(&how, d->error) ||
           error_wrap(d->error, "%.300s would be refused, with the CAs in %.300s", cert.origin,
                      ca.origin);
}

static struct tls_file_copy own_file(struct deployment *d, const char *name)
{
    return (struct tls_file_copy){ files_path(&d->files, name), files_get(&d->files, name) };
}

static bool operator_check(struct deployment *d)
{
    struct tls_identity root;
    const struct tls_pair pair = { files_get(&d->files, "operator/root.crt"),
                                   files_get(&d->files, "operator/root.key") };
    if (outside_ca_missing(d)[0] != '\0')
        return error_set(d->error,
                         "%.300s lacks %s. It needs your CA's certificate as ca.crt, and a client "
                         "certificate with CN=root as root.crt and root.key",
                         files_path(&d->files, "operator"), outside_ca_missing(d));
    return (tls_identify(pair, &root) && root.key.size > 0) ||
           error_set(d->error, "%.300s is not the unencrypted key of root.crt",
                     files_path(&d->files, "operator/root.key"));
}

bool outside_ca_check(struct deployment *d, struct remote *remotes)
{
    const struct description *all = &d->description;
    struct tls_file_copy nodes[DESCRIPTION_MACHINES_MAX][NODE_FILE_COUNT] = {};
    bool ok = operator_check(d);
    for (size_t i = 0; ok && i < all->machine_count; i++)
        ok = remotes[i].pid == 0 || node_read(d, &all->machines[i], &remotes[i], nodes[i]);
    for (size_t i = 0; ok && i < all->machine_count; i++) {
        const struct machine *m = &all->machines[i];
        const struct tls_file_copy *own = nodes[i];
        const struct tls_verify as_server = { .host = m->host };
        if (remotes[i].pid == 0)
            continue;
        ok = is_accepted(d, own[CLIENTS_CERT], own_file(d, "operator/" DEPLOYMENT_CA_FILE),
                         as_server) &&
             is_accepted(d, own_file(d, "operator/root.crt"), own[CLIENTS_CA],
                         (struct tls_verify){ .is_client = true, .common_name = "root" });
        for (const char *rest = all->load_balancers, *host; ok && (host = str_next(&rest, ','));)
            ok = is_accepted(d, own[CLIENTS_CERT], own_file(d, "operator/" DEPLOYMENT_CA_FILE),
                             (struct tls_verify){ .host = host });
        for (size_t k = 0; ok && k < all->machine_count; k++)
            ok = remotes[k].pid == 0 ||
                 (is_accepted(d, own[PEERS_CERT], nodes[k][PEERS_CA], as_server) &&
                  is_accepted(d, own[PEERS_DIAL_CERT], nodes[k][PEERS_CA],
                              (struct tls_verify){ .is_client = true }));
    }
    return ok;
}
