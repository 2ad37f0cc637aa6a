/* api.h: per-node state and helpers shared by all handlers (server/services).
 *
 * A handler validates its request, then either responds directly or submits it to the node and
 * responds when the result arrives. It keeps its state in the call's arena. If the call is
 * cancelled first, it withdraws its request from the node.
 *
 * Owner:    struct services.
 * Thread:   the event loop; long reads run as jobs on views.
 * Bounds:   up to jobs_max long reads run at a time, and the others wait as open calls. A response
 * is limited to response_bytes_max, unless it is streamed. Beyond that: RESOURCE_EXHAUSTED. */
#ifndef SERVER_API_API_H
#define SERVER_API_API_H

#include <stdatomic.h>

#include "base/fair_queue.h"
#include "base/log_limit.h"
#include "rpc.pb-c.h"
#include "server/api/audit.h"
#include "server/api/method.h"
#include "server/api/redirect.h"
#include "server/api/short_reads.h"
#include "server/api/slow.h"
#include "server/auth/sessions.h"
#include "server/auth/verifier.h"
#include "server/node/node.h"

struct backup_keys;
struct role_manager;
struct sketch;
struct standby;

struct api_options {
    struct io *io;
    struct node *node;
    const struct keyspace *keyspace; /* the keyspace that calls are served from */
    uint32_t request_bytes_max;      /* --max-request-bytes */
    uint32_t txn_ops_max;            /* --max-txn-ops */
    uint32_t jobs_max;               /* number of IO_POOL_READ threads; at least 3 */
    uint64_t response_bytes_max;
    uint64_t snapshot_bytes_per_s; /* per client */
    uint32_t watches_max;
    uint64_t watch_keys_bytes_max;
    uint32_t watch_waiting_bytes;
    uint64_t watch_notify_ms;     /* --watch-progress-notify-interval */
    bool client_cert_auth;        /* --client-cert-auth: a certificate's common name is a user */
    bool accepts_any_peer;        /* a peer port does not verify certificates */
    const struct jwt *jwt;        /* --auth-token jwt; NULL: tokens are simple */
    uint64_t token_ttl_ms;        /* --auth-token-ttl, of simple tokens */
    uint32_t bcrypt_cost;         /* --bcrypt-cost */
    uint64_t slow_request_ms;     /* --warning-unary-request-duration; 0: never */
    uint64_t slow_work_ms;        /* --warning-apply-duration; 0: never */
    uint32_t election_timeout_ms; /* require-leader streams fail after three without a leader */
    const char *version;          /* reported by Status */
    const char *const *warnings;  /* unsafe settings, for /readyz?verbose; NULL-terminated */
    struct audit *audit;          /* NULL: no audit log */
    enum audit_level audit_level;
    struct standby *standby;                 /* NULL: this is a member */
    const struct role_manager *role_manager; /* may be NULL */
    const struct backup_keys *backup_keys;   /* --backup-keys; may be empty or NULL */
};

struct api {
    struct api_options options;
    struct arena scratch;        /* for one short read */
    struct arena stream_request; /* for one message of a client stream */
    const struct api_method *methods;
    struct grpc_method grpc_methods[API_METHODS_MAX]; /* one per method */
    struct list streams;          /* struct api_call: potentially long-lived calls */
    struct list streams_to_check; /* streams that may have lost their login or leader */
    struct timer leader_check;
    uint32_t leader_misses;        /* consecutive checks that found no leader */
    uint64_t auth_unknown_refused; /* requests that failed with node_auth_refusal */
    int32_t probes_waiting;        /* for a ReadIndex */
    uint64_t low_disk_aborts;      /* calls aborted by api_jobs_abort_views */
    uint64_t auth_epoch;           /* at which open calls were last checked */
    uint64_t tier_epoch;           /* at which connections were last assigned to budgets */
    struct sessions sessions;
    struct verifier verifier;
    struct list jobs;              /* struct api_job: all started jobs */
    uint32_t jobs_running;         /* jobs that hold a permit */
    bool has_job_ended;            /* since the last turn */
    struct fair_queue read_waits;  /* struct long_read, by principal and connection */
    atomic_bool oversize_is_taken; /* see job.h */
    struct short_reads short_reads;
    struct cold cold;
    uint64_t cold_reads;
    uint64_t decongestions; /* times a congested connection recovered, as of the last turn */
    uint64_t packing_bytes; /* see large_response.h and api_call_reply */
    uint64_t jobs_refused;  /* for lack of memory or views */
    uint64_t views_refused; /* because all views were in use */
    struct slow_call slowest[SLOW_CALLS_MAX];
    uint64_t slow_calls;
    struct sketch *sketch; /* of the traffic (traffic.h) */
    struct log_limit slow_log_limit;
    struct api_redirect redirect;
    bool was_fenced; /* or a standby without its source, as of the last turn */
    bool is_stopping;
};

/* Returns false if out of memory. api_close is safe to call in either case. */
bool api_open(struct api *api, const struct api_options *options);
void api_close(struct api *api); /* all calls and jobs must have finished */

/* Whether all jobs have finished. Jobs outlive their calls, and the node waits only for jobs that
 * hold a view. */
bool api_is_idle(const struct api *api);

/* Closes all streams at shutdown, since they would never finish otherwise. Other calls run to
 * completion. */
void api_end_streams(struct api *api);

/* Sets the limits of the resources that the API charges. Call it before any client connects. */
void api_set_limits(const struct api *api, struct budget *budget);

/* Resumes work that was waiting for capacity, on this node or at a client. */
void api_turn_end(struct api *api, struct grpc_server *grpc);

/* ---- for handlers ---- */

/* Call before a call waits in the node's BUDGET_WRITES or BUDGET_READS queue. Once the queue is
 * half full, reading pauses on the connections of its heaviest users, so that excess requests wait
 * at the client, where they cost nothing. Returns false if the principal's share is exhausted
 * anyway; the caller then fails with ETCD_E_TOO_MANY_REQUESTS. */
bool api_wait_begin(struct api_call *call, enum budget_resource queue) MUST_USE;

/* Call when any wait for the node is over. */
void api_wait_end(struct api_call *call);

/* Releases the call's queue charge, if any. */
void api_queue_release(struct api_call *call);

/* api_wait_begin, then node_submit. request->done also runs if the request is rejected. */
void api_submit(struct api_call *call, struct request *request);

/* api_wait_begin, then node_read. Permissions and the fence are checked again before read->done
 * runs. */
void api_read(struct api_call *call, struct read *read);

/* api_read for a call with nothing else to clean up: cancelling the call cancels the read. */
void api_read_cancellable(struct api_call *call, struct read *read);

/* api_wait_begin, then node_read_after_delete. */
void api_read_after_delete(struct api_call *call, struct read *read);

bool api_has_leader(const struct api *api);

/* Whether the call came over the control socket while there is no leader to confirm a read. The
 * operator is then better served by this member's local state than by an error. */
bool api_may_respond_locally(const struct api_call *call);

/* Returns the auth state as applied on this node. */
const struct auth_status *api_auth(const struct api *api);

/* Registers a long-lived call. It is closed at shutdown or, if it requires a leader, when there has
 * been none for a while. */
void api_add_stream(struct api *api, struct api_call *call);

/* Fills in this member's identity. A revision of 0 is replaced by the current revision. */
void api_fill_header(const struct api *api, Etcdserverpb__ResponseHeader *header);
Etcdserverpb__ResponseHeader api_header(const struct api *api); /* at the current revision */

#endif
