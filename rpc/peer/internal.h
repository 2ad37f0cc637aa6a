/* internal.h: shared by the files of the peer links.
 *
 * peer.c has the set of members, link.c the dialling side of a member, accept.c the listeners,
 * handshake.c the authentication of first frames, conn.c one framed connection of either kind, and
 * log.c those over which a standby reads the log.
 *
 * Freeing:  a connection is freed once it is closed and its operations have completed, a removed
 *           member once no operation of its link is under way. Only peer_net_leave frees them.
 *           Every callback from the loop runs between peer_net_enter and peer_net_leave, so nothing
 *           is freed under a function that still uses it, whatever the handlers do. */
#ifndef RPC_PEER_INTERNAL_H
#define RPC_PEER_INTERNAL_H

#include "base/log_limit.h"
#include "base/map.h"
#include "base/prng.h"
#include "rpc/peer/codec.h"
#include "rpc/peer/frame.h"
#include "rpc/peer/observe.h"
#include "rpc/wire/addr.h"
#include "rpc/wire/stream.h"

enum {
    PEER_TICK_MS = 1000,
    PEER_PING_TICKS_MAX = 3,     /* ticks without an answer */
    PEER_QUIET_TICKS_MAX = 5,    /* ticks without a byte on an accepted connection */
    PEER_SEND_TICKS_MAX = 10,    /* ticks that one send may take */
    PEER_GATHER_BYTES = 1 << 17, /* small frames are sent together */
    PEER_LISTENERS_MAX = 16,
    PEER_FAMILIAR_HOSTS_MAX = 64,
    PEER_HOST_SLOTS = 4,          /* handshakes that are reserved for each familiar host */
    PEER_DECRYPT_BURST_US = 1000, /* per pool; beyond it, decryption gets a quarter of the time */
    PEER_READERS_MAX = 16,
    PEER_FIRST_FRAME_BYTES_MAX = 16 << 10, /* the largest Hello has less than 6 KiB */
    PEER_CONNS_PER_MEMBER = 5,
    PEER_SEND_BYTES_MAX = 1 << 18, /* per send: a large frame's progress is seen in such steps */
};

enum peer_conn_state {
    PEER_CONN_HELLO, /* waits for the other side's Hello */
    PEER_CONN_UP,
    PEER_CONN_LAST_WORDS, /* a refusal is being sent */
    PEER_CONN_CLOSED,     /* waits for its operations to complete */
};

/* Which limit an accepted connection counts against. */
enum peer_pool {
    PEER_POOL_NONE,      /* dialled, or a member's */
    PEER_POOL_FAMILIAR,  /* in its handshake, in a slot that is reserved for its host */
    PEER_POOL_STRANGERS, /* in its handshake, without such a slot */
    PEER_POOL_READERS,   /* an authenticated standby that reads the log */
    PEER_POOL_COUNT,
};

/* Divides CPU time among the connections of one pool, until they belong to a member. */
struct peer_pool_time {
    struct peer_net *net;
    struct handshake_queue handshakes;
    struct list deferred; /* connections with ciphertext, in round-robin order */
    uint64_t resume_us;   /* none is decrypted before */
    struct timer timer;
};

/* A member's host, or one from which a connection has authenticated. */
struct peer_familiar {
    struct addr_host host;
    uint32_t slots_used; /* until freed; a host that replaces this one inherits them */
    uint64_t serial;     /* lower is less recent; 0: the entry is empty */
};

struct peer_familiars {
    struct peer_familiar hosts[PEER_FAMILIAR_HOSTS_MAX];
    uint64_t last_serial;
};

/* The strangers of all sources, or of one. */
struct peer_strangers {
    struct list open; /* the oldest first */
    uint32_t open_count;
    uint32_t count; /* with those that are closed but not yet freed */
};

struct peer_member;

