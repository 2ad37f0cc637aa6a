/* Stops a rollout once a node's change has caused an alarm or a failed check.
 *
 * What had failed before the run is tolerated, so that a repair goes through. A node is restarted
 * together with a file that says what that was, and which settings are on trial. The file stays
 * until the node has passed. So a later run that would spread the same or corrected values, after
 * an interruption or a stop, is judged like the first, and does not take the damage for the normal
 * state. */
#include "base/escape.h"
#include "tools/ctl/cluster/survey.h"
#include "tools/ctl/setup/apply.h"

#define NOSPACE "alarms:HoldfastNoSpace"

constexpr uint64_t SETTLE_MS = 15000;
constexpr uint64_t CHECK_MS = 500;

/* ---- failures ---- */

struct failures {
    const char *names;   /* comma-separated: a check, or for an alarm "alarms:ALERT" */
    const char *details; /* a line for each */
    bool is_complete;    /* all standbys have checked their readiness */
};

static bool is_listed(const char *list, const char *name)
{
    return str_list_has(list, name) ||
           str_list_has(list, str_of(slice_of(name, strcspn(name, ":"))));
}

static void failure_add(struct failures *f, const char *except, const char *name,
                        const char *message)
{
    if (is_listed(except, name))
        return;
    if (!str_list_has(f->names, name))
        f->names = str_join(f->names, ",", name);
    f->details = str_format("%s    %.*s: %s\n", f->details, (int)strcspn(name, ":"), name, message);
}

/* `doctor` gives an unready standby minutes to recover, which a rollout cannot wait for. */
static struct failures failures_read(struct apply *a, const char *except)
{
    static struct ctl ctl; /* large */
    struct failures f = { "", "", true };
    struct ctl_error why;
    ctl = a->ctl;
    ctl_flag_default(&ctl.args, &ctl_standby_endpoints_flag, observe_standbys(a, true));
    struct survey *survey = survey_open(&ctl, &(struct survey_options){});
    const struct health *h = survey_read(survey, &why);
    if (h == nullptr)
        failure_add(&f, except, "quorum", why.cause.message);
    for (size_t i = 0; h && i < h->finding_count; i++) {
        const struct health_finding *one = &h->findings[i];
        if (one->status == HEALTH_FAILED)
            failure_add(&f, except,
                        str_equal(one->check, "alarms") ? str_format("alarms:%s", one->alert)
                                                        : str_format("%s", one->check),
                        one->message);
    }
    for (size_t i = 0; h && i < h->standby_count; i++) {
        const struct health_standby *s = &h->standbys[i];
        f.is_complete &= s->readiness.state != READINESS_UNCHECKED;
        if (readiness_is_blocked(s->readiness.state) && s->readiness.state != READINESS_GROUP)
            failure_add(&f, except, "standbys",
                        str_format("%s %s", s->address, readiness_text(s->readiness.state)));
    }
    survey_close(survey);
    return f;
}

/* Gives a node that has just restarted the time to pass its checks. */
static struct failures failures_settle(struct apply *a, const char *except, bool awaits_standby)
{
    for (uint64_t end_ms = clock_now_ms() + SETTLE_MS;; clock_sleep_ms(CHECK_MS)) {
        const struct failures f = failures_read(a, except);
        if ((f.names[0] == '\0' && (f.is_complete || !awaits_standby)) || clock_now_ms() >= end_ms)
            return f;
    }
}

/* ---- what a plan is expected to upset ---- */

static bool changes_any(const struct apply *a, const char *keys)
{
    for (const char *key; (key = str_next(&keys, ',')) != nullptr;)
        if (str_list_has(a->changed_keys, key))
            return true;
    return false;
}

/* The checks of speed cover the last minutes, and that of security compares the nodes' settings.
 * The final `doctor` has them all. */
