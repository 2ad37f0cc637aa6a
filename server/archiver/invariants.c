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
static void check_segment(const struct archive *a)
{
    const struct ship *s = &a->ship;
    ASSERT(s->batch.count > 0);
    ASSERT(s->batch.entries[0].pos.index == s->previous.last.index + 1);
    ASSERT(s->previous.last.index + s->batch.count <= node_status(a->options.node).applied_index);
    ASSERT(s->segment.prev_checksum == s->previous.checksum);
}

static void check_ship(const struct archive *a)
{
    const struct ship *s = &a->ship;
    ASSERT((s->step == SHIP_IDLE) == (s->term == 0));
    ASSERT((s->log != NULL) == (s->step == SHIP_RUN || s->step == SHIP_COMPARE));
    ASSERT(!s->job.is_running || s->step == SHIP_SCAN || s->step == SHIP_RUN);
    ASSERT(!s->is_held || (s->step == SHIP_RUN && !s->job.is_running));
    ASSERT(!s->log || s->scanned_term == s->term); /* another leader may have shipped meanwhile */
    if (s->step != SHIP_RUN)
        return;
    ASSERT(log_reader_next(s->log) == s->previous.last.index + 1);
    if (s->is_held || s->job.is_running)
        check_segment(a);
}

static void check_slot(const struct archive *a)
{
    const struct ship *s = &a->ship;
    ASSERT(a->slot_in_flight == (a->slot_request.state != REQUEST_IDLE));
    ASSERT(s->step != SHIP_IDLE || a->wanted.timeline[0] == '\0');
    /* Members trim their logs up to the slot, so it advances only past what has been shipped. */
    if (s->log)
        ASSERT(a->wanted.index <= max_u64(s->expected.slot.index, s->previous.last.index));
}

static void check_upload(const struct archive *a)
{
    const struct upload *u = &a->upload;
    ASSERT(!u->has_next || a->ship.step != SHIP_IDLE); /* it goes to the timeline being shipped */
    ASSERT(!u->is_reading || (u->step == UPLOAD_READ && u->export.source));
    ASSERT(u->step >= UPLOAD_FILE || (!u->job.is_running && !u->object));
    /* An export delays compaction, so it ends with the last row, however slow the repository is. */
    ASSERT(!u->has_last || !u->export.source);
    switch (u->step) {
    case UPLOAD_IDLE:
        ASSERT(!u->export.source && list_is_empty(&u->export.link) && !u->chunks.data);
        break;
    case UPLOAD_EXPORT:
        ASSERT(u->next_seq == 0 && u->chunks.size == 0);
        break;
    case UPLOAD_READ:
        ASSERT(!u->has_last && u->chunks.size < BASE_FILE_BYTES);
        break;
    case UPLOAD_FILE:
        ASSERT(u->has_last || u->chunks.size >= BASE_FILE_BYTES);
        break;
    case UPLOAD_END: /* the manifest declares that all rows are stored */
        ASSERT(u->has_last && u->chunks.size == 0 && u->base.file_count > 0);
        break;
    }
}

static void check_drain(const struct archive *a)
{
    const struct drain *d = &a->drain;
    /* A follower appends only at shutdown, and only to its own cluster's log. */
    if (d->step == DRAIN_NOT_BEGUN || a->options.is_standby)
        ASSERT(!d->job.is_running && !d->log);
    if (d->log && !d->job.is_running)
        ASSERT(log_reader_next(d->log) == d->last.last.index + 1);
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
