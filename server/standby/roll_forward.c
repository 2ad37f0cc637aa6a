#include "server/standby/roll_forward.h"

#include <stdlib.h>

#include "backup/restore/trust.h"
#include "base/log.h"
#include "server/archiver/repository_job.h"
#include "server/cluster/force.h"
#include "server/node/follow.h"
#include "server/standby/remainder.h"

enum {
    RETRY_MS = 500,
    APPLY_POLL_MS = 10, /* while the log has no space for the rest of a segment */
};

enum step { STEP_CHECK, STEP_FIND, STEP_READ };

/* One repository. A job that hangs keeps its source, while the loop goes on to the next. */
struct source {
    struct repository_job job;
    /* Owned by the job while it runs. */
    enum step step;
    enum remainder_err err;
    struct local_log log;
    struct remainder remainder;
    struct pending_segment pending;
};

struct roll_forward {
    struct roll_forward_options options;
    size_t current; /* source; url_count: finished or stopped */
    /* About the current source. */
    uint64_t deadline_ms;  /* of its step; 0: not started */
    uint64_t end_index;    /* beyond the local log; 0: not known to be; UINT64_MAX: unreadable */
    struct raft_pos match; /* the local log is committed up to here */
    /* The outcome so far. */
    uint64_t needed_index; /* the highest end_index that its own source could not reach */
    struct error why;      /* it could not */
    struct source sources[];
};

/* ---- in the job ---- */

static bool step_run(struct repository_job *job)
{
    struct source *s = LIST_ENTRY(job, struct source, job);
    switch (s->step) {
    case STEP_CHECK:
        s->err = remainder_check(&s->remainder, job->repository, &job->error);
        break;
    case STEP_FIND:
        s->err = remainder_find(&s->remainder, job->repository, &job->error);
        break;
    case STEP_READ:
        s->err = remainder_read(&s->remainder, job->repository, &s->pending, &job->error);
        break;
    }
    return s->err != REMAINDER_FAILED;
}

/* ---- on the loop ---- */

static void refuse(struct roll_forward *f, const char *why)
{
    struct error text;
    error_set(
        &text,
        "the archive may have changes that this member lacks and cannot replay (%.600s). To keep "
        "them, correct that or use `holdfastctl restore` instead. To give them up, start "
        "once without --backup-repository",
        why);
    f->current = f->options.url_count;
    node_force_refuse(f->options.node, text.message);
}

/* A later repository may have had the entries that an earlier one could not provide. */
static void source_end(struct roll_forward *f)
{
    struct node *node = f->options.node;
    repository_job_stop(&f->sources[f->current].job);
    f->deadline_ms = f->end_index = 0;
    io_wake_at(f->options.io, io_now_ms(f->options.io));
    if (++f->current < f->options.url_count)
        return;
    if (node_machine_state(node)->applied.index < f->needed_index)
        refuse(f, f->why.message);
    else
        node_force_proceed(node);
}

static void source_give_up(struct roll_forward *f, const char *why)
{
    if (f->end_index == 0)
        LOG_WARNF("cannot use the archive; continuing without it. "
                  "Acknowledged writes that this member lacks will be missing from the new cluster",
                  log_number("repository", f->current + 1), log_text("why", why));
    if (f->end_index > f->needed_index) {
        f->needed_index = f->end_index;
        error_set(&f->why, "%s", why);
    }
    source_end(f);
}

static void on_found(struct roll_forward *f, const struct remainder *m)
{
    f->match = m->at;
    if (m->at.index < m->end.index) {
        f->end_index = m->end.index;
        LOG_INFOF("the archive has entries that this member lacks; replaying them",
                  log_number("after-index", m->at.index), log_number("last-index", m->end.index));
    }
    if (error_is_set(&m->unreadable))
        f->end_index = UINT64_MAX;
}

static void step_done(struct repository_job *job, bool ok)
{
    struct roll_forward *f = job->options.owner;
    struct source *s = LIST_ENTRY(job, struct source, job);
    if (!ok) {
        IGNORE(!repository_job_defer(job, RETRY_MS, job->error.message), "logged at the deadline");
        return;
    }
    error_clear(&job->last_error);
    f->deadline_ms = io_now_ms(f->options.io) + ROLL_FORWARD_STEP_MS;
    if (s->err == REMAINDER_OK) {
        if (s->step == STEP_FIND)
            on_found(f, &s->remainder);
        s->step = s->step == STEP_CHECK ? STEP_FIND : STEP_READ;
    } else if (s->err == REMAINDER_END) {
        LOG_INFOF("this member has every entry that is in the archive",
                  log_number("last-index", s->remainder.end.index));
        source_end(f);
    } else {
        if (s->err == REMAINDER_UNUSABLE && s->step != STEP_READ)
            f->end_index = UINT64_MAX;
        source_give_up(f, job->error.message);
    }
}

