/* budget.h: divides the server's resources among principals, so that opening more connections does
 * not get a client a larger share (I8).
 *
 * A principal is a user, or a source address if the caller has no name. Every connection has an
 * account, which belongs to one principal at a time.
 *
 * Authenticated principals draw on one pool with dynamic thresholds (Choudhury and Hahne, 1998):
 * each must leave an eighth of what it holds free for the others, and the connections of a
 * principal divide its share by the same rule. The end of the pool is reserved for the higher
 * tiers.
 *
 * Anonymous principals draw on a small pool of their own. Refusing them when it is full would let
 * an attacker keep everyone from logging in, so the owner closes connections instead
 * (budget_victim).
 *
 * Owner:    the caller, in place, of the budget and the accounts. A principal without accounts or
 *           detached charges is idle. It is kept, so that reconnecting does not clear its record.
 * Thread:   the loop's.
 * Bounds:   struct budget_limit. There are at most as many principals as accounts and detached
 *           charges, plus the BUDGET_IDLE_MAX most recent idle ones of each pool, and as many
 *           familiar ones. */
#ifndef RPC_WIRE_BUDGET_H
#define RPC_WIRE_BUDGET_H

#include "base/assert.h"
#include "base/list.h"
#include "base/map.h"
#include "rpc/wire/recent_time.h"

enum {
    BUDGET_IDLE_MAX = 8192,
    /* Longer than it takes to serve a few hundred expensive requests. */
    BUDGET_HALF_LIFE_MS = 60 * 1000,
    BUDGET_LIGHT_US = 1000,
    /* A familiar address precedes all others until it has used 2^this times as much. */
    BUDGET_FAMILIAR_LEVELS = 12,
};

enum budget_resource {
    BUDGET_CONNECTIONS,
    BUDGET_HANDSHAKES, /* TLS handshakes that have begun and wait for the client */
    BUDGET_CALLS,
    BUDGET_SESSION_BYTES,  /* HTTP/2 state: streams, partial headers, queued frames */
    BUDGET_HEADER_BYTES,   /* metadata of open calls */
    BUDGET_BACKLOG_BYTES,  /* received, but not processed yet */
    BUDGET_REQUEST_BYTES,  /* being received, or waiting for a response */
    BUDGET_RESPONSE_BYTES, /* buffers that the client has yet to read */
    BUDGET_SEND_BUFFERS,   /* permits to autotune a socket buffer (conn_socket.c) */
    BUDGET_RECEIVE_BUFFERS,
    /* The services set the limits of these, and charge them. */
    BUDGET_WRITES,      /* waiting to be applied */
    BUDGET_READS,       /* waiting for a ReadIndex */
    BUDGET_LEASE_RPCS,  /* keepalives and TimeToLive requests waiting for the leader */
    BUDGET_MEMBER_RPCS, /* requests for the statistics of another member */
    BUDGET_LONG_READS,  /* threads: root and the control socket have one more each */
    BUDGET_LONG_READ_WAITS,
    BUDGET_WATCHES,
    BUDGET_WATCH_KEY_BYTES,
    BUDGET_AUDIT_BYTES, /* reserved for the audit records of open calls */
    BUDGET_RESOURCE_COUNT
};

enum budget_tier {
    BUDGET_ANONYMOUS, /* has not shown who it is */
    BUDGET_USER,      /* may fill 15/16 of the pool; also every client while there is no RBAC */
    BUDGET_ROOT,      /* 63/64 */
    BUDGET_CONTROL,   /* all of it: the control socket */
    BUDGET_TIER_COUNT
};

enum budget_pool_id { BUDGET_POOL_ANONYMOUS, BUDGET_POOL_AUTHENTICATED, BUDGET_POOL_COUNT };

/* Work that waits for time on the event loop, or for a thread. */
enum budget_queue {
    BUDGET_QUEUE_INPUT,
    BUDGET_QUEUE_READS,
    BUDGET_QUEUE_LEASE_CHECKS,
    BUDGET_QUEUE_COUNT
};

