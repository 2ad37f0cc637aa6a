/* survive: shows whether quorum would survive the loss of each member, zone and pair of members. */
#include <stdio.h>
#include <string.h>

#include "server/members/quorum.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/cluster/correlation.h"
#include "tools/ctl/cluster/state.h"
#include "tools/ctl/commands.h"

struct cluster {
    struct output *out;
    const Holdfastpb__ClusterStateResponse *state;
    struct quorum_member members[QUORUM_MEMBERS_MAX];
    size_t count;
    bool has_witness;          /* in a set of members, it is the bit after theirs */
    uint32_t reaching_witness; /* one bit per member, like the next */
    uint32_t half;             /* with which the leader has won the witness */
    bool tolerates_any_member;
};

/* A half that has the witness's vote needs its repository no longer. Otherwise any survivor may
 * have to ask, and after a vote one of them must belong to the half. */
static bool witness_counts(const struct cluster *c, uint32_t lost)
{
    uint32_t survivors = 0;
    for (size_t i = 0; i < c->count; i++)
        survivors |= (uint32_t)(c->members[i].votes && c->members[i].is_healthy) << i;
    survivors &= ~lost;
    if (c->half != 0 && (c->half & ~survivors) == 0)
        return true;
    return !(lost >> c->count & 1) && (survivors & ~c->reaching_witness) == 0 &&
           (!c->state->witness->is_in_use || (c->half & survivors) != 0);
}

static size_t voters_left(const struct cluster *c, uint32_t lost)
{
    size_t left = c->has_witness && witness_counts(c, lost);
    for (size_t i = 0; i < c->count; i++)
        left += c->members[i].votes && c->members[i].is_healthy && !(lost >> i & 1);
    return left;
}

static size_t voter_count(const struct cluster *c)
{
    size_t count = c->has_witness;
    for (size_t i = 0; i < c->count; i++)
        count += c->members[i].votes;
    return count;
}

/* `zone` is NULL unless the members in `lost` are those of a zone. */
static bool print_loss(const struct cluster *c, const char *what, const char *zone, uint32_t lost)
{
    struct output *o = c->out;
    size_t voters = voter_count(c);
    bool holds = voters_left(c, lost) > voters / 2;
    if (holds)
        output_line(o, "%-32s available\n", what);
    else
        output_line(o, "%-32s UNAVAILABLE: %zu of %zu voters would remain; quorum is %zu\n", what,
                    voters_left(c, lost), voters, voters / 2 + 1);
    output_object(o, NULL);
    output_list(o, "members");
    for (size_t i = 0; i < c->count; i++)
        if (lost >> i & 1)
            output_text(o, NULL, ctl_state_name(c->state->members[i]));
    output_close(o);
    output_text(o, "zone", zone);
    output_bool(o, "is_witness", lost >> c->count & 1);
    output_uint(o, "voters_left", voters_left(c, lost));
    output_bool(o, "is_available", holds);
    output_close(o);
    return holds;
}

static void print_members(struct cluster *c)
{
    c->tolerates_any_member = true;
    for (size_t i = 0; i < c->count; i++)
        c->tolerates_any_member &=
            print_loss(c, ctl_state_name(c->state->members[i]), NULL, 1u << i);
    if (c->has_witness)
        c->tolerates_any_member &= print_loss(c, "the witness", NULL, 1u << c->count);
}

static void print_zones(const struct cluster *c)
{
    char what[128];
    for (size_t i = 0; i < c->count; i++) {
        uint32_t zone = quorum_zone_mask(c->members, c->count, i);
        bool is_first = (zone & ((1u << i) - 1)) == 0;
        if (c->members[i].zone[0] == '\0' || !is_first)
            continue;
        snprintf(what, sizeof what, "zone %s", c->members[i].zone);
        print_loss(c, what, c->members[i].zone, zone);
    }
}

static void print_pairs(const struct cluster *c)
{
    char what[256];
    for (size_t i = 0; i < c->count; i++) {
        for (size_t k = i + 1; k < c->count; k++) {
            snprintf(what, sizeof what, "%s and %s", ctl_state_name(c->state->members[i]),
                     ctl_state_name(c->state->members[k]));
            print_loss(c, what, NULL, 1u << i | 1u << k);
        }
    }
}

