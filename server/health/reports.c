/* Selects the cluster, its member list and one report for each member. */
#include <stdio.h>
#include <stdlib.h>

#include "base/escape.h"
#include "server/health/internal.h"

uint64_t health_statistic(const Holdfastpb__MemberStatsResponse *report, const char *name)
{
    for (size_t i = 0; report && i < report->n_stats; i++)
        if (strcmp(report->stats[i]->name, name) == 0)
            return report->stats[i]->value;
    return 0;
}

struct slice health_address(struct slice url)
{
    size_t start = 0;
    for (size_t i = 0; i < url.size; i++)
        if (url.data[i] == '@' || (i >= 2 && memcmp(url.data + i - 2, "://", 3) == 0))
            start = i + 1;
    return start == 0 ? url : slice_of(url.data + start, url.size - start);
}

/* The words are OpenSSL's, or the client's own. An alert is the server's verdict on the client. A
 * handshake that times out or is cut short is no TLS error: the node may be frozen or stopping. */
const char *health_tls_failure(const char *error)
{
    static const struct {
        const char *words, *failure;
    } known[] = {
        { "alert certificate required", "it requires a client certificate" },
        { "alert certificate expired", "the client certificate has expired" },
        { "alert certificate revoked", "the client certificate is revoked" },
        { "alert unknown ca", "it does not trust the CA of the client certificate" },
        { "alert bad certificate", "it rejects the client certificate" },
        { "alert certificate", "it rejects the client certificate" },
        { "alert unsupported certificate", "it rejects the client certificate" },
        { "certificate has expired", "its certificate has expired" },
        { "certificate is not yet valid", "its certificate is not valid yet" },
        { "hostname mismatch", "its certificate is for another name" },
        { "IP address mismatch", "its certificate is for another address" },
        { "local issuer certificate", "its certificate is from a CA that --cacert lacks" },
        { "self-signed certificate", "its certificate is from a CA that --cacert lacks" },
        { "certificate signature failure", "its certificate is from a CA that --cacert lacks" },
        { "the server requires TLS", "it requires https://" },
        { "wrong version number", "it does not use TLS" },
        { "certificate purpose", "its certificate is not for a server" },
        { "unsupported protocol", "it has no TLS version in common with this client" },
        { " alert ", "it has rejected the handshake" },
    };
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++)
        if (strstr(error, known[i].words))
            return known[i].failure;
    return NULL;
}

struct health_following health_following(const Holdfastpb__MemberStatsResponse *report)
{
    if (report && report->view)
        return (struct health_following){ report->view->leader, report->view->term };
    return (struct health_following){ 0 };
}

bool health_is_member(const Holdfastpb__MemberStatsResponse *response)
{
    return response && response->view && !response->view->is_read_only;
}

/* Two clusters that were bootstrapped with the same flags differ only in their history. */
bool health_is_same_cluster(const Holdfastpb__MemberStatsResponse *a,
                            const Holdfastpb__MemberStatsResponse *b)
{
    return a->view->cluster_id == b->view->cluster_id &&
           (a->history == b->history || a->history == 0 || b->history == 0);
}

/* ---- sets of members ---- */

uint32_t health_set_of(const struct health *h, const uint64_t *ids, size_t count)
{
    uint32_t set = 0;
    for (size_t i = 0; i < h->count; i++)
        for (size_t k = 0; k < count; k++)
            set |= (uint32_t)(h->members[i].id == ids[k]) << i;
    return set;
}

uint32_t health_in_state(const struct health *h, enum health_state state)
{
    uint32_t set = 0;
    for (size_t i = 0; i < h->count; i++)
        set |= (uint32_t)(h->members[i].state == state) << i;
    return set;
}

size_t health_voters_in(const struct health *h, uint32_t set)
{
    size_t count = 0;
    for (size_t i = 0; i < h->count; i++)
        count += h->members[i].votes && (set >> i & 1);
    return count;
}

void health_add_names(struct buffer *text, const struct health *h, uint32_t set)
{
    size_t start = text->size;
    for (size_t i = 0; i < h->count; i++)
        if (set >> i & 1)
            buffer_add_format(text, "%s%s", text->size > start ? ", " : "", h->members[i].name);
}

/* ---- selection ---- */

static int anchor_rank(const Holdfastpb__MemberStatsResponse *r)
{
    return health_is_member(r) ? 1 + (r->history != 0) + (r->view->leader != 0) : 0;
}

static const Holdfastpb__MemberStatsResponse *anchor_of(const struct health_input *in)
{
    const Holdfastpb__MemberStatsResponse *best = NULL;
    for (const struct health_source *s = in->sources; s < in->sources + in->count; s++) {
        const Holdfastpb__MemberStatsResponse *r = s->response;
        if (!r || !r->view)
            continue;
        if (!best || (s->origin == HEALTH_ENDPOINT && anchor_rank(r) > anchor_rank(best)))
            best = r;
    }
    return best;
}

/* Returns how many reports of the anchor's cluster a source has, counting its own. */
static size_t report_count(const struct check *c, size_t source)
{
    const Holdfastpb__MemberStatsResponse *r = c->input->sources[source].response;
    return health_is_member(r) && health_is_same_cluster(r, c->anchor) ? 1 + r->n_reports : 0;
}

