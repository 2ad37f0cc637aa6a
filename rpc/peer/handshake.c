/* Handles the first frame of a connection, and verifies the sender's claimed identity.
 *
 * peer_handshake_on_message is the only path from an accepted connection to a member, the log or
 * any handler but on_get (get.c). It decodes the request, authenticates it, and only then
 * dispatches it. On a dialled connection, the TLS handshake has already authenticated the peer
 * against the host in its URL. */
#include <stdio.h>

#include "rpc/peer/internal.h"

/* A decoded first frame. Its strings point into the frame. */
struct request {
    enum { REQUEST_HELLO, REQUEST_JOIN, REQUEST_LOG } type;
    const Holdfastpb__PeerMessage *message;
    union {
        struct peer_hello hello;
        struct peer_join_query join;
        struct peer_log_query log;
    };
};

static const char needs_tls[] = "this member accepts only peers that use https";
static const char wrong_member_host[] = "the certificate is not valid for this member's host";
static const char wrong_url_host[] =
    "this node's certificate is not valid for the host of its peer URL";

/* ---- authentication ---- */

static bool url_parse(const char *text, struct addr_url *ret_url)
{
    const char *why;
    return addr_parse_url(slice_of_text(text), ret_url, &why);
}

/* Returns whether peers are configured to reach this node only over TLS. A node that advertises
 * https but has no TLS listener is either migrating or behind a proxy that terminates TLS. */
static bool requires_tls(const struct peer_net *net)
{
    const struct peer_hello *self = &net->options.self;
    struct addr_url url;
    for (uint32_t i = 0; i < self->peer_url_count; i++) {
        if (url_parse(self->peer_urls[i], &url) && !url.tls)
            return false;
    }
    for (uint32_t i = 0; i < net->listener_count; i++) {
        if (net->listeners[i].filter)
            return true;
    }
    return false;
}

static bool is_tls(const struct peer_conn *c)
{
    return c->stream.filtered != NULL;
}

static bool proves_url(const struct peer_conn *c, const char *text)
{
    struct addr_url url;
    return url_parse(text, &url) && wire_proves_host(&c->stream, url.host);
}

/* Returns why a URL announced by the sender must not be dialled, or NULL. A plaintext connection
 * proves nothing and is accepted only where no proof is required; rejecting malformed URLs is then
 * up to the owner. */
static const char *url_refusal(const struct peer_conn *c, const char *text)
{
    struct addr_url url;
    if (!is_tls(c))
        return NULL;
    if (!url_parse(text, &url) || !wire_proves_host(&c->stream, url.host))
        return wrong_url_host;
    return !url.tls && requires_tls(c->net) ? needs_tls : NULL;
}

/* A known member must prove a host at which we dial it, whatever URLs it announces, so that one
 * member's key cannot impersonate another member. Any other sender must prove an announced host. */
static const char *hello_authenticate(const struct peer_conn *c, const struct peer_hello *hello)
{
    const struct peer_member *m = peer_net_find(c->net, hello->member_id);
    for (uint32_t i = 0; m && i < m->url_count; i++) {
        if (wire_proves_host(&c->stream, m->urls[i].host))
            return NULL;
    }
    for (uint32_t i = 0; !m && i < hello->peer_url_count; i++) {
        if (proves_url(c, hello->peer_urls[i]))
            return NULL;
    }
    return wrong_member_host;
}

/* Checks every URL, because the cluster will dial each of them, and any one can select an existing
 * member or standby for the sender to replace. */
static const char *join_authenticate(const struct peer_conn *c, const struct peer_join_query *query)
{
    const char *refusal = NULL;
    for (uint32_t i = 0; i < query->peer_url_count && !refusal; i++)
        refusal = url_refusal(c, query->peer_urls[i]);
    return refusal;
}

/* The TLS handshake has already verified the sender's certificate. */
const char *peer_handshake_check_transport(const struct peer_conn *c)
{
    return !is_tls(c) && requires_tls(c->net) ? needs_tls : NULL;
}

/* Returns NULL if the sender is who it claims to be, or else the reason. Has no side effects. */
static const char *authenticate(const struct peer_conn *c, const struct request *request)
{
    if (!is_tls(c))
        return peer_handshake_check_transport(c);
    switch (request->type) {
    case REQUEST_HELLO:
        return hello_authenticate(c, &request->hello);
    case REQUEST_JOIN:
        return join_authenticate(c, &request->join);
    case REQUEST_LOG:
        break;
    }
    return proves_url(c, request->log.peer_url) ? NULL : wrong_url_host;
}

