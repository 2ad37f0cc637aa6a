/* apply: brings a cluster and its machines into line with cluster.yaml.
 *
 *   1. Validate each machine's configuration (validate.c).
 *   2. Lock the machines, and refuse a directory that is out of date (ledger.h).
 *   3. Generate the files in memory (deployment.h), and gather the facts (observe.c).
 *   4. Make a plan (plan.h, applications.c), and have the operator confirm it.
 *   5. Write the directory, copy the ledger to the machines, and take the steps (steps.c). Stop if
 *      one of them harms the cluster (gate.c).
 *   6. Repeat from the facts until nothing is left to do, and run `doctor`.
 *
 * Nothing changes before step 5. An interruption after that leaves a state from which the next run
 * plans as usual. */
#include "tools/ctl/setup/apply.h"

#include "base/escape.h"
#include "tools/ctl/backup/source.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/cluster/conversion.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/doctor/doctor.h"
#include "tools/ctl/setup/rc1_directory.h"

static const struct flag renew_flag = FLAG(
    "renew", FLAG_TEXT, "", "reissue the certificates with these comma-separated names, or all");
static const struct flag revoke_flag =
    FLAG("revoke", FLAG_TEXT, "", "revoke all certificates with these names, and issue new ones");
static const struct flag rotate_flag =
    FLAG("rotate", FLAG_TEXT, "", "introduce a new ca, new backup-keys, or both, comma-separated");
static const struct flag finish_flag =
    FLAG("finish", FLAG_TEXT, "", "stop using the old ca or backup-keys, after --rotate");
static const struct flag rejoin_flag =
    FLAG("rejoin", FLAG_BOOL, "false", "add the listed members again that the cluster has dropped");
static const struct flag files_only_flag =
    FLAG("files-only", FLAG_BOOL, "false", "only generate the files, for configuration management");
static const struct flag dry_run_flag =
    FLAG("dry-run", FLAG_BOOL, "false", "print the plan, without writing anything");
static const struct flag validate_flag =
    FLAG("validate", FLAG_BOOL, "false", "only check cluster.yaml, without secrets or ssh");
static const struct flag drift_flag =
    FLAG("check-drift", FLAG_BOOL, "false", "like --dry-run, but fail unless the cluster matches");
static const struct flag remove_flag =
    FLAG("remove", FLAG_TEXT, "", "with --yes, the machines and clients that the plan may remove");
static const struct flag ignore_flag =
    FLAG("ignore", FLAG_TEXT, "", "checks of `doctor` whose failure does not stop the rollout");
static const struct flag timeout_flag =
    FLAG("timeout", FLAG_DURATION, "5m", "how long to wait for a node to start and catch up",
         .max = CTL_TIMEOUT_MS_MAX);

enum { ROUNDS_MAX = 4 }; /* one to regain contact, one to change, one to check, and a spare */

static const char *flag_of(const struct apply *a, const struct flag *flag)
{
    return ctl_flag_text(&a->ctl.args, flag);
}

/* ---- what the flags ask for ---- */

static bool is_certified(const struct deployment *d, const char *name)
{
    return str_equal(name, "root") || description_find(&d->description, name) ||
           str_list_has(d->description.clients, name);
}

/* Without ssh, it is the operator who confirms that a machine has left. */
static bool name_revoke(struct apply *a, const char *name)
{
    struct deployment *d = &a->deployment;
    bool has_retired = false;
    for (const struct ledger_event *e = d->ledger.first; e; e = e->next) {
        if (!ledger_is_active(e) || !str_equal(e->fields[0], name) ||
            deployment_lists(d, name, e->fields[1]))
            continue;
        if (!ctl_flag_bool(&a->ctl.args, &files_only_flag))
            return error_set(d->error,
                             "--revoke: %s (%s) is no longer listed, so apply revokes it without "
                             "this flag, once it has been removed. "
                             "To revoke it now, although that may cost the quorum, add "
                             "--files-only, and then apply",
                             name, e->fields[1]);
        deployment_retire(d, name, e->fields[1]);
        has_retired = true;
    }
    if (has_retired)
        return true;
    if (d->description.has_outside_ca)
        return error_set(d->error,
                         "--revoke: another tool manages the certificates, since " DESCRIPTION_FILE
                         " sets cert-file; revoke them there");
    const struct machine *m = description_find(&d->description, name);
    authority_revoke(d, name, m ? m->host : "");
    return is_certified(d, name) ||
           error_set(
               d->error,
               "--revoke: " DESCRIPTION_FILE " does not list \"%.100s\"; the operator's "
               "certificate is named root. A name that you delete from the file needs no flag",
               name);
}

