#include "tools/ctl/setup/plan.h"

struct planner {
    const struct plan_facts *facts;
    struct apply_plan *plan;
    /* What will hold after the steps so far, with one bit per machine. */
    uint64_t voters;
    uint64_t up;
    uint64_t installed; /* it has all of its files */
    uint64_t leaving;   /* no longer listed, but not yet retired */
};

#define EACH_MACHINE(m, p)                                    \
    for (const struct plan_machine *m = (p)->facts->machines; \
         m < (p)->facts->machines + (p)->facts->count; m++)

static uint64_t bit_of(const struct planner *p, const struct plan_machine *m)
{
    return (uint64_t)1 << (m - p->facts->machines);
}

static struct plan_step *step_add(struct planner *p, enum plan_action action, uint64_t machines)
{
    struct apply_plan *plan = p->plan;
    ASSERT(plan->count < PLAN_STEPS_MAX);
    plan->steps[plan->count] = (struct plan_step){ .action = action, .machines = machines };
    return machines != 0 ? &plan->steps[plan->count++] : NULL;
}

/* Keeps the first obstacle. Returns false. */
static bool stop(struct planner *p, const char *format, ...) PRINTF_FORMAT(2, 3);
static bool stop(struct planner *p, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    if (!error_is_set(&p->plan->obstacle))
        error_vset(&p->plan->obstacle, format, arguments);
    va_end(arguments);
    return false;
}

static bool is_member(const struct plan_machine *m)
{
    return m->membership != PLAN_OUTSIDE;
}

/* Returns the listed machines that have any of these changes, and will not get all files anyway. */
static uint64_t changed(const struct planner *p, unsigned changes, bool is_stopped)
{
    uint64_t set = 0;
    EACH_MACHINE (m, p)
        if (m->answers && (m->changes & changes) && (m->service == PLAN_STOPPED) == is_stopped)
            set |= bit_of(p, m);
    return set & ~p->installed;
}

static void certificates_plan(struct planner *p)
{
    step_add(p, PLAN_TRUST, changed(p, PLAN_NEW_CA, false));
    step_add(p, PLAN_CERTIFY, changed(p, PLAN_CERTIFICATE, false));
    step_add(p, PLAN_REVOKE, changed(p, PLAN_REVOCATIONS, false));
}

/* ---- without a cluster ---- */

static bool bootstrap_plan(struct planner *p)
{
    uint64_t members = 0;
    EACH_MACHINE (m, p) {
        if (m->is_listed && !m->answers)
            return stop(p,
                        "a new cluster needs all of its machines, but ssh does not reach %s (%s)",
                        m->name, m->host);
        members |= m->is_listed && m->role == ROLE_MEMBER ? bit_of(p, m) : 0;
    }
    step_add(p, PLAN_BOOTSTRAP, members);
    EACH_MACHINE (m, p)
        if (m->is_listed && m->role != ROLE_MEMBER)
            step_add(p, PLAN_START, bit_of(p, m));
    return true;
}

/* The cluster may be healthy but out of reach, so no node that serves is restarted. An empty
 * machine could not vote, and is left for a restore. But a node on trial may be out of reach
 * because of its settings, and the edit must be reversible. */
static void outage_plan(struct planner *p)
{
    bool answers = false;
    bool has_data = false;
    EACH_MACHINE (m, p) {
        answers |= m->answers;
        has_data |= m->has_data;
        if (m->answers &&
            (m->service == PLAN_STOPPED
                 ? m->has_data
                 : (m->service == PLAN_STARTING || m->is_on_trial) && (m->changes & PLAN_SETTINGS)))
            p->installed |= bit_of(p, m);
    }
    certificates_plan(p);
    step_add(p, PLAN_COPY, changed(p, ~0u, true));
    step_add(p, PLAN_WAKE, p->installed);
    p->plan->is_refused = !answers;
    if (!answers)
        stop(p, "ssh reaches none of the machines");
    else if (!has_data)
        stop(
            p,
            "the cluster has existed, but none of the machines that answer has its data. They "
            "have their files, so you can restore it: see docs/recovery.md#restore-a-lost-cluster");
    else
        stop(p, "no leader responds on port 2379. Run `holdfastctl doctor`, and see "
                "docs/operations.md#diagnose-a-cluster or, if the primary region is lost, "
                "docs/failover.md#fail-over");
}

