/* The checker's timelines: the histories of the log, and their fork points. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "state/members/epoch.h"
#include "tests/sim/check_internal.h"
#include "tests/sim/lease_clients.h"

struct check_timeline *check_timeline_newest(struct sim_check *check)
{
    return &check->timelines[check->timeline_count - 1];
}

struct check_timeline *check_timeline_of(struct sim_check *check, uint64_t term)
{
    uint32_t i = check->timeline_count - 1;
    while (i > 0 && check->timelines[i].epoch > epoch_of(term))
        i--;
    return &check->timelines[i];
}

struct applied_entry *check_timeline_at(struct check_timeline *timeline, uint64_t index)
{
    if (index > timeline->log_capacity) {
        timeline->log_capacity = timeline->log_capacity ? 2 * timeline->log_capacity : 4096;
        timeline->log = realloc(timeline->log, timeline->log_capacity * sizeof *timeline->log);
        ASSERT(timeline->log);
    }
    return &timeline->log[index - 1];
}

void sim_check_may_lose(struct sim *sim, uint64_t kept_index)
{
    sim->check->kept_index = kept_index;
}

struct check_timeline *check_timeline_fork(struct sim_host *h, struct raft_pos first)
{
    struct sim_check *check = h->sim->check;
    struct check_timeline *parent = check_timeline_newest(check);
    uint64_t fork = first.index - 1;
    uint64_t kept = check->kept_index < parent->log_count ? check->kept_index : parent->log_count;
    sim_trace_line(h->sim, "a new cluster continues after entry %" PRIu64 " of %" PRIu64, fork,
                   parent->log_count);
    if (fork < kept || fork > parent->log_count)
        sim_fail(h->sim,
                 "failover: the cluster of %s forked after entry %" PRIu64
                 ", but had to keep %" PRIu64 " of %" PRIu64 " entries",
                 h->name, fork, kept, parent->log_count);
    if (h->sim->lease_clients)
        lease_clients_on_fork(h->sim->lease_clients, fork);
    ASSERT(check->timeline_count < CHECK_TIMELINES_MAX);
    struct check_timeline *timeline = &check->timelines[check->timeline_count++];
    *timeline = *parent;
    timeline->epoch = epoch_of(first.term);
    timeline->log_count = fork < parent->log_count ? fork : parent->log_count;
    timeline->log = malloc(timeline->log_capacity * sizeof *timeline->log);
    ASSERT(timeline->log);
    if (timeline->log_count > 0)
        memcpy(timeline->log, parent->log, timeline->log_count * sizeof *timeline->log);
    check->kept_index = UINT64_MAX;
    return timeline;
}

void check_timelines_done(struct sim_check *check)
{
    for (uint32_t i = 0; i < check->timeline_count; i++)
        free(check->timelines[i].log);
}
