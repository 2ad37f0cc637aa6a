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

struct apply {
    struct ctl ctl; /* with the operator's context, and the members as its endpoints */
    struct deployment deployment;
    struct plan_facts facts;
    struct apply_plan plan;
    uint64_t timeout_ms; /* for one node to come up */
    /* By position in the facts, where the listed machines come first. */
    struct remote remotes[PLAN_MACHINES_MAX];
    const char *differences[PLAN_MACHINES_MAX]; /* the settings and files that need a restart */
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

#endif
