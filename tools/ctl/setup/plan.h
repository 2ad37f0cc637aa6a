/* plan.h: decides how `apply` gets from the state of a cluster to its description.
 *
 * A plan has these parts, in order, and each is safe to stop after:
 *
 *   1. TLS files, which nodes reload while they run. All nodes trust a CA before any presents a
 *      certificate from it, and present their new certificate before the old one is refused.
 *   2. Members that are down, since starting them can only help the quorum.
 *   3. Membership changes, one at a time, and the retirement of the machines that have left.
 *   4. Standbys and spares that are down.
 *   5. Restarts, one at a time: standbys first, the leader last.
 *
 * Without a cluster that responds, a plan only repairs what may keep it from doing so. The caller
 * then plans again. No plan depends on an earlier one, so an interrupted run is simply repeated.
 *
 * A pure function.
 *
 * Owner:    the caller. The plan refers to machines by their position in the facts.
 * Thread:   any.
 * Bounds:   PLAN_MACHINES_MAX.
 * Errors:   plan.obstacle. */
#ifndef TOOLS_CTL_SETUP_PLAN_H
#define TOOLS_CTL_SETUP_PLAN_H

#include "tools/ctl/setup/description.h"

enum { PLAN_MACHINES_MAX = 64, PLAN_STEPS_MAX = 3 * PLAN_MACHINES_MAX };

enum plan_service {
    PLAN_STOPPED,
    PLAN_STARTING, /* it has not served clients yet */
    PLAN_RUNNING,
};

/* How a machine's installed or loaded files differ from the generated ones. */
enum plan_change {
    PLAN_NEW_CA = 1 << 0,
    PLAN_OLD_CA = 1 << 1,
    PLAN_CERTIFICATE = 1 << 2,
    PLAN_REVOCATIONS = 1 << 3,
    PLAN_SETTINGS = 1 << 4, /* or anything else that takes effect at a restart */
    PLAN_PEERS = 1 << 5,    /* only what the node would need after losing its disk */
    PLAN_WITNESS = 1 << 6,  /* that setting, which implies PLAN_SETTINGS */
};

enum plan_membership {
    PLAN_OUTSIDE,
    PLAN_JOINING, /* it will be promoted once it has caught up */
    PLAN_LEARNER,
    PLAN_VOTER,
};

struct plan_machine {
    const char *name;
    const char *host;
    const char *zone; /* "": none or unknown */
    enum role role;
    bool is_listed;  /* in the description; otherwise it only used to be */
    bool has_joined; /* at any time since it was listed */

    /* From ssh, which is not asked about machines that are no longer listed. */
    bool answers;
    bool has_data;
    enum plan_service service;
    unsigned changes;
    bool is_on_trial; /* `apply` has restarted it, and has not seen it do well since */

    /* From the cluster. */
    enum plan_membership membership;
    bool is_up; /* a member in contact with the leader, or a standby or spare that responds */
    bool is_leader;
    bool is_in_maintenance;
    const struct plan_machine *replaces; /* once it has caught up */
};

struct plan_facts {
    struct plan_machine machines[PLAN_MACHINES_MAX];
    size_t count;
    bool has_cluster; /* a leader has responded */
    bool has_witness;
    bool has_outside_ca;
    bool is_fenced;
    const char *stranger; /* a member that is none of these machines; NULL: none */
    bool has_unknown_voter;
    bool rejoins; /* the operator wants the listed machines back that have dropped out */
};

enum plan_action {
    /* These apply to all their machines at once. */
    PLAN_TRUST,    /* install the CAs */
    PLAN_CERTIFY,  /* install the certificate */
    PLAN_REVOKE,   /* install the revocation list */
    PLAN_DISTRUST, /* install the CAs, without an old one */
    PLAN_COPY,     /* install all files */
    PLAN_BOOTSTRAP,
    PLAN_WAKE, /* start them, and wait for a leader */
    /* These have one machine. */
    PLAN_START, /* wait until it is up; first start or restart it, if it is stopped or outdated */
    PLAN_ADD,
    PLAN_REPLACE,
    PLAN_REMOVE,
    PLAN_RETIRE, /* stop it, and record the revocation of its certificates */
    PLAN_RESTART,
};

struct plan_step {
    enum plan_action action;
    uint64_t machines;                   /* one bit each */
    const struct plan_machine *replaced; /* for PLAN_REPLACE */
    bool needs_witness;                  /* a restart during which the quorum depends on it */
    bool pauses_service; /* a restart in a cluster that is too small to tolerate any failure */
};

struct apply_plan {
    struct plan_step steps[PLAN_STEPS_MAX];
    size_t count;
    enum role primary;     /* as plan_primary */
    struct error obstacle; /* why the steps do not get all the way; unset: they do */
    bool is_refused;       /* because of that, nothing may change, not even the ledger */
};

/* Returns the list that has the members now. */
enum role plan_primary(const struct plan_facts *facts);

void plan_changes(const struct plan_facts *facts, struct apply_plan *ret_plan);

#endif
