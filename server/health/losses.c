/* Works out which further failures the cluster would survive. */
#include "server/health/internal.h"
#include "state/members/quorum.h"

/* A half that has the witness's vote needs its repository no longer. Otherwise any survivor may
 * have to ask, and one of them must be able to win. A member without a report is assumed to. */
static bool witness_counts(const struct health *h, uint32_t survivors, bool is_lost)
{
    uint32_t half = h->leader ? health_half_of(h, h->leader) : 0;
    bool has_winner = false;
    if (half != 0 && (half & ~survivors) == 0)
        return true;
    for (size_t i = 0; i < h->count; i++) {
        const struct health_member *m = &h->members[i];
        if (!m->votes || !(survivors >> i & 1))
            continue;
        if (m->report && !m->reaches_witness)
            return false;
        has_winner |= !m->report || health_wins_witness(m);
    }
    return !is_lost && has_winner && (!h->is_on_one_site || (half & survivors) != 0);
}

/* Counts the votes that the best connected survivor could collect. */
static size_t voters_left(const struct health *h, uint32_t healthy, uint32_t lost)
{
    size_t most = 0;
    for (size_t i = 0; i < h->count; i++) {
        uint32_t linked = healthy & ~lost & ~h->members[i].cut_off_from;
        size_t votes = health_voters_in(h, linked) +
                       (h->has_witness && witness_counts(h, linked, lost >> h->count & 1));
        if (h->members[i].votes && (linked >> i & 1) && votes > most)
            most = votes;
    }
    return most;
}

static bool is_on_loopback(const struct health *h)
{
    const char *host = "";
    for (const struct health_member *m = h->members; m < h->members + h->count; m++) {
        const char *url = m->listed->n_peer_urls > 0 ? m->listed->peer_urls[0] : "";
        if (!strstr(url, "://127.") && !strstr(url, "://localhost:") && !strstr(url, "://[::1]") &&
            !text_has_prefix(url, "unix"))
            return false;
        host = host[0] != '\0' ? host : m->host;
        if (m->host[0] != '\0' && strcmp(m->host, host) != 0)
            return false;
    }
    return true;
}

static void loss_add(struct health *h, enum health_loss_kind kind, const char *domain,
                     uint32_t lost)
{
    uint32_t healthy = health_in_state(h, HEALTH_STATE_HEALTHY);
    uint32_t at_best = healthy | health_in_state(h, HEALTH_STATE_UNKNOWN) |
                       health_in_state(h, HEALTH_STATE_CUT_OFF);
    ASSERT(h->loss_count < HEALTH_LOSSES_MAX);
    struct health_loss *loss = &h->losses[h->loss_count++];
    *loss = (struct health_loss){ .kind = kind,
                                  .domain = domain,
                                  .members = lost,
                                  .voters_left = voters_left(h, healthy, lost),
                                  .status = HEALTH_UNKNOWN };
    if (h->leader && !h->outage && loss->voters_left >= h->quorum_size)
        loss->status = HEALTH_OK;
    else if (h->quorum == HEALTH_QUORUM_LOST || h->outage ||
             (h->leader && voters_left(h, at_best, lost) < h->quorum_size))
        loss->status = HEALTH_FAILED;
    loss->is_single = kind == HEALTH_LOSS_MEMBER || kind == HEALTH_LOSS_WITNESS ||
                      (kind == HEALTH_LOSS_HOST && !is_on_loopback(h));
    if (loss->is_single && loss->status > h->tolerance)
        h->tolerance = loss->status;
}

static void domains_add(struct health *h, enum health_loss_kind kind)
{
    struct quorum_member members[HEALTH_MEMBERS_MAX] = { 0 };
    for (size_t i = 0; i < h->count; i++)
        members[i].zone = kind == HEALTH_LOSS_HOST ? h->members[i].host : h->members[i].zone;
    for (size_t i = 0; i < h->count; i++) {
        uint32_t set = quorum_zone_mask(members, h->count, i);
        bool is_first = (set & ((1u << i) - 1)) == 0;
        if (members[i].zone[0] != '\0' && is_first && (kind == HEALTH_LOSS_ZONE || set != 1u << i))
            loss_add(h, kind, members[i].zone, set);
    }
}

