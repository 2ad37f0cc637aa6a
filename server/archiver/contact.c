#include "server/archiver/contact.h"

#include <inttypes.h>

#include "base/assert.h"
#include "base/escape.h"
#include "base/log.h"
#include "server/cluster/forming.h"
#include "server/node/follow.h"
#include "state/members/epoch.h"

constexpr uint64_t INTERVAL_MS = 1000;

/* ---- what peers report ---- */

/* A promotion that serves without a record may append one only after a record of its parent
 * (chain_rule.h). Before it has writes, its record may merely be waiting to be adopted. */
static bool has_lost_race(const struct node *node, const struct lineage *other)
{
    const struct succession *own = node_succession(node);
    return own->reason == EPOCH_PROMOTION && own->lineage.unrecorded == 1 &&
           succession_has_writes(own, node_machine_state(node)->revision) &&
           other->unrecorded == 0 && other->epoch != epoch_of(own->fork.term);
}

static bool supersedes(const struct lineage *other, const struct node *node)
{
    const struct lineage *own = node_lineage(node);
    return own->history != 0 && lineage_compare(other, own) == LINEAGE_LATER &&
           (own->unrecorded == 0 || has_lost_race(node, other));
}

bool contact_is_superseded(const struct contact *c)
{
    return supersedes(&c->later, c->node);
}

static void lineage_record(struct contact *c, struct lineage other, const char *url)
{
    if (!supersedes(&other, c->node))
        return;
    c->later = other;
    escape_terminal_copy(c->later_url, sizeof c->later_url, slice_of_text(url));
}

bool contact_on_query(struct contact *c, const struct peer_log_query *query)
{
    if (query->is_probe || query->after.index != 0)
        return false;
    if (query->after.term != 0)
        lineage_record(c,
                       (struct lineage){ .history = query->history.id,
                                         .epoch = epoch_of(query->after.term),
                                         .timeline = query->history.timeline,
                                         .unrecorded = query->timeline_in_doubt != 0 },
                       query->peer_url);
    return true;
}

/* ---- asking ---- */

static void query_end(struct contact_peer *p)
{
    p->is_querying = false;
    p->is_asked = true;
    p->not_before_ms = io_now_ms(p->contact->io) + INTERVAL_MS;
}

static void on_response(struct peer_log_request *request, const struct peer_log_response *response)
{
    struct contact_peer *p = LIST_ENTRY(request, struct contact_peer, request);
    if (response->block) /* a lost connection has none */
        p->contact->is_established = true;
    if (response->history.size == LINEAGE_BYTES)
        lineage_record(p->contact, lineage_decode(response->history.data), request->url);
    query_end(p);
}

/* The inverse of contact_on_query. */
static struct peer_log_query query_of(const struct node *node)
{
    const struct succession *own = node_succession(node);
    struct peer_log_query query = { .cluster_id = node_status(node).cluster_id,
                                    .history = node_history(node) };
    if (own->fence.index == 0 && (own->reason == EPOCH_PROMOTION || own->reason == EPOCH_UNFENCE)) {
        query.after.term = epoch_first_term(own->lineage.epoch);
        query.timeline_in_doubt = own->lineage.unrecorded > 0 ? own->lineage.timeline + 1 : 0;
    }
    return query;
}

static void peer_turn(struct contact_peer *p, uint64_t now_ms)
{
    if (!p->is_querying && now_ms >= p->not_before_ms) {
        p->request.query = query_of(p->contact->node);
        p->is_querying = true;
        if (node_log_request(p->contact->node, &p->request) != PEER_OK)
            query_end(p);
    }
    if (!p->is_querying)
        io_wake_at(p->contact->io, p->not_before_ms);
}

/* A query in flight may be about to time out, although the network works again. */
void contact_refresh(struct contact *c)
{
    for (size_t i = 0; i < c->peer_count; i++) {
        struct contact_peer *p = &c->peers[i];
        if (p->is_querying)
            node_log_close(c->node, p->request.channel);
        p->is_querying = p->is_asked = false;
        p->not_before_ms = 0;
    }
}

bool contact_has_asked_all(const struct contact *c)
{
    for (size_t i = 0; i < c->peer_count; i++)
        if (!c->peers[i].is_asked)
            return false;
    return true;
}

/* ---- the fence ---- */

static void on_submitted(struct request *request)
{
    struct contact *c = LIST_ENTRY(request, struct contact, request);
    c->is_submitting = false;
    c->submit_ms = io_now_ms(c->io) + INTERVAL_MS;
    if (request->reply.error == ETCD_OK && node_is_fenced(c->node))
        LOG_WARNF("this cluster is fenced",
                  log_text("why", node_succession(c->node)->fence.reason));
}

/* The command names the lineage that was compared, so that of a lagging member has no effect. */
static void fence_submit(struct contact *c)
{
    uint32_t successor = c->later.timeline + (c->later.unrecorded > 0 ? 1 : 0);
    struct error why;
    error_set(&why,
              "timeline %" PRIu32 ", which is served at %s, has superseded this cluster. To use "
              "this cluster instead, and give up the writes that only that timeline has, run "
              "`holdfastctl unfence --supersede-timeline %" PRIu32 "`",
              successor, c->later_url, successor);
    const struct fence_order order = { .seen = *node_lineage(c->node),
                                       .successor = successor,
                                       .member = node_status(c->node).member_id,
                                       .reason = why.message,
                                       .random = c->io->ops->random(c->io) };
    c->request = (struct request){ .command = succession_fence_command(&order, c->command),
                                   .done = on_submitted };
    c->is_submitting = true;
    node_submit(c->node, &c->request);
}

/* ---- life cycle ---- */

static void contact_turn_end(void *self)
{
    struct contact *c = self;
    if (c->is_stopped)
        return;
    uint64_t now_ms = io_now_ms(c->io);
    for (size_t i = 0; i < c->peer_count; i++)
        peer_turn(&c->peers[i], now_ms);
    if (c->is_submitting || !contact_is_superseded(c) ||
        node_succession(c->node)->fence.index != 0 || node_status(c->node).raft.leader == 0)
        return;
    if (now_ms >= c->submit_ms)
        fence_submit(c);
    else
        io_wake_at(c->io, c->submit_ms);
}

static void contact_stop(void *self)
{
    struct contact *c = self;
    c->is_stopped = true;
    for (size_t i = 0; i < c->peer_count; i++)
        node_log_close(c->node, c->peers[i].request.channel);
    if (c->is_submitting)
        node_cancel(c->node, &c->request);
}

const struct component_ops contact_component = {
    .turn_end = contact_turn_end,
    .stop = contact_stop,
};

void contact_open(struct contact *c, struct io *io, struct node *node, const char *const *urls,
                  size_t url_count)
{
    ASSERT(url_count <= PEER_LOG_CHANNELS);
    *c = (struct contact){ .io = io, .node = node, .peer_count = url_count };
    for (uint32_t i = 0; i < url_count; i++)
        c->peers[i] = (struct contact_peer){
            .contact = c, .request = { .url = urls[i], .channel = i, .done = on_response }
        };
}
