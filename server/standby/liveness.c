#include "server/standby/liveness.h"

#include "server/standby/internal.h"

constexpr uint64_t READ_INTERVAL_MS = 500;
constexpr uint64_t REQUEST_TTL_MS = 3000;

static bool read_run(struct repository_job *job)
{
    struct standby *s = job->options.owner;
    struct timeline_head *head = &s->liveness.head;
    if (!timelines_head(job->repository, s->cluster_id, head, &job->error))
        return false;
    if (error_is_set(&head->unreadable))
        return error_copy(&job->error, &head->unreadable);
    if (head->current.number == 0)
        return error_set(&job->error, "the repository has no timeline record of this cluster");
    silence_read(&s->silence, job->repository, &head->current.id);
    return s->silence.read.ok || error_copy(&job->error, &s->silence.read.error);
}

static void read_done(struct repository_job *job, bool ok)
{
    struct standby *s = job->options.owner;
    struct liveness *l = &s->liveness;
    const struct timeline_record *current = &l->head.current;
    const struct heartbeat *heartbeat = &s->silence.read.heartbeat;
    uint64_t now_ms = io_now_ms(s->config->io);
    silence_read_done(&s->silence, job->began_ms, now_ms);
    l->due_ms = now_ms + READ_INTERVAL_MS;
    if (!ok) {
        l->error = job->error;
        silence_on_failure(&s->silence, now_ms);
        return;
    }
    error_clear(&l->error);
    succeed_view_update(s, s->promotion.instead_of);
    l->read_ms = job->began_ms;
    l->is_fenced = succeed_is_fenced(&s->view, current);
    l->has_lease = heartbeat->number > 0 ? heartbeat->is_lease : current->lease_ms > 0;
    l->silent = (struct liveness_mark){};
    if (!l->is_fenced && silence_is_conclusive(&s->silence))
        l->silent = (struct liveness_mark){ current->number, heartbeat->number };
}

bool liveness_turn(struct standby *s, uint64_t now_ms)
{
    if (now_ms >= s->liveness.until_ms || now_ms < s->liveness.due_ms)
        return false;
    s->cluster_id = node_status(s->config->node).cluster_id;
    s->silence.due_ms = now_ms;
    silence_read_prepare(&s->silence, true, now_ms);
    repository_job_begin(&s->job, read_run, read_done);
    return true;
}

static uint64_t age_ms(uint64_t at_ms, uint64_t now_ms)
{
    return at_ms == 0 ? UINT64_MAX : now_ms - at_ms;
}

struct standby_liveness standby_observe(struct standby *s)
{
    struct liveness *l = &s->liveness;
    uint64_t now_ms = io_now_ms(s->config->io);
    l->until_ms = now_ms + REQUEST_TTL_MS;
    return (struct standby_liveness){ .read_age_ms = age_ms(l->read_ms, now_ms),
                                      .alive_age_ms = age_ms(s->silence.alive_ms, now_ms),
                                      .timeout_ms = silence_timeout_ms(&s->silence),
                                      .is_silent = l->silent.record != 0,
                                      .has_lease = l->has_lease,
                                      .is_fenced = l->is_fenced,
                                      .error = l->error.message };
}