static bool flags_check(const struct apply *a)
{
    const struct deployment *d = &a->deployment;
    const char *rotations = str_join(flag_of(a, &rotate_flag), ",", flag_of(a, &finish_flag));
    if (d->description.has_outside_ca &&
        (str_list_has(rotations, "ca") || flag_of(a, &renew_flag)[0] != '\0'))
        return error_set(d->error, "another tool manages the certificates, since " DESCRIPTION_FILE
                                   " sets cert-file; renew or rotate them there");
    for (const char *name; (name = str_next(&rotations, ',')) != NULL;) {
        if (!str_list_has("ca,backup-keys", name))
            return error_set(d->error,
                             "--rotate and --finish take ca or backup-keys, not \"%.100s\"", name);
        if (str_list_has(flag_of(a, &rotate_flag), name) &&
            str_list_has(flag_of(a, &finish_flag), name))
            return error_set(d->error, "run --rotate and --finish one after the other");
    }
    for (const char *rest = flag_of(a, &renew_flag), *name; (name = str_next(&rest, ',')) != NULL;)
        if (!str_equal(name, "all") && !is_certified(d, name))
            return error_set(d->error,
                             "--renew: no machine or client is named \"%.100s\"; the operator's "
                             "certificate is named root",
                             name);
    return true;
}

/* An outdated cluster.yaml cannot be told from an edit, and unattended, nobody reads the plan. */
static bool removals_check(const struct apply *a)
{
    const struct deployment *d = &a->deployment;
    const char *named = str_join(flag_of(a, &remove_flag), ",", flag_of(a, &revoke_flag));
    const char *removed = deployment_removed_clients(d), *unnamed = "";
    if (d->is_dry || !ctl_flag_bool(&a->ctl.args, &ctl_yes_flag))
        return true;
    for (const char *rest = ledger_owned(&d->ledger, "user"), *name; (name = str_next(&rest, ','));)
        if (!clients_find(d->description.applications, name) &&
            !ctl_flag_bool(&a->ctl.args, &files_only_flag))
            removed = str_join(removed, ",", name);
    for (size_t i = 0; i < a->facts.count; i++)
        if (!a->facts.machines[i].is_listed)
            removed = str_join(removed, ",", a->facts.machines[i].name);
    for (const char *name; (name = str_next(&removed, ',')) != nullptr;)
        if (!str_list_has(named, name) && !str_list_has(unnamed, name))
            unnamed = str_join(unnamed, ",", name);
    return unnamed[0] == '\0' ||
           error_set(d->error,
                     "the plan would remove or replace %s. If you mean that, add --remove %s. "
                     "Otherwise " DESCRIPTION_FILE " is outdated, and `holdfastctl pull` shows how",
                     unnamed, str_join(flag_of(a, &remove_flag), ",", unnamed));
}

/* A rotation may be finished only once every machine has the file that began it. */
static bool has_reached_machines(struct apply *a, const char *what, const char *name)
{
    struct deployment *d = &a->deployment;
    for (size_t i = 0; i < a->facts.count && a->facts.machines[i].is_listed; i++) {
        const char *machine = a->facts.machines[i].name;
        struct slice ours = files_get(&d->files, str_format("%s/%s", machine, name));
        struct slice theirs = remote_file(&a->remotes[i], name);
        if (str_equal(name, DEPLOYMENT_CA_FILE)
                ? theirs.size == 0 || !authority_includes(theirs, ours)
                : theirs.size == 0 || !slice_equal(theirs, ours))
            return error_set(
                d->error,
                "%s is not known to have the new %s. Run this command without --finish "
                "first; if the machine is lost, delete it from " DESCRIPTION_FILE,
                machine, what);
    }
    return true;
}

