/* api.h: the state and the helpers that all handlers (server/services) share, over one node.
 *
 * A handler checks its request. Then it either answers, or asks the node and answers when the
 * node's result arrives. What the handler keeps meanwhile is in the call's arena; a call that is
 * lost first withdraws its request from the node.
 *
 * Owner:    struct services.
 * Thread:   the loop's; long reads run as jobs on views.
 * Bounds:   jobs_max long reads run at a time, read_waits_max wait for one of these to end, and an
 *           answer has at most response_bytes_max. Beyond these limits: RESOURCE_EXHAUSTED. */
#ifndef SERVER_API_API_H
#define SERVER_API_API_H

#include <stdatomic.h>

#include "base/log_limit.h"
#include "rpc.pb-c.h"
#include "server/api/audit.h"
#include "server/api/method.h"
#include "server/api/short_reads.h"
#include "server/api/slow.h"
#include "server/auth/sessions.h"
#include "server/auth/verifier.h"
#include "server/node/node.h"

struct standby;

struct api_options {
    struct io *io;
    struct node *node;
    const struct keyspace *keyspace; /* that calls are served from */
    uint32_t request_bytes_max;      /* --max-request-bytes */
    uint32_t txn_ops_max;            /* --max-txn-ops */
    uint32_t jobs_max;               /* as many as IO_LANE_READ has threads; at least 3 */
    uint32_t read_waits_max;
    uint64_t response_bytes_max;
    uint64_t snapshot_bytes_per_s; /* for one client */
    uint32_t watches_max;
    uint32_t watch_waiting_bytes;
    uint64_t watch_notify_ms;     /* --watch-progress-notify-interval */
    bool client_cert_auth;        /* --client-cert-auth: a certificate's common name is a user */
    const struct jwt *jwt;        /* --auth-token jwt; NULL: tokens are simple */
    uint64_t token_ttl_ms;        /* --auth-token-ttl, of simple tokens */
    uint32_t bcrypt_cost;         /* --bcrypt-cost */
    uint64_t slow_request_ms;     /* --warning-unary-request-duration; 0: never */
    uint64_t slow_work_ms;        /* --warning-apply-duration; 0: never */
    uint32_t election_timeout_ms; /* streams that want a leader end after three without one */
    const char *version;          /* what Status answers */
    const char *const *warnings;  /* about unsafe settings, for /readyz?verbose; ends with NULL */
    struct audit *audit;          /* NULL: there is no audit log */
    enum audit_level audit_level;
    struct standby *standby; /* NULL: this is a member */
};

struct api {
    struct api_options options;
    struct arena scratch;        /* for one short read */
    struct arena stream_request; /* for one message of a stream of requests */
    const struct api_method *methods;
    struct grpc_method grpc_methods[API_METHODS_MAX]; /* one for each of the methods */
    struct list streams;          /* struct api_call: calls that may go on for long */
    struct list streams_to_check; /* the same: those that may have lost their login or leader */
    struct timer leader_check;
    uint32_t leader_misses;        /* successive checks that found no leader */
    uint64_t auth_unknown_refused; /* requests that failed with node_auth_refusal */
    int32_t probes_waiting;        /* for a ReadIndex */
    uint64_t low_disk_aborts;      /* calls that api_jobs_abort_views has aborted */
    uint64_t auth_epoch;           /* at which open calls were last checked */
    uint64_t tier_epoch;           /* at which connections were last assigned to budgets */
    struct sessions sessions;
    struct verifier verifier;
    struct list jobs;       /* struct api_job: those that have been started */
    uint32_t jobs_running;  /* those with a permit */
    bool has_job_ended;     /* since the last turn */
    struct list read_waits; /* struct long_read, in the order of their turns */
    uint32_t read_wait_count;
    atomic_bool overdraft_is_taken; /* job.h */
    struct short_reads short_reads;
    struct cold cold;
    uint64_t cold_reads;
    uint64_t drains;        /* as of the last turn */
    uint64_t packing_bytes; /* of large_response.h */
    uint64_t jobs_refused;  /* by read_waits_max */
    uint64_t views_refused; /* because all views were in use */
    struct slow_call slowest[SLOW_CALLS_MAX];
    uint64_t slow_calls;
    struct log_limit slow_lines;
    bool is_ending;
};

/* False: no memory; api_close may be called then, too. */
bool api_open(struct api *api, const struct api_options *options);
void api_close(struct api *api); /* call when no call and no job is left */

/* Whether no job is left. Jobs outlive their calls, and the node waits only for those with a view.
 */
bool api_is_idle(const struct api *api);

/* Call when the server ends: it ends the streams, which would otherwise never end. Other calls are
 * completed. */
void api_end_streams(struct api *api);

/* Sets the limits of the resources that the API charges. Call it before any client connects. */
void api_set_limits(const struct api *api, struct budget *budget);

/* Resumes work that waited for room, here or at the clients. */
void api_turn_end(struct api *api, struct grpc_server *grpc);

/* ---- for handlers ---- */

/* Call when a call is about to wait in the node's queue of BUDGET_WRITES or BUDGET_READS. If it is
 * half full, the connections of the principals that hold most of it are not read for a while. So
 * requests that a client sends too fast wait at the client, where they cost nothing.
 * False: the principal's share is used up nevertheless; refuse with ETCD_E_TOO_MANY_REQUESTS. */
bool api_wait_begin(struct api_call *call, enum budget_resource queue) MUST_USE;

/* Call when any wait for the node is over. */
void api_wait_end(struct api_call *call);

/* Releases the call's place in the queue, if it has one. */
void api_queue_release(struct api_call *call);

/* api_wait_begin, then node_submit. request->done also runs for a refusal. */
void api_submit(struct api_call *call, struct request *request);

/* api_wait_begin, then node_read. The caller is authorised again before read->done runs. */
void api_read(struct api_call *call, struct read *read);

/* api_wait_begin, then node_read_after_delete. */
void api_read_after_delete(struct api_call *call, struct read *read);

bool api_has_leader(const struct api *api);

/* Whether the operator asks, on the control socket, while there is no leader to confirm an answer:
 * then what this member knows is better than an error. */
bool api_answers_alone(const struct api_call *call);

/* Whether users count, as applied here. */
const struct auth_status *api_auth(const struct api *api);

/* Registers a call that may run for long. It ends with the server, or when it asked for a leader
 * and there has been none for a while. */
void api_add_stream(struct api *api, struct api_call *call);

/* Fills in which member answers; revision 0 is replaced by the newest one. */
void api_fill_header(const struct api *api, Etcdserverpb__ResponseHeader *header);

#endif