/* ---- what rules out a change ---- */

/* The description counts for more than the ledger, which has each machine's first list. */
enum role plan_primary(const struct plan_facts *facts)
{
    int votes[ROLE_COUNT] = { 0 };
    for (const struct plan_machine *m = facts->machines; m < facts->machines + facts->count; m++)
        votes[m->role] += !is_member(m) ? 0 : m->is_listed ? PLAN_MACHINES_MAX : 1;
    return votes[ROLE_STANDBY] > votes[ROLE_MEMBER] ? ROLE_STANDBY : ROLE_MEMBER;
}

static bool machine_is_usable(struct planner *p, const struct plan_machine *m)
{
    if (p->facts->has_witness && m->membership == PLAN_VOTER && m->is_up &&
        (m->changes & PLAN_WITNESS))
        return stop(p, "the cluster uses its witness, so run `holdfastctl witness remove` before "
                       "you change that setting");
    /* Two runs exclude each other because each locks every member that is up. */
    if (!m->answers && (m->is_up || !m->has_joined))
        return stop(p, "ssh does not reach %s (%s), which is %s", m->name, m->host,
                    m->is_up ? "running" : "new");
    EACH_MACHINE (old, p) {
        if (old->is_listed || !is_member(old))
            continue;
        if (str_equal(old->host, m->host))
            return stop(p, "%s cannot be renamed to %s; remove it first, and then add the machine",
                        old->name, m->name);
        if (str_equal(old->name, m->name) && m->has_data && !is_member(m))
            return stop(p,
                        "%s has a new host, which has data already. If the member has moved there, "
                        "run `holdfastctl member update %s --peer-urls URL` first; otherwise move "
                        "that data aside",
                        m->name, m->name);
    }
    return true;
}

static bool machines_are_usable(struct planner *p)
{
    bool has_primary = false;
    EACH_MACHINE (m, p) {
        if (m->is_listed && !machine_is_usable(p, m))
            return false;
        has_primary |= m->is_listed && m->role == p->plan->primary;
    }
    return has_primary || stop(p, "the standbys are the primary region now, and cannot all be "
                                  "removed; run `holdfastctl standby switch` first");
}

/* The ledger tells an edit of the file from a change that was made behind it. */
static bool membership_is_as_recorded(struct planner *p)
{
    const struct plan_facts *f = p->facts;
    if (f->is_fenced)
        return stop(p, "the cluster is fenced, so its membership may be obsolete; see `holdfastctl "
                       "alarm list`");
    if (f->stranger)
        return stop(p,
                    "%s is a member, but " DESCRIPTION_FILE
                    " has never listed it. Add it there, or "
                    "run `holdfastctl member remove`",
                    f->stranger);
    EACH_MACHINE (m, p)
        if (m->is_listed && is_member(m) && m->role != p->plan->primary)
            return stop(p,
                        "%s is a member now, but " DESCRIPTION_FILE
                        " lists it under %s. Move it to "
                        "%s, and delete any member that it has replaced",
                        m->name, description_lists[m->role], description_lists[p->plan->primary]);
    EACH_MACHINE (m, p)
        if (m->is_listed && m->role == p->plan->primary && m->has_joined && !is_member(m) &&
            !(f->rejoins && m->answers))
            return stop(p,
                        "%s is no longer a member, but " DESCRIPTION_FILE " still lists it. Delete "
                        "it there or, to add it again, %s",
                        m->name,
                        f->rejoins ? "make it reachable by ssh or change its host"
                                   : "pass --rejoin");
    return true;
}

