/* certs: a small authority and what it signs, for a first cluster with TLS. */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "rpc/wire/tls_issue.h"
#include "tools/ctl/commands.h"

enum { DAYS = 365, CA_DAYS = 3650, HOSTS_MAX = 32, PATH_BYTES = 4096 };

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

/* An existing authority signs further certificates. */
static bool ca_make(const char *dir, struct files *ret_files, struct error *error)
{
    name_files(dir, "ca", 2, ret_files);
    if (mkdir(dir, 0700) != 0 && errno != EEXIST)
        return error_set(error, "cannot make %.300s: %s", dir, strerror(errno));
    if (access(ret_files->cert, F_OK) == 0)
        return true;
    const struct tls_issue wanted = {
        .cert_file = ret_files->cert,
        .key_file = ret_files->key,
        .common_name = "holdfast authority",
        .days = CA_DAYS,
        .is_ca = true,
    };
    return tls_issue(&wanted, error);
}

/* `of`: NAME=HOST,HOST for a member, NAME for a client. */
static bool signed_make(const char *dir, const struct files *ca, const char *of,
                        struct error *error)
{
    char hosts_text[PATH_BYTES] = "";
    const char *hosts[HOSTS_MAX];
    char name[128];
    struct files files;
    size_t name_size = strcspn(of, "=");
    struct tls_issue wanted = {
        .cert_file = files.cert,
        .key_file = files.key,
        .common_name = name,
        .hosts = hosts,
        .days = DAYS,
        .ca_cert_file = ca->cert,
        .ca_key_file = ca->key,
    };
    if (!name_files(dir, of, name_size, &files) || name_size >= sizeof name)
        return error_set(error, "\"%.100s\" is neither NAME=HOST,HOST nor NAME", of);
    snprintf(name, sizeof name, "%.*s", (int)name_size, of);
    if (of[name_size] == '=')
        snprintf(hosts_text, sizeof hosts_text, "%s", of + name_size + 1);
    char *rest = hosts_text;
    for (char *host; (host = strsep(&rest, ","));) {
        if (wanted.host_count == HOSTS_MAX)
            return error_set(error, "%s has more than %d hosts", name, HOSTS_MAX);
        if (host[0] != '\0')
            hosts[wanted.host_count++] = host;
    }
    if (!tls_issue(&wanted, error))
        return false;
    printf("%s, %s\n", files.cert, files.key);
    return true;
}

static enum ctl_exit certs_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct files ca;
    struct error detail = { "it takes a directory, and NAME=HOST,HOST for each member or "
                            "NAME for each client" };
    size_t count = ctl->args.argument_count;
    const char *dir = count > 0 ? ctl_argument(ctl, 0) : "";
    bool is_good = count > 1 && ca_make(dir, &ca, &detail);
    for (size_t i = 1; i < count && is_good; i++)
        is_good = signed_make(dir, &ca, ctl_argument(ctl, i), &detail);
    if (!is_good) {
        ctl_fail(&error, CTL_EXIT_BAD_ARGS, "certs: %s", detail.message);
        return ctl_report(ctl, &error);
    }
    printf("%s signs them: it is the trusted CA of members and clients. Keep %s elsewhere.\n",
           ca.cert, ca.key);
    return CTL_EXIT_SUCCESS;
}

const struct ctl_command ctl_certs_command = {
    .name = "certs",
    .arguments = "<directory> <name=host,host | name>...",
    .summary = "Makes certificates for a first cluster with TLS",
    .details = "With hosts for a member, without for a client, whose user is the name:\n"
               "    holdfastctl certs certs n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3 root\n"
               "The first time it also makes the authority that signs them: ca.crt and ca.key.\n"
               "They are valid for a year; repeat the command to replace them.",
    .run = certs_run,
};