/* ---- measurements, which never affect the exit status ---- */

struct cell {
    char text[32];
};

static struct cell latency_cell(uint32_t us, const char *suffix)
{
    struct cell cell = { "?" };
    if (us != 0)
        snprintf(cell.text, sizeof cell.text, "%.*f ms%s", us < 1000 ? 2 : us < 10000, us / 1000.0,
                 suffix);
    return cell;
}

static struct cell link_cell(const Holdfastpb__MemberState *m, uint64_t to)
{
    for (size_t i = 0; i < m->n_links; i++)
        if (m->links[i]->to == to)
            return m->links[i]->is_broken ? (struct cell){ "BROKEN" }
                                          : latency_cell(m->links[i]->rtt_us, "");
    return m->id == to ? (struct cell){ "-" } : latency_cell(0, "");
}

static struct cell disk_cell(const Holdfastpb__MemberState *m)
{
    if (m->is_disk_idle && m->disk_us == 0)
        return (struct cell){ "idle" };
    return latency_cell(m->disk_us, m->is_disk_idle ? " (idle)" : "");
}

static void print_matrix(const struct cluster *c)
{
    struct output *o = c->out;
    Holdfastpb__MemberState *const *members = c->state->members;
    int name_width = 2;
    for (size_t i = 0; i < c->count; i++)
        if ((int)strlen(ctl_state_name(members[i])) > name_width)
            name_width = (int)strlen(ctl_state_name(members[i]));
    output_line(o, "\n%-*s  %14s", name_width + 9, "LATENCY", "FSYNC");
    for (size_t i = 0; i < c->count; i++) {
        const char *name = ctl_state_name(members[i]);
        output_line(o, "  %*s%s", name_width + 7 - (int)strlen(name), "RTT TO ", name);
    }
    for (size_t i = 0; i < c->count; i++) {
        const char *name = ctl_state_name(members[i]);
        output_line(o, "\n%s%-*s  %14s", name, name_width + 9 - (int)strlen(name),
                    members[i]->id == c->state->leader ? " (leader)" : "",
                    disk_cell(members[i]).text);
        for (size_t k = 0; k < c->count; k++)
            output_line(o, "  %*s", name_width + 7, link_cell(members[i], members[k]->id).text);
    }
    output_line(o, "\n");
}

static void print_degradation(struct output *o, const Holdfastpb__MemberState *m)
{
    const char *name = ctl_state_name(m);
    if (strcmp(m->degradation, "disk") == 0)
        output_line(o, "%s is degraded: its fsyncs take %s, much longer than the others'\n", name,
                    disk_cell(m).text);
    else if (strcmp(m->degradation, "reach") == 0)
        output_line(o, "%s is degraded: it has a broken link to a member that is running\n", name);
    else if (strcmp(m->degradation, "link") == 0)
        output_line(
            o, "%s is distant or degraded: its round trips take much longer than the others'\n",
            name);
}

static void print_latency_field(struct output *o, const char *name, uint32_t us)
{
    if (us == 0)
        output_null(o, name);
    else
        output_uint(o, name, us);
}

static void print_measurement_fields(struct output *o, const Holdfastpb__MemberState *m)
{
    output_text(o, "degradation", m->degradation);
    print_latency_field(o, "disk_us", m->disk_us);
    output_bool(o, "is_disk_idle", m->is_disk_idle);
    output_list(o, "links");
    for (size_t i = 0; i < m->n_links; i++) {
        output_object(o, NULL);
        output_id(o, "to", m->links[i]->to);
        print_latency_field(o, "rtt_us", m->links[i]->rtt_us);
        output_bool(o, "is_broken", m->links[i]->is_broken);
        output_close(o);
    }
    output_close(o);
}

/* ---- members ---- */