struct peer_conn {
    struct peer_net *net;
    struct list deferred_link;          /* peer_pool_time.deferred */
    struct list pool_link;              /* net->strangers.open or net->readers */
    struct list source_link;            /* same_source->open */
    struct peer_strangers *same_source; /* in PEER_POOL_STRANGERS */
    struct peer_familiar *familiar;     /* in PEER_POOL_FAMILIAR */
    struct addr_host host;
    struct list done_link;      /* net->done */
    struct list link;           /* net->conns */
    struct peer_member *member; /* NULL: not introduced yet, or closed */
    struct io_addr from;        /* of an accepted connection: the other end */
    enum peer_pool pool;
    bool is_dialled;
    bool is_urgent;  /* the second connection of the member */
    uint64_t reader; /* not 0: an accepted one, over which a standby reads the log */
    bool awaits_log; /* on either side: a query of the log has no answer yet */
    enum peer_conn_state state;
    struct wire_stream stream;
    uint8_t process[PEER_INCARNATION_BYTES]; /* of the other side; set by its Hello */
    struct timer timer;                      /* the handshake's time-out, then ticks */
    bool receiving;
    bool sending;

    /* The frame that is being received. */
    uint8_t header[PEER_FRAME_HEADER_BYTES];
    size_t header_have_bytes;
    struct peer_frame frame;
    struct block *body; /* allocated at the frame's size once its header is verified */
    size_t body_have_bytes;
    const char *bad_why; /* details about a bad frame, or NULL */

    /* The waiting frames, then the bytes being sent: one frame as it is, or several gathered. */
    struct list waiting;
    struct list appends; /* the appends among the waiting frames, oldest first */
    uint64_t waiting_bytes;
    struct list bulk; /* snapshot chunks: sent while nothing else waits */
    uint64_t bulk_bytes;
    struct list dirty; /* net->dirty: has something to send */
    struct peer_out *out_frame;
    uint8_t *gather; /* PEER_GATHER_BYTES, allocated when first needed */
    struct slice out;
    uint32_t out_frames;

    bool heard;        /* bytes came since the last tick */
    bool ping_waiting; /* queued, or sent and not answered */
    bool ping_sent;
    uint64_t ping_us; /* when the ping was sent */
    uint32_t ping_ticks;
    uint32_t quiet_ticks;
    uint32_t send_ticks;
};

enum peer_link_state {
    PEER_LINK_WAITING, /* until the back-off ends */
    PEER_LINK_RESOLVING,
    PEER_LINK_CONNECTING,
    PEER_LINK_CONNECTED, /* conn is set */
};

struct peer_link {
    enum peer_link_state state;
    struct timer timer; /* for the back-off, or the connect's time-out */
    uint32_t backoff_ms;
    uint64_t hurried_ms; /* when a lost link was last dialled at once */
    bool hurried_ever;
    uint32_t url_i;
    struct io_job job;
    struct addr_url job_url; /* the job's own copy */
    struct io_addr job_addr;
    int job_rc;
    bool resolving;
    bool connecting;
    struct io_ref connect_ref;
    struct io_addr addr;    /* the address dialled last */
    struct io_addr up_addr; /* the address of the last established link */
    bool was_up;            /* was up, and nothing since shows that its process is gone */
    struct peer_conn *conn;
};

struct peer_member {
    struct peer_net *net;
    struct list link; /* net->members or net->removed */
    uint64_t id;
    bool is_removed;
    bool is_source;   /* no member of this net: it has no id, and only its log is read (log.h) */
    uint32_t channel; /* of a source */
    uint32_t url_count;
    struct addr_url urls[PEER_URLS_MAX];
    bool process_known;
    uint8_t process[PEER_INCARNATION_BYTES];
    struct peer_link dial;
    struct addr_host host;      /* of its last accepted connection */
    struct peer_conn *accepted; /* NULL: none that has introduced itself */
    /* The second connections, one beside each of the two above and never outliving it. On a slow
     * link a large entry takes seconds; heartbeats, votes and read rounds overtake it here.
     * Messages that are lost with such a connection are sent again, so its end is not reported. */
    struct peer_conn *urgent;
    struct peer_conn *accepted_urgent;
    bool urgent_connecting;
    struct io_ref urgent_ref;
    struct log_limit complaints;
};

