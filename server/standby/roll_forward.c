#include "server/standby/roll_forward.h"

#include <stdlib.h>

#include "backup/format/marker.h"
#include "backup/restore/trust.h"
#include "base/log.h"
#include "server/archiver/repository_job.h"
#include "server/cluster/force.h"
#include "server/node/follow.h"
#include "server/standby/remainder.h"

enum {
    RETRY_MS = 500,
    WARNING_INTERVAL_MS = 10000,
    APPLY_POLL_MS = 10, /* while the log has no space for the rest of a segment */
};

enum step { STEP_CHECK, STEP_FIND, STEP_READ };

/* One repository. While it fails or hangs, the later ones are read, so that an operator who gives
 * up on it loses no more than necessary. */
struct source {
    struct repository_job job; /* stopped once the source is finished */
    bool has_log;              /* `log` is filled, and no other source has added entries since */
    uint64_t warn_ms;          /* the earliest time for the next warning */
    uint64_t end_index;    /* beyond the local log; 0: not known to be; UINT64_MAX: unreadable */
    struct raft_pos match; /* the local log is committed up to here */
    /* Owned by the job while it runs. */
    enum step step;
    enum remainder_err err;
    struct local_log log;
    struct remainder remainder;
    struct pending_segment pending;
};

struct roll_forward {
    struct roll_forward_options options;
    size_t finished_count; /* of sources */
    /* The outcome so far. */
    uint64_t needed_index; /* the highest end_index that its own source could not reach */
    struct error why;      /* it could not */
    struct source sources[];
};

/* ---- in the job ---- */

static enum remainder_err archive_check(struct source *s, struct repository *r, struct error *error)
{
    bool has_marker;
    enum remainder_err err = remainder_check(&s->remainder, r, error);
    if (err != REMAINDER_ABSENT)
        return err;
    if (!marker_find(r, &has_marker, error))
        return REMAINDER_FAILED;
    if (has_marker)
        return REMAINDER_ABSENT;
    error_append(error,
                 ", and may be unmounted or mistyped; if it is new, run `holdfastctl backup init`");
    return REMAINDER_FAILED;
}

