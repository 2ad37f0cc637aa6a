/* top.h: renders an assessment and the members' statistics for `top`.
 *
 * Owner:    the caller. `struct top` points into the last two results of a survey (survey.h).
 * Thread:   any; no state. */
#ifndef TOOLS_CTL_CLUSTER_TOP_H
#define TOOLS_CTL_CLUSTER_TOP_H

#include "server/health/health.h"
#include "tools/ctl/cli/output.h"

struct top_member {
    const struct health_member *health;
    const Holdfastpb__MemberStatsResponse *now;    /* NULL: no response */
    const Holdfastpb__MemberStatsResponse *before; /* NULL: no previous response */
};

struct top {
    const struct health *health;
    struct top_member members[HEALTH_MEMBERS_MAX];
    size_t count;
    bool shows_only_traffic; /* below the assessment, for a screen that has no space for all */
};

/* Prints one frame. Rates are computed from the last two responses. */
void top_show(FILE *out, const struct top *t, bool is_colored);

/* Adds the same figures, without the history, to a JSON report. */
void top_show_json(struct output *o, const struct top *t);

/* Their parts on clients and prefixes. */
void top_show_traffic(FILE *out, const struct health *h);
void top_show_traffic_json(struct output *o, const struct health *h);

#endif
