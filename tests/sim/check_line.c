/* Histories of the log, and where one forks off another. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "server/members/era.h"
#include "tests/sim/check_internal.h"
#include "tests/sim/lessee.h"

struct check_line *check_line_newest(struct sim_check *check)
{
    return &check->lines[check->line_count - 1];
}

struct check_line *check_line_of(struct sim_check *check, uint64_t term)
{
    uint32_t i = check->line_count - 1;
    while (i > 0 && check->lines[i].era > era_of(term))
        i--;
    return &check->lines[i];
}

struct applied *check_line_at(struct check_line *line, uint64_t index)
{
    if (index > line->log_capacity) {
        line->log_capacity = line->log_capacity ? 2 * line->log_capacity : 4096;
        line->log = realloc(line->log, line->log_capacity * sizeof *line->log);
        ASSERT(line->log);
    }
    return &line->log[index - 1];
}

void sim_check_may_lose(struct sim *sim, uint64_t kept_index)
{
    sim->check->kept_index = kept_index;
}

struct check_line *check_line_fork(struct sim_host *h, struct raft_pos first)
{
    struct sim_check *check = h->sim->check;
    struct check_line *parent = check_line_newest(check);
    uint64_t fork = first.index - 1;
    uint64_t kept = check->kept_index < parent->log_count ? check->kept_index : parent->log_count;
    sim_trace_line(h->sim, "another cluster goes on behind %" PRIu64 " of %" PRIu64, fork,
                   parent->log_count);
    if (fork < kept || fork > parent->log_count)
        sim_fail(h->sim,
                 "take-over: %s is of a cluster that begins behind %" PRIu64 ", but %" PRIu64
                 " was to be kept, of %" PRIu64,
                 h->name, fork, kept, parent->log_count);
    if (h->sim->lessees)
        sim_lessees_on_fork(h->sim->lessees, fork);
    ASSERT(check->line_count < CHECK_LINES_MAX);
    struct check_line *line = &check->lines[check->line_count++];
    *line = *parent;
    line->era = era_of(first.term);
    line->log_count = fork < parent->log_count ? fork : parent->log_count;
    line->log = malloc(line->log_capacity * sizeof *line->log);
    ASSERT(line->log);
    if (line->log_count > 0)
        memcpy(line->log, parent->log, line->log_count * sizeof *line->log);
    check->kept_index = UINT64_MAX;
    return line;
}

void check_lines_done(struct sim_check *check)
{
    for (uint32_t i = 0; i < check->line_count; i++)
        free(check->lines[i].log);
}
