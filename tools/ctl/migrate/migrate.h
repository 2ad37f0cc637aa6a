/* migrate.h: the internals of `migrate`, which replicates another cluster and preserves its
 * revisions.
 *
 * The target starts with the source's keys up to some revision. Each later change in the source
 * becomes the target's next revision, so the revisions of both clusters always match, and clients
 * and their watches can resume on the target where they left off.
 *
 * Two fences make the cutover safe. An alarm stops every change to the source (cutover.c), and the
 * target accepts changes only from the newest run of the command, until it cuts over (target.c).
 *
 * Owner:    migrate.c opens and closes everything.
 * Thread:   one.
 * Errors:   functions return false and set *ret_error. While a cluster is unreachable, they retry
 *           indefinitely, except while writes on the source are stopped. */
#ifndef TOOLS_CTL_MIGRATE_MIGRATE_H
#define TOOLS_CTL_MIGRATE_MIGRATE_H

#include "base/arena.h"
#include "client/stream.h"
#include "operations.pb-c.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/cli/pager.h"
#include "tools/ctl/cli/run.h"
#include "watch.pb-c.h"

/* The batch of changes not yet sent to the target. */
struct migrate_changes {
    struct arena arena;
    Holdfastpb__Replay *items[512];
    size_t count;
    size_t bytes;
    size_t unchecked_bytes; /* sent since the last check for a compaction */
};

struct migrate_lease {
    int64_t id;
    uint64_t renew_ms; /* time of the next renewal */
    bool is_verified;  /* its TTL matches the source's, and no key has been attached since */
};

/* The source's leases, mirrored on the target. They must not expire there, or they would delete
 * their keys at a different revision. Holdfast defers expiry; etcd needs renewals. */
struct migrate_leases {
    struct migrate_lease *items; /* sorted by ID */
    size_t count;
    size_t capacity;
    struct client_stream *renewals; /* NULL: must be opened */
    uint64_t reconcile_ms;          /* time of the next reconciliation */
};

/* State of the page-by-page comparison of both clusters. */
struct migrate_compare {
    struct ctl_pager pager; /* has_more while a pass is in progress */
    uint64_t keys;          /* compared in this pass */
    uint64_t passes;        /* completed */
    uint64_t different;     /* differing keys, over all passes */
};

enum migrate_phase {
    MIGRATE_FOLLOWING,
    MIGRATE_CHECKED,    /* the target is fit for a cutover, and is catching up once more */
    MIGRATE_STOPPED,    /* the source's alarm may have been raised */
    MIGRATE_COMMITTING, /* the target may have recorded the cutover */
    MIGRATE_COMPLETE,
};

struct migrate_cutover {
    enum migrate_phase phase;
    uint64_t stopped_ms;   /* when writes were stopped on the source */
    uint64_t deadline_ms;  /* when to give up after that; 0: writes have not been stopped */
    int64_t last_revision; /* of the source, once writes have stopped */
    bool source_is_etcd;
    int64_t source_reopen_id; /* what a rollback must pass as --reopen; 0: nothing */
};

struct migration {
    struct ctl *ctl;
    struct ctl source_ctl; /* a copy with the source's endpoints and credentials */
    struct client *source;
    struct client *target;
    int64_t id; /* of this run: its fencing token, and the member ID of its alarms */
    bool target_is_etcd;
    bool holds_token;         /* the target has accepted `id` */
    bool is_superseded;       /* it has since accepted another run's */
    int64_t revision;         /* of the target, which has all changes up to it */
    int64_t source_revision;  /* as last observed */
    int64_t compact_revision; /* the last that was copied; starts at 1 */
    int timer;                /* readable once a second */
    struct migrate_cutover cutover;
    struct migrate_changes changes;
    struct migrate_leases leases;
    struct migrate_compare compare;
};

/* Like client_ask, but retries while the cluster is unreachable, so the request may execute
 * twice. */
void *migrate_call(struct migration *m, struct client *client, const struct client_method *method,
                   const ProtobufCMessage *request, struct arena *arena,
                   struct client_error *ret_why) MUST_USE;
/* Converts the error of a call. Returns false. */
bool migrate_call_failed(const struct client_error *why, struct ctl_error *ret_error);
/* migrate_call, followed by migrate_call_failed if it fails. */
void *migrate_ask(struct migration *m, struct client *client, const struct client_method *method,
                  const ProtobufCMessage *request, struct arena *arena, struct ctl_error *ret_error)
    MUST_USE;
/* Returns true if the error is transient and this run should continue, after printing it and
 * renewing the leases. */
bool migrate_should_retry(struct migration *m, const struct client_error *why) MUST_USE;
bool migrate_revision_get(struct migration *m, struct client *client, int64_t *ret_revision,
                          struct ctl_error *ret_error) MUST_USE;

/* Runs the once-per-second work, if it is due. */
bool migrate_tick(struct migration *m, struct ctl_error *ret_error) MUST_USE;
/* Sets *ret_error to the reason why the source canceled a watch. Returns false. */
bool migrate_watch_canceled(const Etcdserverpb__WatchResponse *response,
                            struct ctl_error *ret_error);

/* Operations/Replay. Without changes it reads a cluster's migration state; etcd lacks it. */
extern const struct client_method migrate_replay_method;