/* Sends only the reason, then closes the connection. */
static void reject(struct peer_conn *c, const struct request *request, const char *why)
{
    struct peer_net *net = c->net;
    struct peer_join_response join = { .cluster_id = 0 };
    net->counters.authentications_failed++;
    peer_observe(c, request->message, PEER_OUTCOME_UNAUTHENTICATED);
    switch (request->type) {
    case REQUEST_HELLO:
        peer_conn_refuse(c, 0, why, PEER_REJECTION_TEMPORARY);
        break;
    case REQUEST_JOIN:
        snprintf(join.refusal, sizeof join.refusal, "%s", why);
        peer_conn_send_final(c, peer_encode_join_response(&join));
        break;
    case REQUEST_LOG:
        peer_conn_send_final(c,
                             peer_encode_log_response(&(struct peer_log_response){ .refusal = why },
                                                      net->options.frame_bytes_max));
        break;
    }
}

/* ---- Hellos, in both directions ---- */

const char *peer_hello_decode(const Holdfastpb__Hello *pb, struct peer_hello *ret_hello)
{
    if (pb->protocol_version != PEER_PROTOCOL_VERSION)
        return "the peer uses a different protocol version";
    return peer_decode_hello(pb, ret_hello) ? NULL : "the peer sent a malformed Hello";
}

const char *peer_hello_check(const struct peer_conn *c, const struct peer_hello *hello,
                             enum peer_rejection *ret_why)
{
    const struct peer_hello *self = &c->net->options.self;
    const struct peer_handlers *h = &c->net->options.handlers;
    if (hello->cluster_id != self->cluster_id) {
        if (h->on_foreign)
            h->on_foreign(h->owner, hello);
        return "the peer belongs to another cluster";
    }
    if (hello->to_member_id != self->member_id) {
        const char *why = h->on_misaddressed ? h->on_misaddressed(h->owner, hello, ret_why) : NULL;
        return why ? why
                   : "the peer expected a different member; do two members have the same peer URL?";
    }
    if (hello->member_id == self->member_id)
        return "the peer has the same ID as this member";
    if (c->is_dialled && hello->member_id != c->member->id)
        return "a different member responded at the peer's URL";
    struct peer_hello proven = *hello;
    proven.peer_url_count = 0;
    for (uint32_t i = 0; i < hello->peer_url_count; i++) {
        if (!url_refusal(c, hello->peer_urls[i]))
            proven.peer_urls[proven.peer_url_count++] = hello->peer_urls[i];
    }
    return h->on_hello(h->owner, &proven, ret_why);
}

static bool has_tls_url(const struct peer_member *m)
{
    for (uint32_t i = 0; i < m->url_count; i++) {
        if (m->urls[i].tls)
            return true;
    }
    return false;
}

enum peer_rejection peer_refusal_kind(const struct peer_conn *c, const Holdfastpb__Hello *pb)
{
    const struct peer_hello *self = &c->net->options.self;
    if (!is_tls(c) && has_tls_url(c->member))
        return PEER_REJECTION_TEMPORARY;
    if (pb->cluster_id != self->cluster_id || pb->to_member_id != self->member_id)
        return PEER_REJECTION_TEMPORARY;
    /* The member that we dialled may have been replaced since our removal. */
    if (pb->refusal_is_removal)
        return pb->refusal_is_fence ? PEER_REJECTION_FENCED : PEER_REJECTION_REMOVED;
    if (pb->member_id != c->member->id)
        return PEER_REJECTION_TEMPORARY; /* the response is from a different process */
    if (pb->refusal_is_blank)
        return PEER_REJECTION_BLANK;
    return pb->refusal_is_final ? PEER_REJECTION_DATA_DIR : PEER_REJECTION_TEMPORARY;
}

/* ---- authenticated requests ---- */

/* Accepts a member's urgent connection, if its main connection is from the same process. */
static void accept_urgent(struct peer_conn *c, const struct peer_hello *hello)
{
    const struct peer_hello *self = &c->net->options.self;
    struct peer_member *m = peer_net_find(c->net, hello->member_id);
    bool is_known = m && m->accepted && hello->cluster_id == self->cluster_id &&
                    hello->to_member_id == self->member_id &&
                    memcmp(hello->run_id, m->accepted->run_id, PEER_INCARNATION_BYTES) == 0;
    if (!is_known) {
        peer_conn_close(c);
        return;
    }
    if (m->accepted_urgent)
        peer_conn_close(m->accepted_urgent);
    c->is_urgent = true;
    c->member = m;
    m->accepted_urgent = c;
    memcpy(c->run_id, hello->run_id, PEER_INCARNATION_BYTES);
    peer_conn_send_hello(c, m->id);
    if (c->state == PEER_CONN_HELLO)
        peer_conn_up(c);
}