static bool requests_take(struct apply *a)
{
    struct deployment *d = &a->deployment;
    const char *rotates = flag_of(a, &rotate_flag);
    const char *finishes = flag_of(a, &finish_flag);
    if (!removals_check(a))
        return false;
    for (const char *rest = flag_of(a, &revoke_flag), *name; (name = str_next(&rest, ',')) != NULL;)
        if (!name_revoke(a, name))
            return false;
    d->renewals = flag_of(a, &renew_flag);
    return (!str_list_has(rotates, "ca") || authority_rotate(d)) &&
           (!str_list_has(rotates, "backup-keys") || archive_keys_rotate(d)) &&
           (!str_list_has(finishes, "ca") ||
            (has_reached_machines(a, "CA", DEPLOYMENT_CA_FILE) && authority_finish(d))) &&
           (!str_list_has(finishes, "backup-keys") || !archive_keys_is_rotating(d) ||
            (has_reached_machines(a, "backup keys", DEPLOYMENT_KEYS_FILE) &&
             archive_keys_finish(d))) &&
           deployment_generate(d);
}

/* ---- the plan ---- */

static void plan_print(struct apply *a)
{
    const struct deployment *d = &a->deployment;
    struct output *o = a->ctl.result;
    if (d->notes[0] != '\0')
        printf("In %s:\n", d->files.dir);
    for (const char *rest = d->notes, *line; (line = str_next(&rest, '\n')) != NULL;) {
        printf("   - %s\n", line);
        output_text(o, NULL, line);
    }
    if (a->plan.count > 0)
        puts("On the machines:");
    for (size_t i = 0; i < a->plan.count; i++) {
        printf("%3zu. %s\n", i + 1, steps_describe(a, &a->plan.steps[i]));
        output_text(o, NULL, steps_describe(a, &a->plan.steps[i]));
    }
    if (a->application_changes)
        puts("For the applications:");
    for (const struct application_change *c = a->application_changes; c; c = c->next) {
        if (c->text == nullptr)
            continue;
        printf("   - %s\n", c->text);
        output_text(o, NULL, c->text);
    }
    if (error_is_set(&a->plan.obstacle) && !a->facts.has_cluster)
        puts("No leader responds to your current certificate yet, so a second plan may follow.");
    else if (error_is_set(&a->plan.obstacle))
        printf("That will not be all: %s.\n", a->plan.obstacle.message);
}

static bool plan_confirm(struct apply *a)
{
    struct ctl_error why;
    return ctl_confirm(&a->ctl, "Proceed?", &why) ||
           error_set(a->deployment.error, "%s", why.cause.message);
}

/* A restart may be a node's first start with this version. */
static bool space_check(struct apply *a)
{
    bool restarts = false;
    for (size_t i = 0; i < a->plan.count; i++)
        restarts |= a->plan.steps[i].action == PLAN_RESTART;
    return !restarts || str_list_has(a->gate.ignored, "conversion") ||
           conversion_check_space(&a->ctl, slice_of_text(observe_standbys(a, true)),
                                  a->deployment.error) ||
           error_append(a->deployment.error,
                        ". If the nodes keep their version, pass --ignore conversion");
}

static bool plan_carry_out(struct apply *a)
{
    if (!space_check(a) || !plan_confirm(a) || !steps_record(a, true))
        return false;
    gate_begin(a);
    for (size_t i = 0; i < a->plan.count; i++) {
        if (!gate_pass(a, &a->plan.steps[i]))
            return false;
        printf("%s[%zu/%zu] %s\n", i == 0 ? "\n" : "", i + 1, a->plan.count,
               steps_describe(a, &a->plan.steps[i]));
        fflush(stdout);
        if (!steps_take(a, &a->plan.steps[i]))
            return false;
        gate_note(a, &a->plan.steps[i]);
    }
    return a->application_changes == nullptr || applications_change(a);
}

/* A new comment in the file is no drift. */
static bool drift_check(const struct apply *a)
{
    const struct deployment *d = &a->deployment;
    bool has_notes = d->notes[0] != '\0' && !str_equal(d->notes, DEPLOYMENT_EDIT_NOTE "\n");
    return !ctl_flag_bool(&a->ctl.args, &drift_flag) ||
           (!has_notes && a->plan.count == 0 && !a->application_changes && !a->has_override &&
            !error_is_set(&a->plan.obstacle)) ||
           error_set(d->error, "the cluster differs from " DESCRIPTION_FILE "%s",
                     a->has_override ? ", and a machine has an " DEPLOYMENT_OVERRIDE_FILE : "");
}

