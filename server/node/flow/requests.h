/* requests.h: pending writes, and the log entry that each of them is waiting for.
 *
 * A request is queued until the node can propose or forward it. It is then sent in a particular
 * term, and completes when its entry is applied locally. If an entry of a later term is applied
 * first, the request never will be: entries of its term can only come earlier (log matching, Raft
 * §5.3), and a leader accepts a forwarded request only in the term that it names. The request is
 * then requeued and resent, so it is applied exactly once however often the leader changes.
 *
 * The link to the leader can also drop, losing the requests on it, without a leader change. Each
 * request therefore records the number of link losses at the time it was sent. Once a new link is
 * up, on which nothing sent earlier can still arrive, the node queries the leader's last index. A
 * request that was sent before the loss and has not been applied by that index never will be.
 *
 * Owner:    the caller embeds the request, and keeps it, its command, its user and the reply's
 *           arena until `done` has run or requests_cancel has returned.
 * Thread:   the event loop.
 * Bounds:   count_max pending requests (then requests_add returns false), each for timeout_ms. */
#ifndef SERVER_NODE_FLOW_REQUESTS_H
#define SERVER_NODE_FLOW_REQUESTS_H

#include "base/io.h"
#include "base/map.h"
#include "state/keyspace/cost.h"
#include "state/machine/machine.h"

enum request_state { REQUEST_IDLE, REQUEST_QUEUED, REQUEST_SENT, REQUEST_BACKGROUND };

struct request {
    struct slice command;      /* an encoded holdfastpb.Command */
    struct keyspace_cost cost; /* of a client's command */
    bool is_compressible; /* the node may replace the command's bytes with their compressed form */
    /* The user, and the auth epoch at which it was checked (state/keyspace/access.h). Epoch 0
     * marks the member's own request, which is neither charged nor paced, so clients must not be
     * able to control the size or number of those. */
    struct slice user;
    uint64_t auth_epoch;
    uint64_t password_epoch; /* of the user's token; 0: no token */
    struct command_reply reply;
    /* Called exactly once, unless cancelled, with the result in reply.error. May free the
     * request. */
    void (*done)(struct request *request);
    /* Internal. */
    enum request_state state;
    bool is_compressing; /* it stays queued meanwhile */
    uint64_t id;         /* written in the entry's envelope */
    uint64_t term;       /* term in which it was sent */
    uint64_t loss;       /* requests.losses when it was sent */
    struct timer timer;
    struct list link;
    struct requests *set;
};

struct requests {
    struct io *io;
    struct map by_id;
    struct list queued;
    struct list sent;
    struct list background; /* applied as background deletes that are still running */
    uint64_t next_id;
    uint32_t timeout_ms;
    uint64_t losses; /* number of times a link to a leader was lost */
    struct {
        bool is_set;
        uint64_t loss;
        uint64_t term;
        uint64_t index;
    } leader_last;        /* the leader's last index, queried after a link loss */
    bool has_new_alarm;   /* an alarm may be queued behind other requests */
    bool leader_was_lost; /* while requests were pending; selects the timeout error */
    uint64_t refused;     /* because of count_max */
    uint64_t timed_out;
};

void requests_init(struct requests *set, struct io *io, size_t count_max, uint32_t timeout_ms);
void requests_done(struct requests *set); /* no request may be pending */

/* Adds a request, whose command, reply.arena and done must be set. Returns false if the limit is
 * reached or memory is short. */
bool requests_add(struct requests *set, struct request *request);

/* Moves new alarms to the head of the queue, so that they do not wait for the writes that they are
 * meant to stop. Returns whether there were any. */
bool requests_alarms_first(struct requests *set);

/* Returns the first queued request without removing it, or NULL. */
struct request *requests_queued(const struct requests *set);

void requests_sent(struct requests *set, struct request *request, uint64_t term);

/* Returns the age of the first pending request that was sent, or 0 if there is none. */
uint64_t requests_sent_age_ms(const struct requests *set);

/* Requeues, at the head, a request that the leader rejected in `term`. Ignores a stale rejection of
 * an earlier attempt, since the current attempt may already be in the log. */
void requests_on_refused(struct requests *set, uint64_t id, uint64_t term);

/* Fails a request that the leader has rejected permanently. Also ignores stale rejections. */
void requests_on_failed(struct requests *set, uint64_t id, uint64_t term, enum etcd_error error);

/* Returns the local request with this ID, or NULL. */
struct request *requests_find(const struct requests *set, uint64_t id);

/* Records that the request's entry is running as a background delete, which later entries may
 * overtake (state/keyspace/background_delete.h). The request is not lost, whatever is applied
 * next. */
void requests_on_background(struct requests *set, struct request *request);

/* Removes the request and runs its `done`. reply.error must be set. */
void requests_finish(struct requests *set, struct request *request);

/* Call when an entry of this term is applied. Requeues the requests sent in earlier terms, which
 * are now known to be lost. */
void requests_on_term_applied(struct requests *set, uint64_t term);

/* Records the loss of the link to the leader. Returns true if requests sent to it are still in
 * flight. */
bool requests_on_link_lost(struct requests *set, uint64_t term);

/* Records the last index reported by the leader of `term`. `losses` is the loss count at the time
 * of the query. */
void requests_on_last_index(struct requests *set, uint64_t term, uint64_t losses, uint64_t index);

/* Call when all entries up to `index` have been applied locally. */
void requests_on_applied(struct requests *set, uint64_t index);

/* Call when a snapshot has skipped entries of terms up to `term`. Requests sent in those terms have
 * an unknown outcome, so they fail as if they had timed out. */
void requests_on_skipped(struct requests *set, uint64_t term);

/* Cancels the request, so that `done` will not run. If it was already sent, it may still be
 * applied. */
void requests_cancel(struct requests *set, struct request *request);

/* Fails all requests with the error. */
void requests_fail_all(struct requests *set, enum etcd_error error);

#endif