struct budget_identity {
    enum budget_tier tier;
    uint64_t id;       /* unique within the tier */
    struct slice name; /* of the user, or empty; the principal keeps a copy */
};

struct budget_limit {
    uint64_t max;           /* for authenticated principals together */
    uint64_t anonymous_max; /* in addition */
};

/* Every waiting principal is on two of these lists. */
struct budget_waiting {
    struct list round_robin;
    struct list levels[1 + RECENT_TIME_LEVEL_COUNT];
    int64_t lead_us;  /* how much more time round-robin order has had than the levels */
    bool is_by_level; /* how the last principal was chosen */
};

struct budget_idle {
    struct list principals; /* the oldest first */
    size_t count;
};

struct budget_pool {
    uint64_t used[BUDGET_RESOURCE_COUNT];
    uint64_t tier_used[BUDGET_TIER_COUNT][BUDGET_RESOURCE_COUNT];
    uint64_t familiar_used[BUDGET_RESOURCE_COUNT]; /* the part that familiar addresses hold */
    uint32_t holders[BUDGET_RESOURCE_COUNT];       /* principals that hold any */
    struct list accounts;
    struct budget_waiting queues[BUDGET_QUEUE_COUNT];
    struct budget_idle idle[2]; /* by is_familiar, so that a flood cannot displace those */
};

struct budget {
    uint64_t ceilings[BUDGET_TIER_COUNT][BUDGET_RESOURCE_COUNT]; /* of the tier's pool */
    struct budget_pool pools[BUDGET_POOL_COUNT];
    struct map principals[BUDGET_TIER_COUNT];
    struct list detached; /* struct budget_detached */
    uint64_t accounts_opened;
    uint64_t epoch; /* in half-lives */
};

struct budget_principal {
    struct budget_identity identity;
    struct budget_pool *pool;
    const struct budget *budget;
    uint32_t account_count;
    uint32_t detached_count;
    bool is_familiar;   /* an anonymous address from which a connection has authenticated */
    uint64_t resume_ms; /* its input waits until then (conn_input.c) */
    uint64_t held[BUDGET_RESOURCE_COUNT];
    struct list queues[BUDGET_QUEUE_COUNT]; /* of accounts */
    struct list queue_links[BUDGET_QUEUE_COUNT];
    struct list level_links[BUDGET_QUEUE_COUNT];
    struct list idle_link;
    struct recent_time used; /* on the loop */
};

struct budget_account {
    struct budget *budget;
    struct budget_principal *principal; /* NULL: closed */
    uint64_t serial;                    /* lower is older */
    uint64_t held[BUDGET_RESOURCE_COUNT];
    struct list link; /* in the pool's accounts */
    struct list queue_links[BUDGET_QUEUE_COUNT];
};

/* A charge for work that outlives its call, and perhaps its connection. All zeros: empty. */
struct budget_detached {
    struct budget *budget;
    struct budget_principal *principal; /* NULL: empty */
    enum budget_resource resource;
    uint64_t amount;
    struct list link;
};

/* All limits are zero at first. */
void budget_init(struct budget *b, struct hash_seed seed);
void budget_done(struct budget *b); /* all accounts must be closed; empties detached charges */
void budget_set_limit(struct budget *b, enum budget_resource r, struct budget_limit limit);

/* The ID of a user name or a source address. Clients cannot make two collide. */
static inline uint64_t budget_id_of(const struct budget *b, struct slice name)
{
    return map_key_of(&b->principals[0], name);
}

static inline uint64_t budget_used(const struct budget *b, enum budget_resource r)
{
    return b->pools[BUDGET_POOL_ANONYMOUS].used[r] + b->pools[BUDGET_POOL_AUTHENTICATED].used[r];
}

/* ---- accounts ---- */

/* Charges one of BUDGET_CONNECTIONS, regardless of the limit. False: out of memory. */
bool budget_open(struct budget_account *a, struct budget *b, struct budget_identity identity)
    MUST_USE;

/* Everything but that connection must have been released. */
void budget_close(struct budget_account *a);

/* Transfers the account, with all that it holds, to another principal. False: that does not fit
 * into the principal's share, or there is no memory; nothing has changed. */
