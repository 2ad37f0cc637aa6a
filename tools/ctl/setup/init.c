/* init: writes the description of a new cluster, and everything that is generated from it. */
#include <sys/random.h>

#include "base/buffer.h"
#include "base/escape.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/setup/deployment.h"

static const struct flag out_flag = FLAG("out", FLAG_TEXT, "", "directory to create");
static const struct flag member_flag =
    FLAG("member", FLAG_LIST, "", "a member: NAME=HOST,zone=ZONE; may be repeated");
static const struct flag standby_flag =
    FLAG("standby", FLAG_LIST, "", "a standby in a second region, like --member");
static const struct flag client_flag =
    FLAG("client", FLAG_LIST, "", "a user that needs a certificate; may be repeated");
static const struct flag backup_flag =
    FLAG("backup", FLAG_TEXT, "", "repository URL for the continuous backup, or none");
static const struct flag witness_flag =
    FLAG("witness", FLAG_TEXT, "", "repository URL for the tie-breaker between two sites");
static const struct flag cert_file_flag = FLAG(
    "cert-file", FLAG_TEXT, "", "path on each machine of a certificate that another tool manages");
static const struct flag key_file_flag = FLAG("key-file", FLAG_TEXT, "", "likewise for its key");
static const struct flag ca_file_flag =
    FLAG("trusted-ca-file", FLAG_TEXT, "", "likewise for the CA");
static const struct flag crl_file_flag =
    FLAG("client-crl-file", FLAG_TEXT, "", "likewise for the CA's revocation list");

/* ---- the description ---- */

/* Returns a line for each use of the flag, or NULL. */
static const char *machines_of(const struct ctl_args *args, const struct flag *flag,
                               struct error *error)
{
    const char *lines = "";
    for (size_t i = 0; i < args->list_count; i++) {
        const char *zone = args->lists[i].text;
        if (args->lists[i].flag != flag)
            continue;
        const char *name = str_next(&zone, '=');
        const char *host = str_next(&zone, ',');
        if (!host || !str_is_word(name) || strpbrk(host, "[]{}?") ||
            (zone[0] != '\0' && !(text_has_prefix(zone, "zone=") && str_is_word(zone + 5)))) {
            error_set(error,
                      "--%s: invalid value \"%.100s\": expected NAME=HOST or NAME=HOST,zone=ZONE; "
                      "repeat the flag for each machine",
                      flag->name, args->lists[i].text);
            return NULL;
        }
        lines = str_format(
            strchr(host, ':') ? "%s  %s: {host: '%s'%s%s}\n" : "%s  %s: {host: %s%s%s}\n", lines,
            name, host, zone[0] != '\0' ? ", zone: " : "", zone[0] != '\0' ? zone + 5 : "");
    }
    return lines;
}

/* What works on this machine may not work within the service. */
static void access_warn(const struct ctl *ctl, const char *url)
{
    static const char writable[] = "file:///srv/backup/"; /* deploy/systemd/holdfast.service */
    if (text_has_prefix(url, "file://") && !text_has_prefix(str_format("%s/", url), writable))
        fputs("Warning: the service can write only to /srv/backup. For another directory, add "
              "ReadWritePaths= with `systemctl edit holdfast holdfast-backup@`.\n",
              ctl->errors);
}

/* Returns the setting's line. The test of the repository completes its URL (repository_url.c). */
static const char *repository_of(const struct ctl *ctl, const struct flag *flag, const char *key)
{
    const char *url = ctl_flag_text(&ctl->args, flag);
    if (url[0] == '\0' || str_equal(url, "none"))
        return "";
    access_warn(ctl, url);
    return str_format("  %s: %s\n", key, description_quote(url));
}

static const char *description_of(const struct ctl *ctl, struct deployment *d)
{
    const struct ctl_args *args = &ctl->args;
    const char *members = machines_of(args, &member_flag, d->error);
    const char *standbys = machines_of(args, &standby_flag, d->error);
    const char *backup = repository_of(ctl, &backup_flag, "backup-repository");
    const char *witness = repository_of(ctl, &witness_flag, "witness");
    const char *clients = "";
    for (size_t i = 0; i < args->list_count; i++)
        if (args->lists[i].flag == &client_flag)
            clients = str_format("%s  - %s\n", clients, description_quote(args->lists[i].text));
    const struct flag *const tls_flags[] = { &cert_file_flag, &key_file_flag, &ca_file_flag,
                                             &crl_file_flag };
    const char *tls = "";
    for (size_t i = 0; i < sizeof tls_flags / sizeof tls_flags[0]; i++)
        if (ctl_flag_is_given(args, tls_flags[i]))
            tls = str_format("%s  %s: %s\n", tls, tls_flags[i]->name,
                             description_quote(ctl_flag_text(args, tls_flags[i])));
    if (!members || !standbys)
        return NULL;
    return description_text(members, standbys, clients,
                            str_format("  auto-compaction-retention: 24h\n"
                                       "  quota-backend-bytes: 80%%\n%s%s%s",
                                       backup, witness, tls));
}