static const char *exemptions_of(const struct apply *a)
{
    const char *list = "disk-latency,performance,security";
    bool changes_members = false;
    for (size_t i = 0; i < a->plan.count; i++)
        changes_members |= a->plan.steps[i].action == PLAN_ADD ||
                           a->plan.steps[i].action == PLAN_REPLACE ||
                           a->plan.steps[i].action == PLAN_RETIRE;
    if (changes_members || changes_any(a, "zone,host-id"))
        list = str_join(list, ",", "failure-domains");
    if (changes_members || changes_any(a, "standby-of,initial-cluster"))
        list = str_join(list, ",", "standbys");
    if (changes_any(a, "backup-repository,witness," DEPLOYMENT_KEYS_FILE))
        list = str_join(list, ",", "backups,repositories,standbys");
    return list;
}

/* ---- the gate ---- */

/* Two comma-separated lists: the settings and files that change, and the tolerated checks. */
const char *gate_record(const struct apply *a, const struct plan_machine *m)
{
    return a->gate.tolerated
               ? str_format("%s\n%s\n", a->machine_keys[apply_position(a, m)], a->gate.tolerated)
               : "\n";
}

struct trial {
    const char *keys;
    const char *tolerated;
};

/* Both lists are empty if the machine is not on trial. */
static struct trial trial_of(const struct apply *a, size_t at)
{
    const char *record = str_of(remote_file(&a->remotes[at], DEPLOYMENT_ROLLOUT_FILE));
    if (!a->facts.machines[at].is_on_trial)
        return (struct trial){ "", "" };
    const char *keys = str_next(&record, '\n') ?: "";
    return (struct trial){ keys, str_next(&record, '\n') ?: "" };
}

/* Whether the machine keeps one of these values, and the plan gives it to others. */
static bool spreads_any(const struct apply *a, size_t at, const char *keys)
{
    for (const char *key; (key = str_next(&keys, ',')) != nullptr;)
        if (str_list_has(a->changed_keys, key) && !str_list_has(a->machine_keys[at], key))
            return true;
    return false;
}

/* `key` names a setting or a file. */
static bool differ_in(const struct remote *x, const struct remote *y, const char *key)
{
    return !slice_equal(remote_file(x, key), remote_file(y, key)) ||
           str_list_has(setting_keys_changed(str_of(remote_file(x, CONTEXT_NODE_FILE)),
                                             str_of(remote_file(y, CONTEXT_NODE_FILE))),
                        key);
}

/* Whether the plan changes one of these on a machine that the trial's value never reached. A revert
 * does not, and so nothing that the trial has broken can hold it up. */
static bool corrects_any(const struct apply *a, size_t at, const char *keys)
{
    for (const char *key; (key = str_next(&keys, ',')) != nullptr;)
        for (size_t i = 0; i < a->facts.count; i++)
            if (str_list_has(a->machine_keys[i], key) &&
                differ_in(&a->remotes[i], &a->remotes[at], key))
                return true;
    return false;
}

static bool is_gated(const struct plan_step *step)
{
    return step->action == PLAN_RESTART || step->action == PLAN_ADD ||
           step->action == PLAN_REPLACE || step->action == PLAN_REMOVE;
}

void gate_begin(struct apply *a)
{
    struct gate *g = &a->gate;
    if (!a->facts.has_cluster || a->plan.count == 0)
        return;
    g->exempt = str_join(g->ignored, ",", exemptions_of(a));
    for (size_t i = 0; i < a->facts.count; i++) {
        const struct trial trial = trial_of(a, i);
        if (spreads_any(a, i, trial.keys)) {
            g->pending |= (uint64_t)1 << i;
            g->tolerated = g->tolerated ?: trial.tolerated;
        } else if (corrects_any(a, i, trial.keys)) {
            g->corrected |= (uint64_t)1 << i;
            g->original = trial.tolerated;
        }
    }
    g->tolerated = g->tolerated ?: failures_read(a, "").names;
}

static bool records_remove(struct apply *a, uint64_t machines)
{
    for (size_t i = 0; i < a->facts.count; i++)
        if ((machines >> i & 1) && a->remotes[i].pid != 0 &&
            !remote_run(&a->remotes[i], "rm -f " CONTEXT_NODE_DIR "/" DEPLOYMENT_ROLLOUT_FILE,
                        a->deployment.error))
            return false;
    return true;
}

