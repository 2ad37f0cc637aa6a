/* services.h: the gRPC services of one node: the API layer (server/api), and the state that
 * individual services keep between calls.
 *
 * Owner:    the daemon. The struct must not move while it is open.
 * Thread:   the event loop.
 * Bounds:   the constants below, and those of api.h. */
#ifndef SERVER_SERVICES_SERVICES_H
#define SERVER_SERVICES_SERVICES_H

#include "base/component.h"
#include "operations.pb-c.h"
#include "server/api/api.h"
#include "server/services/methods.h"
#include "server/services/watch.h"

/* The API and storage version reported to clients, which check it before using a feature. */
#define SERVICE_STORAGE_VERSION      "3.7.0"
#define SERVICE_STORAGE_VERSION_PREV "3.6.0" /* a cluster that can still be downgraded */

enum {
    SERVICE_SNAPSHOTS_MAX = 4,
    SERVICE_LEASE_CHECKS_MAX = 8, /* jobs that check whether a user may renew a lease */
    /* Two threads hash this many in a few seconds, which is as long as clients wait. */
    SERVICE_HASHES_MAX = 128,
    SERVICE_HASHES_RESERVED = 8, /* in addition, for the control socket */
    /* This many take about as long as one bcrypt hash, with which they share threads. */
    SERVICE_SIGNATURES_MAX = 32,
};

struct reflection;

struct contact;

/* For MemberList. All of it is borrowed, and zero on a standby or without a repository. */
struct other_region {
    const struct contact *contact;
    const char *const *client_urls; /* --other-region-client-urls */
    size_t client_url_count;
};

struct services {
    struct api api;
    uint32_t hashes_running;     /* of new passwords; see SERVICE_HASHES_MAX */
    uint32_t signatures_running; /* of JWTs; at most SERVICE_SIGNATURES_MAX */
    struct watches watches;
    struct list signature_waits; /* struct login, oldest first */
    struct other_region other_region;
    uint64_t passwords_refused;
    uint64_t logins_failed;
    uint64_t logins_refused; /* by a rate limit */
    struct log_limit login_log_limit;
    uint32_t lease_checks_running; /* jobs of keep_alive.c */
    struct list lease_check_waits; /* struct renewal, oldest first */
    struct list health_watches;
    struct list health_watches_due; /* watches that may not reflect health_serving */
    unsigned health_serving;        /* the services that served in the last turn with a watch */
    struct list snapshots;          /* struct snapshot_call, oldest first */
    uint32_t snapshot_count;
    uint64_t snapshots_refused;     /* by SERVICE_SNAPSHOTS_MAX */
    uint64_t lock_cleanups_refused; /* by BUDGET_WRITES */
    struct reflection *reflection;  /* NULL: not built yet */
    /* Fills in this member's statistics for MemberStats; returns false if the arena is full. The
     * monitoring endpoints set it before the first call. */
    bool (*fill_stats)(void *owner, const Holdfastpb__MemberStatsRequest *request,
                       struct arena *arena, Holdfastpb__MemberStatsResponse *response);
    void *stats_owner;
};

static inline struct services *services_of_api(struct api *api)
{
    return LIST_ENTRY(api, struct services, api);
}

static inline struct services *services_of(const struct api_call *call)
{
    return services_of_api(call->api);
}

/* Returns false if out of memory. The component must be closed in either case. */
bool services_open(struct services *s, const struct api_options *options);
extern const struct component_ops services_component; /* close it after the last call */

/* Closes all streams at shutdown, since they would never finish otherwise. Other calls run to
 * completion. */
void services_end_streams(struct services *s);

void services_turn_end(struct services *s, struct grpc_server *grpc);

/* Aborts the client snapshots that delay a compaction. Call it while the disk is nearly full. */
void services_abort_snapshots(struct services *s);

#endif
