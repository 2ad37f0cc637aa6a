/* role.h: what the roles in role_manager.h share: their configuration, and role changes, which
 * commit a transition (state/lifecycle/rule.h) and restart the process.
 *
 * Owner:    each role has a role_change in place, and borrows the manager's role_config.
 * Lifetime: role_change_stop before the node closes; it may be freed once is_running is false.
 * Thread:   the loop's. The record is written in a job.
 * Errors:   a failed write is logged, and may be retried after ROLE_RETRY_MS. */
#ifndef SERVER_STANDBY_ROLE_H
#define SERVER_STANDBY_ROLE_H

#include "server/archiver/repository_job.h"
#include "server/node/replica/transition.h"

enum { ROLE_POLL_MS = 200, ROLE_RETRY_MS = 2000 };

/* peer_join_request, or the simulator's. */
typedef bool promotion_request_fn(const char *url, struct wire_filter *filter,
                                  const struct peer_join_query *query, uint32_t timeout_ms,
                                  struct peer_join_response *ret_response, struct error *error);

/* Builds a new copy of the cluster as member.next, in the background. Call it repeatedly. Returns
 * true once a verified copy that is later than `own` is ready. `last` is the end of the log that it
 * replaces, and *ret_is_archived says whether the archive has all of that log. */
typedef bool standby_copy_fn(void *owner, uint64_t cluster_id, const struct lineage_pos *own,
                             struct raft_pos last, bool *ret_is_archived);

/* All pointers are borrowed. */
struct role_config {
    struct io *io;
    struct node *node;
    const char *url;            /* of the archive in --standby-of; NULL: none */
    const char *const *members; /* the peer URLs in --standby-of */
    size_t member_count;
    const char *data_dir;
    const char *name;
    const struct membership *group; /* the standbys that form a cluster together */
    struct wire_filter *filter;     /* for their URLs */
    promotion_request_fn *send_request;
    uint64_t election_timeout_ms;
    uint64_t check_interval_ms;     /* of readiness.h */
    const struct backup_keys *keys; /* NULL: the archive is not encrypted */
    repository_open_fn *open;
    void (*restart)(void *owner, enum exit_code code, const char *text);
    standby_copy_fn *copy;
    void *owner;
    /* Asks clients to leave, and returns whether they have. Call it until then. */
    bool (*drain_clients)(void *server);
    void *server;
    /* Set by the role manager, which takes over until the restart. `why` is static. */
    void (*on_role_changed)(const struct role_config *config, const char *why);
};

/* Prepares a job for the archive. It uses the repository only once trust_check has passed. */
void role_job_init(struct repository_job *job, const struct role_config *config, void *owner);

/* The minimum recovery point must be on disk before the role changes or the data is replaced. While
 * it is not, this returns false and requests another turn. */
bool role_await_min_point(const struct role_config *config);

struct role_change {
    const struct role_config *config;
    void (*on_failure)(struct role_change *change, const char *why); /* optional */
    void (*on_saved)(struct role_change *change); /* optional; replaces the restart */
    /* The rest is initially zero. */
    struct lifecycle_event role; /* being saved; EVENT_NONE: no change has started */
    bool is_running;
    bool is_stopped;
    int logged_err;
    uint64_t not_before_ms;
    struct record_update update;
};

/* Whether the record is being written, or a retry is not due yet. The role does nothing meanwhile.
 */
bool role_change_is_pending(const struct role_change *change, uint64_t now_ms);

/* Saves the role and restarts. Call again in later turns: it may have to wait, or fail. */
void role_change_begin(struct role_change *change, const struct lifecycle_event *role);

/* Restarts in the saved role, once clients have left. For the owner of on_saved. */
void role_change_restart(struct role_change *change);

/* A write in progress completes, but the process is no longer restarted. */
void role_change_stop(struct role_change *change);

#endif