struct peer_listener {
    struct peer_net *net;
    int fd;
    struct wire_filter *filter;
    bool accepting;
    struct io_ref ref;
};

struct peer_log_channel {
    struct peer_member *source; /* NULL: none; without an ask it is connected */
    char url[PEER_URL_BYTES_MAX + 1];
    struct peer_log_ask *ask; /* NULL: none is under way */
};

struct peer_log {
    peer_log_query_fn *on_query;
    void *owner;
    uint64_t last_reader;
    struct peer_log_channel channels[PEER_LOG_CHANNELS];
};

struct peer_observer {
    peer_observer_fn *fn; /* NULL: none */
    void *owner;
    struct {
        uint64_t hash;
        uint64_t expires_ms;
    } recent[PEER_OBSERVE_RECENT];
    uint32_t next; /* the slot that is replaced next */
};

struct peer_net {
    struct peer_options options; /* its slices and texts point to the buffers below */
    uint8_t cluster_hash[PEER_CLUSTER_HASH_BYTES_MAX];
    uint8_t server_version[PEER_VERSION_BYTES_MAX];
    char own_urls[PEER_URLS_MAX][PEER_URL_BYTES_MAX + 1];
    struct prng prng; /* for jitter */
    struct map by_id;
    struct list members;
    struct list removed;
    struct list conns;
    struct list done;    /* connections that peer_net_leave will free */
    struct list readers; /* open ones, the oldest first */
    struct peer_familiars familiars;
    struct peer_strangers strangers;
    struct map strangers_by_source; /* struct peer_strangers */
    struct peer_pool_time pool_time[PEER_POOL_COUNT];
    struct list dirty;
    bool timer_refused; /* a link waits without a timer: the flush tries again */
    struct arena arena; /* for the message that is being handled */
    struct peer_listener listeners[PEER_LISTENERS_MAX];
    uint32_t listener_count;
    struct peer_log log;
    struct peer_observer observer;
    struct peer_counters counters;
    struct log_limit complaints; /* about strangers */
    uint32_t depth;              /* of nested callbacks */
    bool closing;
    void (*on_closed)(void *owner);
    void *on_closed_owner;
};

/* ---- peer.c ---- */

void peer_net_enter(struct peer_net *net);
void peer_net_leave(struct peer_net *net);
struct peer_member *peer_net_find(const struct peer_net *net, uint64_t member);

/* Sets the URLs of a member. False: one cannot be dialled. */
bool peer_urls_parse(const struct peer_net *net, struct peer_member *m, const char *const *urls,
                     size_t url_count);
/* Takes over a member that has its URLs, and dials it. */
void peer_member_begin(struct peer_net *net, struct peer_member *m);
void peer_member_remove(struct peer_member *m);

/* A member has introduced itself on c, from the process c->process. Connections with any other
 * process no longer lead to the member, and are closed. */
void peer_member_met(struct peer_member *m, struct peer_conn *c);

/* The member's process has died; reported once. */
void peer_member_died(struct peer_member *m);

/* Reports why a connection ends through the other side's fault; member: the other side, if
 * known. */
void peer_complain(struct peer_net *net, uint64_t member, const char *why);

/* Handles a frame on an established accepted connection. False: it is bad. */
bool peer_dispatch(struct peer_conn *c, const Holdfastpb__PeerMessage *message, struct block *block,
                   struct slice attachment);

/* ---- conn.c ---- */

/* Takes over fd, also on failure. member: NULL for an accepted connection. host: the one that was
 * dialled. NULL: no memory, operation or timer left. */