static void print_member_fields(const struct cluster *c, size_t i)
{
    struct output *o = c->out;
    const Holdfastpb__MemberState *m = c->state->members[i];
    output_object(o, NULL);
    ctl_state_output_member(o, m);
    output_bool(o, "votes", m->votes);
    output_bool(o, "is_started", m->is_started);
    output_bool(o, "is_up", m->is_up);
    output_bool(o, "is_caught_up", m->is_caught_up);
    output_uint(o, "entries_behind", m->entries_behind);
    output_bool(o, "is_in_maintenance", m->is_in_maintenance);
    output_bool(o, "reaches_witness", c->reaching_witness >> i & 1);
    print_measurement_fields(o, m);
    output_close(o);
}

static void print_member_notes(const struct cluster *c)
{
    struct output *o = c->out;
    output_list(o, "members");
    for (size_t i = 0; i < c->count; i++) {
        const Holdfastpb__MemberState *m = c->state->members[i];
        print_member_fields(c, i);
        if (!m->is_started)
            output_line(o, "%s has never started\n", ctl_state_name(m));
        else if (!m->is_up)
            output_line(o, "%s is down\n", ctl_state_name(m));
        else if (!m->is_caught_up)
            output_line(o, "%s is %llu entries behind\n", ctl_state_name(m),
                        (unsigned long long)m->entries_behind);
        print_degradation(o, m);
        if (!m->votes)
            output_line(o, "%s is a learner%s\n", ctl_state_name(m),
                        m->auto_promote ? ", and will be promoted once it has caught up" : "");
        if (m->is_in_maintenance)
            output_line(o, "%s is in maintenance\n", ctl_state_name(m));
        if (c->has_witness && m->is_up && !(c->reaching_witness >> i & 1))
            output_line(o, "%s cannot use the witness\n", ctl_state_name(m));
    }
    output_close(o);
    bool is_on_one_site = c->has_witness && c->state->witness->is_in_use;
    output_bool(o, "has_witness", c->has_witness);
    output_bool(o, "is_on_one_site", is_on_one_site);
    if (is_on_one_site)
        output_line(o, "the cluster is running on one site, which alone has the latest writes\n");
}

static void print_spares(struct output *o, const Holdfastpb__ClusterStateResponse *state)
{
    if (!o->is_json)
        ctl_state_print_spares(o->ctl->out, state);
    output_list(o, "spares");
    for (size_t i = 0; i < state->n_spares; i++) {
        output_object(o, NULL);
        ctl_state_output_member(o, state->spares[i]);
        output_close(o);
    }
    output_close(o);
}

/* ---- correlated failures across zones ---- */

enum { CORRELATION_PERCENT = 80 };

/* Reads the member's samples of the last hour. */
static bool signals_read(const struct ctl *ctl, uint64_t id,
                         struct correlation signals[CORRELATION_SIGNALS])
{
    struct ctl_error error;
    ProtobufCMessage *response = NULL;
    Holdfastpb__MemberStatsRequest request = HOLDFASTPB__MEMBER_STATS_REQUEST__INIT;
    request.id = id;
    if (!ctl_call(ctl, &ctl_member_stats, &request.base, &response, &error))
        return false; /* members that are down were reported earlier */
    for (enum correlation_signal signal = 0; signal < CORRELATION_SIGNALS; signal++) {
        signals[signal].signal = signal;
        correlation_add(&signals[signal], (const Holdfastpb__MemberStatsResponse *)response);
    }
    protobuf_c_message_free_unpacked(response, NULL);
    return true;
}

static void print_correlated(const struct cluster *c, const struct correlation *t)
{
    static const struct {
        const char *name;
        const char *text;
    } signals[CORRELATION_SIGNALS] = {
        [CORRELATION_DISK] = { "disk", "had slow disks" },
        [CORRELATION_RTT] = { "rtt", "had slow links" },
        [CORRELATION_PAUSE] = { "pause", "paused" },
        [CORRELATION_LOSS] = { "leader_loss", "lost the leader" },
    };
    struct output *o = c->out;
    for (size_t i = 0; i < c->count; i++)
        for (size_t k = i + 1; k < c->count; k++) {
            int percent = (int)(100 * correlation_of(t, i, k));
            if (percent < CORRELATION_PERCENT || quorum_zone_mask(c->members, c->count, i) >> k & 1)
                continue;
            const char *one = ctl_state_name(c->state->members[i]);
            const char *other = ctl_state_name(c->state->members[k]);
            output_line(o,
                        "\n"
                        "%s and %s %s at the same times in the last hour (correlation 0.%02d).\n"
                        "They may share hardware and fail together.\n",
                        one, other, signals[t->signal].text, percent < 100 ? percent : 99);
            output_object(o, NULL);
            output_list(o, "members");
            output_text(o, NULL, one);
            output_text(o, NULL, other);
            output_close(o);
            output_text(o, "signal", signals[t->signal].name);
            output_int(o, "percent", percent);
            output_close(o);
        }
}

