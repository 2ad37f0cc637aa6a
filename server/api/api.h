/* api.h: the handlers of methods.h, a file for each service, over one node.
 *
 * A handler checks its request. Then it either answers, or asks the node and answers when the
 * node's result arrives. What the handler keeps meanwhile is in the call's arena; a call that is
 * lost first withdraws its request from the node.
 *
 * Owner:    main.
 * Thread:   the loop's; long reads run as jobs on views.
 * Bounds:   jobs_max long reads run at a time, read_waits_max wait for one of these to end, and an
 *           answer has at most response_bytes_max. Beyond these limits: RESOURCE_EXHAUSTED. */
#ifndef SERVER_API_API_H
#define SERVER_API_API_H

#include <stdatomic.h>

#include "base/log_limit.h"
#include "cluster.pb-c.h"
#include "rpc.pb-c.h"
#include "server/api/audit.h"
#include "server/api/long_read.h"
#include "server/api/slow.h"
#include "server/auth/sessions.h"
#include "server/auth/verifier.h"
#include "server/node/flow/short_reads.h"
#include "server/services/methods.h"
#include "server/services/watch.h"

/* The API and storage version that clients are told. Clients test it before they use a feature. */
#define SERVICE_STORAGE_VERSION        "3.7.0"
#define SERVICE_STORAGE_VERSION_BEFORE "3.6.0" /* a cluster that can still be downgraded */

struct reflection;
struct standby;