struct peer_conn *peer_conn_new(struct peer_net *net, int fd, struct wire_filter *filter,
                                struct peer_member *member, const char *host);

/* False: the frame was dropped (cap, no memory), counted and freed. out may be NULL. */
bool peer_conn_queue(struct peer_conn *c, struct peer_out *out);

void peer_conn_flush(struct peer_conn *c);
void peer_conn_say_hello(struct peer_conn *c, uint64_t to);

/* The handshake is complete. */
void peer_conn_up(struct peer_conn *c);

/* Sends the reason, then closes. */
void peer_conn_refuse(struct peer_conn *c, uint64_t to, const char *text, enum peer_unwelcome why);

/* Sends one frame, then closes. */
void peer_conn_end_with(struct peer_conn *c, struct peer_out *out);

/* Closes quietly: neither the link nor the member is told. */
void peer_conn_close(struct peer_conn *c);

/* Closes, and tells the link if it dialled this connection. */
void peer_conn_lose(struct peer_conn *c);

void peer_conn_free(struct peer_conn *c);

/* ---- link.c ---- */

void peer_link_init(struct peer_member *m);
void peer_link_dial(struct peer_member *m);
void peer_link_hurry(struct peer_member *m);
void peer_link_rearm(struct peer_member *m);
void peer_link_stop(struct peer_member *m);
bool peer_link_is_idle(const struct peer_member *m);
bool peer_link_is_up(const struct peer_member *m);

/* Dials the second connection if there is none. */
void peer_urgent_dial(struct peer_member *m);

/* Handles the answer to our Hello. False: a bad frame. */
bool peer_link_on_hello(struct peer_conn *c, const Holdfastpb__Hello *pb);
void peer_link_on_lost(struct peer_member *m, bool was_up);

/* ---- accept.c ---- */

/* The sender has proven who it is, which makes its host familiar. */
void peer_accept_on_authenticated(struct peer_conn *c);
/* The accepted connection has become a member's or a reader's. */
void peer_accept_on_up(struct peer_conn *c);
void peer_accept_on_close(struct peer_conn *c);
void peer_accept_on_free(struct peer_conn *c);
void peer_accept_init(struct peer_net *net);
void peer_accept_done(struct peer_net *net);
void peer_accept_on_ciphertext(struct wire_stream *s);
void peer_accept_stop(struct peer_net *net);
bool peer_accept_is_idle(const struct peer_net *net);

/* ---- handshake.c ---- */

/* Handles a frame on an accepted connection that has no member. False: a bad frame. */
bool peer_handshake_on_message(struct peer_conn *c, const Holdfastpb__PeerMessage *message);

/* Returns why the Hello cannot be read, or NULL. */
const char *peer_hello_decode(const Holdfastpb__Hello *pb, struct peer_hello *ret_hello);

/* Returns why the Hello of an authenticated sender is refused: first the checks that apply to any
 * sender, then the owner's verdict. NULL: it is accepted. */
const char *peer_hello_judge(const struct peer_conn *c, const struct peer_hello *hello,
                             enum peer_unwelcome *ret_why);

/* How far to believe a refusal on the connection c, which we dialled. */
enum peer_unwelcome peer_refusal_kind(const struct peer_conn *c, const Holdfastpb__Hello *pb);

/* ---- observe.c ---- */

/* message: a Hello, a join query or a log query. */
void peer_observe(const struct peer_conn *c, const Holdfastpb__PeerMessage *message,
                  enum peer_outcome outcome);

/* ---- log.c ---- */

/* Handles the query of an authenticated reader. False: a bad frame. */
bool peer_log_on_query(struct peer_conn *c, const struct peer_log_query *query);
bool peer_log_on_answer(struct peer_conn *c, const Holdfastpb__LogAnswer *pb, struct block *block,
                        struct slice segment);
void peer_log_on_connected(struct peer_conn *c);
/* The source is not dialled again. */
void peer_log_on_lost(struct peer_member *source, const char *why);

#endif