static void witness_judge(struct health *h, uint32_t healthy)
{
    if (!h->leader) {
        h->witness_status = HEALTH_UNKNOWN;
        h->witness_text = "is in an unknown state without a leader";
    } else if (!witness_counts(h, healthy, false)) {
        h->witness_status = HEALTH_FAILED;
        h->witness_text = "is unusable";
    } else {
        h->witness_status = h->is_on_one_site ? HEALTH_WARNING : HEALTH_OK;
        h->witness_text =
            h->is_on_one_site ? "is in use: the leader depends on its vote" : "is usable";
    }
}

void health_judge_losses(struct health *h)
{
    uint32_t healthy = health_in_state(h, HEALTH_STATE_HEALTHY);
    h->healthy_voters = voters_left(h, healthy, 0);
    h->tolerance = h->count > 0 ? HEALTH_OK : HEALTH_UNKNOWN;
    for (size_t i = 0; i < h->count; i++)
        loss_add(h, HEALTH_LOSS_MEMBER, NULL, 1u << i);
    if (h->has_witness) {
        witness_judge(h, healthy);
        loss_add(h, HEALTH_LOSS_WITNESS, NULL, 1u << h->count);
    }
    domains_add(h, HEALTH_LOSS_HOST);
    domains_add(h, HEALTH_LOSS_ZONE);
    for (size_t i = 0; i < h->count; i++)
        for (size_t k = i + 1; k < h->count; k++)
            loss_add(h, HEALTH_LOSS_PAIR, NULL, 1u << i | 1u << k);
}

/* ---- findings ---- */

static void check_domain(const struct check *c, const struct health_loss *loss)
{
    const struct health *h = c->health;
    char names[HEALTH_TEXT_BYTES];
    struct buffer list = buffer_text(names, sizeof names);
    if (health_voters_in(h, ~loss->members) + h->has_witness >= h->quorum_size)
        return;
    health_add_names(&list, h, loss->members);
    if (loss->kind == HEALTH_LOSS_HOST)
        health_note(c, HEALTH_WARNING,
                    "Run each member on its own machine. If they only share a host name, set "
                    "--host-id.",
                    "losing host %s loses quorum: it runs %s", loss->domain, names);
    else
        health_note(
            c, HEALTH_WARNING,
            h->has_witness
                ? "Spread the voters evenly over two zones (docs/plan.md#topologies)."
                : "Spread the voters over three zones, or evenly over two with --witness and "
                  "`holdfastctl witness add` (docs/plan.md#topologies).",
            "losing zone %s loses quorum", loss->domain);
}

/* Judges the layout as if all members were healthy; their health is the quorum check's concern. */
void health_check_failure_domains(const struct check *c)
{
    const struct health *h = c->health;
    size_t without_zone = 0;
    if (!h->leader || h->outage) { /* a member publishes its zone with a write */
        health_note(c, HEALTH_UNKNOWN, HEALTH_FIX_QUORUM_FIRST,
                    "the zones could not be read from a leader");
        return;
    }
    for (const struct health_member *m = h->members; m < h->members + h->count; m++) {
        without_zone += m->votes && m->zone[0] == '\0';
        if (m->votes && m->host[0] == '\0')
            health_note(c, HEALTH_UNKNOWN,
                        m->report ? "Upgrade the member." : HEALTH_FIX_QUORUM_FIRST,
                        "%s has not reported its host", m->name);
    }
    if (h->is_restricted)
        health_note(c, HEALTH_UNKNOWN, "Run doctor as a user with the root role.",
                    "this user may not read the zones");
    else if (without_zone > 0)
        health_note(c, HEALTH_UNKNOWN,
                    "Set --zone on each member to its rack or availability zone.", "%zu %s no zone",
                    without_zone, without_zone == 1 ? "voter has" : "voters have");
    for (size_t i = 0; i < h->loss_count; i++)
        if (h->losses[i].domain)
            check_domain(c, &h->losses[i]);
    health_note(c, HEALTH_OK, "", "the layout tolerates the loss of any zone or host");
}