static void accept_member(struct peer_conn *c, const struct peer_hello *hello)
{
    enum peer_rejection why = PEER_REJECTION_TEMPORARY;
    const char *text = peer_hello_check(c, hello, &why);
    if (c->state != PEER_CONN_HELLO)
        return; /* the handler has closed the net */
    struct peer_member *m = peer_net_find(c->net, hello->member_id);
    if (!text && !m)
        text = "this member does not know the sender yet";
    if (text) {
        peer_conn_refuse(c, hello->member_id, text, why);
        return;
    }
    /* Keep only the newest connection: the member may have lost the older one without our noticing
     * (see Identity in peer.h). */
    if (m->accepted)
        peer_conn_close(m->accepted);
    c->member = m;
    m->accepted = c;
    memcpy(c->run_id, hello->run_id, PEER_INCARNATION_BYTES);
    peer_conn_send_hello(c, m->id);
    if (c->state == PEER_CONN_HELLO)
        peer_conn_up(c);
    if (c->state == PEER_CONN_UP)
        peer_member_on_hello(m, c, hello);
}

static void serve_join(struct peer_conn *c, const struct request *request)
{
    const struct peer_handlers *h = &c->net->options.handlers;
    struct peer_join_response response = { .member_id = 0 };
    h->on_join(h->owner, &request->join, &response);
    enum peer_outcome outcome =
        response.member_id != 0 ? PEER_OUTCOME_ACCEPTED : PEER_OUTCOME_PENDING;
    peer_observe(c, request->message, response.refusal[0] != '\0' ? PEER_OUTCOME_REFUSED : outcome);
    if (c->state == PEER_CONN_HELLO)
        peer_conn_send_final(c, peer_encode_join_response(&response));
}

static bool serve_reader(struct peer_conn *c, const struct request *request)
{
    if (c->state == PEER_CONN_HELLO)
        peer_observe(c, request->message,
                     c->net->log.on_query ? PEER_OUTCOME_ACCEPTED : PEER_OUTCOME_REFUSED);
    return peer_log_on_query(c, &request->log);
}

/* Returns false if the request is unexpected. */
static bool serve(struct peer_conn *c, const struct request *request)
{
    const char *refusal = authenticate(c, request);
    if (refusal) {
        reject(c, request, refusal);
        return true;
    }
    peer_accept_on_authenticated(c);
    if (request->type == REQUEST_LOG)
        return serve_reader(c, request);
    if (request->type == REQUEST_JOIN)
        serve_join(c, request);
    else if (request->hello.priority == PEER_PRIORITY_URGENT)
        accept_urgent(c, &request->hello);
    else
        accept_member(c, &request->hello);
    return true;
}

bool peer_handshake_on_message(struct peer_conn *c, const Holdfastpb__PeerMessage *message)
{
    struct request request = { .message = message };
    if (message->message_case == HOLDFASTPB__PEER_MESSAGE__MESSAGE_LOG_QUERY) {
        request.type = REQUEST_LOG;
        return peer_decode_log_query(message->log_query, &request.log) && serve(c, &request);
    }
    if (c->state != PEER_CONN_HELLO)
        return false; /* a log reader may send only further queries */
    if (message->message_case == HOLDFASTPB__PEER_MESSAGE__MESSAGE_JOIN_QUERY) {
        request.type = REQUEST_JOIN;
        bool is_valid = peer_decode_join_query(message->join_query, &request.join);
        request.join.stream = &c->stream;
        return is_valid && serve(c, &request);
    }
    if (message->message_case != HOLDFASTPB__PEER_MESSAGE__MESSAGE_HELLO ||
        message->hello->refusal[0] != '\0')
        return false;
    request.type = REQUEST_HELLO;
    const char *refusal = peer_hello_decode(message->hello, &request.hello);
    if (!refusal)
        return serve(c, &request);
    peer_conn_refuse(c, 0, refusal, PEER_REJECTION_TEMPORARY);
    return true;
}