struct services_options {
    struct io *io;
    struct node *node;
    uint32_t request_bytes_max; /* --max-request-bytes */
    uint32_t txn_ops_max;       /* --max-txn-ops */
    uint32_t jobs_max;          /* as many as IO_LANE_READ has threads; at least 3 */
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

struct services {
    struct services_options options;
    struct arena scratch;        /* for one short read */
    struct arena stream_request; /* for one message of a stream of requests */
    const struct api_method *methods;
    struct grpc_method grpc_methods[API_METHODS_MAX]; /* one for each of the methods */
    struct list streams;          /* struct api_call: calls that may go on for long */
    struct list streams_to_check; /* the same: those that may have lost their login or leader */
    struct timer leader_check;
    uint32_t leader_misses; /* successive checks that found no leader */
    struct watches watches;
    uint64_t auth_unknown_refused; /* requests that failed with node_auth_refusal */
    int32_t probes_waiting;        /* for a ReadIndex */
    uint64_t low_disk_aborts;      /* calls that pins_end_views has aborted */
    uint64_t auth_epoch;           /* at which open calls were last checked */
    uint64_t tier_epoch;           /* at which connections were last assigned to budgets */
    struct sessions sessions;
    struct verifier verifier;
    uint32_t hashes_running;     /* of new passwords; see SERVICE_HASHES_MAX */
    uint32_t signatures_running; /* of JWTs; at most SERVICE_SIGNATURES_MAX */
    struct list signature_waits; /* struct signee (login.c), in the order of their turns */
    struct map signees;          /* the same, by name */
    uint64_t passwords_refused;
    uint64_t logins_failed;
    uint64_t logins_refused; /* by a rate limit */
    struct log_limit login_lines;
    uint32_t jobs_running;     /* of long reads */
    bool has_job_ended;        /* since the last turn */
    struct list read_waits;    /* struct long_read, in the order of their turns */
    struct list reads_running; /* struct long_read */
    uint32_t read_wait_count;
    atomic_bool job_permit_is_taken; /* job_memory.h */
    struct short_reads short_reads;
    struct cold cold;
    uint64_t cold_reads;
    uint32_t lease_checks_running; /* jobs of keep_alive.c */
    uint32_t lease_check_wait_count;
    struct budget *lease_check_budget; /* holds the queue of those that wait */
    struct list lease_checks;          /* that run: struct check_job */
    struct list health_watches;
    struct list health_watches_due; /* those that may not have been sent health_status yet */
    int health_status;              /* as of the last turn with a watch */
    uint64_t drains;                /* as of the last turn */
    uint64_t packing_bytes;         /* of large_response.h */
    uint64_t jobs_refused;          /* by read_waits_max */
    uint64_t views_refused;         /* because all views were in use */
    struct list snapshots;          /* struct snapshot_call, oldest first */
    uint32_t snapshot_count;
    uint64_t snapshots_refused;     /* by SERVICE_SNAPSHOTS_MAX */
    uint64_t lock_cleanups_refused; /* by BUDGET_WRITES */
    struct slow_call slowest[SLOW_CALLS_MAX];
    uint64_t slow_calls;
    struct log_limit slow_lines;
    struct reflection *reflection; /* NULL: not asked for yet */
    const struct pages *pages;     /* for MemberStats; NULL: the gRPC server does not run */
    bool is_ending;
    void (*jobs_ended)(void *owner); /* of services_await_jobs; NULL: nobody waits */
    void *jobs_ended_owner;
};

enum {
    SERVICE_SNAPSHOTS_MAX = 4,
    SERVICE_LEASE_CHECKS_MAX = 8, /* jobs that check whether a user may renew a lease */
    /* Two threads hash them in a few seconds; clients wait no longer. */
    SERVICE_HASHES_MAX = 128,
    SERVICE_HASHES_RESERVED = 8, /* in addition, for the control socket */
    /* Together they take about as long as one bcrypt hash, with which they share threads. */
    SERVICE_SIGNATURES_MAX = 32,
};

/* False: no memory; services_close may be called then, too. */
bool services_open(struct services *s, const struct services_options *options);
void services_close(struct services *s); /* call when no call and no job is left */

/* Runs fn, at once or later, when no password is hashed and no large answer is packed any more.
 * These jobs outlive their calls. They have no view, so the node does not wait for them. */
void services_await_jobs(struct services *s, void (*fn)(void *owner), void *owner);

/* Call as the last step of such a job's `done`. The services may be freed when it returns. */
void services_on_job_done(struct services *s);

/* Call when the server ends: it ends the streams, which would otherwise never end. Other calls are
 * completed. */
void services_end_streams(struct services *s);

/* Sets the limits of the resources that the services charge. Call it before any client connects. */
void services_set_limits(const struct services *s, struct budget *budget);

/* Resumes work that waited for room, here or at the clients. */
void services_turn_end(struct services *s, struct grpc_server *grpc);

/* ---- shared by the services ---- */

/* Call when a call is about to wait in the node's queue of BUDGET_WRITES or BUDGET_READS. If it is
 * half full, the connections of the principals that hold most of it are not read for a while. So
 * requests that a client sends too fast wait at the client, where they cost nothing.
 * False: the principal's share is used up nevertheless; refuse with ETCD_E_TOO_MANY_REQUESTS. */
bool service_wait_begin(struct api_call *call, enum budget_resource queue) MUST_USE;

/* Call when any wait for the node is over. */
void service_wait_end(struct api_call *call);

/* Releases the call's place in the queue, if it has one. */
void service_queue_release(struct api_call *call);

/* service_wait_begin, then node_submit. request->done also runs for a refusal. */
void service_submit(struct api_call *call, struct request *request);

/* service_wait_begin, then node_read. The caller is authorised again before read->done runs. */
void service_read(struct api_call *call, struct read *read);

/* service_wait_begin, then node_read_later. */
void service_read_later(struct api_call *call, struct read *read);

bool services_have_leader(const struct services *s);

/* Whether the operator asks, on the control socket, while there is no leader to confirm an answer:
 * then what this member knows is better than an error. */
bool service_answers_alone(const struct api_call *call);

/* Whether users count, as applied here. */
const struct auth_status *services_auth(const struct services *s);

/* Registers a call that may run for long. It ends with the server, or when it asked for a leader
 * and there has been none for a while. */
void services_add_stream(struct services *s, struct api_call *call);

/* Fills in which member answers; revision 0 is replaced by the newest one. */
void service_fill_header(const struct services *s, Etcdserverpb__ResponseHeader *header);

/* ---- handlers ---- */

void service_auth_authenticate(struct api_call *call, const ProtobufCMessage *request);
void service_auth_change(struct api_call *call, const ProtobufCMessage *request);
void service_auth_role_get(struct api_call *call, const ProtobufCMessage *request);
void service_auth_role_list(struct api_call *call, const ProtobufCMessage *request);
void service_auth_status(struct api_call *call, const ProtobufCMessage *request);
void service_auth_user_add(struct api_call *call, const ProtobufCMessage *request);
void service_auth_user_change_password(struct api_call *call, const ProtobufCMessage *request);
void service_auth_user_get(struct api_call *call, const ProtobufCMessage *request);
void service_auth_user_list(struct api_call *call, const ProtobufCMessage *request);
void service_kv_put(struct api_call *call, const ProtobufCMessage *request);
void service_kv_delete_range(struct api_call *call, const ProtobufCMessage *request);
void service_kv_txn(struct api_call *call, const ProtobufCMessage *request);
void service_kv_compact(struct api_call *call, const ProtobufCMessage *request);
void service_kv_range(struct api_call *call, const ProtobufCMessage *request);
void service_maintenance_status(struct api_call *call, const ProtobufCMessage *request);
void service_maintenance_defragment(struct api_call *call, const ProtobufCMessage *request);
void service_maintenance_downgrade(struct api_call *call, const ProtobufCMessage *request);
void service_maintenance_hash(struct api_call *call, const ProtobufCMessage *request);
void service_maintenance_snapshot(struct api_call *call, const ProtobufCMessage *request);
void service_maintenance_move_leader(struct api_call *call, const ProtobufCMessage *request);
/* Fills in all members as clients see them, in the call's arena; `members` has room for
 * RAFT_MEMBERS_MAX. False: the arena is full. */
bool service_members_fill(struct api_call *call, Etcdserverpb__Member **members, size_t *ret_count);

void service_cluster_member_add(struct api_call *call, const ProtobufCMessage *request);
void service_cluster_member_remove(struct api_call *call, const ProtobufCMessage *request);
void service_cluster_member_update(struct api_call *call, const ProtobufCMessage *request);
void service_cluster_member_promote(struct api_call *call, const ProtobufCMessage *request);
void service_operations_member_replace(struct api_call *call, const ProtobufCMessage *request);
void service_operations_replay(struct api_call *call, const ProtobufCMessage *request);
void service_operations_log_position(struct api_call *call, const ProtobufCMessage *request);
void service_operations_maintenance(struct api_call *call, const ProtobufCMessage *request);
void service_operations_standby(struct api_call *call, const ProtobufCMessage *request);
void service_operations_finish_upgrade(struct api_call *call, const ProtobufCMessage *request);
/* In server/monitor, which knows the figures. */
void service_operations_member_stats(struct api_call *call, const ProtobufCMessage *request);
void service_operations_cluster_state(struct api_call *call, const ProtobufCMessage *request);
void service_maintenance_alarm(struct api_call *call, const ProtobufCMessage *request);
void service_lease_grant(struct api_call *call, const ProtobufCMessage *request);
void service_lease_revoke(struct api_call *call, const ProtobufCMessage *request);
void service_lease_keep_alive(struct api_call *call, const ProtobufCMessage *request);
void service_lease_keep_alive_end(struct api_call *call);
void service_lease_time_to_live(struct api_call *call, const ProtobufCMessage *request);
void service_lease_leases(struct api_call *call, const ProtobufCMessage *request);
void service_cluster_member_list(struct api_call *call, const ProtobufCMessage *request);
void service_kv_range_stream(struct api_call *call, const ProtobufCMessage *request);
void service_watch_watch(struct api_call *call, const ProtobufCMessage *request);
void service_election_campaign(struct api_call *call, const ProtobufCMessage *request);
void service_election_leader(struct api_call *call, const ProtobufCMessage *request);
void service_election_observe(struct api_call *call, const ProtobufCMessage *request);
void service_election_proclaim(struct api_call *call, const ProtobufCMessage *request);
void service_election_resign(struct api_call *call, const ProtobufCMessage *request);
void service_lock_lock(struct api_call *call, const ProtobufCMessage *request);
void service_lock_unlock(struct api_call *call, const ProtobufCMessage *request);
void service_reflection(struct api_call *call, const ProtobufCMessage *request);
void service_reflection_end(struct api_call *call);
void service_health_check(struct api_call *call, const ProtobufCMessage *request);
void service_health_watch(struct api_call *call, const ProtobufCMessage *request);

/* reflection.c: frees the cached descriptors. NULL is fine. */
void service_reflection_free(struct reflection *reflection);

/* health.c: tells clients that watch the health about changes. */
void service_health_turn_end(struct services *s);

/* snapshot.c: drops the snapshots, since no client will return for the rest of a file. */
void service_snapshots_end(struct services *s);

/* read.c: runs a transaction that was checked and has only ranges. */
void service_read_txn(struct api_call *call, const Etcdserverpb__TxnRequest *request);
/* read.c: answers with the response of a write that was applied, when it has read the keys and
 * values that the response lacks. The response is packed, in the call's arena. */
void service_complete_write(struct api_call *call, const ProtobufCMessageDescriptor *type,
                            struct slice response);

#endif
