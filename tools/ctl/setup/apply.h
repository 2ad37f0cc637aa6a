/* apply.h: the state of one `apply`, shared by the files that implement it.
 *
 * Thread: main; blocking. Errors: false, with a message in deployment.error. */
#ifndef TOOLS_CTL_SETUP_APPLY_H
#define TOOLS_CTL_SETUP_APPLY_H

#include "operations.pb-c.h"
#include "rpc/wire/tls.h"
#include "tools/ctl/setup/deployment.h"
#include "tools/ctl/setup/remote.h"

enum {
    POLL_MS = 200,
    RELOAD_MS = 3 * TLS_REFRESH_MS, /* a node that is running has loaded a new TLS file by then */
};

/* A request that changes a user, a role or a quota. */
struct application_change {
    const char *text;                   /* NULL: it is part of the previous one */
    const struct client_method *method; /* NULL: ctl_quota_set */
    const ProtobufCMessage *request;
    struct application_change *next;
};

/* The lists are comma-separated names of checks. */
struct gate {
    const char *ignored;   /* by the operator */
    const char *exempt;    /* those, and what the plan itself upsets */
    const char *tolerated; /* what had failed before the rollout; NULL: there was no cluster yet */
    uint64_t pending;      /* the machines that have changed since the gate was last passed */
    uint64_t corrected;    /* the machines on trial that get other values, which then spread */
    const char *original;  /* replaces `tolerated` once the first of those is reached */
};

struct apply {
    struct ctl ctl; /* with the operator's context, and the members as its endpoints */
    struct deployment deployment;
    struct plan_facts facts;
    struct apply_plan plan;
    struct application_change *application_changes; /* they follow the plan's steps */
    struct gate gate;
    const char *changed_keys; /* comma-separated: all settings and files that the run changes */
    bool has_override;        /* on any machine */
    uint64_t timeout_ms; /* for one node to come up */
    /* By position in the facts, where the listed machines come first. */
    struct remote remotes[PLAN_MACHINES_MAX];
    const char *differences[PLAN_MACHINES_MAX];  /* what needs a restart, for the operator */
    const char *machine_keys[PLAN_MACHINES_MAX]; /* its part of changed_keys */
    struct slice client_urls[PLAN_MACHINES_MAX];
};

static inline size_t apply_position(const struct apply *a, const struct plan_machine *m)
{
    return (size_t)(m - a->facts.machines);
}

/* ---- observe.c ---- */

/* Connects to the listed machines, and locks them. Fails if the directory is out of date. */
bool observe_connect(struct apply *a) MUST_USE;

/* Fills in the facts, and records in the ledger which machines have joined. Fails if a machine must
 * not get its generated files. */
bool observe(struct apply *a) MUST_USE;

/* Returns the leader's view, and points `ctl` at the members, or returns NULL if none responds. */
const Holdfastpb__ClusterStateResponse *observe_cluster(struct apply *a, struct arena *arena);

const Holdfastpb__MemberState *observe_member(const Holdfastpb__ClusterStateResponse *state,
                                              const struct plan_machine *m);
bool observe_has_spare(const Holdfastpb__ClusterStateResponse *state, const struct plan_machine *m);

/* Returns the comma-separated client URLs of the standbys. */
const char *observe_standbys(const struct apply *a, bool only_if_up);

/* Returns `ctl` with only that machine as its endpoint. Valid until the next call. */
const struct ctl *observe_node(struct apply *a, const struct plan_machine *m);

/* Returns whether the node responds, and uses the directory's version of that TLS file. */
bool observe_has_loaded(struct apply *a, const struct plan_machine *m, const char *name);

/* ---- steps.c ---- */

/* Returns the step as a sentence without a full stop. */
const char *steps_describe(const struct apply *a, const struct plan_step *step);

/* Writes the directory, and copies the ledger and the description to the machines. */
bool steps_record(struct apply *a, bool is_applied) MUST_USE;

bool steps_take(struct apply *a, const struct plan_step *step) MUST_USE;

/* ---- gate.c ---- */

/* Notes what has failed already. Call it before the steps of each plan. */
void gate_begin(struct apply *a);

/* Fails if the steps so far have caused a failure, and the next would take the rollout further. */
bool gate_pass(struct apply *a, const struct plan_step *next) MUST_USE;
void gate_note(struct apply *a, const struct plan_step *taken);

/* Returns the contents of DEPLOYMENT_ROLLOUT_FILE, for a machine that is being restarted. */
const char *gate_record(const struct apply *a, const struct plan_machine *m);

/* Ends all trials, once the cluster matches its description. */
bool gate_end(struct apply *a) MUST_USE;

/* ---- applications.c ---- */

/* Fills in application_changes, after the plan, and may give that an obstacle. Fails if an
 * application has the name of a user or role that `apply` did not create. */
bool applications_plan(struct apply *a) MUST_USE;
bool applications_change(struct apply *a) MUST_USE;

#endif
