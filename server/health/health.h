/* health.h: turns the reports of all reachable nodes into one assessment, which `doctor`, `top`,
 * `survive` and the console render.
 *
 * The side that has a quorum is believed. Silence proves nothing: a member is down only if its peer
 * port refuses connections and no node hears from it, and quorum is lost only if the silent members
 * could not form one either. A report may be a few election timeouts behind the facts.
 *
 * Findings go into the support bundle, so their text is built only from constants, numbers, and the
 * nodes' names, addresses, zones and versions. It never quotes an error, which may contain a URL.
 * Prefixes and users are only in a finding's `detail`, which the bundle omits.
 *
 * Owner:    the caller. The assessment points into the reports, and is too large for a stack.
 * Thread:   any; no state, clock or I/O.
 * Bounds:   the constants below. Further items are omitted, and long texts are truncated.
 * Errors:   none; what a report lacks is unknown. */
#ifndef SERVER_HEALTH_HEALTH_H
#define SERVER_HEALTH_HEALTH_H

#include "base/slice.h"
#include "operations.pb-c.h"
#include "proto/readiness.h"
#include "raft/types.h"
#include "server/health/flows.h"

enum {
    HEALTH_MEMBERS_MAX = RAFT_MEMBERS_MAX,
    HEALTH_STANDBYS_MAX = 32,
    HEALTH_LOSSES_MAX = 1 + HEALTH_MEMBERS_MAX * (HEALTH_MEMBERS_MAX + 5) / 2,
    HEALTH_FINDINGS_MAX = 32 * HEALTH_MEMBERS_MAX,
    HEALTH_NAME_BYTES = 64,
    HEALTH_TEXT_BYTES = 256,
    HEALTH_DETAIL_BYTES = 1024,
    HEALTH_CELL_BYTES = 32,
    HEALTH_HISTORY_MS = 5 * 60 * 1000, /* of samples that a report should have */
};

/* ---- input ---- */

enum health_origin {
    HEALTH_ENDPOINT,         /* the operator named it */
    HEALTH_STANDBY_ENDPOINT, /* likewise, and expects a standby there */
    HEALTH_DISCOVERED,       /* a client URL from the member list */
};

/* A node that was sent a MemberStatsRequest with `gathers`. */
struct health_source {
    enum health_origin origin;
    struct slice endpoint;
    const Holdfastpb__MemberStatsResponse *response; /* NULL: none */
    bool is_silent;                                  /* it did not even return an error */
    const char *tls_failure;                         /* from health_tls_failure; NULL: none */
};

struct backup_keys;

struct health_input {
    const struct health_source *sources;
    size_t count;
    bool awaited_witness;           /* so a probe that is still pending has failed */
    const struct backup_keys *keys; /* the operator's; may be NULL */
};

/* ---- the assessment ---- */

/* In order of severity. An unknown result ranks above a warning, because it may hide a failure. */
enum health_status { HEALTH_OK, HEALTH_WARNING, HEALTH_UNKNOWN, HEALTH_FAILED, HEALTH_STATUSES };
extern const char *const health_status_names[HEALTH_STATUSES];

enum health_state {
    HEALTH_STATE_UNKNOWN,
    HEALTH_STATE_HEALTHY,
    HEALTH_STATE_BEHIND,
    HEALTH_STATE_REFUSING,    /* it rejects all clients */
    HEALTH_STATE_CUT_OFF,     /* it runs, but lacks a link to the leader, or to any quorum */
    HEALTH_STATE_UNREACHABLE, /* from the side that has the quorum: either down or cut off */
    HEALTH_STATE_DOWN,
    HEALTH_STATE_NEVER_STARTED,
};

enum health_quorum {
    HEALTH_QUORUM_UNKNOWN,
    HEALTH_QUORUM_PRESENT,    /* a quorum follows a leader */
    HEALTH_QUORUM_LEADERLESS, /* one could be elected */
    HEALTH_QUORUM_LOST,
};

/* A set of members has one bit per position in health.members, and the next for the witness. */
struct health_member {
    uint64_t id;
    char name[HEALTH_NAME_BYTES]; /* safe to print, like the next two */
    char zone[HEALTH_NAME_BYTES];
    char host[HEALTH_TEXT_BYTES]; /* "": unknown */
    bool votes;
    bool is_up; /* known to be running */
    bool is_caught_up;
    bool reaches_witness;
    uint64_t entries_behind;
    uint32_t cut_off_from;
    enum health_state state;
    enum health_status status;
    char label[HEALTH_NAME_BYTES];                 /* its state, for a table */
    const Holdfastpb__MemberState *listed;         /* in health.view */
    const Holdfastpb__MemberStatsResponse *report; /* NULL: none */
};

struct health_standby {
    char address[HEALTH_TEXT_BYTES]; /* health_address of its peer URL */
    enum health_status status;
    char text[HEALTH_TEXT_BYTES]; /* a sentence without its subject */
    struct readiness_report readiness;
};

enum health_loss_kind {
    HEALTH_LOSS_MEMBER,
    HEALTH_LOSS_WITNESS,
    HEALTH_LOSS_HOST, /* of several members */
    HEALTH_LOSS_ZONE,
    HEALTH_LOSS_PAIR,
};

