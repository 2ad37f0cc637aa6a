/* top.h: what all members tell about themselves, read again and again, and how `top` shows it.
 *
 * The member behind the endpoint answers for all others, with a leader or without one.
 *
 * Owner:    top_read fills `struct top`, which starts as zeros with a client; top_done frees what
 * it holds, without the client. Bounds:   SURVIVAL_MEMBERS_MAX members. Errors:   top_read fails
 * when no endpoint answers; what was read before stays. */
#ifndef TOOLS_CTL_CLUSTER_TOP_H
#define TOOLS_CTL_CLUSTER_TOP_H

#include "server/members/survival.h"
#include "tools/ctl/cli/run.h"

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
    Holdfastpb__MemberStatsResponse *now;    /* NULL: it does not answer */
    Holdfastpb__MemberStatsResponse *before; /* NULL: this is its first answer */
};

struct top {
    struct client *client;
    struct top_member members[SURVIVAL_MEMBERS_MAX]; /* sorted by name */
    size_t count;
    uint64_t leader; /* 0: none is known */
    uint64_t term;
    uint64_t revision;
};

bool top_read(struct top *t, struct ctl_error *ret_error) MUST_USE;
void top_done(struct top *t);

/* Prints all of it; the rates are those between the last two answers. */
void top_show(FILE *out, const struct top *t, bool is_coloured);

#endif