/* ---- membership ---- */

static void started(struct planner *p, const struct plan_machine *m)
{
    p->up |= bit_of(p, m);
    p->installed |= bit_of(p, m);
}

static void retire(struct planner *p, const struct plan_machine *m)
{
    p->voters &= ~bit_of(p, m);
    p->leaving &= ~bit_of(p, m);
    step_add(p, PLAN_RETIRE, bit_of(p, m));
}

static bool needs_start(const struct plan_machine *m)
{
    return m->answers && !m->is_in_maintenance &&
           (m->service == PLAN_STOPPED || (!m->is_up && (m->changes & PLAN_SETTINGS)));
}

static void members_start(struct planner *p)
{
    EACH_MACHINE (m, p) {
        bool is_joining = m->membership == PLAN_JOINING && m->answers;
        if (!is_member(m) || !(needs_start(m) || is_joining))
            continue;
        step_add(p, PLAN_START, bit_of(p, m));
        started(p, m);
        p->voters |= is_joining ? bit_of(p, m) : 0;
        if (m->replaces && !m->replaces->is_listed)
            retire(p, m->replaces);
    }
}

static bool keeps_quorum(const struct planner *p, uint64_t voters, bool is_witness_up)
{
    int witness = p->facts->has_witness && __builtin_popcountll(voters) > 1;
    return 2 * (__builtin_popcountll(voters & p->up) + (witness && is_witness_up)) >
           __builtin_popcountll(voters) + witness;
}

static bool members_remove(struct planner *p, bool is_up)
{
    EACH_MACHINE (m, p) {
        if (!(p->leaving & bit_of(p, m)) || !is_member(m) || m->is_up != is_up)
            continue;
        if (!keeps_quorum(p, p->voters & ~bit_of(p, m), true))
            return stop(p,
                        "removing %s would lose the quorum; first repair or replace the members "
                        "that are down",
                        m->name);
        step_add(p, PLAN_REMOVE, bit_of(p, m));
        retire(p, m);
    }
    return true;
}

/* Prefers a member that is down, and then one of the same name or zone. */
static const struct plan_machine *predecessor_of(const struct planner *p,
                                                 const struct plan_machine *m, int score_min)
{
    const struct plan_machine *best = NULL;
    EACH_MACHINE (old, p) {
        bool is_alike =
            str_equal(old->name, m->name) || (m->zone[0] != '\0' && str_equal(old->zone, m->zone));
        int score = 2 * !old->is_up + is_alike;
        if (!best && (p->leaving & p->voters & bit_of(p, old)) && score >= score_min)
            best = old;
    }
    return best;
}

/* Adds the new members that have such a predecessor or, with a negative score, all the others. */
static void members_add(struct planner *p, int score_min)
{
    EACH_MACHINE (m, p) {
        if (!m->is_listed || m->role != p->plan->primary || is_member(m) ||
            (p->voters & bit_of(p, m)))
            continue;
        const struct plan_machine *old = score_min >= 0 ? predecessor_of(p, m, score_min) : NULL;
        if (!old && score_min >= 0)
            continue;
        step_add(p, old ? PLAN_REPLACE : PLAN_ADD, bit_of(p, m))->replaced = old;
        started(p, m);
        p->voters |= bit_of(p, m);
        if (old)
            retire(p, old);
    }
}

static bool membership_plan(struct planner *p)
{
    for (int score = 3; score >= 0; score--)
        members_add(p, score);
    if (!members_remove(p, false))
        return false;
    members_add(p, -1);
    if (!members_remove(p, true))
        return false;
    EACH_MACHINE (m, p)
        if (p->leaving & bit_of(p, m))
            retire(p, m);
    return true;
}

/* ---- restarts ---- */

static void others_restart(struct planner *p)
{
    EACH_MACHINE (m, p) {
        if (m->role == p->plan->primary || !(needs_start(m) || (m->changes & PLAN_SETTINGS)))
            continue;
        step_add(p, needs_start(m) ? PLAN_START : PLAN_RESTART, bit_of(p, m));
        started(p, m);
    }
}

