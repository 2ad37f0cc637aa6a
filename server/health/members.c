/* Decides whether there is a quorum and what state each member is in, and reports both. */
#include <inttypes.h>

#include "server/health/internal.h"

/* Sets of members. */
struct evidence {
    uint32_t reported;
    uint32_t running; /* it has reported, or another member hears from it */
    uint32_t down;
    uint32_t hears[HEALTH_MEMBERS_MAX];  /* by its own account */
    uint32_t broken[HEALTH_MEMBERS_MAX]; /* by the account of either end */
};

static struct evidence evidence_of(const struct health *h)
{
    struct evidence e = { 0 };
    uint32_t refusing = 0;
    for (size_t i = 0; i < h->count; i++) {
        const Holdfastpb__NodeView *view = health_view_of(&h->members[i]);
        e.reported |= (uint32_t)(h->members[i].report != NULL) << i;
        if (!view)
            continue;
        uint32_t silent = health_set_of(h, view->silent, view->n_silent);
        refusing |= health_set_of(h, view->refusing, view->n_refusing);
        e.hears[i] = health_set_of(h, view->heard, view->n_heard);
        e.running |= e.hears[i];
        e.broken[i] |= silent;
        for (size_t k = 0; k < h->count; k++)
            e.broken[k] |= (silent >> k & 1) << i;
    }
    e.running |= e.reported;
    e.down = refusing & ~e.running;
    return e;
}

/* ---- quorum ---- */

static bool follows(const struct health_member *m, const struct health_member *leader)
{
    struct health_following own = health_following(m->report);
    return own.leader == leader->id && own.term == health_following(leader->report).term;
}

uint32_t health_half_of(const struct health *h, const struct health_member *leader)
{
    const Holdfastpb__NodeView *view = health_view_of(leader);
    const Holdfastpb__WitnessState *w = view && view->state ? view->state->witness : NULL;
    return w ? health_set_of(h, w->half, w->n_half) : 0;
}

bool health_wins_witness(const struct health_member *m)
{
    return m->reaches_witness && !(health_view_of(m) && health_view_of(m)->is_witness_excluded);
}

/* A deposed leader may not know it yet, so its claim needs the support of a quorum. */
static bool leads_a_quorum(const struct health *h, const struct evidence *e, size_t i)
{
    const struct health_member *leader = &h->members[i];
    uint32_t support = e->hears[i] & ~e->reported;
    for (size_t k = 0; k < h->count; k++)
        support |= (uint32_t)follows(&h->members[k], leader) << k;
    bool has_witness_vote = health_view_of(leader)
                                ? health_half_of(h, leader) != 0
                                : health_is_set(leader, "holdfast_witness_in_use");
    return follows(leader, leader) &&
           health_voters_in(h, support) + has_witness_vote >= h->quorum_size;
}

/* Assumes the best about every member and link that nobody has reported on. */
static bool may_reach_a_quorum(const struct health *h, const struct evidence *e, size_t i)
{
    const struct health_member *m = &h->members[i];
    bool may_win = h->has_witness && (!m->report || health_wins_witness(m));
    return health_voters_in(h, ~e->down & ~e->broken[i]) + may_win >= h->quorum_size;
}

static void quorum_judge(struct health *h, const struct evidence *e)
{
    uint32_t candidates = 0;
    bool is_leader_known = false;
    for (size_t i = 0; i < h->count; i++) {
        const struct health_member *m = &h->members[i];
        struct health_following own = health_following(m->report);
        is_leader_known |= own.leader != 0;
        if (leads_a_quorum(h, e, i) &&
            (!h->leader || own.term > health_following(h->leader->report).term))
            h->leader = m;
        if (m->votes && !(e->down >> i & 1) && may_reach_a_quorum(h, e, i))
            candidates |= 1u << i;
    }
    if (h->leader)
        h->quorum = HEALTH_QUORUM_PRESENT;
    else if (e->reported == 0 || is_leader_known || (candidates & ~e->reported) != 0)
        h->quorum = HEALTH_QUORUM_UNKNOWN;
    else
        h->quorum = candidates != 0 ? HEALTH_QUORUM_LEADERLESS : HEALTH_QUORUM_LOST;
}

/* ---- members ---- */

/* Only a member list from the leader has the progress of its followers. */
static void progress_judge(const struct health *h, struct health_member *m)
{
    if (h->view->state->leader == h->leader->id) {
        m->entries_behind = m->listed->entries_behind;
        m->is_caught_up = m->listed->is_caught_up;
    } else if (m->report) {
        uint64_t committed =
            health_statistic(h->leader->report, "etcd_server_proposals_committed_total");
        uint64_t applied = health_statistic(m->report, "etcd_server_proposals_applied_total");
        m->entries_behind = committed > applied ? committed - applied : 0;
        m->is_caught_up = follows(m, h->leader) && m->entries_behind <= HEALTH_CAUGHT_UP_ENTRIES;
    }
}