static bool cluster_converge(struct apply *a)
{
    struct deployment *d = &a->deployment;
    bool is_dry = d->is_dry;
    for (int round = 0; round < ROUNDS_MAX; round++) {
        if (!observe(a))
            return false;
        plan_changes(&a->facts, &a->plan);
        if (!applications_plan(a))
            return false;
        bool is_done = a->plan.is_refused ||
                       (a->plan.count == 0 && d->notes[0] == '\0' && !a->application_changes);
        if (is_done && !a->plan.is_refused && !is_dry && !steps_record(a, false))
            return false;
        if (is_done && error_is_set(&a->plan.obstacle))
            return error_set(d->error, "%s", a->plan.obstacle.message);
        if (is_done) {
            puts(round == 0 ? "Nothing to change." : "Done.");
            return is_dry ? drift_check(a) : gate_end(a);
        }
        plan_print(a);
        if (is_dry)
            return drift_check(a);
        if (!plan_carry_out(a))
            return false;
    }
    return error_set(d->error,
                     "the machines keep changing; is something else managing their files?");
}

/* Describes the new values, by comparing each machine's configuration with that on disk. */
static void settings_note(struct deployment *d)
{
    struct files saved = { .dir = d->files.dir };
    for (size_t i = 0; i < d->description.machine_count; i++) {
        const char *machine = d->description.machines[i].name, *changes = "";
        const char *name = str_format("%s/" CONTEXT_NODE_FILE, machine);
        const char *before = files_text(&saved, name), *after = files_text(&d->files, name);
        for (const char *rest = before ? setting_keys_changed(before, after) : "", *key;
             (key = str_next(&rest, ','));)
            changes = str_join(changes, ", ", setting_change(key, before, after));
        if (changes[0] != '\0')
            deployment_note(d, str_format("On %s, change %s", machine, changes));
    }
}

static bool files_only(struct apply *a)
{
    struct deployment *d = &a->deployment;
    const char *updated = "";
    for (const struct ledger_event *e = d->ledger.first; e; e = e->next)
        if (ledger_is_active(e) && !deployment_lists(d, e->fields[0], e->fields[1]))
            deployment_advise(
                d, str_format("Once %s (%s) has left the cluster, revoke its certificates:\n"
                              "    holdfastctl apply %s --files-only --revoke %s",
                              e->fields[0], e->fields[1], SHELL_WORD(d->files.dir),
                              SHELL_WORD(e->fields[0])));
    if (!files_are_changed(&d->files)) {
        puts("Nothing to change.");
        return true;
    }
    if (d->description.applications)
        deployment_advise(d, "--files-only changes no users, roles or quotas.");
    settings_note(d);
    for (size_t i = 0; i < d->description.machine_count; i++)
        updated = str_join(updated, ", ", d->description.machines[i].name);
    deployment_note(
        d,
        str_format("Update the directories %s, for " CONTEXT_NODE_DIR " on each machine", updated));
    plan_print(a);
    return d->is_dry || (plan_confirm(a) && deployment_commit(d, true));
}

/* ---- the command ---- */

/* The files need not exist yet: each request reads them again. */
static bool context_use(struct apply *a)
{
    struct deployment *d = &a->deployment;
    struct ctl_args *args = &a->ctl.args;
    const char *cert = files_path(&d->files, "operator/root.crt");
    const char *key = files_path(&d->files, "operator/root.key");
    struct tls_pair session = {};
    if (d->description.has_outside_ca
            ? !outside_ca_check(d, a->remotes)
            : !ctl_flag_is_given(args, &ctl_cert_flag) && !authority_session(d, &session))
        return false;
    if (session.cert.data && (files_in_memory(session.cert, &cert, d->error) < 0 ||
                              files_in_memory(session.key, &key, d->error) < 0))
        return false;
    ctl_flag_default(args, &ctl_cacert_flag, files_path(&d->files, "operator/" DEPLOYMENT_CA_FILE));
    ctl_flag_default(args, &ctl_cert_flag, cert);
    ctl_flag_default(args, &ctl_key_flag, key);
    ctl_flag_default(args, &source_keys_flag, files_path(&d->files, "operator/recovery.key"));
    return true;
}

static bool cluster_examine(struct apply *a)
{
    ctl_flag_default(&a->ctl.args, &ctl_standby_endpoints_flag, observe_standbys(a, false));
    putchar('\n');
    return doctor_check_change(&a->ctl) ||
           error_set(a->deployment.error,
                     "the cluster matches its description, but fails a check above");
}

static void unchecked_print(const char *paths)
{
    if (paths[0] != '\0')
        printf("These files are not here, and were not checked: %s\n",
               TERMINAL_TEXT(str_replace(paths, ",", ", ")));
}