static bool members_restart(struct planner *p)
{
    uint64_t due = changed(p, PLAN_SETTINGS, false);
    EACH_MACHINE (m, p)
        if (due != 0 && (p->voters & ~p->up & bit_of(p, m)))
            return stop(
                p,
                "the members need a restart, which is not safe while %s is down. Repair it, "
                "or replace it in " DESCRIPTION_FILE,
                m->name);
    /* A node on trial may be unhealthy, which would hold up the restart of any other. */
    for (int rank = 0; rank <= 2; rank++)
        EACH_MACHINE (m, p) {
            if (!(due & bit_of(p, m)) || (m->is_on_trial ? 0 : m->is_leader ? 2 : 1) != rank)
                continue;
            p->up &= ~bit_of(p, m);
            struct plan_step *step = step_add(p, PLAN_RESTART, bit_of(p, m));
            step->pauses_service = !keeps_quorum(p, p->voters, true);
            step->needs_witness = !step->pauses_service && !keeps_quorum(p, p->voters, false);
            started(p, m);
        }
    return true;
}

/* ---- with a cluster ---- */

static void changes_plan(struct planner *p)
{
    bool is_as_recorded = membership_is_as_recorded(p);
    uint64_t distrusting = changed(p, PLAN_OLD_CA, false);
    uint64_t listed = 0;
    /* A voter that is not listed gets no new certificate, so it needs the old CA until it has left.
     */
    bool needs_old_ca = p->facts->has_unknown_voter || (p->voters & p->leaving);
    EACH_MACHINE (m, p)
        listed |= m->answers ? bit_of(p, m) : 0;
    certificates_plan(p);
    step_add(p, PLAN_DISTRUST, needs_old_ca ? 0 : distrusting);
    uint64_t leaving = p->leaving;
    EACH_MACHINE (m, p) /* a learner could be in the way of another replacement */
        if (is_as_recorded && !m->is_listed && is_member(m) && m->membership != PLAN_VOTER) {
            step_add(p, PLAN_REMOVE, bit_of(p, m));
            retire(p, m);
        }
    members_start(p);
    bool is_complete = is_as_recorded && membership_plan(p);
    step_add(p, PLAN_REVOKE, p->leaving != leaving && !p->facts->has_outside_ca ? listed : 0);
    if (!is_complete)
        return;
    step_add(p, PLAN_DISTRUST, needs_old_ca ? distrusting : 0);
    others_restart(p);
    if (members_restart(p))
        step_add(p, PLAN_COPY, changed(p, PLAN_PEERS, false) | changed(p, ~0u, true));
    EACH_MACHINE (m, p)
        if (m->is_listed && !m->answers)
            stop(
                p,
                "ssh does not reach %s (%s), so it may lack changes, including revocations. Repeat "
                "this command once it is back, or replace it in " DESCRIPTION_FILE,
                m->name, m->host);
}

void plan_changes(const struct plan_facts *facts, struct apply_plan *ret_plan)
{
    struct planner p = { .facts = facts, .plan = ret_plan };
    bool has_existed = false;
    *ret_plan = (struct apply_plan){ .primary = plan_primary(facts) };
    EACH_MACHINE (m, &p) {
        p.voters |= m->membership == PLAN_VOTER ? bit_of(&p, m) : 0;
        p.up |= m->is_up ? bit_of(&p, m) : 0;
        p.leaving |= m->is_listed ? 0 : bit_of(&p, m);
        has_existed |= m->has_joined || m->has_data;
    }
    if (!facts->has_cluster && has_existed)
        outage_plan(&p);
    else if (!facts->has_cluster)
        ret_plan->is_refused = !bootstrap_plan(&p);
    else if (machines_are_usable(&p))
        changes_plan(&p);
    else
        ret_plan->is_refused = true;
}