static bool refuses_clients(const struct health_member *m)
{
    return health_is_set(m, "holdfast_alarm_corrupt") ||
           (health_view_of(m) && health_view_of(m)->refuses_clients);
}

static bool is_endpoint_of(const struct health_source *s, const struct health_member *m)
{
    for (size_t i = 0; i < m->listed->n_client_urls; i++)
        if (slice_equal(health_address(s->endpoint),
                        health_address(slice_of_text(m->listed->client_urls[i]))))
            return true;
    return false;
}

static bool has_silent_endpoint(const struct health_input *in, const struct health_member *m)
{
    for (const struct health_source *s = in->sources; s < in->sources + in->count; s++)
        if (s->origin == HEALTH_ENDPOINT && (s->is_silent || s->tls_failure) &&
            is_endpoint_of(s, m))
            return true;
    return false;
}

static const char *tls_failure_of(const struct health_input *in, const struct health_member *m)
{
    for (const struct health_source *s = in->sources; s < in->sources + in->count; s++)
        if (s->tls_failure && is_endpoint_of(s, m))
            return s->tls_failure;
    return NULL;
}

static enum health_state state_of(const struct check *c, const struct evidence *e, size_t i)
{
    const struct health *h = c->health;
    const struct health_member *m = &h->members[i];
    bool lacks_leader_link = h->leader && (e->broken[i] >> (h->leader - h->members) & 1);
    if (!m->is_up && h->leader && !m->listed->is_started)
        return HEALTH_STATE_NEVER_STARTED;
    if (e->down >> i & 1)
        return HEALTH_STATE_DOWN;
    if (!m->is_up)
        return lacks_leader_link ? HEALTH_STATE_UNREACHABLE : HEALTH_STATE_UNKNOWN;
    if (h->leader ? lacks_leader_link && !m->is_caught_up
                  : m->cut_off_from != 0 && !may_reach_a_quorum(h, e, i))
        return HEALTH_STATE_CUT_OFF;
    if (h->leader && !m->is_caught_up && m->report)
        return HEALTH_STATE_BEHIND;
    if (refuses_clients(m))
        return HEALTH_STATE_REFUSING;
    return m->report && !has_silent_endpoint(c->input, m) ? HEALTH_STATE_HEALTHY
                                                          : HEALTH_STATE_UNKNOWN;
}

static void member_label(const struct health *h, struct health_member *m)
{
    static const struct {
        const char *label;
        enum health_status status;
    } states[] = {
        [HEALTH_STATE_UNKNOWN] = { "unknown", HEALTH_UNKNOWN },
        [HEALTH_STATE_HEALTHY] = { "healthy", HEALTH_OK },
        [HEALTH_STATE_BEHIND] = { "catching up", HEALTH_WARNING },
        [HEALTH_STATE_REFUSING] = { "refuses clients", HEALTH_FAILED },
        [HEALTH_STATE_CUT_OFF] = { "cut off", HEALTH_FAILED },
        [HEALTH_STATE_UNREACHABLE] = { "unreachable", HEALTH_FAILED },
        [HEALTH_STATE_DOWN] = { "down", HEALTH_FAILED },
        [HEALTH_STATE_NEVER_STARTED] = { "never started", HEALTH_FAILED },
    };
    struct buffer label = buffer_text(m->label, sizeof m->label);
    m->status = states[m->state].status;
    if (m->status == HEALTH_FAILED && !m->votes)
        m->status = HEALTH_WARNING;
    if (m->state == HEALTH_STATE_HEALTHY && (!h->leader || m->listed->is_in_maintenance)) {
        m->status = HEALTH_WARNING;
        buffer_add_text(&label, h->leader ? "in maintenance" : "running");
    } else if (m->state == HEALTH_STATE_BEHIND && m->entries_behind > 0) {
        buffer_add_format(&label, "%" PRIu64 " behind", m->entries_behind);
    } else {
        buffer_add_text(&label, states[m->state].label);
    }
}

