/* init: writes everything that a deployment needs, or adds to one. */
#include <stdlib.h>
#include <unistd.h>

#include "tools/ctl/cli/output.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/setup/backup_init.h"
#include "tools/ctl/setup/deployment.h"

static const struct flag out_flag = FLAG("out", FLAG_TEXT, "", "directory to create, or to add to");
static const struct flag member_flag =
    FLAG("member", FLAG_LIST, "", "add a member: NAME=HOST,zone=ZONE; may be repeated");
static const struct flag standby_flag =
    FLAG("standby", FLAG_LIST, "", "add a standby in a second region, like --member");
static const struct flag client_flag =
    FLAG("client", FLAG_LIST, "", "add a certificate and a context for this user; may be repeated");
static const struct flag backup_flag =
    FLAG("backup", FLAG_TEXT, "", "repository URL for the continuous backup, or none");
static const struct flag witness_flag =
    FLAG("witness", FLAG_TEXT, "", "repository URL for the tie-breaker between two sites");
static const struct flag renew_flag = FLAG(
    "renew", FLAG_TEXT, "", "reissue the certificates with these comma-separated names, or all");

static const struct flag *const role_flags[] = {
    [PART_MEMBER] = &member_flag, [PART_STANDBY] = &standby_flag, [PART_CLIENT] = &client_flag
};

enum { REGION_NODES_MAX = 9 }; /* more voters only make writes slower */

/* ---- the flags ---- */

static bool parts_add(struct deployment *d, const struct ctl_args *args)
{
    for (enum part_role role = PART_MEMBER; role <= PART_CLIENT; role++) {
        for (size_t i = 0; i < args->list_count; i++)
            if (args->lists[i].flag == role_flags[role] &&
                !deployment_add(d, role, args->lists[i].text))
                return error_wrap(d->error, "--%s", role_flags[role]->name);
        if (role != PART_CLIENT && deployment_count(d, role) > REGION_NODES_MAX)
            return error_set(d->error, "a region has at most %d machines; use three or five",
                             REGION_NODES_MAX);
    }
    return deployment_count(d, PART_MEMBER) > 0 ||
           error_set(d->error,
                     "%.300s has no members: pass --member NAME=HOST,zone=ZONE for each, or name "
                     "the directory of an earlier run as --out",
                     d->dir);
}

static bool flags_check(struct deployment *d, const struct ctl_args *args)
{
    const char *backup = ctl_flag_text(args, &backup_flag);
    bool is_declined = strcmp(backup, "none") == 0;
    if (backup[0] == '\0' && d->token[0] == '\0' && d->backup.url[0] == '\0')
        return error_set(d->error, "--backup is required: s3://bucket/prefix, file:///srv/backup "
                                   "for a directory that all machines share, or none");
    if (is_declined && d->backup.url[0] != '\0')
        return error_set(d->error, "the deployment has a backup; to stop it, remove the backup "
                                   "settings from each " CONTEXT_NODE_FILE);
    if (deployment_count(d, PART_STANDBY) > 0 && d->backup.url[0] == '\0' &&
        (is_declined || backup[0] == '\0'))
        return error_set(d->error, "standbys start from the backup, so they need --backup URL");
    for (struct slice rest = d->renewals, name; flag_list_next(&rest, &name);)
        if (!slice_is_text(name, "all") && !slice_is_text(name, "root") &&
            !deployment_find(d, name))
            return error_set(d->error,
                             "--renew: no machine or client is named \"%.*s\"; the operator's "
                             "certificate is named root",
                             (int)name.size, (const char *)name.data);
    return true;
}

/* What works on this machine may not work within the service. */
static void access_warn(const struct ctl *ctl, const char *url)
{
    static const char writable[] = "file:///srv/backup/"; /* deploy/systemd/holdfast.service */
    if (strncmp(url, "s3://", 5) == 0 && context_credentials_of(url).data == NULL)
        fputs("Warning: the machines will need an IAM role for the bucket. To give them a file "
              "like ~/.aws/credentials instead, run this again with credentials=FILE in the URL's "
              "query.\n",
              ctl->errors);
    if (strncmp(url, "file://", 7) == 0 &&
        strncmp(path_join(url, "").text, writable, strlen(writable)) != 0)
        fputs("Warning: the service can write only to /srv/backup. For another directory, add "
              "ReadWritePaths= with `systemctl edit holdfast holdfast-backup@`.\n",
              ctl->errors);
}

/* A repository that is in use is not marked again: if it is not mounted, the marker would make the
 * cluster archive to the empty mount point. */
static bool repository_take(struct ctl *ctl, struct deployment *d, const struct flag *flag,
                            struct deployment_repository *r)
{
    const char *url = ctl_flag_text(&ctl->args, flag);
    if (url[0] == '\0' || strcmp(url, "none") == 0)
        return true;
    r->is_given = true;
    if (strcmp(url, r->url) == 0)
        return true;
    if (snprintf(r->url, sizeof r->url, "%s", url) >= (int)sizeof r->url)
        return error_set(d->error, "--%s is too long", flag->name);
    bool needs_keys = r == &d->backup && access(deployment_file(d, "members.keys").text, F_OK) != 0;
    const char *remedy = "choose another prefix or directory for a new cluster, or name that "
                         "cluster's directory as --out";
    if (!backup_repository_prepare(r == &d->backup ? ctl->result : NULL, url,
                                   needs_keys ? remedy : NULL, d->error))
        return error_wrap(d->error, "--%s", flag->name);
    access_warn(ctl, url);
    return true;
}

/* ---- the next steps ---- */

