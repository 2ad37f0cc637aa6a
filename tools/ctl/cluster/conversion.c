#include "tools/ctl/cluster/conversion.h"

#include <inttypes.h>

#include "base/escape.h"
#include "server/health/health.h"
#include "storage/convert/convert.h"
#include "tools/ctl/cli/probe.h"
#include "tools/ctl/cluster/state.h"

constexpr uint64_t BYTES_PER_MS_MIN = 2 << 10; /* single pages, at 500 IOPS */

static Holdfastpb__MemberStatsRequest request_of(uint64_t member_id)
{
    Holdfastpb__MemberStatsRequest request = HOLDFASTPB__MEMBER_STATS_REQUEST__INIT;
    request.id = member_id;
    request.after_ms = UINT64_MAX;
    return request;
}

static const Holdfastpb__MemberStatsResponse *report_of(const struct ctl *ctl, uint64_t member_id,
                                                        struct arena *arena)
{
    const Holdfastpb__MemberStatsRequest request = request_of(member_id);
    struct ctl_error ignored;
    return ctl_call(ctl, &ctl_member_stats, &request.base, arena, &ignored);
}

/* The previous version does not report its format. */
static uint64_t bytes_to_convert(const Holdfastpb__MemberStatsResponse *report)
{
    if (health_statistic(report, "holdfast_store_format") >= store_format())
        return 0;
    return health_statistic(report, "etcd_mvcc_db_total_size_in_use_in_bytes") +
           health_statistic(report, "holdfast_log_store_bytes");
}

/* Appends a clause to `lacking` if the node lacks the space. */
static void space_check(const Holdfastpb__MemberStatsResponse *report, const char *name,
                        struct error *lacking)
{
    uint64_t bytes = bytes_to_convert(report);
    uint64_t needed = store_convert_bytes_needed(bytes);
    uint64_t free_bytes = health_statistic(report, "holdfast_disk_free_bytes"); /* 0: unknown */
    if (bytes > 0 && free_bytes > 0 && free_bytes < needed)
        error_append(lacking, "%s%.80s needs %" PRIu64 " MiB and has %" PRIu64,
                     error_is_set(lacking) ? ", " : "", name, (needed >> 20) + 1, free_bytes >> 20);
}

static void members_check(const struct ctl *ctl, struct error *lacking)
{
    CTL_ARENA(arena);
    struct ctl_error ignored;
    const Holdfastpb__ClusterStateResponse *state = ctl_state_get(ctl, &arena, &ignored);
    for (size_t i = 0; state && i < state->n_members; i++) {
        const Holdfastpb__MemberState *member = state->members[i];
        if (member->is_up)
            space_check(report_of(ctl, member->id, &arena), ctl_state_name(member), lacking);
    }
}

static void standbys_check(const struct ctl *ctl, struct slice list, struct error *lacking)
{
    const Holdfastpb__MemberStatsRequest request = request_of(0);
    const struct ctl_probe spec = { .method = &ctl_member_stats, .request = &request.base };
    struct slice endpoints[CTL_ENDPOINT_COUNT_MAX];
    size_t count = 0;
    while (count < CTL_ENDPOINT_COUNT_MAX && flag_list_next(&list, &endpoints[count]))
        count++;
    struct ctl_probes probes = ctl_probes_run(ctl, endpoints, count, &spec);
    for (size_t i = 0; probes.items && i < probes.count; i++)
        space_check((const Holdfastpb__MemberStatsResponse *)probes.items[i].response,
                    TERMINAL_TEXT(probes.items[i].name), lacking);
    ctl_probes_done(&probes);
}

bool conversion_check_space(const struct ctl *ctl, struct slice standbys, struct error *error)
{
    struct error lacking = {};
    members_check(ctl, &lacking);
    if (standbys.size > 0)
        standbys_check(ctl, standbys, &lacking);
    return !error_is_set(&lacking) ||
           error_set(error,
                     "nothing was restarted, because this version needs free disk space for a "
                     "second copy of each store, to convert it: %.600s. Free up space or enlarge "
                     "the disk; see docs/operations.md#the-conversion-of-the-store",
                     lacking.message);
}

uint64_t conversion_ms_max(const struct ctl *ctl, uint64_t member_id)
{
    CTL_ARENA(arena);
    return bytes_to_convert(report_of(ctl, member_id, &arena)) / BYTES_PER_MS_MIN;
}
