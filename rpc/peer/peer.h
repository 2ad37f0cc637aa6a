/* peer.h: the links between members: framed messages, one connection in each direction.
 *
 * Each node dials every other member and sends on the connections that it dialled. On those that it
 * accepted it receives (and answers the handshake). A frame is a fixed header with version, lengths
 * and an XXH3 checksum (rpc/peer/frame.h), a holdfastpb.PeerMessage, and for appends and forwards
 * an attachment: bytes in the log's format.
 *
 * The first frame in each direction is a Hello: protocol version, cluster, both members,
 * incarnation of the disk (I7a), process. The owner accepts or refuses it in on_hello; a refusal is
 * sent back as text.
 *
 * Trust:    no handler runs for a sender that is not authenticated, and its refusal names no IDs.
 *           With TLS, a member's certificate must be valid for a host at which we dial it, and that
 *           of any other sender for the hosts that it announces. A node that listens with TLS and
 *           advertises only https URLs refuses plaintext. Elsewhere plaintext is trusted as it is.
 * Owner:    the caller. Received messages and their entries are valid during the callback; entries'
 *           blocks may be referenced to keep them (no copy).
 * Thread:   the loop's. Frames gather during a turn and are sent at peer_net_flush.
 * Bounds:   per member, out_bytes_max of waiting frames and one send in flight. At the cap the
 *           oldest append is dropped (Raft sends it again), then the new message. Snapshot chunks
 *           wait in a queue of their own, up to PEER_BULK_BYTES_MAX, and are sent one by one while
 *           nothing else waits, so that they delay other frames by one chunk at most.
 *           frame_bytes_max per frame. The back-off between reconnects is backoff_min_ms ..
 *           backoff_max_ms, doubled each time, with jitter; the first dial after an established
 *           link was lost goes out at once, though not more than once in backoff_max_ms.
 *           Connections: four per member. Until it has authenticated, a connection takes a slot
 * that is reserved for its host, or else one of strangers_max (rpc/peer/accept.c). Silence:  the
 * dialling side pings each second. It gives the connection up when three seconds pass without an
 * answer, or when a send takes longer than ten; the accepting side does when five seconds pass
 * without a byte. So a partition or a dead host shows as a lost link. Disks:    formation (I7a)
 * relies on this: a member has at most one accepted connection, the newest; a Hello of another
 * process closes all connections with the previous one; and nothing but the Hello is sent on a
 * dialled connection before it was answered. Errors:   anything malformed, impossible, or of
 * another cluster or version is dropped, counted and reported once (on_complaint), and the
 * connection is closed. The side that dialled dials again after a back-off. */
#ifndef RPC_PEER_PEER_H
#define RPC_PEER_PEER_H

#include "base/histogram.h"
#include "base/io.h"
#include "proto/promotion_point.h"
#include "raft/raft.h"

enum {
    PEER_PROTOCOL_VERSION = 2,
    PEER_INCARNATION_BYTES = 16,
    PEER_REFUSAL_BYTES_MAX = 512,
    PEER_CLUSTER_HASH_BYTES_MAX = 64,
    PEER_URLS_MAX = 16,
    PEER_URL_BYTES_MAX = 300,
    PEER_BULK_BYTES_MAX = 8 << 20, /* of snapshot frames waiting for a member */
    PEER_FORWARD_QUEUE_BYTES = 1 << 20,
    PEER_FRAME_BYTES_MIN = 1 << 17,
    PEER_STRANGERS_MIN = 32,
    PEER_HANDSHAKE_BYTES_MAX = 336 << 10, /* TLS state and buffers, and the first frame */
};

struct peer_net;

/* What a Hello says about its sender. */
/* The numbers of holdfastpb.Lane. */
enum peer_lane { PEER_LANE_COMMON, PEER_LANE_URGENT };

struct peer_hello {
    uint64_t cluster_id;
    uint64_t member_id;
    uint64_t to_member_id;
    uint8_t incarnation[PEER_INCARNATION_BYTES];
    uint8_t process[PEER_INCARNATION_BYTES];
    struct slice initial_cluster_hash;
    uint32_t feature_level_max;
    struct slice server_version;
    enum peer_lane lane;
    uint64_t era; /* rises when a cluster is restarted without a quorum of its members */
    /* Where to dial the sender, which a lagging member may not know. on_hello sees only URLs that
     * the sender's certificate is valid for, and no http URL if this node refuses plaintext. */
    uint32_t peer_url_count;
    const char *peer_urls[PEER_URLS_MAX];
};