static bool step_run(struct repository_job *job)
{
    struct source *s = LIST_ENTRY(job, struct source, job);
    switch (s->step) {
    case STEP_CHECK:
        s->err = archive_check(s, job->repository, &job->error);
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

static void roll_forward_stop(void *self)
{
    struct roll_forward *f = self;
    for (size_t i = 0; i < f->options.url_count; i++)
        repository_job_stop(&f->sources[i].job);
}

static void refuse(struct roll_forward *f, const char *why)
{
    struct error text;
    error_set(
        &text,
        "the archive may have changes that this member lacks and cannot replay (%.600s). To keep "
        "them, correct that or use `holdfastctl restore` instead. To give them up, start "
        "once without --backup-repository",
        why);
    roll_forward_stop(f);
    node_force_refuse(f->options.node, text.message);
}

/* Another repository may have had the entries that this one could not provide. */
static void source_end(struct roll_forward *f, struct source *s)
{
    struct node *node = f->options.node;
    repository_job_stop(&s->job);
    io_wake_at(f->options.io, io_now_ms(f->options.io));
    if (++f->finished_count < f->options.url_count)
        return;
    if (node_machine_state(node)->applied.index < f->needed_index)
        refuse(f, f->why.message);
    else
        node_force_proceed(node);
}

static void source_give_up(struct roll_forward *f, struct source *s, const char *why)
{
    if (s->end_index == 0)
        LOG_WARNF("the repository has no timeline that continues this member's log. "
                  "Acknowledged writes that this member lacks will be missing from the new cluster",
                  log_number("repository", (size_t)(s - f->sources) + 1), log_text("why", why));
    if (s->end_index > f->needed_index) {
        f->needed_index = s->end_index;
        error_set(&f->why, "%s", why);
    }
    source_end(f, s);
}

static void on_found(struct source *s, const struct remainder *m)
{
    s->match = m->at;
    if (m->at.index < m->end.index) {
        s->end_index = m->end.index;
        LOG_INFOF("the archive has entries that this member lacks; replaying them",
                  log_number("after-index", m->at.index), log_number("last-index", m->end.index));
    }
    if (error_is_set(&m->unreadable))
        s->end_index = UINT64_MAX;
}

static void step_done(struct repository_job *job, bool ok)
{
    struct roll_forward *f = job->options.owner;
    struct source *s = LIST_ENTRY(job, struct source, job);
    if (!ok) {
        IGNORE(!repository_job_defer(job, RETRY_MS, job->error.message), "wait_report logs it");
        return;
    }
    error_clear(&job->last_error);
    if (!s->has_log)
        return;
    if (s->err == REMAINDER_OK) {
        if (s->step == STEP_FIND)
            on_found(s, &s->remainder);
        s->step = s->step == STEP_CHECK ? STEP_FIND : STEP_READ;
    } else if (s->err == REMAINDER_END) {
        LOG_INFOF("this member has every entry that is in the archive",
                  log_number("last-index", s->remainder.end.index));
        source_end(f, s);
    } else {
        if (s->err == REMAINDER_UNUSABLE && s->step != STEP_READ)
            s->end_index = UINT64_MAX;
        source_give_up(f, s, job->error.message);
    }
}

static bool source_begin(struct source *s, const struct node *node)
{
    const struct machine_state *state = node_machine_state(node);
    const struct node_status status = node_status(node);
    size_t count = (size_t)(status.last_index - state->applied.index);
    pending_segment_drop(&s->pending);
    free(s->log.terms);
    s->has_log = true;
    s->step = STEP_CHECK;
    s->remainder = (struct remainder){ .log = &s->log };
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

static void feed(struct roll_forward *f, struct source *s, uint64_t now_ms)
{
    for (size_t i = 0; i < f->options.url_count; i++)
        f->sources[i].has_log = &f->sources[i] == s;
    node_follow_commit_to(f->options.node, s->match);
    enum pending_segment_outcome outcome = PENDING_SEGMENT_AGAIN;
    if (node_status(f->options.node).commit_index >= s->match.index)
        outcome = pending_segment_feed(&s->pending, f->options.node);
    if (outcome == PENDING_SEGMENT_CONFLICT)
        refuse(f, "they conflict with entries that this member has applied");
    else if (outcome == PENDING_SEGMENT_BAD_HASH)
        refuse(f, "this member's state differs from the archived cluster's, so its data may be "
                  "corrupt");
    io_wake_at(f->options.io, now_ms + (outcome == PENDING_SEGMENT_AGAIN ? APPLY_POLL_MS : 0));
}

/* A2: however long this lasts, only the operator may give up on the archive. */
static void wait_report(struct roll_forward *f, struct source *s, uint64_t now_ms)
{
    static const char hint[] = "restore access to the repository. To give up the writes that only "
                               "the archive has, start once without --backup-repository";
    if (now_ms >= s->warn_ms) {
        LOG_WARNF("--force-new-cluster is waiting for the archive, which may have acknowledged "
                  "writes that this member lacks",
                  log_number("repository", (size_t)(s - f->sources) + 1),
                  log_text("why", s->job.last_error.message), log_text("hint", hint));
        s->warn_ms = now_ms + WARNING_INTERVAL_MS;
    }
    io_wake_at(f->options.io, s->warn_ms);
}

static void source_turn(struct roll_forward *f, struct source *s, uint64_t now_ms)
{
    uint64_t wake_ms = UINT64_MAX;
    if (node_succession(f->options.node)->is_restored) { /* its log ends at the recovery target */
        source_end(f, s);
        return;
    }
    if (!repository_job_may_begin(&s->job, now_ms, &wake_ms))
        io_wake_at(f->options.io, wake_ms);
    else if (!s->has_log && !source_begin(s, f->options.node))
        refuse(f, "out of memory");
    else if (s->pending.block)
        feed(f, s, now_ms);
    else
        repository_job_begin(&s->job, step_run, step_done);
    if (s->job.is_running && !error_is_set(&s->job.last_error) &&
        repository_job_has_stalled(&s->job, REPOSITORY_JOB_STALL_MS))
        error_set(&s->job.last_error, "the repository does not respond");
}

static void roll_forward_turn_end(void *self)
{
    struct roll_forward *f = self;
    uint64_t now_ms = io_now_ms(f->options.io);
    for (struct source *s = f->sources; s < f->sources + f->options.url_count; s++) {
        if (s->job.is_stopped)
            continue;
        source_turn(f, s, now_ms);
        if (!error_is_set(&s->job.last_error))
            return;
        wait_report(f, s, now_ms);
    }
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
