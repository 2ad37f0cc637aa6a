/* The invariants of an archive, which the simulator checks between turns. They must hold whatever
 * the repository contains. */
#include "base/assert.h"
#include "base/number.h"
#include "server/archiver/internal.h"

static void check_chain(const struct archive *a)
{
    const struct chain *c = &a->chain;
    const struct chain_term *t = &c->now;
    ASSERT(c->is_submitting == (c->request.state != REQUEST_IDLE));
    ASSERT(t->term != 0 || !(t->was_current || t->is_waived)); /* both end with the leadership */
    ASSERT(t->was_current || (!t->is_current && t->lease_ms == 0));
    /* The lease ends before a successor that has seen the last heartbeat stops waiting. */
    ASSERT(t->lease_ms < c->check.began_ms + a->options.heartbeat_timeout_ms);
    ASSERT(!t->is_waived || t->observed.record == 0); /* the observed cluster may be serving */
    ASSERT(!a->options.first || (!t->is_waived && t->awaited == 0 && t->bump_index == 0));
    /* A fenced cluster must not look alive, nor may any other start a timeline outside the chain.
     */
    ASSERT(c->check.view.own.fence.index != 0 ? !c->check.beats : !c->check.saves_writes);
}

/* The segment that is being uploaded, or waits for node_confirm, continues the previous one. */
static void check_appender(const struct appender *a, const struct repository_job *job)
{
    ASSERT((a->log == NULL) == (a->state == APPENDER_CLOSED));
    if (a->state == APPENDER_CLOSED)
        return;
    ASSERT(job->is_running == (a->state == APPENDER_PUTTING));
    ASSERT(a->state == APPENDER_COMPARING || log_reader_next(a->log) == a->end.last.index + 1);
    if (a->state != APPENDER_CONFIRMING && a->state != APPENDER_PUTTING)
        return;
    ASSERT(a->batch.count > 0);
    ASSERT(a->batch.entries[0].pos.index == a->end.last.index + 1);
    ASSERT(a->end.last.index + a->batch.count <= node_status(a->node).applied_index);
    ASSERT(a->state != APPENDER_PUTTING || a->segment.prev_checksum == a->end.checksum);
}

static void check_ship(const struct archive *a)
{
    const struct ship *s = &a->ship;
    ASSERT((s->step == SHIP_IDLE) == (s->term == 0));
    ASSERT((s->appender.state != APPENDER_CLOSED) == (s->step == SHIP_RUN));
    ASSERT(!s->job.is_running || s->step == SHIP_SCAN || s->step == SHIP_RUN);
    /* Another leader may have shipped meanwhile. */
    ASSERT(s->step != SHIP_RUN || s->scanned_term == s->term);
    check_appender(&s->appender, &s->job);
}

static void check_slot(const struct archive *a)
{
    const struct ship *s = &a->ship;
    ASSERT(a->slot_in_flight == (a->slot_request.state != REQUEST_IDLE));
    ASSERT(s->step != SHIP_IDLE || a->wanted.timeline[0] == '\0');
    /* Members trim their logs up to the slot, so it advances only past what has been shipped. */
    if (s->step == SHIP_RUN)
        ASSERT(a->wanted.index <= max_u64(s->expected.slot.index, s->appender.end.last.index));
}

static void check_upload(const struct archive *a)
{
    const struct base_writer *w = &a->upload.writer;
    ASSERT(!a->upload.has_next ||
           a->ship.step != SHIP_IDLE); /* it goes to the timeline being shipped */
    ASSERT(!w->is_reading || (w->step == BASE_READ && w->export.source));
    ASSERT(w->step == BASE_FILE || w->step == BASE_MANIFEST || !a->upload.job.is_running);
    ASSERT(w->step >= BASE_FILE || w->step == BASE_FAILED || !w->object);
    /* An export delays compaction, so it ends with the last row, however slow the repository is. */
    ASSERT(!w->has_last || !w->export.source);
    switch (w->step) {
    case BASE_IDLE:
        ASSERT(!w->export.source && (!w->node || list_is_empty(&w->export.link)) &&
               !w->chunks.data);
        break;
    case BASE_FAILED:
        ASSERT(error_is_set(&w->error));
        break;
    case BASE_EXPORT:
        ASSERT(w->next_seq == 0 && w->chunks.size == 0);
        break;
    case BASE_READ:
        ASSERT(!w->has_last && w->chunks.size < BASE_FILE_BYTES);
        break;
    case BASE_FILE:
        ASSERT(w->has_last || w->chunks.size >= BASE_FILE_BYTES);
        break;
    case BASE_STORED:
    case BASE_MANIFEST: /* the manifest declares that all rows are stored */
        ASSERT(w->has_last && w->chunks.size == 0 && w->base.file_count > 0);
        break;
    }
}

static void check_drain(const struct archive *a)
{
    const struct drain *d = &a->drain;
    /* A follower appends only at shutdown, and only to its own cluster's log. */
    if (d->step == DRAIN_NOT_BEGUN || a->options.is_standby)
        ASSERT(!d->job.is_running && d->appender.state == APPENDER_CLOSED);
    check_appender(&d->appender, &d->job);
}

void archive_check_invariants(const struct archive *a)
{
    if (a->is_stopped)
        return; /* the node may be gone */
    check_chain(a);
    check_ship(a);
    check_slot(a);
    check_upload(a);
    check_drain(a);
}