static bool pending_pass(struct apply *a, const struct plan_step *next)
{
    struct gate *g = &a->gate;
    const char *names = "";
    bool awaits_standby = false;
    if (!g->tolerated || g->pending == 0 || !is_gated(next))
        return true;
    for (size_t i = 0; i < a->facts.count; i++) {
        const struct plan_machine *m = &a->facts.machines[i];
        if (g->pending >> i & 1) {
            names = str_join(names, ", ", m->name);
            awaits_standby |= m->is_up && m->role != ROLE_SPARE && m->role != a->plan.primary;
        }
    }
    const struct failures f =
        failures_settle(a, str_join(g->exempt, ",", g->tolerated), awaits_standby);
    if (f.names[0] == '\0') {
        uint64_t passed = g->pending;
        g->pending = 0;
        return records_remove(a, passed);
    }
    fflush(stdout);
    fprintf(stderr, "\nThese checks passed before the rollout, and fail now:\n%s", f.details);
    return error_set(a->deployment.error,
                     "stopped after the change to %s. Revert or correct the edit, and apply it. If "
                     "the failure has another cause, repair that or pass --ignore %s",
                     names, SHELL_WORD(f.names));
}

/* A correction must cure what the trial broke. Only NOSPACE may outlast its cause, by a minute. */
bool gate_pass(struct apply *a, const struct plan_step *next)
{
    struct gate *g = &a->gate;
    if (!pending_pass(a, next))
        return false;
    if ((next->machines & g->corrected) && (next->action == PLAN_START || is_gated(next))) {
        g->tolerated =
            is_listed(g->tolerated, NOSPACE) ? str_join(g->original, ",", NOSPACE) : g->original;
        g->corrected = 0;
    }
    return true;
}

/* A node that was merely down may have had its failures all along. */
void gate_note(struct apply *a, const struct plan_step *step)
{
    struct gate *g = &a->gate;
    const struct plan_machine *m = &a->facts.machines[__builtin_ctzll(step->machines)];
    if (!g->tolerated || (step->action != PLAN_START && !is_gated(step)))
        return;
    if (step->action == PLAN_START && !(m->changes & PLAN_SETTINGS)) {
        if (g->pending == 0)
            g->tolerated = str_join(g->tolerated, ",", failures_read(a, g->tolerated).names);
        return;
    }
    g->pending |= step->machines;
}

/* No step follows the last node, but a later run may take its values to others. */
static bool trials_end(struct apply *a)
{
    const char *exempt = str_join(a->gate.ignored, ",", exemptions_of(a));
    uint64_t passed = 0;
    for (size_t i = 0; i < a->facts.count; i++) {
        const struct trial trial = trial_of(a, i);
        if (trial.keys[0] == '\0' ||
            failures_settle(a, str_join(exempt, ",", trial.tolerated), false).names[0] == '\0')
            passed |= (uint64_t)a->facts.machines[i].is_on_trial << i;
    }
    return records_remove(a, passed);
}

bool gate_end(struct apply *a)
{
    constexpr uint64_t NOSPACE_CLEARS_MS = 75000; /* server/daemon/alarms.c */
    bool has_said = false;
    for (uint64_t end_ms = clock_now_ms() + NOSPACE_CLEARS_MS;
         changes_any(a, "quota-backend-bytes") && clock_now_ms() < end_ms;
         clock_sleep_ms(CHECK_MS)) {
        const char *failed = failures_read(a, "").names;
        if (!str_list_has(failed, NOSPACE) || str_list_has(failed, "quota"))
            break;
        if (!has_said)
            puts("Waiting a minute for the NOSPACE alarm to clear. `holdfastctl alarm disarm` does "
                 "that at once.");
        has_said = true;
        fflush(stdout);
    }
    return trials_end(a);
}