void health_judge_members(const struct check *c)
{
    struct health *h = c->health;
    const struct evidence e = evidence_of(h);
    h->voters = health_voters_in(h, UINT32_MAX) + h->has_witness;
    h->quorum_size = h->voters / 2 + 1;
    quorum_judge(h, &e);
    for (size_t i = 0; i < h->count; i++) {
        struct health_member *m = &h->members[i];
        m->is_up = e.running >> i & 1;
        m->cut_off_from = e.broken[i] & e.running;
        if (h->leader)
            progress_judge(h, m);
        m->state = state_of(c, &e, i);
        member_label(h, m);
        if (m->report && m->report->backup && (!h->backup || m == h->leader))
            h->backup = m->report->backup;
    }
    h->lacks_archive = e.reported != 0 && !h->backup;
    if (!h->leader)
        return;
    h->is_on_one_site = health_is_set(h->leader, "holdfast_witness_in_use");
    if (health_is_set(h->leader, "holdfast_suspended"))
        h->outage = "the leader is waiting for the backup repository";
    if (health_is_set(h->leader, "holdfast_alarm_moved"))
        h->outage = "it is fenced";
}

/* ---- findings ---- */

static void check_state(const struct check *c, const struct health_member *m)
{
    static const char start[] = "Start the member or repair its network, or else replace it "
                                "(runbook: HoldfastMemberDown).";
    static const char network[] =
        "Check the network, the firewall and the certificates (runbook: HoldfastPeerUnreachable).";
    char names[HEALTH_TEXT_BYTES];
    struct buffer list = buffer_text(names, sizeof names);
    const char *tls_failure = tls_failure_of(c->input, m);
    health_add_names(&list, c->health, m->cut_off_from);
    switch (m->state) {
    case HEALTH_STATE_HEALTHY:
        break;
    case HEALTH_STATE_UNKNOWN:
        if (tls_failure)
            health_note(c, m->status, HEALTH_FIX_TLS, "%s has a TLS error at its endpoint: %s",
                        m->name, tls_failure);
        else
            health_note(c, m->status, network, "%s %s", m->name,
                        m->report  ? "is up, but did not respond at its endpoint"
                        : m->is_up ? "is up, but did not send its report"
                                   : "cannot be reached from here, and may be running");
        break;
    case HEALTH_STATE_BEHIND:
        health_note(
            c, m->status,
            "If the lag keeps growing, find the bottleneck (runbook: HoldfastMemberBehind).",
            "%s is %" PRIu64 " entries behind", m->name, m->entries_behind);
        break;
    case HEALTH_STATE_REFUSING:
        health_note(c, m->status,
                    "Its log and /readyz?verbose say why (runbook: HoldfastMemberDown).",
                    "%s is running, but refuses clients", m->name);
        break;
    case HEALTH_STATE_CUT_OFF:
        health_note(c, m->status, network, "%s is running, but cut off from %s", m->name, names);
        break;
    case HEALTH_STATE_UNREACHABLE:
        health_note(c, m->status, start, "%s is unreachable: either down, or cut off from %s",
                    m->name, names);
        break;
    case HEALTH_STATE_DOWN:
        health_note(c, m->status, start, "%s is down: its peer port refuses connections", m->name);
        break;
    case HEALTH_STATE_NEVER_STARTED:
        health_note(c, m->status, start, "%s has never started", m->name);
        break;
    }
}

static void check_member(const struct check *c, const struct health_member *m)
{
    if (health_is_set(m, "holdfast_split_brain"))
        health_note(c, HEALTH_FAILED, "Do not delete its data (runbook: HoldfastSplitBrain).",
                    "%s has stopped after a split brain", m->name);
    else
        check_state(c, m);
    if (m->listed->is_in_maintenance)
        health_note(
            c, HEALTH_WARNING,
            "End maintenance mode when the work is done: see `holdfastctl maintenance --help`.",
            "%s is in maintenance mode", m->name);
    if (health_is_set(m, "holdfast_witness_wanted") && !m->reaches_witness)
        health_note(c, HEALTH_FAILED,
                    "Restore its access to the witness (runbook: HoldfastWitnessUnusable).",
                    "%s cannot use the witness", m->name);
    else if (m->votes && m->reaches_witness && !health_wins_witness(m))
        health_note(c, HEALTH_WARNING,
                    "Let it catch up with the other site (runbook: HoldfastOneSite).",
                    "%s would not get the witness's vote, which went to the other site", m->name);
}

static const char *tolerance_fix(const struct health *h)
{
    if (h->healthy_voters < h->voters)
        return "Do not restart a member until all voters are healthy.";
    if (h->voters == 2 && !h->has_witness)
        return "Add a third member, or set --witness on both and run `holdfastctl witness add` "
               "(docs/plan.md#topologies).";
    return "Run three or five members (docs/plan.md#topologies).";
}

