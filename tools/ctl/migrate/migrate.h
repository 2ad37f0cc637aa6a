/* migrate.h: the internals of `migrate`, which replicates another cluster and preserves its
 * revisions.
 *
 * The target starts with the source's keys up to some revision. Each later change in the source
 * becomes the target's next revision, so the revisions of both clusters always match, and clients
 * and their watches can resume on the target where they left off.
 *
 * Owner:    migrate.c opens and closes everything.
 * Thread:   one.
 * Errors:   functions return false and set *ret_error. While a cluster is unreachable, they retry
 *           indefinitely. */
#ifndef TOOLS_CTL_MIGRATE_MIGRATE_H
#define TOOLS_CTL_MIGRATE_MIGRATE_H

#include "base/arena.h"
#include "command.pb-c.h"
#include "maintenance.pb-c.h"
#include "tools/client/stream.h"
#include "tools/ctl/cli/run.h"
#include "watch.pb-c.h"

/* The batch of changes not yet sent to the target. */
struct migrate_changes {
    struct arena arena;
    Holdfastpb__Replay *items[512];
    size_t count;
    size_t bytes;
    bool is_etcd; /* the target is etcd, so transactions are sent one by one */
};

struct migrate_lease {
    int64_t id;
    uint64_t renew_ms; /* time of the next renewal */
};

/* The source's leases, mirrored on the target. They are kept alive there, or they would expire at a
 * different time than in the source and delete their keys. */
struct migrate_leases {
    struct migrate_lease *items; /* sorted by ID */
    size_t count;
    size_t capacity;
    struct client_stream *renewals; /* NULL: must be opened */
    uint64_t reconcile_ms;          /* time of the next reconciliation */
};

/* State of the page-by-page comparison of both clusters. */
struct migrate_compare {
    int64_t revision; /* of the last page; 0: no pass in progress */
    uint8_t *next;    /* first key of the next page; owned */
    size_t next_size;
    uint64_t keys;      /* compared in this pass */
    uint64_t passes;    /* completed */
    uint64_t different; /* differing keys, over all passes */
};

struct migration {
    struct ctl *ctl;
    struct ctl source_ctl; /* a copy with the source's endpoints and credentials */
    struct client *source;
    struct client *target;
    int64_t revision;                   /* of the target, which has all changes up to it */
    int64_t source_revision;            /* as last observed */
    int timer;                          /* readable once a second */
    Etcdserverpb__AlarmType stop_alarm; /* stops writes to the source */
    struct migrate_changes changes;
    struct migrate_leases leases;
    struct migrate_compare compare;
};

/* Like client_call, but retries while the cluster is unreachable, so the request may execute
 * twice. */
bool migrate_call(struct migration *m, struct client *client, const struct client_method *method,
                  const ProtobufCMessage *request, ProtobufCMessage **ret_response,
                  struct client_error *ret_why) MUST_USE;
/* Returns true if the error is transient, after printing it and renewing the leases. */
bool migrate_should_retry(struct migration *m, const struct client_error *why) MUST_USE;
bool migrate_revision_get(struct migration *m, struct client *client, int64_t *ret_revision,
                          struct ctl_error *ret_error) MUST_USE;

/* Runs the once-per-second work, if it is due. */
bool migrate_tick(struct migration *m, struct ctl_error *ret_error) MUST_USE;
/* Sets *ret_error to the reason why the source canceled a watch. Returns false. */
bool migrate_watch_canceled(const Etcdserverpb__WatchResponse *response,
                            struct ctl_error *ret_error);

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

/* Grants the lease on the target, unless it already exists there. */
bool migrate_lease_ensure(struct migration *m, int64_t id, struct ctl_error *ret_error) MUST_USE;
/* Renews the leases that are due. Every few seconds, or with is_last, it also grants new leases and
 * revokes those that the source no longer has. */
bool migrate_leases_tick(struct migration *m, bool is_last, struct ctl_error *ret_error) MUST_USE;
/* Renews the leases that are due. Failures are retried on the next call. */
void migrate_leases_renew(struct migration *m);
/* Loads the leases that the target already has. */
bool migrate_leases_load(struct migration *m, struct ctl_error *ret_error) MUST_USE;
void migrate_leases_done(struct migration *m);

/* Compares keys for budget_ms or until the end of the pass, printing those that differ. */
bool migrate_compare_step(struct migration *m, uint32_t budget_ms, struct ctl_error *ret_error)
    MUST_USE;
/* Restarts the comparison, because the target may have missed a change. */
void migrate_compare_restart(struct migrate_compare *c);

#endif