static const Holdfastpb__MemberStatsResponse *report_at(const struct check *c, size_t source,
                                                        size_t i)
{
    const Holdfastpb__MemberStatsResponse *r = c->input->sources[source].response;
    return i == 0 ? r : r->reports[i - 1];
}

static bool has_member_list(const Holdfastpb__MemberStatsResponse *r)
{
    return r && r->view && r->view->state;
}

/* Whether `a` is to be believed rather than `b`, which may be NULL. */
static bool is_better(const Holdfastpb__MemberStatsResponse *a,
                      const Holdfastpb__MemberStatsResponse *b)
{
    if (!has_member_list(a) || !has_member_list(b))
        return !has_member_list(b);
    const Holdfastpb__NodeView *x = a->view, *y = b->view;
    if ((x->leader != 0) != (y->leader != 0))
        return x->leader != 0;
    if (x->leader != 0 && x->term != y->term)
        return x->term > y->term;
    if ((x->leader == a->id) != (y->leader == b->id))
        return x->leader == a->id;
    if (x->is_restricted != y->is_restricted)
        return y->is_restricted;
    return health_statistic(a, "etcd_server_proposals_applied_total") >
           health_statistic(b, "etcd_server_proposals_applied_total");
}

/* `id` 0 matches any member. */
static const Holdfastpb__MemberStatsResponse *best_report(const struct check *c, uint64_t id)
{
    const Holdfastpb__MemberStatsResponse *best = NULL;
    for (size_t s = 0; s < c->input->count; s++) {
        for (size_t i = 0; i < report_count(c, s); i++) {
            const Holdfastpb__MemberStatsResponse *r = report_at(c, s, i);
            if ((id == 0 || r->id == id) && is_better(r, best))
                best = r;
        }
    }
    return best;
}

static void clocks_read(struct check *c)
{
    size_t widest = 0;
    for (size_t s = 0; s < c->input->count; s++)
        if (report_count(c, s) > report_count(c, widest))
            widest = s;
    for (size_t i = 0; i < report_count(c, widest); i++)
        for (size_t k = 0; k < c->health->count; k++)
            if (c->health->members[k].id == report_at(c, widest, i)->id)
                c->clocks[k] = report_at(c, widest, i)->clock;
}

static void copy_text(char *to, size_t size, const char *from)
{
    escape_terminal_copy(to, size, slice_of_text(from));
}

static void member_add(const struct check *c, const Holdfastpb__MemberState *listed)
{
    struct health_member *m = &c->health->members[c->health->count++];
    bool is_nameless = listed->name[0] == '\0' && listed->n_peer_urls > 0;
    m->id = listed->id;
    m->listed = listed;
    m->votes = listed->votes;
    m->report = best_report(c, listed->id);
    copy_text(m->name, sizeof m->name, is_nameless ? listed->peer_urls[0] : listed->name);
    copy_text(m->zone, sizeof m->zone, listed->zone);
    copy_text(m->host, sizeof m->host, health_view_of(m) ? health_view_of(m)->host : "");
    m->reaches_witness =
        health_is_set(m, "holdfast_witness_usable") &&
        !(c->input->awaited_witness && health_is_set(m, "holdfast_witness_probe_pending"));
}

static void flows_merge(struct health_flows *to, Holdfastpb__Flow *const *from, size_t count,
                        size_t (*summarize)(struct flow *flows, size_t count))
{
    for (size_t i = 0; i < count && i < FLOWS_MAX; i++)
        to->items[to->count++] = flow_decode(from[i]);
    to->count = summarize(to->items, to->count);
}

static void traffic_read(struct health *h)
{
    for (const struct health_member *m = h->members; m < h->members + h->count; m++) {
        const Holdfastpb__Traffic *t = m->report ? m->report->traffic : nullptr;
        if (!t)
            continue;
        h->has_traffic = true;
        flows_merge(&h->clients, t->clients, t->n_clients, flows_by_client);
        flows_merge(&h->prefixes, t->prefixes, t->n_prefixes, flows_by_prefix);
    }
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(((const struct health_member *)a)->name, ((const struct health_member *)b)->name);
}

void health_read_reports(struct check *c)
{
    static const Holdfastpb__NodeView no_view = HOLDFASTPB__NODE_VIEW__INIT;
    struct health *h = c->health;
    c->anchor = anchor_of(c->input);
    const Holdfastpb__MemberStatsResponse *best = best_report(c, 0);
    best = best ? best : c->anchor;
    h->view = has_member_list(best) ? best->view : &no_view;
    const Holdfastpb__ClusterStateResponse *state = h->view->state;
    if (!state)
        return;
    h->is_restricted = h->view->is_restricted;
    h->has_witness = state->witness && state->witness->id != 0;
    for (size_t i = 0; i < state->n_members && i < HEALTH_MEMBERS_MAX; i++)
        member_add(c, state->members[i]);
    qsort(h->members, h->count, sizeof *h->members, compare_names);
    clocks_read(c);
    traffic_read(h);
}
