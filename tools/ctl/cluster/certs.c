/* certs: creates a simple CA and issues certificates, for getting started with mTLS. */
#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "rpc/wire/tls_issue.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/commands.h"

enum { DAYS = 365, CA_DAYS = 3650, HOSTS_MAX = 32, PATH_BYTES = 4096 };
enum { KEPT_PATH_BYTES = PATH_BYTES + TLS_SERIAL_TEXT_BYTES };

struct files {
    char cert[PATH_BYTES];
    char key[PATH_BYTES];
};

static bool name_files(const char *dir, const char *name, size_t name_size, struct files *ret_files)
{
    int n = snprintf(ret_files->cert, PATH_BYTES, "%s/%.*s.crt", dir, (int)name_size, name);
    snprintf(ret_files->key, PATH_BYTES, "%s/%.*s.key", dir, (int)name_size, name);
    return name_size > 0 && !memchr(name, '/', name_size) && n > 0 && n < PATH_BYTES;
}

/* Creates the CA, unless the directory already has one. */
static bool ca_ensure(struct output *o, const char *dir, struct files *ret_files,
                      struct error *error)
{
    name_files(dir, "ca", 2, ret_files);
    if (mkdir(dir, 0700) != 0 && errno != EEXIST)
        return error_set(error, "cannot create %.300s: %s", dir, strerror(errno));
    if (access(ret_files->cert, F_OK) == 0) {
        output_bool(o, "is_ca_created", false);
        return true;
    }
    if (access(ret_files->key, F_OK) == 0) /* it may be the only copy */
        return error_set(error,
                         "%.300s exists without its certificate: copy ca.crt back from a member or "
                         "client, or use another directory for a new CA",
                         ret_files->key);
    const struct tls_issue wanted = {
        .cert_file = ret_files->cert,
        .key_file = ret_files->key,
        .common_name = "holdfast authority",
        .days = CA_DAYS,
        .is_ca = true,
    };
    if (!tls_issue(&wanted, error))
        return false;
    printf("Created a new CA, because %s had none. No existing cluster trusts it.\n", dir);
    output_bool(o, "is_ca_created", true);
    return true;
}

/* A replaced certificate stays valid until it expires, and revoking it requires the file, so this
 * renames it to NAME.crt.SERIAL. Sets ret_kept to that path, or to "" if there is no such file. */
static bool cert_keep(const char *path, char ret_kept[KEPT_PATH_BYTES], struct error *error)
{
    char serial[TLS_SERIAL_TEXT_BYTES];
    ret_kept[0] = '\0';
    if (access(path, F_OK) != 0)
        return true;
    if (!tls_serial_read(path, serial, error))
        return error_append(error, "; move it away to issue a new one");
    snprintf(ret_kept, KEPT_PATH_BYTES, "%s.%s", path, serial);
    return rename(path, ret_kept) == 0 ||
           error_set(error, "cannot rename %.300s: %s", path, strerror(errno));
}

/* Issues a certificate. `spec` is NAME=HOST,HOST for a member, or NAME for a client. */
static bool cert_issue(struct output *o, const char *dir, const struct files *ca, const char *spec,
                       struct error *error)
{
    char hosts_text[PATH_BYTES] = "";
    const char *hosts[HOSTS_MAX];
    char name[128];
    char kept[KEPT_PATH_BYTES];
    struct files files;
    size_t name_size = strcspn(spec, "=");
    struct tls_issue wanted = {
        .cert_file = files.cert,
        .key_file = files.key,
        .common_name = name,
        .hosts = hosts,
        .days = DAYS,
        .ca_cert_file = ca->cert,
        .ca_key_file = ca->key,
    };
    if (!name_files(dir, spec, name_size, &files) || name_size >= sizeof name)
        return error_set(error, "invalid argument \"%.100s\": expected NAME=HOST,HOST or NAME",
                         spec);
    snprintf(name, sizeof name, "%.*s", (int)name_size, spec);
    if (strcmp(files.cert, ca->cert) == 0)
        return error_set(error, "the name \"%s\" is reserved for the CA", name);
    if (spec[name_size] == '=')
        snprintf(hosts_text, sizeof hosts_text, "%s", spec + name_size + 1);
    char *rest = hosts_text;
    for (char *host; (host = strsep(&rest, ","));) {
        if (wanted.host_count == HOSTS_MAX)
            return error_set(error, "%s has more than %d hosts", name, HOSTS_MAX);
        if (host[0] != '\0')
            hosts[wanted.host_count++] = host;
    }
    if (!cert_keep(files.cert, kept, error))
        return false;
    if (!tls_issue(&wanted, error)) {
        if (kept[0] != '\0' && rename(kept, files.cert) != 0)
            error_append(error, "; the previous certificate is now %.300s", kept);
        return false;
    }
    printf("%s, %s\n", files.cert, files.key);
    if (kept[0] != '\0')
        printf("    The previous certificate is kept as %s. It is valid until it expires or is "
               "revoked.\n",
               kept);
    output_object(o, NULL);
    output_text(o, "name", name);
    output_text(o, "cert_file", files.cert);
    output_text(o, "key_file", files.key);
    output_text(o, "previous_cert_file", kept);
    output_close(o);
    return true;
}

static enum ctl_exit certs_run(struct ctl *ctl)
{
    struct files ca;
    struct error detail = {
        "expected a directory, followed by NAME=HOST,HOST for each member and NAME for each client"
    };
    size_t count = ctl->args.argument_count;
    const char *dir = count > 0 ? ctl_argument(ctl, 0) : "";
    bool is_good = count > 1 && ca_ensure(ctl->result, dir, &ca, &detail);
    output_list(ctl->result, "certificates");
    for (size_t i = 1; i < count && is_good; i++)
        is_good = cert_issue(ctl->result, dir, &ca, ctl_argument(ctl, i), &detail);
    output_close(ctl->result);
    if (!is_good)
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS, "certs: %s", detail.message);
    printf(
        "%s is the CA certificate that members and clients must trust. Store %s in a safe place.\n",
        ca.cert, ca.key);
    output_text(ctl->result, "ca_cert_file", ca.cert);
    output_text(ctl->result, "ca_key_file", ca.key);
    return CTL_EXIT_SUCCESS;
}

const struct ctl_command ctl_certs_command = {
    .name = "certs",
    .arguments = "<directory> <name=host,host | name>...",
    .summary = "Generates a CA and certificates for TLS and mTLS",
    .details =
        "NAME=HOST,HOST issues a member certificate. NAME alone issues a client certificate\n"
        "for the user of that name:\n"
        "    holdfastctl certs certs n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3 root\n"
        "The first run also creates the CA: ca.crt and ca.key. Member and client certificates\n"
        "are valid for one year; run the command again to renew them. A certificate that is\n"
        "replaced is kept as NAME.crt.SERIAL, so that it can still be revoked.",
    .is_action = true,
    .run = certs_run,
};