static bool source_begin(struct source *s, const struct node *node)
{
    const struct machine_state *state = node_machine_state(node);
    const struct node_status status = node_status(node);
    size_t count = (size_t)(status.last_index - state->applied.index);
    s->remainder.log = &s->log;
    s->log = (struct local_log){ .cluster_id = status.cluster_id,
                                 .history = node_lineage(node)->history,
                                 .applied = state->applied,
                                 .commit = status.commit_index,
                                 .terms = calloc(count + 1, sizeof *s->log.terms) };
    s->log.start_count = node_log_term_starts(node, s->log.starts, STORE_TERM_STARTS_MAX);
    for (size_t i = 0; s->log.terms && i < count; i++)
        local_log_add(&s->log, node_log_any_entry(node, state->applied.index + 1 + i));
    return s->log.terms != NULL;
}

/* Applying a segment may take long, so the repository's time starts afterwards. */
static void feed(struct roll_forward *f, struct source *s, uint64_t now_ms)
{
    f->deadline_ms = now_ms + ROLL_FORWARD_STEP_MS;
    node_follow_commit_to(f->options.node, f->match);
    enum pending_segment_outcome outcome = PENDING_SEGMENT_AGAIN;
    if (node_status(f->options.node).commit_index >= f->match.index)
        outcome = pending_segment_feed(&s->pending, f->options.node);
    if (outcome == PENDING_SEGMENT_CONFLICT)
        refuse(f, "they conflict with entries that this member has applied");
    else if (outcome == PENDING_SEGMENT_BAD_HASH)
        refuse(f, "this member's state differs from the archived cluster's, so its data may be "
                  "corrupt");
    io_wake_at(f->options.io, now_ms + (outcome == PENDING_SEGMENT_AGAIN ? APPLY_POLL_MS : 0));
}

static void on_deadline(struct roll_forward *f, const struct source *s)
{
    struct error why = s->job.last_error;
    if (!error_is_set(&why))
        error_set(&why, "the repository did not respond within %d s",
                  (s->step == STEP_CHECK ? ROLL_FORWARD_CONTACT_MS : ROLL_FORWARD_STEP_MS) / 1000);
    source_give_up(f, why.message);
}

static void roll_forward_turn_end(void *self)
{
    struct roll_forward *f = self;
    if (f->current == f->options.url_count)
        return;
    struct source *s = &f->sources[f->current];
    uint64_t now_ms = io_now_ms(f->options.io);
    if (node_succession(f->options.node)->is_restored) { /* its log ends at the recovery target */
        source_end(f);
        return;
    }
    if (f->deadline_ms == 0) {
        f->deadline_ms = now_ms + ROLL_FORWARD_CONTACT_MS;
        if (!source_begin(s, f->options.node)) {
            refuse(f, "out of memory");
            return;
        }
    }
    uint64_t wake_ms = f->deadline_ms;
    if (!s->job.is_running && s->pending.block)
        feed(f, s, now_ms);
    else if (now_ms >= f->deadline_ms)
        on_deadline(f, s);
    else if (repository_job_may_begin(&s->job, now_ms, &wake_ms))
        repository_job_begin(&s->job, step_run, step_done);
    io_wake_at(f->options.io, wake_ms);
}

/* ---- life cycle ---- */

struct roll_forward *roll_forward_open(const struct roll_forward_options *options)
{
    struct roll_forward *f = calloc(1, sizeof *f + options->url_count * sizeof f->sources[0]);
    if (!f)
        return NULL;
    f->options = *options;
    for (size_t i = 0; i < options->url_count; i++)
        repository_job_init(&f->sources[i].job,
                            &(struct repository_job_options){ .io = options->io,
                                                              .url = options->urls[i],
                                                              .keys = options->keys,
                                                              .open = options->open,
                                                              .check = trust_check,
                                                              .owner = f });
    io_wake_at(options->io, io_now_ms(options->io));
    return f;
}

static void roll_forward_stop(void *self)
{
    struct roll_forward *f = self;
    for (; f->current < f->options.url_count; f->current++)
        repository_job_stop(&f->sources[f->current].job);
}

static bool roll_forward_is_idle(const void *self)
{
    const struct roll_forward *f = self;
    for (size_t i = 0; i < f->options.url_count; i++)
        if (f->sources[i].job.is_running)
            return false;
    return true;
}

static void roll_forward_free(void *self)
{
    struct roll_forward *f = self;
    for (size_t i = 0; i < f->options.url_count; i++) {
        repository_job_close(&f->sources[i].job);
        pending_segment_drop(&f->sources[i].pending);
        free(f->sources[i].log.terms);
    }
    free(f);
}

const struct component_ops roll_forward_component = {
    .may_hang = true,
    .turn_end = roll_forward_turn_end,
    .stop = roll_forward_stop,
    .is_idle = roll_forward_is_idle,
    .free = roll_forward_free,
};
