/* pull: brings an outdated or lost operator's directory up to date from a machine. That has
 * everything but the CA's key, the clients' keys and the recovery key.
 *
 * Only the ledger is taken on that machine's word. Its other files may lag behind the ledger, after
 * a run that was interrupted, so each is checked against it. */
#include <inttypes.h>

#include "base/escape.h"
#include "rpc/wire/tls_issue.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/setup/deployment.h"
#include "tools/ctl/setup/remote.h"

struct pull {
    struct deployment deployment;
    struct remote source;
    struct remote machines[DESCRIPTION_MACHINES_MAX]; /* each is fetched when it is first needed */
    struct ledger own_ledger; /* as it was; `first` is NULL: there was none */
    struct slice own_key;     /* of its digests */
    bool is_behind; /* otherwise the directory's own files may be newer, and are kept */
};

static const char *ledger_of(const struct remote *r)
{
    return str_of(remote_file(r, LEDGER_FILE));
}

static bool machine_fetch(struct remote *r, const char *host, struct error *error)
{
    bool ok = (remote_open(r, host) || error_set(error, "ssh does not reach %.300s", host)) &&
              remote_fetch(r, error);
    remote_close(r);
    return ok;
}

static bool source_fetch(struct pull *p, const char *host, struct ledger *ret_ledger)
{
    struct deployment *d = &p->deployment;
    struct remote *r = &p->source;
    if (!machine_fetch(r, host, d->error))
        return false;
    if (ledger_of(r)[0] == '\0')
        return error_set(d->error, "%.300s has not been set up by `holdfastctl apply`", host);
    if (!ledger_parse(ret_ledger, ledger_of(r), d->error))
        return error_wrap(d->error, "the ledger on %.300s", host);
    return description_parse(&d->description, str_format("%s:" DESCRIPTION_FILE, host),
                             remote_file(r, DESCRIPTION_FILE), d->error);
}

static void file_keep(struct deployment *d, const char *name)
{
    const char *kept =
        str_format("before-pull/%s", strchr(name, '/') ? strchr(name, '/') + 1 : name);
    if (!files_text(&d->files, name))
        return;
    files_put(&d->files, kept, files_get(&d->files, name), 0600);
    printf("The previous %s is kept as %s\n", name, files_path(&d->files, kept));
}

/* A machine that does not answer, or is not this cluster's, has no files. */
static const struct remote *machine_get(struct pull *p, size_t i)
{
    const struct deployment *d = &p->deployment;
    const char *host = d->description.machines[i].host;
    struct remote *r = &p->machines[i];
    struct error ignored;
    if (str_equal(host, p->source.host))
        return &p->source;
    if (r->host == nullptr && (!machine_fetch(r, host, &ignored) ||
                               !text_has_prefix(ledger_of(r), d->ledger.first->line)))
        r->files = nullptr;
    return r;
}

/* ---- cluster.yaml ---- */

static void description_take(struct pull *p, struct output *o)
{
    static struct description own; /* large */
    struct deployment *d = &p->deployment;
    const char *path = files_path(&d->files, DESCRIPTION_FILE);
    const struct slice text = files_get(&d->files, DESCRIPTION_FILE);
    struct error why;
    if (text.data == nullptr) {
        files_put(&d->files, DESCRIPTION_FILE, remote_file(&p->source, DESCRIPTION_FILE), 0644);
        return;
    }
    if (!description_parse(&own, path, text, &why)) {
        printf("Warning: %s. To get the version that was applied, move the file away and repeat "
               "this.\n",
               why.message);
        return;
    }
    const char *before = description_flatten(&d->description), *after = description_flatten(&own);
    const char *keys = setting_keys_changed(before, after);
    if (keys[0] != '\0')
        printf("%s differs from the version that was applied, and is left as it is.\nApplying it "
               "would change:\n",
               path);
    output_list(o, "differences");
    for (const char *key; (key = str_next(&keys, ',')) != nullptr;) {
        printf("    %s\n", setting_change(key, before, after));
        output_text(o, nullptr, setting_change(key, before, after));
    }
    output_close(o);
}

/* ---- files/ ---- */

/* Returns the version that the ledger records, from any machine that has it. The key of the digests
 * verifies itself, so `key` is then ignored. */
static struct slice current_find(struct pull *p, struct slice key, const char *name)
{
    const struct deployment *d = &p->deployment;
    for (size_t i = 0; i <= d->description.machine_count; i++) {
        const struct slice theirs = remote_file(i == 0 ? &p->source : machine_get(p, i - 1), name);
        if (shared_files_version(&d->ledger,
                                 str_equal(name, DEPLOYMENT_DIGEST_KEY_FILE) ? theirs : key, name,
                                 theirs) == VERSION_CURRENT)
            return theirs;
    }
    return (struct slice){};
}

/* Whether the operator has changed the file since it was last applied. A new checkout has no ledger
 * to say so, but there, a version that was never distributed can only be a new one. */