static void parts_print(struct output *o, const struct deployment *d)
{
    output_list(o, "directories");
    for (const struct part *p = d->parts; p < d->parts + d->part_count; p++) {
        const struct path dir = path_join(d->dir, p->name);
        if (p->has_changed)
            output_line(o, "%-9s %s\n", p->is_new ? "Created" : "Updated", dir.text);
        output_object(o, NULL);
        output_text(o, "path", dir.text);
        output_text(o, "role", role_flags[p->role]->name);
        output_text(o, "host", p->host);
        output_bool(o, "has_changed", p->has_changed);
        output_close(o);
    }
    output_close(o);
}

static void machines_print(const struct deployment *d)
{
    const char *heading =
        "\nCopy each of these directories to its machine, and start any new ones:\n";
    for (const struct part *p = d->parts; p < d->parts + d->part_count; p++) {
        if (!p->has_changed || p->role == PART_CLIENT)
            continue;
        printf("%s    tar -cC %s --owner root --group holdfast . | ssh %s sudo tar "
               "-xC " CONTEXT_NODE_DIR "\n",
               heading, path_join(d->dir, p->name).text, p->host);
        if (p->is_new)
            printf("    ssh %s sudo systemctl enable --now --no-block holdfast\n", p->host);
        heading = "";
    }
}

static void steps_print(const struct deployment *d, bool is_new)
{
    const struct path context = path_join(d->dir, DEPLOYMENT_OPERATOR);
    bool needs_restart = false;
    machines_print(d);
    for (const struct part *p = d->parts; p < d->parts + d->part_count; p++) {
        needs_restart |=
            p->role != PART_CLIENT && p->has_changed && !p->is_new && d->renewals.size == 0;
        if (p->role == PART_CLIENT && p->is_new)
            printf("\nThe client %s needs a user of that name, with a role: see `holdfastctl user "
                   "--help`.\n",
                   p->name);
    }
    if (needs_restart && deployment_count(d, PART_STANDBY) > 0)
        puts("\nA new machine in the primary region also needs `holdfastctl member add`; see "
             "docs/how-to/add-a-member.md.");
    if (needs_restart)
        printf("\nChanged settings take effect at a restart:\n    holdfastctl --context %s "
               "rolling-restart --unit holdfast\n",
               context.text);
    if (d->witness.is_given)
        printf("\nOnce the members run with the witness, enable it:\n    holdfastctl --context %s "
               "witness add\n",
               context.text);
    if (is_new)
        printf("\nThen check the cluster:\n    holdfastctl --context %s doctor\n", context.text);
    if (d->backup.is_given)
        printf(
            "\n%s schedule\npruning on another machine: see docs/how-to/verify-backups.md.\n",
            deployment_count(d, PART_STANDBY) > 0
                ? "The nodes prune the backup every night if they may delete files. Otherwise,"
                : "The members cannot decrypt the backup, and so cannot prune it. To save space,");
    if (is_new || d->backup.is_given)
        printf("\nKeep a copy of %s in a safe place outside the cluster. %s\n", d->dir,
               d->backup.url[0] != '\0' ? "Without its keys, nobody can read the backup."
                                        : "There is no backup.");
}

static enum ctl_exit init_run(struct ctl *ctl)
{
    static struct deployment d; /* large */
    static struct error error;
    d.dir = ctl_flag_text(&ctl->args, &out_flag);
    d.renewals = ctl_flag_slice(&ctl->args, &renew_flag);
    d.error = &error;
    if (d.dir[0] == '\0')
        return ctl_report_format(
            ctl, CTL_EXIT_BAD_ARGS,
            "--out is required: the deployment's directory; see `holdfastctl help init`");
    if (!deployment_read(&d) || !parts_add(&d, &ctl->args) || !flags_check(&d, &ctl->args))
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS, "%s", error.message);
    bool is_new = d.token[0] == '\0';
    if (!repository_take(ctl, &d, &backup_flag, &d.backup) ||
        !repository_take(ctl, &d, &witness_flag, &d.witness) || !deployment_write(&d, ctl))
        return ctl_report_format(ctl, CTL_EXIT_ERROR, "%s", error.message);
    output_line(ctl->result, "Context   %s\n", path_join(d.dir, DEPLOYMENT_OPERATOR).text);
    output_text(ctl->result, "context", path_join(d.dir, DEPLOYMENT_OPERATOR).text);
    parts_print(ctl->result, &d);
    steps_print(&d, is_new);
    return CTL_EXIT_SUCCESS;
}

const struct ctl_command ctl_init_command = {
    .name = "init",
    .summary = "Writes the configuration, certificates and keys of a secure cluster with a backup",
    .details =
        "Tests the repository, and writes a directory for each machine, to be copied to\n"
        "/etc/holdfast. The directory `operator` has the CA, the recovery key and a context\n"
        "for --context. mTLS, authentication and encrypted backups are enabled.\n\n"
        "Run it again with the same --out to add machines or clients, or to renew the\n"
        "certificates, which last a year. To drop a machine, delete its directory first.\n"
        "If an S3 URL has the option credentials=FILE, each machine gets a copy of that file.",
    .examples = "holdfastctl init --member n1=10.0.0.1,zone=a --member n2=10.0.0.2,zone=b --member "
                "n3=10.0.0.3,zone=c --backup s3://bucket/prod --out prod\n"
                "holdfastctl init --standby s1=10.1.0.1,zone=d --client app --out prod",
    .is_action = true,
    .ignores_context = true,
    .run = init_run,
    .flags = CTL_COMMAND_FLAGS(&out_flag, &member_flag, &standby_flag, &client_flag, &backup_flag,
                               &witness_flag, &renew_flag),
};
