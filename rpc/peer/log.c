#include "rpc/peer/log.h"

#include <stdlib.h>

#include "base/assert.h"
#include "rpc/peer/internal.h"

/* ---- the member ---- */

void peer_log_serve(struct peer_net *net, peer_log_query_fn *fn, void *owner)
{
    net->log.on_query = fn;
    net->log.owner = owner;
}

static struct peer_conn *reader_find(const struct peer_net *net, uint64_t reader)
{
    for (const struct list *at = net->readers.next; at != &net->readers; at = at->next) {
        struct peer_conn *c = LIST_ENTRY(at, struct peer_conn, pool_link);
        if (c->reader == reader && c->state == PEER_CONN_UP)
            return c;
    }
    return NULL;
}

void peer_log_respond(struct peer_net *net, uint64_t reader,
                      const struct peer_log_response *response)
{
    ASSERT(reader != 0);
    struct peer_conn *c = reader_find(net, reader);
    if (!c)
        return;
    ASSERT(c->awaits_log);
    peer_net_enter(net);
    c->awaits_log = false;
    if (!peer_conn_queue(c, peer_encode_log_response(response, net->options.frame_bytes_max)))
        peer_conn_close(c);
    peer_net_leave(net);
}

/* A reader that kept sending queries without reading would fill the queue. An in-flight send is
 * allowed, since its completion may lag behind the reader's next query. */
static bool is_ready_for_query(const struct peer_conn *c)
{
    return !c->awaits_log && list_is_empty(&c->waiting);
}

bool peer_log_on_query(struct peer_conn *c, const struct peer_log_query *query)
{
    static const struct peer_log_response not_served = {
        .refusal = "the node is a standby, has no --backup-repository, or is shutting down"
    };
    struct peer_net *net = c->net;
    if (!is_ready_for_query(c))
        return false;
    if (c->state == PEER_CONN_HELLO) {
        c->reader = ++net->log.last_reader;
        peer_conn_up(c);
    }
    if (c->state != PEER_CONN_UP)
        return true;
    c->awaits_log = true;
    if (net->log.on_query)
        net->log.on_query(net->log.owner, c->reader, query);
    else
        peer_log_respond(net, c->reader, &not_served);
    return true;
}

/* ---- the reader ---- */

static struct peer_log_channel *channel_of(const struct peer_member *source)
{
    return &source->net->log.channels[source->channel];
}

void peer_log_close(struct peer_net *net, uint32_t channel)
{
    struct peer_member *source = net->log.channels[channel].source;
    net->log.channels[channel].source = NULL;
    net->log.channels[channel].request = NULL;
    if (!source)
        return;
    peer_net_enter(net);
    peer_member_remove(source);
    peer_net_leave(net);
}

static void request_finish(struct peer_log_channel *channel,
                           const struct peer_log_response *response)
{
    struct peer_log_request *request = channel->request;
    channel->request = NULL;
    if (request)
        request->done(request, response);
}

void peer_log_on_lost(struct peer_member *source, const char *why)
{
    struct peer_log_channel *channel = channel_of(source);
    channel->source = NULL;
    peer_member_remove(source);
    request_finish(channel, &(struct peer_log_response){ .refusal = why });
}

static bool query_send(struct peer_conn *c, const struct peer_log_query *query)
{
    c->awaits_log = true;
    c->idle_ticks = 0;
    return peer_conn_queue(c, peer_encode_log_query(query));
}

void peer_log_on_connected(struct peer_conn *c)
{
    peer_conn_up(c);
    if (c->state == PEER_CONN_UP && !query_send(c, &channel_of(c->member)->request->query))
        peer_conn_fail(c, "out of memory");
}

bool peer_log_on_response(struct peer_conn *c, const Holdfastpb__LogResponse *pb,
                          struct block *block, struct slice segment)
{
    if (!c->awaits_log || !c->member || !c->member->is_log_source)
        return false;
    c->awaits_log = false;
    struct peer_log_response response = { .refusal = pb->refusal,
                                          .is_caught_up = pb->is_caught_up,
                                          .segment = segment,
                                          .block = block,
                                          .history = slice_of(pb->history.data, pb->history.len),
                                          .auth_epoch = pb->auth_epoch };
    if (pb->applied)
        response.applied =
            (struct raft_pos){ .term = pb->applied->term, .index = pb->applied->index };
    request_finish(channel_of(c->member), &response);
    return true;
}

static enum peer_err source_dial(struct peer_net *net, uint32_t channel, const char *url)
{
    struct peer_member *source = calloc(1, sizeof *source);
    if (!source)
        return PEER_E_NOMEM;
    if (strlen(url) > PEER_URL_BYTES_MAX || !peer_urls_parse(net, source, &url, 1)) {
        free(source);
        return PEER_E_ADDRESS;
    }
    memcpy(net->log.channels[channel].url, url, strlen(url) + 1);
    net->log.channels[channel].source = source;
    source->channel = channel;
    source->is_log_source = true;
    peer_member_begin(net, source);
    return PEER_OK;
}

enum peer_err peer_log_request(struct peer_net *net, struct peer_log_request *request)
{
    ASSERT(!net->closing);
    ASSERT(request->channel < PEER_LOG_CHANNELS);
    struct peer_log_channel *channel = &net->log.channels[request->channel];
    ASSERT(!channel->request);
    if (strcmp(channel->url, request->url) != 0)
        peer_log_close(net, request->channel);
    enum peer_err err = PEER_OK;
    request->query.peer_url = net->own_urls[0];
    if (!channel->source)
        err = source_dial(net, request->channel, request->url);
    else if (!query_send(channel->source->dial.conn, &request->query))
        err = PEER_E_NOMEM;
    if (err == PEER_OK)
        channel->request = request;
    else
        peer_log_close(net, request->channel);
    return err;
}