/* Reads the migration state of a cluster, or sets *ret_state to NULL if that is etcd. */
bool migrate_state_get(struct migration *m, struct client *client, struct arena *arena,
                       Holdfastpb__ReplayResponse **ret_state, struct ctl_error *ret_error)
    MUST_USE;
/* Chooses m->id. All runs against one target share its upper half, so the source's alarms show
 * which target its writes were stopped for. `state` is the target's, or NULL for etcd. */
bool migrate_id_choose(struct migration *m, const Holdfastpb__ReplayResponse *state,
                       struct ctl_error *ret_error) MUST_USE;
static inline bool migrate_has_same_target(const struct migration *m, uint64_t run_id)
{
    return run_id >> 32 == (uint64_t)m->id >> 32;
}
/* Makes this run the only one that may change a Holdfast target, whose state is `seen`. */
bool migrate_target_claim(struct migration *m, const Holdfastpb__ReplayResponse *seen,
                          struct ctl_error *ret_error) MUST_USE;
/* Returns true if another run has claimed the target, and false if not or if it is unreachable. */
bool migrate_is_superseded(struct migration *m);
/* Sends one step to a Holdfast target under this run's token, or else the equivalent request to
 * etcd. Retries like migrate_call. */
bool migrate_target_change(struct migration *m, Holdfastpb__Replay *step,
                           const struct client_method *etcd_method,
                           const ProtobufCMessage *etcd_request, struct client_error *ret_why)
    MUST_USE;
/* Fails if the target has an alarm, or if a member is close to its quota. Checks all endpoints that
 * respond, or only the current one. */
bool migrate_target_check(struct migration *m, bool all_endpoints, struct ctl_error *ret_error)
    MUST_USE;
/* Compacts the target as far as the source has been compacted. */
bool migrate_compaction_copy(struct migration *m, struct ctl_error *ret_error) MUST_USE;

extern const struct flag migrate_max_pause_flag, migrate_reopen_flag, migrate_force_flag;

/* Finds out which product the source is. Fails if it is itself the target of an unfinished
 * migration, which suggests that the clusters were swapped, unless --force is given. */
bool migrate_source_check(struct migration *m, struct ctl_error *ret_error) MUST_USE;

/* Fails if the source may have been cut over to another cluster. */
bool migrate_cutover_check(struct migration *m, struct ctl_error *ret_error) MUST_USE;

/* Fails unless both clusters have the same authentication status, users, roles and permissions.
 * Passwords cannot be compared. */
bool migrate_auth_check(struct migration *m, struct ctl_error *ret_error) MUST_USE;

/* Advances m->cutover.phase as far as replication and the comparison allow. */
bool migrate_cutover_step(struct migration *m, struct ctl_error *ret_error) MUST_USE;
/* Call after a failure. Re-enables writes on the source if that is safe, and prints its state. */
void migrate_cutover_abort(struct migration *m);

/* Replays the backlog until the target is within a few thousand revisions of the source. `all` is
 * the template for the watches on the source. */
bool migrate_backlog_replay(struct migration *m, const Etcdserverpb__WatchCreateRequest *all,
                            struct ctl_error *ret_error) MUST_USE;

/* Adds the changes in a response, which holds whole revisions, to the batch. The batch is sent when
 * it is full, or by migrate_changes_send: a live source delivers changes one by one, and a request
 * for each would be too slow. */
bool migrate_changes_add(struct migration *m, const Etcdserverpb__WatchResponse *response,
                         struct ctl_error *ret_error) MUST_USE;

/* Sends the batch to the target. */
bool migrate_changes_send(struct migration *m, struct ctl_error *ret_error) MUST_USE;

/* Grants the lease on the target, unless it already exists there. Call it for each key that is
 * attached to the lease. */
bool migrate_lease_ensure(struct migration *m, int64_t id, struct ctl_error *ret_error) MUST_USE;
/* Replays these deletes, which are all events of the next revision, as the revocation of a lease,
 * provided that they match its keys on the target exactly. The batch must be empty. */
bool migrate_lease_replay_revoke(struct migration *m, Mvccpb__Event *const *events, size_t count,
                                 bool *ret_is_replayed, struct ctl_error *ret_error) MUST_USE;
/* Fails if a lease has another TTL on the target, which happens if a client reuses its ID, or
 * if it has expired there. Skips the TTL of those that have not been used since the last call. */
bool migrate_leases_verify(struct migration *m, struct ctl_error *ret_error) MUST_USE;
/* Renews the leases that are due. Every few seconds, or with is_last, it also grants new leases and
 * revokes those that the source no longer has. */
bool migrate_leases_tick(struct migration *m, bool is_last, struct ctl_error *ret_error) MUST_USE;
/* Renews the leases that are due on an etcd target. Returns false if one of them is not renewed,
 * which the next call retries. */
bool migrate_leases_renew(struct migration *m);
/* Loads the leases that the target already has. */
bool migrate_leases_load(struct migration *m, struct ctl_error *ret_error) MUST_USE;
void migrate_leases_done(struct migration *m);

/* Compares keys for budget_ms or until the end of the pass, printing those that differ. */
bool migrate_compare_step(struct migration *m, uint32_t budget_ms, struct ctl_error *ret_error)
    MUST_USE;
/* Restarts the comparison, because the target may have missed a change. */
void migrate_compare_restart(struct migrate_compare *c);

#endif