static bool is_edited(const struct pull *p, const char *name, struct slice ours,
                      enum file_version version)
{
    if (p->own_ledger.first == nullptr)
        return version == VERSION_OTHER;
    version = shared_files_version(&p->own_ledger, p->own_key, name, ours);
    return version == VERSION_OTHER || version == VERSION_EARLIER;
}

static bool shared_file_take(struct pull *p, struct slice key, const char *name, const char *user)
{
    struct deployment *d = &p->deployment;
    const char *path = str_format("files/%s", name);
    const struct slice ours = files_get(&d->files, path);
    enum file_version version = shared_files_version(&d->ledger, key, name, ours);
    if (ours.data && (version == VERSION_CURRENT || !p->is_behind))
        return true;
    if (ours.data && is_edited(p, name, ours, version)) {
        printf("%s has changes that were never applied, and is left as it is.\n",
               files_path(&d->files, path));
        return true;
    }
    const struct slice theirs =
        version == VERSION_UNRECORDED ? remote_file(&p->source, name) : current_find(p, key, name);
    if (theirs.data == nullptr)
        return version == VERSION_UNRECORDED ||
               error_set(
                   d->error,
                   "no machine that answers has the version of %s that %s has begun to apply. Have "
                   "that run repeated, or put that version or a new one in %.300s",
                   name, user, files_path(&d->files, "files"));
    if (!slice_equal(ours, theirs))
        file_keep(d, path);
    files_put(&d->files, path, theirs, 0600);
    return true;
}

static bool shared_files_take(struct pull *p, const struct ledger_event *applied)
{
    struct deployment *d = &p->deployment;
    const char *name = DEPLOYMENT_DIGEST_KEY_FILE;
    struct slice key = p->own_key = files_get(&d->files, "operator/" DEPLOYMENT_DIGEST_KEY_FILE);
    if (applied->fields[2][0] != '\0' && ledger_find(d->ledger.first, LEDGER_FILE_VERSION, name) &&
        shared_files_version(&d->ledger, key, name, key) != VERSION_CURRENT)
        key = current_find(p, key, name);
    for (const char *rest = applied->fields[2]; (name = str_next(&rest, ',')) != nullptr;)
        if (str_is_word(name) && !shared_file_take(p, key, name, applied->fields[3]))
            return false;
    if (key.data)
        files_put(&d->files, "operator/" DEPLOYMENT_DIGEST_KEY_FILE, key, 0600);
    return true;
}

/* ---- certificates ---- */

/* Without its certificate, a node would need a new one, perhaps from a CA that no client knows. */
static void certificate_take(struct pull *p, size_t i)
{
    struct deployment *d = &p->deployment;
    const char *machine = d->description.machines[i].name;
    const char *name = str_format("%s/" DEPLOYMENT_CERT_FILE, machine);
    if ((!p->is_behind && files_text(&d->files, name)) || !machine_get(p, i)->files)
        return;
    const struct remote *r = machine_get(p, i);
    files_put(&d->files, str_format("%s/" DEPLOYMENT_KEY_FILE, machine),
              remote_file(r, DEPLOYMENT_KEY_FILE), 0640);
    files_put(&d->files, name, remote_file(r, DEPLOYMENT_CERT_FILE), 0644);
}

/* `apply` verifies the revocation list, and signs another if this one lags. */
static bool authority_take(struct pull *p)
{
    struct deployment *d = &p->deployment;
    const char *cas = authority_import(d, remote_file(&p->source, DEPLOYMENT_CA_FILE));
    if (cas == NULL)
        return error_set(
            d->error,
            "%.300s lacks the current CA; name another machine, or complete the run of "
            "`holdfastctl apply` that created it",
            p->source.host);
    if (cas[0] != '\0')
        printf("Trusting the CA with the key ID %s, on the word of %s\n", cas, p->source.host);
    if (p->is_behind || !files_text(&d->files, "operator/" DEPLOYMENT_CRL_FILE))
        files_put(&d->files, "operator/" DEPLOYMENT_CRL_FILE,
                  remote_file(&p->source, DEPLOYMENT_CRL_FILE), 0644);
    for (size_t i = 0; i < d->description.machine_count; i++)
        certificate_take(p, i);
    return true;
}

/* ---- the command ---- */

static bool ledger_take(struct pull *p, const struct ledger *theirs)
{
    struct deployment *d = &p->deployment;
    const char *text = files_text(&d->files, "operator/" LEDGER_FILE);
    struct ledger ours;
    struct error ignored;
    bool is_intact = text && ledger_parse(&ours, text, &ignored);
    enum ledger_order order = is_intact ? ledger_compare(&ours, theirs->text) : LEDGER_HAS_MORE;
    if (order == LEDGER_IS_FOREIGN)
        return error_set(d->error, "%.300s belongs to another cluster than %.300s", d->files.dir,
                         p->source.host);
    p->own_ledger = is_intact ? ours : (struct ledger){};
    p->is_behind = order == LEDGER_HAS_MORE;
    d->ledger = p->is_behind ? *theirs : ours;
    if (!is_intact) {
        file_keep(d, "operator/" LEDGER_FILE);
    } else if (p->is_behind) {
        printf("Changes that were applied from elsewhere:\n");
        for (const struct ledger_event *e = theirs->first; e; e = e->next)
            if (strstr(text, e->line) == NULL)
                printf("    %s\n", e->line);
        ledger_merge(&d->ledger, &ours);
    }
    return true;
}