/* What would happen if these members failed now. */
struct health_loss {
    enum health_loss_kind kind;
    const char *domain; /* the host or zone; otherwise NULL */
    uint32_t members;
    size_t voters_left;        /* that are known to be healthy */
    enum health_status status; /* of the service; never HEALTH_WARNING */
    bool is_single;            /* it counts toward health.tolerance */
};

enum health_disaster {
    HEALTH_DISASTER_MEMBER, /* any one, with the others on its host; or the witness */
    HEALTH_DISASTER_ZONE,
    HEALTH_DISASTER_REGION, /* all members; the standbys and their repository remain */
    HEALTH_DISASTER_DISKS,  /* of the members and standbys; the repository remains */
    HEALTH_DISASTERS,
};

#define HEALTH_UNKNOWN_MS UINT64_MAX

/* Whether the cluster would recover if the disaster happened now. */
struct health_recovery {
    enum health_status status; /* HEALTH_WARNING: nothing is known against it, but it is untested */
    /* Each of these may be HEALTH_UNKNOWN_MS. */
    uint64_t loss_ms;                     /* writes that were acknowledged before this survive */
    uint64_t time_ms;                     /* an estimate, without the operator's own delay */
    uint64_t shown_ms;                    /* the age of the last evidence that it would */
    const struct health_standby *standby; /* the one to promote; otherwise NULL */
    char text[HEALTH_TEXT_BYTES];         /* how, or why not */
};

struct health_finding {
    const char *check;
    enum health_status status;
    char message[HEALTH_TEXT_BYTES];
    const char *detail;            /* sentences that name the culprit; NULL: none */
    const char *fix;               /* empty for HEALTH_OK */
    char alert[HEALTH_NAME_BYTES]; /* its section of the runbook; "": it is only advice */
};

/* A summary of flows.h, with space to merge another into it. */
struct health_flows {
    struct flow items[2 * FLOWS_MAX];
    size_t count;
};

struct health {
    const Holdfastpb__NodeView *view; /* the leader's, or else the newest; never NULL */
    bool is_restricted;               /* it lacks what requires the root role */
    struct health_member members[HEALTH_MEMBERS_MAX]; /* sorted by name */
    size_t count;
    struct health_standby standbys[HEALTH_STANDBYS_MAX];
    size_t standby_count;

    enum health_quorum quorum;
    const struct health_member *leader; /* NULL unless HEALTH_QUORUM_PRESENT */
    size_t voters;                      /* including the witness, like the next two */
    size_t healthy_voters;
    size_t quorum_size;
    bool has_witness;
    bool is_on_one_site;
    enum health_status witness_status;
    const char *witness_text; /* a sentence without its subject */
    const char *outage;       /* why a quorum serves no clients; NULL: no such reason */
    const Holdfastpb__BackupStats *backup; /* the leader's, or else any member's, or NULL */
    bool lacks_archive;                    /* known to have none */

    bool has_traffic; /* of all members that have reported it */
    struct health_flows clients;
    struct health_flows prefixes;

    struct health_loss losses[HEALTH_LOSSES_MAX];
    size_t loss_count;
    /* The worst loss of one member, the witness or a host. A cluster on the loopback interface
     * is meant to have a single host, which therefore does not count. */
    enum health_status tolerance;
    /* These are no findings, since a cluster may do without zones, standbys or a backup. */
    struct health_recovery recoveries[HEALTH_DISASTERS];

    enum health_status headline_status;
    char headline[HEALTH_TEXT_BYTES];
    char summary[HEALTH_TEXT_BYTES]; /* the sentences that follow the headline */

    /* Each check yields either one HEALTH_OK finding, or one or more others. The checks of
     * pending operations, standbys and faulty repositories yield nothing if there are none. */
    enum health_status status; /* the worst of them */
    struct health_finding findings[HEALTH_FINDINGS_MAX];
    size_t finding_count;
    char nospace_detail[HEALTH_DETAIL_BYTES];
    char growth_detail[HEALTH_DETAIL_BYTES];
    char full_quotas_detail[HEALTH_DETAIL_BYTES];
};

void health_assess(const struct health_input *input, struct health *ret_health);

/* A row of the table of disasters, as all tools show it. The pointers are static. */
struct health_recovery_cells {
    const char *name; /* for scripts */
    const char *title;
    const char *answer;
    char loss[HEALTH_CELL_BYTES];
    char time[HEALTH_CELL_BYTES];
    char shown[HEALTH_CELL_BYTES];
};
struct health_recovery_cells health_recovery_cells(const struct health *h,
                                                   enum health_disaster disaster);

/* Returns the named statistic, or 0 if the report is NULL or lacks it. */
uint64_t health_statistic(const Holdfastpb__MemberStatsResponse *report, const char *name);

/* Translates a client's error into a constant that a finding may quote. Returns NULL unless TLS is
 * the reason. */
const char *health_tls_failure(const char *error);

/* Returns the part of a URL after its scheme and user. */
struct slice health_address(struct slice url);

#endif