/* Why a member refuses to talk to another one. */
enum peer_unwelcome {
    PEER_UNWELCOME_NOW,     /* perhaps later */
    PEER_UNWELCOME_DISK,    /* not while the sender's disk lives (I7a) */
    PEER_UNWELCOME_REMOVED, /* it was removed from the cluster */
    PEER_UNWELCOME_FENCED,  /* it was removed, and the cluster is in a later era than the sender */
};

/* A write on its way from a follower to the leader. */
struct peer_forward {
    uint64_t request_id;
    uint64_t term; /* the only term in which the leader may take it */
    uint64_t auth_revision;
    uint64_t password_epoch;
    struct slice user;
    struct slice command; /* an encoded holdfastpb.Command */
};

enum peer_refusal {
    PEER_REFUSED_NOT_LEADER = 1,
    PEER_REFUSED_BUSY = 2,
    PEER_REFUSED_LEVEL = 3, /* the cluster's feature level does not have this command */
};

/* The answer to a forward that was not taken; id and term are those of the forward. */
struct peer_forward_refused {
    uint64_t request_id;
    uint64_t term;
    enum peer_refusal why;
};

/* After its link was lost, a member asks how far the leader's log goes. What the member had
 * forwarded before is in the log up to that index, or nowhere, since a connection is dead once a
 * newer one of the same member is accepted. */
struct peer_forward_query {
    uint64_t term;
    uint64_t context; /* the asking member's own number */
};

struct peer_forward_reach {
    uint64_t term;
    uint64_t context;
    uint64_t last_index; /* of the leader's log, in that term */
};

/* A question to the leader, and its answer. This layer looks at neither. */
struct peer_ask {
    uint64_t id; /* the asking member's own number */
    struct slice question;
};

struct peer_answer {
    uint64_t id;
    struct slice error; /* empty: none */
    uint64_t index;     /* the answer holds once this index is applied */
    struct slice answer;
};

/* A question to the leader about a lease, since the leader has the leases' clock. */
struct peer_lease_rpc {
    uint64_t context; /* the asking member's own number */
    int64_t id;
    bool renews;
};

struct peer_lease_answer {
    uint64_t context;
    bool refused; /* the other fields mean nothing: ask again */
    bool found;
    int64_t ttl_s;
    int64_t remaining_s;
};

/* A part of a snapshot, for a member that needs entries that the log no longer has. */
struct peer_snapshot_chunk {
    uint64_t snapshot_id;
    uint64_t term;       /* the term in which the sender leads */
    uint64_t seq;        /* the first chunk is 0 */
    struct raft_pos pos; /* the position of the whole snapshot */
    bool last;
    struct slice bytes;
    struct block *block; /* received: holds the bytes, may be referenced; sent: unused */
};

enum peer_snapshot_status {
    PEER_SNAPSHOT_OK = 1,
    PEER_SNAPSHOT_RESUME_AT = 2, /* the chunk came out of order: go on with next_seq */
    PEER_SNAPSHOT_BUSY = 3,      /* busy with another snapshot: try later */
    PEER_SNAPSHOT_FAILED = 4,    /* this snapshot is of no use: send another from the start */
    PEER_SNAPSHOT_INSTALLED = 5, /* the whole snapshot is there, durably */
};

struct peer_snapshot_ack {
    uint64_t snapshot_id;
    uint64_t next_seq; /* all chunks before it have been taken */
    enum peer_snapshot_status status;
};

/* What a process that is not a member yet wants to be (join.h). */
enum peer_wish {
    PEER_WISH_KNOWN, /* a member that was already added */
    PEER_WISH_ADD,
    PEER_WISH_SPARE,        /* to take a lost member's place */
    PEER_WISH_FOUND,        /* it was a standby, and founds a cluster with the one that it asks */
    PEER_WISH_FOUND_HIGHER, /* the same, and revisions begin higher */
};

struct peer_join_query {
    const char *name;
    const char *zone;        /* "": none */
    uint32_t peer_url_count; /* where members will dial it */
    const char *peer_urls[PEER_URLS_MAX];
    enum peer_wish wish;
    uint64_t first_term; /* of the cluster that it founds */
    struct promotion_point point;
};

struct peer_join_answer {
    uint64_t cluster_id;
    uint64_t member_id;                       /* 0: none yet */
    char refusal[PEER_REFUSAL_BYTES_MAX + 1]; /* not empty: asking again is of no use */
};

