/* migrate.h: the parts of `migrate`, which follows another cluster with the same revisions.
 *
 * The target has the source's keys up to some revision. Each later change of the source becomes the
 * next revision of the target, so both give the same revisions for all times: clients and their
 * watches can go on at the target where they were.
 *
 * Owner:    migrate.c opens and closes everything.
 * Thread:   one.
 * Errors:   false, and *ret_error says what to do. While a cluster does not answer, the calls below
 *           wait for it, as long as that takes. */
#ifndef TOOLS_CTL_MIGRATE_MIGRATE_H
#define TOOLS_CTL_MIGRATE_MIGRATE_H

#include "base/arena.h"
#include "command.pb-c.h"
#include "maintenance.pb-c.h"
#include "tools/client/stream.h"
#include "tools/ctl/cli/run.h"
#include "watch.pb-c.h"

/* Changes on their way to the target. */
struct migrate_changes {
    struct arena arena;
    Holdfastpb__Replay *items[512];
    size_t count;
    size_t bytes;
    bool is_plain; /* the target is etcd, which takes one transaction after the other */
};

struct migrate_lease {
    int64_t id;
    uint64_t renew_ms; /* when it is renewed next */
};

/* The source's leases, which the target has, too. They are renewed there: otherwise they would end
 * at another moment than in the source, and delete their keys. */
struct migrate_leases {
    struct migrate_lease *items; /* by id */
    size_t count;
    size_t room;
    struct client_stream *renewals; /* NULL: must be opened */
    uint64_t review_ms;             /* when both lists are compared next */
};

/* Compares all keys of both, page by page. */
struct migrate_compare {
    int64_t revision; /* of the last page; 0: no pass has begun */
    uint8_t *next;    /* first key of the next page; owned */
    size_t next_size;
    uint64_t keys;      /* compared in this pass */
    uint64_t passes;    /* finished */
    uint64_t different; /* keys, in all passes */
};

struct migration {
    struct ctl *ctl;
    struct ctl source_run; /* the same run, but its endpoints are the source's */
    struct client *source;
    struct client *target;
    int64_t revision;             /* of the target: it has all changes up to here */
    int64_t source_revision;      /* as it was heard last */
    int timer;                    /* readable once a second */
    Etcdserverpb__AlarmType stop; /* the alarm that stops writes to the source */
    struct migrate_changes changes;
    struct migrate_leases leases;
    struct migrate_compare compare;
};

/* As client_call, but it calls again while the cluster does not answer; so the request may be made
 * twice. */
bool migrate_call(struct migration *m, struct client *of, const struct client_method *method,
                  const ProtobufCMessage *request, ProtobufCMessage **ret_response,
                  struct client_error *ret_why) MUST_USE;
/* Whether to call again after this error. If so, it is printed, and the leases are renewed. */
bool migrate_waits(struct migration *m, const struct client_error *why) MUST_USE;
bool migrate_revision_get(struct migration *m, struct client *of, int64_t *ret_revision,
                          struct ctl_error *ret_error) MUST_USE;

/* What has to be done once a second, if that is now. */
bool migrate_tick(struct migration *m, struct ctl_error *ret_error) MUST_USE;
/* Says why the source has ended a watch. Returns false. */
bool migrate_watch_refused(const Etcdserverpb__WatchResponse *response,
                           struct ctl_error *ret_error);

/* Makes changes until the target is less than a few thousand revisions behind. `all`: what the
 * watch of the source asks for. */
bool migrate_backlog_take(struct migration *m, const Etcdserverpb__WatchCreateRequest *all,
                          struct ctl_error *ret_error) MUST_USE;

/* Takes the changes that the response has, which has whole revisions. They gather until there are
 * many, or until migrate_changes_send: a live source sends each change by itself, and one request
 * for each would be too slow. */
bool migrate_changes_take(struct migration *m, const Etcdserverpb__WatchResponse *response,
                          struct ctl_error *ret_error) MUST_USE;

/* Makes the changes in the target that were taken. */
bool migrate_changes_send(struct migration *m, struct ctl_error *ret_error) MUST_USE;

/* Gives the target this lease, if it does not have it yet. */
bool migrate_lease_need(struct migration *m, int64_t id, struct ctl_error *ret_error) MUST_USE;
/* Renews the leases that are due. Every few seconds, or with is_last, it also grants new leases and
 * revokes those that have ended in the source. */
bool migrate_leases_tick(struct migration *m, bool is_last, struct ctl_error *ret_error) MUST_USE;
/* Renews the leases that are due. What fails is tried again the next time. */
void migrate_leases_renew(struct migration *m);
/* Learns which leases the target has already. */
bool migrate_leases_load(struct migration *m, struct ctl_error *ret_error) MUST_USE;
void migrate_leases_done(struct migration *m);

/* Compares until budget_ms have passed, or to the end of the pass. Prints the keys that differ. */
bool migrate_compare_step(struct migration *m, uint32_t budget_ms, struct ctl_error *ret_error)
    MUST_USE;
/* Forgets what was compared: the target may lack a change. */
void migrate_compare_restart(struct migrate_compare *c);

#endif