static void print_correlation(const struct ctl *ctl, const struct cluster *c)
{
    static struct correlation signals[CORRELATION_SIGNALS]; /* large */
    for (size_t i = 0; i < c->count; i++)
        if (!c->state->members[i]->is_up || !signals_read(ctl, c->state->members[i]->id, signals))
            return; /* without all members, load cannot be told apart from shared hardware */
    for (size_t signal = 0; signal < CORRELATION_SIGNALS; signal++)
        print_correlated(c, &signals[signal]);
}

static void witness_read(const struct ctl *ctl, struct cluster *c)
{
    const Holdfastpb__WitnessState *w = c->state->witness;
    c->has_witness = w && w->id != 0 && c->count < QUORUM_MEMBERS_MAX;
    for (size_t i = 0; c->has_witness && i < c->count; i++) {
        const Holdfastpb__MemberState *m = c->state->members[i];
        c->reaching_witness |= (uint32_t)(m->is_up && ctl_state_reaches_witness(ctl, m->id)) << i;
        for (size_t k = 0; k < w->n_half; k++)
            c->half |= (uint32_t)(w->half[k] == m->id) << i;
    }
}

static enum ctl_exit survive_run(struct ctl *ctl)
{
    struct ctl_error error;
    Holdfastpb__ClusterStateResponse *state = NULL;
    struct output o = output_begin(ctl);
    if (!ctl_state_get(ctl, &state, &error))
        return output_end(&o, &error);
    struct cluster c = { .out = &o, .state = state };
    for (; c.count < state->n_members && c.count < QUORUM_MEMBERS_MAX; c.count++) {
        const Holdfastpb__MemberState *m = state->members[c.count];
        c.members[c.count] = (struct quorum_member){ m->zone, m->votes, ctl_state_is_healthy(m) };
    }
    witness_read(ctl, &c);
    size_t voters = voter_count(&c);
    output_line(&o, "%zu of %zu voters%s are healthy; quorum is %zu\n", voters_left(&c, 0), voters,
                c.has_witness ? ", counting the witness," : "", voters / 2 + 1);
    output_uint(&o, "voters", voters);
    output_uint(&o, "healthy_voters", voters_left(&c, 0));
    output_uint(&o, "quorum", voters / 2 + 1);
    print_member_notes(&c);
    print_spares(&o, state);
    print_matrix(&c);
    output_line(&o, "\n%-32s %s\n", "IF THIS FAILS", "SERVICE");
    output_list(&o, "failures");
    print_members(&c);
    print_zones(&c);
    print_pairs(&c);
    output_close(&o);
    output_bool(&o, "tolerates_any_member", c.tolerates_any_member);
    output_list(&o, "correlations");
    print_correlation(ctl, &c);
    output_end(&o, NULL);
    protobuf_c_message_free_unpacked(&state->base, NULL);
    return c.tolerates_any_member ? CTL_EXIT_SUCCESS : CTL_EXIT_ERROR;
}

const struct ctl_command ctl_survive_command = {
    .name = "survive",
    .summary = "Shows which failures the cluster can currently tolerate",
    .details = "Checks whether quorum survives the loss of each member, zone and pair of members.\n"
               "Also shows the latency of every disk and link, and names degraded members.\n"
               "Exits with status 1 if losing a single member would lose quorum.",
    .examples = "holdfastctl survive\n"
                "holdfastctl survive -w json",
    .has_json = true,
    .run = survive_run,
};