static enum ctl_exit description_validate(struct ctl *ctl, struct deployment *d)
{
    const char *unchecked = "";
    if (!deployment_read_description(d) || !validate_all(d, &unchecked))
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS, "%s", d->error->message);
    printf("%s is valid.\n", files_path(&d->files, DESCRIPTION_FILE));
    unchecked_print(unchecked);
    fputs(d->advice, stdout);
    return CTL_EXIT_SUCCESS;
}

/* The second validation has the keys that were generated. */
static bool local_run(struct apply *a)
{
    const char *unchecked = "";
    if (!requests_take(a) || !validate_all(&a->deployment, &unchecked))
        return false;
    unchecked_print(unchecked);
    return files_only(a);
}

static enum ctl_exit apply_run(struct ctl *ctl)
{
    static struct apply a; /* large */
    static struct error error;
    struct deployment *d = &a.deployment;
    bool is_local = ctl_flag_bool(&ctl->args, &files_only_flag);
    bool checks_drift = ctl_flag_bool(&ctl->args, &drift_flag);
    bool validates = ctl_flag_bool(&ctl->args, &validate_flag);
    bool is_dry = ctl_flag_bool(&ctl->args, &dry_run_flag) || checks_drift;
    if (ctl->args.argument_count != 1)
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS,
                                 "apply takes the directory that `holdfastctl init` wrote");
    if (checks_drift && (is_local || validates))
        return ctl_report_format(
            ctl, CTL_EXIT_BAD_ARGS,
            "--check-drift asks the machines, so it excludes --files-only and --validate");
    a.ctl = *ctl;
    a.changed_keys = "";
    a.gate.ignored = flag_of(&a, &ignore_flag);
    a.timeout_ms = ctl_flag_ms(&ctl->args, &timeout_flag);
    a.facts.rejoins = ctl_flag_bool(&ctl->args, &rejoin_flag);
    if (!deployment_open(d, ctl_argument(ctl, 0), &error))
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS, "%s", error.message);
    d->is_dry = is_dry;
    if (validates)
        return description_validate(ctl, d);
    if (rc1_operator_dir_is_old(d))
        return rc1_operator_dir_adopt(d)
                   ? CTL_EXIT_SUCCESS
                   : ctl_report_format(ctl, CTL_EXIT_ERROR, "%s", error.message);
    if (!deployment_read(d) || !validate_all(d, nullptr) || !flags_check(&a))
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS, "%s", error.message);
    output_list(ctl->result, "changes");
    bool ok = is_local ? local_run(&a)
                       : observe_connect(&a) && requests_take(&a) && context_use(&a) &&
                             cluster_converge(&a);
    output_close(ctl->result);
    for (size_t i = 0; i < PLAN_MACHINES_MAX; i++)
        remote_close(&a.remotes[i]);
    ok = ok && (is_local || is_dry || cluster_examine(&a));
    if (!is_dry && !files_are_changed(&d->files))
        fputs(d->advice, stdout);
    return ok ? CTL_EXIT_SUCCESS : ctl_report_format(ctl, CTL_EXIT_ERROR, "%s", error.message);
}

const struct ctl_command ctl_apply_command = {
    .name = "apply",
    .arguments = "<directory>",
    .summary = "Creates or changes a cluster so that it matches its cluster.yaml",
    .details =
        "Prints a plan, asks, and carries it out with `ssh HOST sudo`. It copies files, starts\n"
        "services, adds, replaces and removes members and standbys, restarts nodes one at a\n"
        "time, renews certificates that are past half their life, and gives applications their\n"
        "users, roles and quotas. It stops if a check fails after a node's change, and ends with\n"
        "`doctor`. It never deletes data, restores or fails over, and never changes cluster.yaml.\n"
        "If it is interrupted, repeat it.",
    .examples = "holdfastctl apply prod\n"
                "holdfastctl apply prod --validate\n"
                "holdfastctl apply prod --yes --remove n4\n"
                "holdfastctl apply prod --revoke app\n"
                "holdfastctl apply prod --rotate ca",
    .is_action = true,
    .ignores_context = true,
    .run = apply_run,
    .flags = CTL_COMMAND_FLAGS(&ctl_yes_flag, &remove_flag, &dry_run_flag, &validate_flag,
                               &drift_flag, &ignore_flag, &renew_flag, &revoke_flag, &rotate_flag,
                               &finish_flag, &rejoin_flag, &files_only_flag, &timeout_flag),
};
