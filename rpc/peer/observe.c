#include "rpc/peer/observe.h"

#include "base/checksum.h"
#include "rpc/peer/internal.h"

void peer_net_observe(struct peer_net *net, peer_observer_fn *fn, void *owner)
{
    net->observer.fn = fn;
    net->observer.owner = owner;
}

static const char *method_of_join(const Holdfastpb__JoinQuery *query)
{
    enum peer_join_kind kind = (enum peer_join_kind)query->kind;
    if (kind >= PEER_JOIN_POLL)
        return "CheckGroup";
    return kind == PEER_JOIN_SPARE ? "Spare" : kind >= PEER_JOIN_PROMOTE ? "Promote" : "Join";
}

static uint64_t hash_strings(uint64_t hash, char *const *texts, size_t count)
{
    for (size_t i = 0; i < count; i++)
        hash = checksum(slice_of_text(texts[i]), hash);
    return hash;
}

/* Sets the event's method and request. Returns `hash` combined with the claimed identity. */
static uint64_t describe(const Holdfastpb__PeerMessage *m, uint64_t hash, struct peer_event *event)
{
    if (m->message_case == HOLDFASTPB__PEER_MESSAGE__MESSAGE_JOIN_QUERY) {
        event->method = method_of_join(m->join_query);
        event->request = &m->join_query->base;
        hash = hash_strings(hash, &m->join_query->name, 1);
        return hash_strings(hash, m->join_query->peer_urls, m->join_query->n_peer_urls);
    }
    if (m->message_case == HOLDFASTPB__PEER_MESSAGE__MESSAGE_LOG_QUERY) {
        event->method = "ReadLog";
        event->request = &m->log_query->base;
        return hash_strings(hash, &m->log_query->peer_url, 1);
    }
    event->method = "Hello";
    event->request = &m->hello->base;
    return checksum_u64(hash, m->hello->member_id);
}

static bool is_repeated(const struct peer_observer *o, uint64_t hash, uint64_t now_ms)
{
    for (size_t i = 0; i < PEER_OBSERVE_RECENT; i++) {
        if (o->recent[i].hash == hash && now_ms < o->recent[i].expires_ms)
            return true;
    }
    return false;
}

static void remember(struct peer_observer *o, uint64_t hash, uint64_t now_ms)
{
    o->recent[o->next].hash = hash;
    o->recent[o->next].expires_ms = now_ms + PEER_OBSERVE_REPEAT_MS;
    o->next = (o->next + 1) % PEER_OBSERVE_RECENT;
}

void peer_observe(const struct peer_conn *c, const Holdfastpb__PeerMessage *message,
                  enum peer_outcome outcome)
{
    struct peer_net *net = c->net;
    struct peer_observer *o = &net->observer;
    if (!o->fn)
        return;
    const char *user = wire_cert_name(&c->stream);
    struct peer_event event = { .from = &c->from, .user = user ? user : "", .outcome = outcome };
    /* Seed the hash with the random run ID, so that a sender cannot craft collisions. */
    uint64_t hash = checksum(slice_of(net->options.self.run_id, PEER_INCARNATION_BYTES), outcome);
    hash = checksum(slice_of(c->host.source.bytes, sizeof c->host.source.bytes), hash);
    hash = describe(message, checksum(slice_of_text(event.user), hash), &event);
    hash = checksum(slice_of_text(event.method), hash);
    uint64_t now_ms = io_now_ms(net->options.io);
    if (!is_repeated(o, hash, now_ms) && o->fn(o->owner, &event))
        remember(o, hash, now_ms);
}