/* ---- the command ---- */

static bool flags_check(const struct ctl_args *args, struct deployment *d)
{
    const char *dir = d->files.dir;
    if (files_list(&d->files, "")[0] != '\0')
        return error_set(d->error,
                         "%.200s is not empty. To change its cluster, edit " DESCRIPTION_FILE
                         " and run `holdfastctl apply %s`. If some of its files are lost, run "
                         "`holdfastctl pull %s HOST`. For a new cluster, name another directory",
                         dir, SHELL_WORD(dir), SHELL_WORD(dir));
    if (!ctl_flag_is_given(args, &member_flag))
        return error_set(d->error, "pass --member NAME=HOST,zone=ZONE for each member");
    return ctl_flag_text(args, &backup_flag)[0] != '\0' ||
           error_set(d->error, "--backup is required: s3://bucket/prefix, file:///srv/backup for a "
                               "directory that all machines share, or none");
}

static bool ledger_begin(struct deployment *d)
{
    uint8_t bytes[16];
    char token[2 * sizeof bytes + 1];
    struct buffer text = buffer_text(token, sizeof token);
    if (getrandom(bytes, sizeof bytes, 0) != sizeof bytes)
        return error_set(d->error, "cannot generate random numbers");
    buffer_add_hex(&text, slice_of(bytes, sizeof bytes));
    ledger_add(&d->ledger, LEDGER_CREATED, token);
    return true;
}

static bool files_create(struct deployment *d, const char *text)
{
    d->imports_files = true;
    /* Creates the directory, so that one that cannot be written fails before a repository is
     * marked. */
    if (!files_commit(&d->files, d->error))
        return false;
    deployment_make_private(d);
    deployment_ignore_secrets(d);
    files_put(&d->files, DESCRIPTION_FILE, slice_of_text(text), 0644);
    d->is_edited = true;
    if (d->description.has_outside_ca)
        deployment_advise(d,
                          str_format("First copy your CA's certificate to %s as ca.crt, and a "
                                     "client certificate\nwith CN=root as root.crt and root.key.",
                                     files_path(&d->files, "operator")));
    return ledger_begin(d) && validate_all(d, nullptr) &&
           (d->description.has_outside_ca || authority_rotate(d)) && deployment_commit(d, true);
}

static enum ctl_exit init_run(struct ctl *ctl)
{
    static struct deployment d;
    static struct error error;
    const char *dir = ctl_flag_text(&ctl->args, &out_flag);
    if (dir[0] == '\0')
        return ctl_report_format(
            ctl, CTL_EXIT_BAD_ARGS,
            "--out is required: the directory to create; see `holdfastctl help init`");
    const char *text = deployment_open(&d, dir, &error) && flags_check(&ctl->args, &d)
                           ? description_of(ctl, &d)
                           : NULL;
    if (!text || !description_parse(&d.description, DESCRIPTION_FILE, slice_of_text(text), &error))
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS, "%s", error.message);
    d.report = ctl->result;
    if (!files_create(&d, text))
        return ctl_report_format(ctl, CTL_EXIT_ERROR, "%s", error.message);
    output_text(ctl->result, "description", files_path(&d.files, DESCRIPTION_FILE));
    output_text(ctl->result, "context", files_path(&d.files, "operator"));
    printf("Wrote %s. Review it, and then create the cluster:\n    holdfastctl apply %s\n%s",
           files_path(&d.files, DESCRIPTION_FILE), SHELL_WORD(dir), d.advice);
    return CTL_EXIT_SUCCESS;
}

const struct ctl_command ctl_init_command = {
    .name = "init",
    .summary = "Describes a new cluster with mTLS, authentication and an encrypted backup",
    .details =
        "Tests the repository, and writes cluster.yaml, from which `apply` creates and later\n"
        "changes the cluster. The directory `operator` has the CA, the recovery key and a\n"
        "context for --context. With --cert-file, it creates no CA.\n"
        "A bucket's URL is recorded with the options that the test took from this shell. With\n"
        "credentials=FILE in the URL, each machine gets the credentials that were used.",
    .examples = "holdfastctl init --member n1=10.0.0.1,zone=a --member n2=10.0.0.2,zone=b --member "
                "n3=10.0.0.3,zone=c --backup s3://bucket/prod --out prod",
    .is_action = true,
    .ignores_context = true,
    .run = init_run,
    .flags = CTL_COMMAND_FLAGS(&out_flag, &member_flag, &standby_flag, &client_flag, &backup_flag,
                               &witness_flag, &cert_file_flag, &key_file_flag, &ca_file_flag,
                               &crl_file_flag),
};
