/* internal.h: the steps of health_assess, in their order, and what they share. See health.h. */
#ifndef SERVER_HEALTH_INTERNAL_H
#define SERVER_HEALTH_INTERNAL_H

#include "base/buffer.h"
#include "server/health/health.h"

enum { HEALTH_CAUGHT_UP_ENTRIES = 4096 }; /* as for the leader: NODE_BATCH_ENTRIES_MAX */

enum {
    HEALTH_ARCHIVE_BEHIND_MS_MAX = 60 * 1000,
    HEALTH_VERIFICATION_AGE_MS_MAX = 7 * 24 * 3600 * 1000,
};

struct check {
    const struct health_input *input;
    struct health *health;
    const Holdfastpb__MemberStatsResponse *anchor; /* identifies the cluster; NULL: no response */
    /* Measured by a single member, so that they are comparable. NULL: unknown. */
    const Holdfastpb__ClockOffset *clocks[HEALTH_MEMBERS_MAX];
    const char *name;
    size_t first; /* the position of this check's first finding */
};

void health_read_reports(struct check *c);
void health_judge_members(const struct check *c);
void health_judge_losses(struct health *h);
void health_run_checks(struct check *c);
void health_judge_recovery(const struct check *c);

/* Returns the set of members that have stopped after a split brain. */
uint32_t health_split_brain(const struct health *h);

void health_check_orders(const struct check *c);
void health_check_quorum(const struct check *c);
void health_check_failure_domains(const struct check *c);
void health_check_nospace(const struct check *c); /* part of the check of alarms */
void health_check_quota(const struct check *c);
void health_check_full_quotas(const struct check *c); /* its last part */
void health_check_certificates(const struct check *c);
void health_compare_settings(const struct check *c); /* part of the check of security */
void health_check_standbys(const struct check *c);

/* Whether the operator has keys, and cannot decrypt what the member archives. */
bool health_has_other_keys(const struct check *c, const struct health_member *m);

/* HEALTH_OK is recorded only if the check has found nothing else, so every check ends with it. */
void health_note(const struct check *c, enum health_status status, const char *fix,
                 const char *format, ...) PRINTF_FORMAT(4, 5);
extern const char HEALTH_FIX_QUORUM_FIRST[];
#define HEALTH_FIX_TLS                                                                           \
    "Check its certificate, and your --cacert, --cert and --key. `holdfastctl endpoint status` " \
    "has "                                                                                       \
    "the full error."

/* Whether the response has a view, and comes from a member rather than a standby or fork. */
bool health_is_member(const Holdfastpb__MemberStatsResponse *response);
bool health_is_standby(const Holdfastpb__MemberStatsResponse *response); /* accepts NULL */
/* The peer URL of a standby that has responded, or else its endpoint. */
struct slice health_standby_url(const struct health_source *source);
bool health_is_same_cluster(const Holdfastpb__MemberStatsResponse *a,
                            const Holdfastpb__MemberStatsResponse *b);

/* The leader that a node follows, which may be itself. All zeros without a report. */
struct health_following {
    uint64_t leader;
    uint64_t term;
};
struct health_following health_following(const Holdfastpb__MemberStatsResponse *report);

/* Returns the median of the recent samples' p99, which neither one spike nor a long healthy past
 * distorts. A member without recent writes is judged by all writes since it started. 0: none. */
uint64_t health_fsync_p99_us(const Holdfastpb__MemberStatsResponse *r);

uint32_t health_set_of(const struct health *h, const uint64_t *ids, size_t count);
uint32_t health_in_state(const struct health *h, enum health_state state);
size_t health_voters_in(const struct health *h, uint32_t set);
void health_add_names(struct buffer *text, const struct health *h, uint32_t set);
/* Returns the members with which a leader has won the witness's vote, if it has. */
uint32_t health_half_of(const struct health *h, const struct health_member *leader);
/* Whether the witness would vote for this member. */
bool health_wins_witness(const struct health_member *m);

static inline bool health_is_set(const struct health_member *m, const char *statistic)
{
    return health_statistic(m->report, statistic) != 0;
}

static inline const Holdfastpb__NodeView *health_view_of(const struct health_member *m)
{
    return m->report ? m->report->view : NULL;
}

#endif
