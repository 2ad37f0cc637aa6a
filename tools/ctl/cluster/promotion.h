/* promotion.h: follows a promotion, from the request until the new cluster serves clients.
 *
 * Thread:   the command's; every function blocks. */
#ifndef TOOLS_CTL_CLUSTER_PROMOTION_H
#define TOOLS_CTL_CLUSTER_PROMOTION_H

#include "tools/ctl/cluster/standby.h"

enum promotion_phase {
    PROMOTION_PENDING,     /* it reads the archive, or stores its timeline record */
    PROMOTION_STUCK,       /* likewise, but the archive is failing */
    PROMOTION_LEASE,       /* it waits for the old cluster's lease to expire */
    PROMOTION_UNREACHABLE, /* it restarts, or is down, or serves only its control socket */
    PROMOTION_FORMING,     /* it is a member, but the cluster serves no clients yet */
    /* The rest are final. */
    PROMOTION_FAILED, /* it is still a standby, or the new cluster is fenced */
    PROMOTION_SERVING,
};

struct promotion {
    const struct ctl *group;  /* all of --endpoints */
    const struct ctl *chosen; /* the standby that is promoted */
    /* The rest is initially zero. */
    enum promotion_phase phase;
    uint64_t since_ms;    /* when that phase began, or the standby last received a change */
    struct ctl_error why; /* it is not complete, unless the phase is PROMOTION_SERVING */
    struct standby_received last;
    bool is_abandoned; /* the caller may set this */
    bool has_restarted;
    uint32_t timeline_in_doubt; /* as last reported */
    uint64_t lease_ms;          /* how long it had to wait for the lease; 0: there was none */
    bool requires_auth;         /* the standby rejects clients while authentication is disabled */
    /* Of the new cluster. */
    uint64_t cluster_id;
    int64_t revision;
    int64_t first_revision; /* before any client wrote */
    uint64_t fork_index;
    bool has_record; /* in the repository */
    bool has_auth;
};

/* Requests the promotion. Returns the response, or NULL on failure. The request may then still have
 * arrived. */
Holdfastpb__StandbyResponse *promotion_begin(struct promotion *p,
                                             Holdfastpb__StandbyRequest *request,
                                             struct arena *arena);

/* Updates the phase, and renews the promotion unless `is_abandoned`. */
void promotion_poll(struct promotion *p);

/* Polls until the phase is final or has lasted too long, and prints what a long wait is for.
 * Returns whether the new cluster serves clients, and if so describes it in ctl.result. */
bool promotion_wait(struct promotion *p) MUST_USE;

#endif