struct peer_handlers {
    void *owner;
    /* A member introduces itself on a connection that either side dialled. NULL accepts it (the
     * handler may add the member with its URLs first). Otherwise the text is sent back as the
     * refusal and the connection closes. *ret_why is PEER_UNWELCOME_NOW before the call. */
    const char *(*on_hello)(void *owner, const struct peer_hello *hello,
                            enum peer_unwelcome *ret_why);
    /* The member refused us, and says why. The link dials again after a back-off. A reason stronger
     * than PEER_UNWELCOME_NOW is passed on only from the very member that was dialled, and only
     * over TLS if that member has an https URL. */
    void (*on_refused)(void *owner, uint64_t member, struct slice text, enum peer_unwelcome why);
    /* The connection that we dialled to the member has completed its handshake, or was lost. */
    void (*on_link)(void *owner, uint64_t member, bool up);
    /* The member's process has died: its host refused the connection, or another process answers
     * than before. Never called after a mere reset or time-out. */
    void (*on_process_dead)(void *owner, uint64_t member);
    /* False: the message is impossible. The connection then closes, as after a malformed one. */
    bool (*on_raft)(void *owner, const struct raft_msg *msg);
    /* An encoded holdfastpb.Formation (I7a). False: it is impossible, and the connection closes. */
    bool (*on_formation)(void *owner, uint64_t member, struct slice formation);
    void (*on_forward)(void *owner, uint64_t member, const struct peer_forward *forward);
    void (*on_forward_refused)(void *owner, uint64_t member,
                               const struct peer_forward_refused *refused);
    /* For the log: a member (0: an unknown sender) sent something bad or its Hello is refused, and
     *              that ends the connection. base/log_limit.h limits how often this is called; all
     *              strangers count as one. */
    void (*on_complaint)(void *owner, uint64_t member, const char *why);
    void (*on_forward_query)(void *owner, uint64_t member, const struct peer_forward_query *query);
    void (*on_forward_reach)(void *owner, uint64_t member, const struct peer_forward_reach *reach);
    void (*on_join)(void *owner, const struct peer_join_query *query,
                    struct peer_join_answer *ret_answer);
    void (*on_ask)(void *owner, uint64_t member, const struct peer_ask *ask);
    void (*on_answer)(void *owner, uint64_t member, const struct peer_answer *answer);
    void (*on_snapshot_chunk)(void *owner, uint64_t member,
                              const struct peer_snapshot_chunk *chunk);
    void (*on_snapshot_ack)(void *owner, uint64_t member, const struct peer_snapshot_ack *ack);
    void (*on_lease_rpc)(void *owner, uint64_t member, const struct peer_lease_rpc *ask);
    void (*on_lease_answer)(void *owner, uint64_t member, const struct peer_lease_answer *answer);
};

struct peer_options {
    struct io *io;
    struct wire_filter *filter;    /* for https URLs; NULL: there are none. It outlives the net */
    struct peer_hello self;        /* to_member_id is filled in per member; all is copied */
    struct peer_handlers handlers; /* all but owner must be set */
    uint32_t members_max;
    uint32_t strangers_max;   /* handshakes without a reserved slot; at least PEER_STRANGERS_MIN */
    uint64_t out_bytes_max;   /* per member; at least frame_bytes_max */
    uint32_t frame_bytes_max; /* at least PEER_FRAME_BYTES_MIN */
    uint32_t backoff_min_ms;  /* > 0 */
    uint32_t backoff_max_ms;
    uint32_t handshake_timeout_ms; /* includes the connect before it */
};

/* An evicted connection keeps its descriptor until its operations have ended. */
static inline uint32_t peer_stranger_files(uint32_t strangers_max)
{
    return strangers_max + strangers_max / 4;
}

struct peer_counters {
    uint64_t frames_sent;
    uint64_t frames_received;
    uint64_t sent_bytes;
    uint64_t received_bytes;
    uint64_t frames_dropped;         /* over out_bytes_max or frame_bytes_max, or no memory */
    uint64_t frames_bad;             /* malformed, checksum, unknown version or type, impossible */
    uint64_t hellos_refused;         /* by on_hello, or from another cluster */
    uint64_t authentications_failed; /* Hellos, joins and log queries without proof of identity */
    uint64_t connects;               /* dialled connections that completed the handshake */
    uint64_t dials_failed;           /* refused, timed out, unresolved */
    uint64_t accepts_refused;        /* at the cap of connections */
    uint64_t connections_silent;     /* given up: no answer, no byte, or a send that does not end */
    struct histogram round_trips;    /* of pings, to all members */
};

