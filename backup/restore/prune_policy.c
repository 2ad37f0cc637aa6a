/* Combines a pruner's flags with the policy that the repository has recorded. */
#include <inttypes.h>

#include "backup/format/timelines.h"
#include "backup/restore/prune_internal.h"
#include "base/number.h"

constexpr uint32_t POLICY_PREDECESSORS_MAX = 1024;

static bool policy_load(struct prune *p, const struct timeline_id *timeline,
                        struct meta *ret_policy)
{
    const struct retention_rules *first = &p->options->first_rules;
    *ret_policy =
        (struct meta){ META_WINDOW, 4,
                       .values = { first->window_ms, first->days, first->weeks, first->months } };
    return meta_load(p->catalog->repository, timeline, POLICY_PREDECESSORS_MAX, ret_policy) ==
               REPOSITORY_OK ||
           repository_failed(p);
}

/* The current timeline must not inherit a policy that was meant to clear out an earlier one. */
static bool policy_pass_on(struct prune *p)
{
    const struct catalog *c = p->catalog;
    struct timeline_head head;
    struct meta policy;
    if (!timelines_head(c->repository, c->timeline.id.cluster_id, &head, p->error))
        return false;
    if (timeline_number(&head.current.id) <= timeline_number(&c->timeline.id))
        return true;
    return policy_load(p, &head.current.id, &policy) &&
           (policy.version > 0 ||
            meta_store(c->repository, &head.current.id, &policy) == REPOSITORY_OK ||
            repository_failed(p));
}

/* A policy that keeps less is usually a typo, and removal cannot be undone. */
bool prune_policy_find(struct prune *p)
{
    static const char *const flags[] = { "window", "days", "weeks", "months" };
    const struct prune_options *o = p->options;
    const bool is_default[] = { o->is_default.window, o->is_default.days, o->is_default.weeks,
                                o->is_default.months };
    uint64_t rules[] = { o->rules.window_ms, o->rules.days, o->rules.weeks, o->rules.months };
    if (!policy_load(p, &p->catalog->timeline.id, &p->policy))
        return false;
    p->has_unsaved_policy = p->policy.version == 0;
    for (size_t i = 0; i < p->policy.count; i++) {
        uint64_t recorded = min_u64(p->policy.values[i], i == 0 ? INT64_MAX : UINT32_MAX);
        if (is_default[i]) {
            rules[i] = max_u64(rules[i], recorded);
            continue;
        }
        if (rules[i] < recorded && !o->is_forced)
            return i == 0 ? error_set(p->error,
                                      "--window is shorter than the previous window of %gh; add "
                                      "--force to confirm",
                                      (double)recorded / 3600000)
                          : error_set(p->error,
                                      "--%s is less than the previous %" PRIu64
                                      "; add --force to confirm",
                                      flags[i], recorded);
        p->has_unsaved_policy |= rules[i] != recorded;
        p->policy.values[i] = rules[i];
    }
    p->rules = (struct retention_rules){ rules[0], (uint32_t)rules[1], (uint32_t)rules[2],
                                         (uint32_t)rules[3] };
    return true;
}

/* A full repository has no space for the record until something has been removed. */
bool prune_policy_save(struct prune *p, enum repository_err tolerated)
{
    if (!p->has_unsaved_policy || p->options->is_dry)
        return true;
    if (p->options->is_forced && !policy_pass_on(p))
        return tolerated != REPOSITORY_OK; /* it is tried again at the end */
    enum repository_err err =
        meta_store(p->catalog->repository, &p->catalog->timeline.id, &p->policy);
    p->has_unsaved_policy = err != REPOSITORY_OK;
    return err == REPOSITORY_OK || err == tolerated || repository_failed(p);
}
