/* certs: creates a simple CA and issues certificates, for getting started with mTLS. */
#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "rpc/wire/tls_issue.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/setup/certs.h"

enum { DAYS = 365, CA_DAYS = 3650, HOSTS_MAX = 32, NAME_BYTES = 128 };

struct certs_pair certs_pair_of(const char *dir, const char *stem)
{
    char cert[NAME_BYTES + 4], key[NAME_BYTES + 4];
    snprintf(cert, sizeof cert, "%s.crt", stem);
    snprintf(key, sizeof key, "%s.key", stem);
    return (struct certs_pair){ path_join(dir, cert), path_join(dir, key) };
}

bool certs_ca_ensure(const char *dir, bool *ret_is_created, struct error *error)
{
    const struct certs_pair ca = certs_pair_of(dir, "ca");
    if (mkdir(dir, 0700) != 0 && errno != EEXIST)
        return error_set(error, "cannot create %.300s: %s", dir, strerror(errno));
    *ret_is_created = access(ca.cert.text, F_OK) != 0;
    if (!*ret_is_created)
        return true;
    if (access(ca.key.text, F_OK) == 0) /* it may be the only copy */
        return error_set(error,
                         "%.300s exists without its certificate: copy ca.crt back from a member or "
                         "client, or use another directory for a new CA",
                         ca.key.text);
    const struct tls_issue wanted = {
        .cert_file = ca.cert.text,
        .key_file = ca.key.text,
        .common_name = "holdfast authority",
        .days = CA_DAYS,
        .is_ca = true,
    };
    return tls_issue(&wanted, error);
}

/* Renames the file, if it exists, to NAME.crt.SERIAL. */
static bool cert_keep(const char *path, struct path *ret_kept, struct error *error)
{
    char serial[TLS_SERIAL_TEXT_BYTES];
    struct buffer kept = buffer_text(ret_kept->text, sizeof ret_kept->text);
    if (access(path, F_OK) != 0)
        return true;
    if (!tls_serial_read(path, serial, error))
        return error_append(error, "; move it away to issue a new one");
    buffer_add_format(&kept, "%s.%s", path, serial);
    return rename(path, ret_kept->text) == 0 ||
           error_set(error, "cannot rename %.300s: %s", path, strerror(errno));
}

bool certs_issue(const char *ca_dir, const struct certs_pair *pair, const char *name,
                 const char *hosts, struct path *ret_kept, struct error *error)
{
    const struct certs_pair ca = certs_pair_of(ca_dir, "ca");
    char hosts_text[PATH_MAX];
    const char *each[HOSTS_MAX];
    struct tls_issue wanted = {
        .cert_file = pair->cert.text,
        .key_file = pair->key.text,
        .common_name = name,
        .hosts = each,
        .days = DAYS,
        .ca_cert_file = ca.cert.text,
        .ca_key_file = ca.key.text,
    };
    snprintf(hosts_text, sizeof hosts_text, "%s", hosts);
    char *rest = hosts_text;
    for (char *host; (host = strsep(&rest, ","));) {
        if (wanted.host_count == HOSTS_MAX)
            return error_set(error, "%s has more than %d hosts", name, HOSTS_MAX);
        if (host[0] != '\0')
            each[wanted.host_count++] = host;
    }
    if (!cert_keep(pair->cert.text, ret_kept, error))
        return false;
    if (tls_issue(&wanted, error))
        return true;
    if (ret_kept->text[0] != '\0' && rename(ret_kept->text, pair->cert.text) != 0)
        error_append(error, "; the previous certificate is now %.300s", ret_kept->text);
    return false;
}

/* `spec` is NAME=HOST,HOST for a member, or NAME for a client. */
static bool spec_issue(struct output *o, const char *dir, const char *spec, struct error *error)
{
    char name[NAME_BYTES];
    struct path kept;
    size_t size = strcspn(spec, "=");
    if (size == 0 || size >= sizeof name || memchr(spec, '/', size))
        return error_set(error, "invalid argument \"%.100s\": expected NAME=HOST,HOST or NAME",
                         spec);
    snprintf(name, sizeof name, "%.*s", (int)size, spec);
    if (strcmp(name, "ca") == 0)
        return error_set(error, "the name \"%s\" is reserved for the CA", name);
    const struct certs_pair pair = certs_pair_of(dir, name);
    if (!certs_issue(dir, &pair, name, spec + size + (spec[size] == '='), &kept, error))
        return false;
    printf("%s, %s\n", pair.cert.text, pair.key.text);
    if (kept.text[0] != '\0')
        printf("    The previous certificate is kept as %s. It is valid until it expires or is "
               "revoked.\n",
               kept.text);
    output_object(o, NULL);
    output_text(o, "name", name);
    output_text(o, "cert_file", pair.cert.text);
    output_text(o, "key_file", pair.key.text);
    output_text(o, "previous_cert_file", kept.text);
    output_close(o);
    return true;
}

static enum ctl_exit certs_run(struct ctl *ctl)
{
    bool is_created = false;
    struct error detail = {
        "expected a directory, followed by NAME=HOST,HOST for each member and NAME for each client"
    };
    size_t count = ctl->args.argument_count;
    const char *dir = count > 0 ? ctl_argument(ctl, 0) : "";
    const struct certs_pair ca = certs_pair_of(dir, "ca");
    bool is_good = count > 1 && certs_ca_ensure(dir, &is_created, &detail);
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
    printf(
        "%s is the CA certificate that members and clients must trust. Store %s in a safe place.\n",
        ca.cert.text, ca.key.text);
    output_text(ctl->result, "ca_cert_file", ca.cert.text);
    output_text(ctl->result, "ca_key_file", ca.key.text);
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
        "are valid for one year; run the command again to renew them. A certificate that is\n"
        "replaced is kept as NAME.crt.SERIAL, so that it can still be revoked.",
    .is_action = true,
    .ignores_context = true,
    .run = certs_run,
};