static void check_endpoints(const struct check *c)
{
    const struct health_source *sources = c->input->sources;
    const struct health_source *first = NULL;
    for (const struct health_source *s = sources; s < sources + c->input->count; s++) {
        if (s->origin != HEALTH_ENDPOINT || !health_is_member(s->response) ||
            s->response->history == 0)
            continue;
        first = first ? first : s;
        if (health_is_same_cluster(first->response, s->response))
            continue;
        uint64_t one = first->response->view->cluster_id;
        uint64_t other = s->response->view->cluster_id;
        health_note(
            c, HEALTH_FAILED,
            "Correct --endpoints, here and in your clients. If a node was meant to join, stop it, "
            "move its data directory aside, and start it with --join.",
            "endpoints %td and %td belong to different clusters (%" PRIx64 " and %" PRIx64
            "%s); the other findings cover only one",
            first - sources + 1, s - sources + 1, one, other,
            one == other ? ", with different histories" : "");
        return;
    }
}

static void check_leaderless(const struct check *c)
{
    const struct health *h = c->health;
    size_t running = 0;
    for (size_t i = 0; i < h->count; i++)
        running += h->members[i].votes && h->members[i].is_up;
    if (h->quorum == HEALTH_QUORUM_UNKNOWN)
        health_note(c, HEALTH_UNKNOWN,
                    "Run doctor on the other members' machines. Do not force a new cluster "
                    "(runbook: HoldfastNoLeader).",
                    "no leader with a quorum has responded, but there may be one");
    else
        health_note(c, HEALTH_FAILED,
                    h->quorum == HEALTH_QUORUM_LOST
                        ? "Start the members that are down, or repair the network or firewall. Do "
                          "not delete any data (runbook: HoldfastQuorumLost)."
                        : "If no election succeeds, the members' logs say why (runbook: "
                          "HoldfastNoLeader).",
                    "no leader: %zu of %zu voters are known to be running; quorum is %zu", running,
                    h->voters, h->quorum_size);
}

uint32_t health_split_brain(const struct health *h)
{
    uint32_t set = 0;
    for (size_t i = 0; i < h->count; i++)
        set |= (uint32_t)health_is_set(&h->members[i], "holdfast_split_brain") << i;
    return set;
}

/* It replaces the other findings, whose advice to repair the network or a member would mislead. */
static void note_split_brain(const struct check *c)
{
    char names[HEALTH_TEXT_BYTES];
    struct buffer list = buffer_text(names, sizeof names);
    health_add_names(&list, c->health, health_split_brain(c->health));
    health_note(c, HEALTH_FAILED,
                "Do not delete any data. Choose a site, and force a new cluster from it (runbook: "
                "HoldfastSplitBrain).",
                "the witness elected two leaders in one term, and writes have stopped at %s",
                names);
}

void health_check_quorum(const struct check *c)
{
    const struct health *h = c->health;
    if (h->view->is_read_only) {
        health_note(c, HEALTH_UNKNOWN,
                    "Run doctor on the members' machines. If their region is lost, fail over "
                    "(docs/failover.md#fail-over).",
                    "only a standby has responded, which cannot tell how the members are");
        return;
    }
    check_endpoints(c);
    if (!h->leader && health_split_brain(h) != 0) {
        note_split_brain(c);
        return;
    }
    if (!h->leader)
        check_leaderless(c);
    for (const struct health_member *m = h->members; m < h->members + h->count; m++)
        check_member(c, m);
    if (!h->leader)
        return;
    if (health_is_set(h->leader, "holdfast_suspended"))
        health_note(c, HEALTH_FAILED,
                    "After a restore or forced restart, wait 20 s. Otherwise the leader's /readyz "
                    "says why (runbook: HoldfastSuspended).",
                    "the cluster serves no clients: %s is waiting for the backup repository",
                    h->leader->name);
    if (h->is_on_one_site)
        health_note(c, HEALTH_FAILED, "Bring the other site back (runbook: HoldfastOneSite).",
                    "only the site of %s has the latest writes", h->leader->name);
    size_t unknown = health_voters_in(h, health_in_state(h, HEALTH_STATE_UNKNOWN));
    if (!health_is_set(h->leader, "holdfast_suspended") &&
        h->healthy_voters + unknown <= h->quorum_size)
        health_note(c, HEALTH_WARNING, tolerance_fix(h),
                    "one failure loses quorum: %zu of %zu voters are healthy", h->healthy_voters,
                    h->voters);
    health_note(c, HEALTH_OK, "", "%zu of %zu voters are healthy; quorum is %zu", h->healthy_voters,
                h->voters, h->quorum_size);
}
