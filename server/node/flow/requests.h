/* requests.h: writes under way: which request on this node waits for which entry of the log.
 *
 * A request is queued until the node can propose or forward it. Then it is sent in some term, and
 * it ends when its entry is applied here. If an entry of a later term is applied and the request's
 * was not, it never will be: entries of its term could only come before (log matching, Raft §5.3),
 * and a leader takes a forwarded request only in the term in which it was forwarded. So the request
 * goes back to the queue and is sent again: it is applied once, however often the leader changes.
 *
 * The link to a leader may be lost, with the requests on it, although the leader stays. So each
 * request remembers how many losses there had been when it was sent. Once a new link is up, on
 * which nothing sent before can arrive any more, the leader is asked how far its log goes. A
 * request that was sent before the loss, and that is not applied up to that index, never will be.
 *
 * Owner:    the caller embeds the request, and keeps it, its command, user and the reply's arena
 *           until `done` has run or requests_cancel has returned.
 * Thread:   the loop's.
 * Bounds:   count_max waiting (then requests_add returns false), each for timeout_ms. */
#ifndef SERVER_NODE_FLOW_REQUESTS_H
#define SERVER_NODE_FLOW_REQUESTS_H

#include "base/io.h"
#include "base/map.h"
#include "server/keyspace/cost.h"
#include "server/machine/machine.h"

enum request_state { REQUEST_IDLE, REQUEST_QUEUED, REQUEST_SENT, REQUEST_PASSED };

struct request {
    struct slice command;      /* an encoded holdfastpb.Command */
    struct keyspace_cost cost; /* of a client's command */
    /* For whom, and when that was checked (server/keyspace/access.h). 0: the member's own, which
     * is neither charged nor paced, so no client may control its size or how many there are. */
    struct slice user;
    uint64_t auth_epoch;
    uint64_t password_epoch; /* of the user's token; 0: no token */
    struct command_reply reply;
    /* Called exactly once, unless cancelled; reply.error says how it went. May free the request. */
    void (*done)(struct request *request);
    /* Internal. */
    enum request_state state;
    uint64_t id;   /* written in the entry's envelope */
    uint64_t term; /* the term that it was sent in */
    uint64_t loss; /* requests.losses when it was sent */
    struct timer timer;
    struct list link;
    struct requests *set;
};

struct requests {
    struct io *io;
    struct map by_id;
    struct list queued;
    struct list sent;
    struct list passed; /* their entries are applied, and take effect later */
    uint64_t next_id;
    uint32_t timeout_ms;
    uint64_t losses; /* how often a link to a leader was lost */
    struct {
        bool is_set;
        uint64_t loss;
        uint64_t term;
        uint64_t index;
    } reach;              /* a leader's answer: how far its log goes */
    bool has_new_alarm;   /* which may be queued after other requests */
    bool leader_was_lost; /* since the oldest request began; decides the time-out's text */
    uint64_t refused;     /* because of count_max */
    uint64_t timed_out;
};

void requests_init(struct requests *set, struct io *io, size_t count_max, uint32_t timeout_ms);
void requests_done(struct requests *set); /* only when no request waits */

/* Set command, reply.arena and done before. False: the limit is reached or memory is short, and the
 * request was not added. */
bool requests_add(struct requests *set, struct request *request);

/* Moves new alarms to the head of the queue, so that they do not wait for the writes that they are
 * meant to stop. Returns whether there were any. */
bool requests_alarms_first(struct requests *set);

/* The first request of the queue, which stays there; NULL: the queue is empty. */
struct request *requests_queued(const struct requests *set);

void requests_sent(struct requests *set, struct request *request, uint64_t term);

/* A leader refused the request in that term: it goes to the head of the queue. A late refusal
 * belongs to an earlier try, and changes nothing: the next try may be in the log already. */
void requests_on_refused(struct requests *set, uint64_t id, uint64_t term);

/* A leader will never take the request: it ends with the error. Late refusals change nothing here,
 * either. */
void requests_on_impossible(struct requests *set, uint64_t id, uint64_t term,
                            enum etcd_error error);

/* The request that waits for this entry; NULL: none on this node. */
struct request *requests_find(const struct requests *set, uint64_t id);

/* Its entry is applied, but takes effect later, and others pass it
 * (server/keyspace/background_delete.h). So it is not lost, whatever is applied next. */
void requests_on_detached(struct requests *set, struct request *request);

/* Removes the request and runs its `done`; reply.error is set. */
void requests_finish(struct requests *set, struct request *request);

/* An entry of this term was applied: requests that were sent in an earlier term are lost, and
 * queued again. */
void requests_on_term_applied(struct requests *set, uint64_t term);

/* The link to the leader is down. True: requests that were sent to it are still under way. */
bool requests_on_link_lost(struct requests *set, uint64_t term);

/* The leader of the term says how far its log goes. `losses` is the count when it was asked. */
void requests_on_reach(struct requests *set, uint64_t term, uint64_t losses, uint64_t index);

/* All entries up to the index were applied here. */
void requests_on_applied(struct requests *set, uint64_t index);

/* Entries of terms up to this one were applied without being seen here. The outcome of requests
 * that were sent in these terms is unknown, so they end as if they had timed out. */
void requests_on_skipped(struct requests *set, uint64_t term);

/* The caller does not wait any more, and `done` will not run. A request that was sent may still be
 * applied. */
void requests_cancel(struct requests *set, struct request *request);

/* Ends all requests with the error. */
void requests_fail_all(struct requests *set, enum etcd_error error);

#endif
