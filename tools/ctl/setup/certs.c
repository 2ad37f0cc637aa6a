/* certs: creates a simple CA and issues certificates, for getting started with mTLS. */
#include <errno.h>
#include <sys/stat.h>

#include "rpc/wire/tls_issue.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/setup/description.h"
#include "tools/ctl/setup/files.h"

enum { CA_DAYS = 3650 };

static bool ca_ensure(const char *dir, bool *ret_is_created, struct error *error)
{
    struct files f = { .dir = dir };
    if (mkdir(dir, 0700) != 0 && errno != EEXIST)
        return error_set(error, "cannot create %.300s: %s", dir, strerror(errno));
    *ret_is_created = files_text(&f, "ca.crt") == NULL;
    if (*ret_is_created && files_text(&f, "ca.key")) /* it may be the only copy */
        return error_set(error,
                         "%.300s exists without its certificate: copy ca.crt back from a member or "
                         "client, or use another directory for a new CA",
                         files_path(&f, "ca.key"));
    if (error_is_set(&f.problem))
        return error_set(error, "%s", f.problem.message);
    const struct tls_issue wanted = { TLS_FOR_CA, "holdfast authority", .days = CA_DAYS };
    return !*ret_is_created ||
           tls_issue_files(&wanted, files_path(&f, "ca.crt"), files_path(&f, "ca.key"), error);
}

/* A certificate that is replaced stays valid, and revoking it requires the file. So it is copied to
 * NAME.crt.SERIAL, whose path this returns in *ret_kept ("": none). */
static bool cert_keep(struct files *f, const char *name, const char **ret_kept, struct error *error)
{
    struct tls_identity old;
    *ret_kept = "";
    if (files_text(f, name) == NULL)
        return true;
    if (!tls_identify((struct tls_pair){ .cert = files_get(f, name) }, &old))
        return error_set(error,
                         "%.300s is not a valid certificate; move it away to issue a new one",
                         files_path(f, name));
    const char *kept = str_format("%s.%s", name, old.serial);
    files_put(f, kept, files_get(f, name), 0644);
    *ret_kept = files_path(f, kept);
    return true;
}

/* `spec` is NAME=HOST,HOST for a member, or NAME for a client. */
static bool spec_issue(struct output *o, const char *dir, const char *spec, struct error *error)
{
    struct files f = { .dir = dir };
    const char *hosts = spec;
    const char *name = str_next(&hosts, '=');
    const char *kept;
    if (name == NULL || name[0] == '\0' || strchr(name, '/'))
        return error_set(error, "invalid argument \"%.100s\": expected NAME=HOST,HOST or NAME",
                         spec);
    if (str_equal(name, "ca"))
        return error_set(error, "the name \"%s\" is reserved for the CA", name);
    const struct tls_issue wanted = { hosts[0] != '\0' ? TLS_FOR_NODE : TLS_FOR_CLIENT,
                                      name,
                                      hosts,
                                      DESCRIPTION_CERTIFICATE_DAYS,
                                      { files_get(&f, "ca.crt"), files_get(&f, "ca.key") } };
    struct tls_identity ca;
    if (!tls_identify(wanted.ca, &ca) || ca.key.size == 0)
        return error_set(error, "%.300s is missing, or is not the key of the CA certificate %.300s",
                         files_path(&f, "ca.key"), files_path(&f, "ca.crt"));
    const char *cert_file = files_path(&f, str_format("%s.crt", name));
    const char *key_file = files_path(&f, str_format("%s.key", name));
    if (!cert_keep(&f, str_format("%s.crt", name), &kept, error) || !files_commit(&f, error) ||
        !tls_issue_files(&wanted, cert_file, key_file, error))
        return false;
    printf("%s, %s\n", cert_file, key_file);
    if (kept[0] != '\0')
        printf("    The previous certificate is kept as %s. It is valid until it expires or is "
               "revoked.\n",
               kept);
    output_object(o, NULL);
    output_text(o, "name", name);
    output_text(o, "cert_file", cert_file);
    output_text(o, "key_file", key_file);
    output_text(o, "previous_cert_file", kept);
    output_close(o);
    return true;
}

static enum ctl_exit certs_run(struct ctl *ctl)
{
    bool is_created = false;
    struct error detail = {
        .message = "expected a directory, followed by NAME=HOST,HOST for each member and NAME for "
                   "each client"
    };
    size_t count = ctl->args.argument_count;
    const char *dir = count > 0 ? ctl_argument(ctl, 0) : "";
    bool is_good = count > 1 && dir[0] != '\0' && ca_ensure(dir, &is_created, &detail);
    if (is_good && is_created)
        printf("Created a new CA, because %s had none. No existing cluster trusts it.\n", dir);
    if (is_good)
        output_bool(ctl->result, "is_ca_created", is_created);
    output_list(ctl->result, "certificates");
    for (size_t i = 1; i < count && is_good; i++)
        is_good = spec_issue(ctl->result, dir, ctl_argument(ctl, i), &detail);
    output_close(ctl->result);
    if (!is_good)
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS, "certs: %s", detail.message);
    const struct files f = { .dir = dir };
    printf(
        "%s is the CA certificate that members and clients must trust. Store %s in a safe place.\n",
        files_path(&f, "ca.crt"), files_path(&f, "ca.key"));
    output_text(ctl->result, "ca_cert_file", files_path(&f, "ca.crt"));
    output_text(ctl->result, "ca_key_file", files_path(&f, "ca.key"));
    return CTL_EXIT_SUCCESS;
}

const struct ctl_command ctl_certs_command = {
    .name = "certs",
    .arguments = "<directory> <name=host,host | name>...",
    .summary = "Generates a CA and certificates for a cluster that `init` did not create",
    .details =
        "NAME=HOST,HOST issues a member certificate. NAME alone issues a client certificate\n"
        "for the user of that name:\n"
        "    holdfastctl certs certs n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3 root\n"
        "The first run also creates the CA: ca.crt and ca.key. Member and client certificates\n"
        "last five years; run the command again to renew them. A certificate that is\n"
        "replaced is kept as NAME.crt.SERIAL, so that it can still be revoked.",
    .is_action = true,
    .ignores_context = true,
    .run = certs_run,
};
