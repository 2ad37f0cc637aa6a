/* log.h: a process that is no member reads the committed log from one: a standby does.
 *
 * The reader dials the member's peer URL, and sends a query instead of a Hello. One answer follows
 * each query, and the connection stays open for the next one. This layer does not look into the
 * segment that an answer carries. With TLS, the reader's certificate has to be for the host of its
 * own peer URL, as that of a member has: a client's certificate of the same authority is not.
 *
 * Owner:    the net. Answers and their texts are valid during the callback.
 * Thread:   the loop's. Frames leave at peer_net_flush.
 * Bounds:   a net reads from one member per channel. A member has at most PEER_READERS_MAX
 *           readers, and each has one query or one answer under way.
 * Silence:  the reader gives up when its query has brought no byte for three seconds. The member
 *           closes a connection on which nothing has moved for five. */
#ifndef RPC_PEER_LOG_H
#define RPC_PEER_LOG_H

#include "rpc/peer/peer.h"

enum { PEER_LOG_CHANNELS = 17 }; /* one for entries, and one for each member that is probed */

struct peer_log_query {
    uint64_t cluster_id;
    struct raft_pos after; /* the newest entry that the reader has */
    const char *peer_url;  /* the reader's; peer_log_ask takes that of its net */
    bool needs_read_index; /* is_level only after a ReadIndex that began after this query */
    bool is_probe;         /* no entries are wanted, and the response comes at once */
};

struct peer_log_answer {
    const char *refusal;     /* why there are no entries; "": there is no such reason */
    bool is_level;           /* the member serves clients, has a leader, and applied nothing more */
    struct slice segment;    /* the next entries; empty: none */
    struct block *block;     /* received: holds the segment, may be referenced; sent: unused */
    struct slice history;    /* the member's encoded history ID; empty: it cannot vouch for one */
    struct raft_pos applied; /* the member's, in that history */
    uint64_t auth_epoch;     /* the member's, at that position */
};

/* ---- the member ---- */

/* `reader` names the connection for peer_log_answer. */
typedef void peer_log_query_fn(void *owner, uint64_t reader, const struct peer_log_query *query);

/* From now on `fn` gets the queries. NULL, as at first: they are refused. */
void peer_log_serve(struct peer_net *net, peer_log_query_fn *fn, void *owner);

/* Once for each query, also inside `fn`. Everything is copied. Nothing happens if the reader has
 * gone. */
void peer_log_answer(struct peer_net *net, uint64_t reader, const struct peer_log_answer *answer);

/* ---- the reader ---- */

struct peer_log_ask {
    const char *url;  /* of the member; needed during the call only */
    uint32_t channel; /* each has a connection of its own */
    struct peer_log_query query;
    /* Called once, never inside peer_log_ask. A connection that fails is a refusal, too. */
    void (*done)(struct peer_log_ask *ask, const struct peer_log_answer *answer);
};

/* The caller keeps `ask` until done, peer_log_hang_up or the close of the net. Only one may be
 * under way per channel. After an error `done` does not run. */
enum peer_err peer_log_ask(struct peer_net *net, struct peer_log_ask *ask) MUST_USE;

/* Closes the channel's connection, if there is one, and forgets its ask. */
void peer_log_hang_up(struct peer_net *net, uint32_t channel);

#endif
