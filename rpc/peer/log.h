/* log.h: lets a non-member, namely a standby, read the committed log from a member.
 *
 * The reader dials the member's peer URL and sends a query instead of a Hello. Each query gets one
 * response, and the connection stays open for the next. The segment in a response is opaque to this
 * layer. With TLS, the reader's certificate must be valid for the host of its own peer URL, as a
 * member's must be; a client certificate from the same CA is not enough.
 *
 * Owner:    the net. Responses and their strings are valid during the callback.
 * Thread:   the event loop. Frames are sent at peer_net_flush.
 * Bounds:   a net reads from one member per channel. A member has at most PEER_READERS_MAX readers,
 *           each with one query or response in flight.
 * Timeouts: the reader gives up after three seconds without a byte of the response. The member
 *           closes a connection that has been idle for five. */
#ifndef RPC_PEER_LOG_H
#define RPC_PEER_LOG_H

#include "proto/readiness.h"
#include "rpc/peer/peer.h"

enum { PEER_LOG_CHANNELS = 17 }; /* one for entries, plus one per probed member */

struct peer_log_query {
    uint64_t cluster_id;
    struct raft_pos after; /* the reader's newest entry */
    const char *peer_url;  /* the reader's; filled in by peer_log_request */
    bool needs_read_index; /* set is_caught_up only after a ReadIndex newer than this query */
    bool is_probe;         /* respond immediately, without entries */
    struct peer_history history;
    bool is_promoting; /* in a probe, for monitoring, like the next */
    uint32_t timeline_in_doubt;
    struct readiness_report readiness; /* the reader's; sent only with is_probe */
};

struct peer_log_response {
    const char *refusal;     /* why the query was refused; "": it was not */
    bool is_caught_up;       /* the member serves clients, has a leader and has no more entries */
    struct slice segment;    /* the next entries; empty: none */
    struct block *block;     /* on receipt, holds the segment and may be referenced */
    struct slice history;    /* history ID (state/machine/lineage.h); empty: unknown */
    struct raft_pos applied; /* the member's applied position in that history */
    uint64_t auth_epoch;     /* the member's auth epoch at that position */
};

/* ---- the member ---- */

/* `reader` identifies the connection for peer_log_respond. */
typedef void peer_log_query_fn(void *owner, uint64_t reader, const struct peer_log_query *query);

/* Sets the query handler. While it is NULL (the default), queries are refused. */
void peer_log_serve(struct peer_net *net, peer_log_query_fn *fn, void *owner);

/* Sends the response, copying it. Call once per query, possibly from within the handler. Does
 * nothing if the reader has disconnected. */
void peer_log_respond(struct peer_net *net, uint64_t reader,
                      const struct peer_log_response *response);

/* ---- the reader ---- */

struct peer_log_request {
    const char *url;  /* the member's; needed only during the call */
    uint32_t channel; /* each channel has its own connection */
    struct peer_log_query query;
    /* Called once, never from within peer_log_request. A connection failure is reported as a
     * refusal. */
    void (*done)(struct peer_log_request *request, const struct peer_log_response *response);
};

/* Sends a query; only one may be pending per channel. `request` must stay valid until `done`,
 * peer_log_close or peer_net_close. If this returns an error, `done` is not called. */
enum peer_err peer_log_request(struct peer_net *net, struct peer_log_request *request) MUST_USE;

/* Closes the channel's connection, if any, and drops its pending request. */
void peer_log_close(struct peer_net *net, uint32_t channel);

#endif