/* The ledger comes last, so that an interrupted run is repeated in full. */
static bool files_take(struct pull *p, struct output *o)
{
    struct deployment *d = &p->deployment;
    const struct ledger_event *applied = ledger_find(d->ledger.first, LEDGER_APPLIED, NULL);
    const char *keys = (const char *)remote_file(&p->source, DEPLOYMENT_KEYS_FILE).data;
    if (applied == NULL || !str_equal(applied->fields[1], d->description.digest))
        return error_set(
            d->error,
            "the " DESCRIPTION_FILE " on %.300s is not the latest one that the ledger "
            "records; name another machine, or run `holdfastctl apply` where that one is",
            p->source.host);
    deployment_ignore_secrets(d);
    if ((!d->description.has_outside_ca && !authority_take(p)) || !shared_files_take(p, applied))
        return false;
    description_take(p, o);
    if (keys && (p->is_behind || !files_text(&d->files, "operator/members.keys")) &&
        !archive_keys_import(d, keys))
        return false;
    files_put(&d->files, "operator/" LEDGER_FILE, slice_of_text(d->ledger.text), 0644);
    if (p->own_ledger.first == nullptr)
        deployment_make_private(d);
    return files_commit(&d->files, d->error);
}

static void next_step_print(struct deployment *d, struct output *o)
{
    struct tls_identity ca;
    const struct tls_pair pair = { files_get(&d->files, "operator/" DEPLOYMENT_CA_FILE),
                                   files_get(&d->files, "operator/ca.key") };
    bool is_outside = d->description.has_outside_ca;
    bool has_ca = is_outside || (tls_identify(pair, &ca) && ca.key.size > 0);
    const char *keys = archive_keys_add_obsolete(d, "");
    const char *missing = archive_keys_add_obsolete(d, is_outside ? outside_ca_missing(d)
                                                       : has_ca   ? ""
                                                                  : "ca.key");
    output_uint(o, "generation", ledger_generation(&d->ledger));
    output_text(o, "missing", missing);
    printf("%s is at generation %" PRIu64 ".\n", d->files.dir, ledger_generation(&d->ledger));
    if (missing[0] == '\0')
        printf("Next, run `holdfastctl apply %s`.\n", SHELL_WORD(d->files.dir));
    else if (has_ca && keys[0] == '\0')
        printf("Copy these files from your CA into %s: %s\n", files_path(&d->files, "operator"),
               missing);
    else
        printf("These files are missing or obsolete, and no machine has them: %s\n"
               "Copy the current ones into %s, and run `holdfastctl apply %s`. If they are lost:\n"
               "    holdfastctl apply %s --rotate %s\n",
               missing, files_path(&d->files, "operator"), SHELL_WORD(d->files.dir),
               SHELL_WORD(d->files.dir),
               has_ca            ? "backup-keys"
               : keys[0] != '\0' ? "ca,backup-keys"
                                 : "ca");
}

static enum ctl_exit pull_run(struct ctl *ctl)
{
    static struct pull p; /* large */
    static struct error error;
    struct ledger theirs;
    if (ctl->args.argument_count != 2)
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS,
                                 "pull takes the operator's directory and the host of any machine");
    if (!deployment_open(&p.deployment, ctl_argument(ctl, 0), &error) ||
        !source_fetch(&p, ctl_argument(ctl, 1), &theirs) || !ledger_take(&p, &theirs) ||
        !files_take(&p, ctl->result))
        return ctl_report_format(ctl, CTL_EXIT_ERROR, "%s", error.message);
    next_step_print(&p.deployment, ctl->result);
    return CTL_EXIT_SUCCESS;
}

const struct ctl_command ctl_pull_command = {
    .name = "pull",
    .arguments = "<directory> <host>",
    .summary = "Updates a new checkout, or an outdated or lost copy of the directory of `apply`",
    .details =
        "Fetches the ledger and the machines' secrets with `ssh HOST sudo`, so name a machine "
        "that\n"
        "you trust. It writes cluster.yaml if that is missing, and otherwise prints how it "
        "differs\n"
        "from the version that was applied. It changes nothing on the machines. Files that it\n"
        "replaces are kept in before-pull.",
    .examples = "holdfastctl pull prod 10.0.0.1",
    .is_action = true,
    .ignores_context = true,
    .run = pull_run,
};