#define PEER_ERRORS(X)                         \
    X(PEER_OK, "ok")                           \
    X(PEER_E_NOMEM, "out of memory")           \
    X(PEER_E_OPTIONS, "options out of bounds") \
    X(PEER_E_FULL, "too many members")         \
    X(PEER_E_ADDRESS, "not a member's URL; http://host:port is supported")

#define PEER_ENUM_ENTRY(name, text) name,
enum peer_err { PEER_ERRORS(PEER_ENUM_ENTRY) };
#undef PEER_ENUM_ENTRY

const char *peer_strerror(enum peer_err err);

/* The most memory that a net with these options takes, for the total at start-up (I8). Entries that
 * the owner keeps come on top. */
uint64_t peer_memory_bytes(const struct peer_options *options);

enum peer_err peer_net_open(struct peer_net **ret_net, const struct peer_options *options) MUST_USE;

/* Listens on one more address (a few at most: -ENOSPC). 0 or -errno. */
int peer_net_listen(struct peer_net *net, const struct io_addr *addr, bool is_tls,
                    struct io_addr *ret_bound);

/* Sets the hash that Hellos carry from now on; it is empty once the cluster has formed. Copied, cut
 * at PEER_CLUSTER_HASH_BYTES_MAX. */
void peer_net_set_cluster_hash(struct peer_net *net, struct slice initial_cluster_hash);

/* Sets the era that Hellos carry from now on. */
void peer_net_set_era(struct peer_net *net, uint64_t era);

/* Sets the URLs that Hellos carry from now on. Copied; texts beyond the bounds are left out. */
void peer_net_set_own_urls(struct peer_net *net, const char *const *urls, size_t url_count);

/* Starts dialling a member. urls: "http://host:port", tried in turn; copied. For a known member
 * they replace its URLs, and an established link stays. */
enum peer_err peer_net_add(struct peer_net *net, uint64_t member, const char *const *urls,
                           size_t url_count) MUST_USE;

/* Closes the member's connections; no handler runs for it any more. */
void peer_net_remove(struct peer_net *net, uint64_t member);

bool peer_net_is_up(const struct peer_net *net, uint64_t member);

/* Dials the member now rather than after the back-off. */
void peer_net_hurry(struct peer_net *net, uint64_t member);

/* Queues a message for msg->to; everything is copied. Silently dropped while the link is down. */
void peer_net_send_raft(struct peer_net *net, const struct raft_msg *msg);
void peer_net_send_formation(struct peer_net *net, uint64_t member, struct slice formation);
/* False: it was not queued; try again later. That includes any time at which
 * PEER_FORWARD_QUEUE_BYTES are waiting, so that the acknowledgements which let the leader commit
 * never queue behind more. */
bool peer_net_send_forward(struct peer_net *net, uint64_t member,
                           const struct peer_forward *forward);
void peer_net_send_forward_refused(struct peer_net *net, uint64_t member,
                                   const struct peer_forward_refused *refused);

void peer_net_send_forward_query(struct peer_net *net, uint64_t member,
                                 const struct peer_forward_query *query);
void peer_net_send_forward_reach(struct peer_net *net, uint64_t member,
                                 const struct peer_forward_reach *reach);
/* False when it could not be queued. */
bool peer_net_send_ask(struct peer_net *net, uint64_t member, const struct peer_ask *ask);
bool peer_net_send_answer(struct peer_net *net, uint64_t member, const struct peer_answer *answer);
/* False when the link is down or too many chunks wait: try again later. */
bool peer_net_send_snapshot_chunk(struct peer_net *net, uint64_t member,
                                  const struct peer_snapshot_chunk *chunk);
void peer_net_send_snapshot_ack(struct peer_net *net, uint64_t member,
                                const struct peer_snapshot_ack *ack);

/* False when it could not be queued. */
bool peer_net_send_lease_rpc(struct peer_net *net, uint64_t member,
                             const struct peer_lease_rpc *ask);
void peer_net_send_lease_answer(struct peer_net *net, uint64_t member,
                                const struct peer_lease_answer *answer);

void peer_net_flush(struct peer_net *net);

const struct peer_counters *peer_net_counters(const struct peer_net *net);

/* No handler runs any more. `fn` runs when all connections and the net are gone. That may be inside
 * this call, unless a handler makes it. */
void peer_net_close(struct peer_net *net, void (*fn)(void *owner), void *owner);

#endif
