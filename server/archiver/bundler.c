/* Bundles the segments that the leader has shipped (backup/restore/merge.h). It has its own handle
 * and thread, so it never delays the next segment. */
#include "server/archiver/internal.h"

static bool round_run(struct repository_job *job)
{
    struct bundler *b = &archive_of(job)->bundler;
    return merge_run(&b->merge, job->repository, b->bundle_before, b->remove_before, &job->error);
}

static void on_round(struct repository_job *job, bool ok)
{
    archive_of(job)->bundler.has_run |= ok;
}

void bundler_turn(struct archive *a, uint64_t now_ms)
{
    struct bundler *b = &a->bundler;
    const struct ship *s = &a->ship;
    const struct replication_slot *slot = archive_slot(a);
    if (s->step != SHIP_RUN || !slot || slot->base_index == 0 ||
        !repository_job_may_begin(&b->job, now_ms, &a->wake_ms))
        return;
    if (b->term != s->term || strcmp(b->merge.timeline.name, s->timeline.name) != 0) {
        b->term = s->term;
        b->merge = merge_begin(&s->timeline, slot->base_index + 1, a->options.bundle_fanout);
        b->has_run = false;
    }
    /* An idle leader may have inherited a backlog. */
    bool is_first_due = !b->has_run && s->expected.scan_count > 1;
    if (!is_first_due && a->counters.segments < b->segments + a->options.bundle_fanout)
        return;
    b->segments = a->counters.segments;
    b->bundle_before = slot->index;
    b->remove_before = s->expected.since.first_index; /* the next scan counts those after it */
    b->merge.keeps_copies = a->chain.has_refused_removal;
    repository_job_begin(&b->job, round_run, on_round);
}