bool budget_move(struct budget_account *a, struct budget_identity identity) MUST_USE;

static inline bool budget_is_anonymous(const struct budget_account *a)
{
    return a->principal->identity.tier == BUDGET_ANONYMOUS;
}

/* How much more the account may take. */
uint64_t budget_available(const struct budget_account *a, enum budget_resource r);

/* False: more than is available; nothing was charged. */
bool budget_take(struct budget_account *a, enum budget_resource r, uint64_t amount) MUST_USE;

void budget_release(struct budget_account *a, enum budget_resource r, uint64_t amount);

/* Changes *charged, which is part of what the account holds, to `amount`. False: the increase is
 * more than is available; nothing has changed. */
bool budget_resize(struct budget_account *a, enum budget_resource r, uint64_t *charged,
                   uint64_t amount) MUST_USE;

/* The same regardless of the limit, for memory that is already allocated. The caller must bound the
 * overdraft. It takes nothing from the reserves of higher tiers. */
void budget_adjust(struct budget_account *a, enum budget_resource r, uint64_t *charged,
                   uint64_t amount);

/* Whether the account's principal holds at least an equal share of what is in use. */
bool budget_is_heavy(const struct budget_account *a, enum budget_resource r);

/* The anonymous account to close in order to reclaim the resource: of a sample of the accounts at
 * the heavier addresses, the one that holds most, and of equals the oldest. Familiar addresses are
 * exempt while together they hold less than half. NULL: none holds any. Sampling, as in Redis'
 * eviction, keeps the cost independent of the number of connections. */
struct budget_account *budget_victim(struct budget *b, enum budget_resource r);

/* ---- detached charges ---- */

/* Moves an amount that the account holds to `d`, which must be empty and stay at its address until
 * it is empty again. The account's current principal remains charged, even if it reconnects. */
void budget_detach(struct budget_detached *d, struct budget_account *a, enum budget_resource r,
                   uint64_t amount);

/* Releases a part of the charge, or all of it. Does nothing if `d` is empty, so it may be called
 * after budget_done. */
void budget_detached_release(struct budget_detached *d, uint64_t amount);

/* ---- fair queues ----
 *
 * Half of a queue's time goes to the principal that has recently used the least, so a light one
 * does not wait for heavy ones. The other half goes round-robin, so a busy one is never starved by
 * lighter ones. A queue whose time is not reported to budget_spend is purely round-robin. The
 * accounts of a principal take turns.
 *
 * An attacker's fresh address has used no time either. Familiar addresses therefore come first,
 * since only valid credentials make an address familiar. */

/* Records time that was used for work of the queue's kind, whether or not it had to wait. */
void budget_spend(struct budget *b, struct budget_identity identity, enum budget_queue q,
                  uint64_t spent_us, uint64_t now_ms);

enum budget_position { BUDGET_BACK, BUDGET_FRONT };

/* The position is among the accounts of the same principal. Does nothing if the account is queued.
 */
void budget_enqueue(struct budget_account *a, enum budget_queue q, enum budget_position position);

/* Does nothing unless it is queued. */
void budget_dequeue(struct budget_account *a, enum budget_queue q);

/* Dequeues the account that is next. NULL: the queue is empty. */
struct budget_account *budget_next(struct budget *b, enum budget_pool_id pool, enum budget_queue q);

/* Puts back an account that budget_next has returned, and moves its principal from the queue to the
 * caller's list `skipped`. budget_unskip returns those principals to the queue. */
void budget_skip(struct budget_account *a, enum budget_queue q, struct list *skipped);
void budget_unskip(struct budget *b, enum budget_queue q, struct list *skipped);

static inline bool budget_has_queued(const struct budget *b, enum budget_pool_id pool,
                                     enum budget_queue q)
{
    return !list_is_empty(&b->pools[pool].queues[q].round_robin);
}

/* Whether any account of the same principal is queued. */
static inline bool budget_principal_is_queued(const struct budget_account *a, enum budget_queue q)
{
    return !list_is_empty(&a->principal->queues[q]);
}

#endif
