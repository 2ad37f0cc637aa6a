/* top.h: polls the statistics of all members, and renders them for `top`.
 *
 * The member at the endpoint forwards the requests to the others, even without a leader. The
 * leader's view of the members requires the root role; for other users it is inferred from the
 * statistics, and lacks zones and maintenance mode.
 *
 * Owner:    the caller zeroes `struct top` and sets its client; top_done frees everything but the
 *           client.
 * Bounds:   QUORUM_MEMBERS_MAX members.
 * Errors:   top_read fails if no endpoint responds, and keeps the previous data. */
#ifndef TOOLS_CTL_CLUSTER_TOP_H
#define TOOLS_CTL_CLUSTER_TOP_H

#include "server/members/quorum.h"
#include "tools/ctl/cli/output.h"

#include "operations.pb-c.h"

enum { TOP_NAME_BYTES = 64 };

struct top_member {
    uint64_t id;
    char name[TOP_NAME_BYTES];
    char zone[TOP_NAME_BYTES];
    bool votes;
    bool is_started;
    bool is_up;
    bool is_caught_up;
    bool is_in_maintenance;
    uint64_t entries_behind;
    Holdfastpb__MemberStatsResponse *now;    /* NULL: no response */
    Holdfastpb__MemberStatsResponse *before; /* NULL: no previous response */
};

struct top {
    struct client *client;
    struct top_member members[QUORUM_MEMBERS_MAX]; /* sorted by name */
    size_t count;
    uint64_t leader;    /* 0: no known leader */
    bool is_restricted; /* the user lacks the root role */
    bool has_state;     /* the leader's view was read, and not inferred */
    bool has_witness;
    bool is_witness_healthy; /* according to the leader */
    uint64_t term;
    uint64_t revision;
};

bool top_read(struct top *t, struct ctl_error *ret_error) MUST_USE;
void top_done(struct top *t);

/* Prints one frame. Rates are computed from the last two responses. */
void top_show(FILE *out, const struct top *t, bool is_colored);

/* Adds the same figures, without the history, to a JSON report. */
void top_show_json(struct output *o, const struct top *t);

#endif
