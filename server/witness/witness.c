#include "server/witness/witness.h"

#include <stdlib.h>

#include "base/checksum.h"
#include "base/log.h"
#include "base/number.h"
#include "server/cluster/blank.h"
#include "server/cluster/change.h"
#include "server/cluster/forming.h"
#include "server/node/suspend.h"
#include "server/node/witness.h"
#include "server/witness/records.h"
#include "server/witness/registration.h"

enum {
    PROBE_INTERVAL_MS = 30000,
    /* After a failure, and while the leader depends on the witness and must notice its closing. */
    RETRY_MS = 3000,
    STALL_MS_MIN = 5000,
    STALL_DOUBLINGS_MAX = 4,
};

struct witness {
    struct node *node;
    struct repository_job job;
    struct prober_target *probed;
    bool awaits_pass; /* of that probe, in order to create a witness */
    uint32_t election_timeout_ms;
    bool is_voting;              /* the job carries out `ask` */
    bool is_cancelled;           /* the job has run out of time */
    uint32_t stall_count;        /* jobs that have stalled since one succeeded quickly */
    uint64_t ended_ms;           /* of the last job; 0: none yet */
    uint64_t closed_id;          /* the predecessor's witness, once that needs no more closing */
    uint64_t refusal_number;     /* the record whose refusal was logged */
    uint64_t replace_ms;         /* the earliest time for the next step of replacing the witness */
    const uint64_t *address_ids; /* NULL without --witness */
    struct peer_history registered; /* by this process */
    uint64_t register_ms;           /* the earliest time to read or write the registration */
    uint64_t refresh_ms;            /* when to write it again, since the repository may lose it */
    uint64_t repeated_term;         /* in which this leader has stored a record */
    uint64_t spoiled_id; /* a witness that has to be replaced, according to the last job */
    uint64_t retire_ms;  /* the earliest time to close `retired` */
    uint64_t lost_id;    /* a witness that a majority of the voters finds lost */
    uint64_t loss_ms;    /* the earliest time to compare with them */
    bool is_changing;
    struct member_change changes[2];
    struct member_change_request request;
    /* Owned by the job while it runs. */
    struct witness_record newest;
    struct witness_record retired; /* to be closed once it has been removed; witness 0: none */
    struct raft_witness_ask ask;
    bool is_granted;
    uint64_t loss_reports[RAFT_MEMBERS_MAX + 1]; /* registration IDs: our own, then the voters' */
    uint32_t voter_count, reporter_count;
    struct peer_history registration;
    uint64_t restore_id; /* a restored cluster also registers under this; 0: none */
};

static struct witness *witness_of(struct repository_job *job)
{
    return LIST_ENTRY(job, struct witness, job);
}

/* ---- jobs ---- */

static void job_begin(struct witness *w, uint64_t id, repository_job_run_fn *run,
                      repository_job_done_fn *done)
{
    if (w->newest.witness != id) {
        w->newest = (struct witness_record){ .witness = id };
        w->refusal_number = 0;
        w->refresh_ms = 0;
    }
    repository_job_begin(&w->job, run, done);
}

static uint64_t stall_ms(const struct witness *w)
{
    return max_u64(RAFT_WITNESS_TIMEOUTS * (uint64_t)w->election_timeout_ms, STALL_MS_MIN);
}

/* A cancelled handle stays cancelled, so the next job opens another. */
static void job_finish(struct witness *w, bool ok)
{
    struct repository_job *job = &w->job;
    if (w->is_cancelled) {
        repository_job_close(job);
        error_set(&job->error, "the repository did not respond in time");
    }
    if (ok && io_now_ms(job->options.io) < job->began_ms + stall_ms(w))
        w->stall_count = 0;
    w->is_cancelled = w->is_voting = false;
    if (!ok && repository_job_defer(job, 0, job->error.message))
        LOG_WARNF("cannot use the witness", log_text("why", job->error.message));
    if (ok && job->failures > 0) {
        LOG_INFOF("the witness is usable again");
        job->failures = 0;
    }
}

/* Either a copy of a member has won that vote, or this leader has been deposed, in which case it
 * can no longer change the membership. */
static bool has_foreign_vote(const struct witness *w)
{
    struct node_witness_status status = node_witness_status(w->node);
    return node_leads(w->node) && status.id == w->newest.witness && !status.is_in_use &&
           w->newest.vote.term >= node_status(w->node).raft.term;
}

/* For a job on the witness's records. */
static void job_end(struct witness *w, bool ok)
{
    bool is_taken = ok && has_foreign_vote(w);
    bool is_spoiled = is_taken || (w->newest.is_lost && w->lost_id == w->newest.witness) ||
                      w->newest.is_obstructed;
    w->spoiled_id = is_spoiled && !w->newest.is_closing ? w->newest.witness : 0;
    if (is_taken)
        ok = error_set(&w->job.error,
                       "the witness has voted for another leader, which may be a "
                       "copy of a member; it will be replaced once both sites are up");
    job_finish(w, ok);
    w->ended_ms = io_now_ms(w->job.options.io);
    node_witness_report(w->node, w->newest.witness, w->job.began_ms, &w->newest.vote,
                        ok ? NULL : w->job.error.message);
}

/* A new connection may help a job that has stalled. But the repository may also just be slow, so
 * the next job gets twice as long. A vote does not wait long for any other job. */
static void job_watch(struct witness *w, uint64_t now_ms)
{
    uint64_t limit_ms = stall_ms(w) << min_u64(w->stall_count, STALL_DOUBLINGS_MAX);
    uint64_t yield_ms = w->job.began_ms + w->election_timeout_ms;
    bool has_stalled = repository_job_has_stalled(&w->job, limit_ms);
    if (!has_stalled && (w->is_voting || !node_witness_has_ask(w->node)))
        return;
    if (!has_stalled && now_ms < yield_ms) {
        io_wake_at(w->job.options.io, yield_ms);
        return;
    }
    struct repository *repository = w->job.repository;
    if (!repository) { /* it is still being opened */
        io_wake_at(w->job.options.io, now_ms + w->election_timeout_ms);
        return;
    }
    repository_cancel(repository);
    w->is_cancelled = true;
    w->stall_count += has_stalled;
}

static enum repository_err open_without_flag(struct repository **ret_repository, const char *url,
                                             struct error *error)
{
    (void)ret_repository, (void)url;
    return FAIL(error, REPOSITORY_E_URL, "this member was started without --witness");
}

/* ---- voting ---- */

static bool vote_run(struct repository_job *job)
{
    struct witness *w = witness_of(job);
    return witness_records_vote(job->repository, &w->newest, &w->ask, &w->is_granted, &job->error);
}

static void refusal_log(struct witness *w)
{
    if (w->refusal_number == w->newest.number)
        return;
    w->refusal_number = w->newest.number;
    LOG_WARNF("the witness refused its vote: the other site has continued without this member, "
              "which may lack acknowledged writes. Reconnect or restart that site. If it is lost "
              "for good, run `holdfastctl recover plan`",
              log_id("leader", w->newest.vote.half.ids[0]),
              log_number("term", w->newest.vote.term));
}

static void vote_done(struct repository_job *job, bool ok)
{
    struct witness *w = witness_of(job);
    enum witness_verdict verdict = w->is_granted ? WITNESS_GRANTED : WITNESS_REFUSED;
    job_end(w, ok);
    if (w->newest.is_obstructed) /* a pre-vote stores nothing, so its success proves nothing */
        w->ended_ms = 0;
    if (ok && !w->is_granted)
        refusal_log(w);
    if (ok && w->is_granted && !w->ask.pre_vote)
        LOG_WARNF("won the witness's vote: continuing without the other site",
                  log_number("term", w->ask.vote.term),
                  log_number("members", w->ask.vote.half.count));
    node_witness_respond(w->node, &w->ask, ok ? verdict : WITNESS_UNKNOWN);
}

/* ---- probing ---- */

static bool check_run(struct repository_job *job)
{
    return witness_records_probe(job->repository, &witness_of(job)->newest, &job->error);
}

/* A leader that depends on a closed witness steps down, and cannot be elected again. */
static void probe_done(struct repository_job *job, bool ok)
{
    struct witness *w = witness_of(job);
    job_end(w, ok);
    struct node_witness_status status = node_witness_status(w->node);
    if (w->newest.is_closing && status.id == w->newest.witness && status.half)
        node_raise_term(w->node, node_status(w->node).raft.term + 1);
}

static bool repeat_run(struct repository_job *job)
{
    return witness_records_repeat(job->repository, &witness_of(job)->newest, &job->error);
}

static void repeat_done(struct repository_job *job, bool ok)
{
    if (!ok)
        witness_of(job)->repeated_term = 0;
    probe_done(job, ok);
}

/* An obstructed record may be known to no running process. Only a candidate can have left it, and
 * every candidacy ends in a new term, so the leader stores one record per term. */
static void probe_if_due(struct witness *w, uint64_t now_ms)
{
    struct node_witness_status status = node_witness_status(w->node);
    if (status.id == 0)
        return;
    uint64_t term = node_status(w->node).raft.term;
    if (status.is_usable && !status.half && node_leads(w->node) && w->repeated_term != term) {
        w->repeated_term = term;
        job_begin(w, status.id, repeat_run, repeat_done);
        return;
    }
    bool is_calm = status.is_usable && !status.is_in_use;
    uint64_t due_ms = w->ended_ms + (is_calm ? PROBE_INTERVAL_MS : RETRY_MS);
    if (now_ms >= due_ms || w->newest.witness != status.id || node_witness_wants_check(w->node))
        job_begin(w, status.id, check_run, probe_done);
    else
        io_wake_at(w->job.options.io, due_ms);
}

/* ---- replacing the witness ---- */

static bool close_run(struct repository_job *job)
{
    return witness_records_close(job->repository, &witness_of(job)->newest, &job->error);
}

static void close_done(struct repository_job *job, bool ok)
{
    struct witness *w = witness_of(job);
    job_end(w, ok);
    if (!ok)
        return;
    w->closed_id = w->newest.witness;
    w->replace_ms = 0;
    if (w->newest.is_closing)
        LOG_INFOF("closed the previous cluster's witness", log_id("witness", w->closed_id));
    else
        LOG_WARNF("cannot close the previous cluster's witness, which is not in the repository of "
                  "--witness; make sure that its members stay stopped",
                  log_id("witness", w->closed_id));
}

static bool create_run(struct repository_job *job)
{
    return witness_records_create(job->repository, &witness_of(job)->newest, &job->error);
}

static void on_changed(struct member_change_request *request, enum etcd_error error)
{
    struct witness *w = LIST_ENTRY(request, struct witness, request);
    w->is_changing = false;
    if (error != ETCD_OK) {
        LOG_WARNF("cannot replace the witness yet", log_text("why", etcd_error_text(error)));
        return;
    }
    w->replace_ms = 0;
    if (w->changes[0].type == MEMBER_FORGET_WITNESS)
        return;
    if (w->changes[0].type == MEMBER_ADD_WITNESS)
        LOG_INFOF("added the witness", log_id("witness", w->changes[0].id));
    else if (node_membership(w->node)->wants_witness)
        LOG_WARNF("removed an unusable witness in order to replace it",
                  log_id("witness", w->changes[0].id));
    else
        LOG_WARNF("this restored cluster has not superseded the original in its backup repository, "
                  "so it leaves the original's witness alone; for one of its own, run "
                  "`holdfastctl witness add`");
}

static void changes_submit(struct witness *w, size_t count)
{
    w->is_changing = true;
    w->request = (struct member_change_request){ .changes = w->changes,
                                                 .change_count = count,
                                                 .done = on_changed };
    node_change_members(w->node, &w->request);
}

static void change_begin(struct witness *w, enum member_change_type type, uint64_t id)
{
    w->changes[0] = (struct member_change){ .type = type, .id = id };
    changes_submit(w, 1);
}

/* A faulty witness is used until it can be removed, since a site that runs alone may need it. */
static bool must_remove(const struct witness *w, uint64_t id)
{
    return w->spoiled_id == id || (w->probed->verdict == PROBE_FAULTY && w->newest.witness == id);
}

/* The witness is still wanted afterwards, so replace_if_due adds another. The removal needs a
 * majority of the members, so no vote of the old one matters afterwards. A cluster that is fenced
 * or suspended may itself be the copy. */
static void remove_if_spoiled(struct witness *w, uint64_t id, uint64_t now_ms)
{
    if (!must_remove(w, id) || w->is_changing || !node_leads(w->node) || now_ms < w->replace_ms ||
        node_witness_status(w->node).half || node_is_fenced(w->node) || node_suspension(w->node))
        return;
    w->retired = w->newest;
    w->replace_ms = now_ms + RETRY_MS;
    w->changes[0] = (struct member_change){ .type = MEMBER_REMOVE_WITNESS, .id = id };
    w->changes[1] = (struct member_change){ .type = MEMBER_WANT_WITNESS, .id = id };
    changes_submit(w, 2);
}

static bool loss_run(struct repository_job *job)
{
    struct witness *w = witness_of(job);
    bool ok =
        witness_registration_put(job->repository, w->loss_reports[0], w->registration, &job->error);
    w->reporter_count = 0;
    for (uint32_t i = 1; ok && i <= w->voter_count; i++) {
        struct peer_history report;
        ok = witness_registration_get(job->repository, w->loss_reports[i], &report, &job->error);
        w->reporter_count += ok && report.id != 0;
    }
    return ok;
}

static void loss_done(struct repository_job *job, bool ok)
{
    struct witness *w = witness_of(job);
    w->loss_ms = io_now_ms(job->options.io) + RETRY_MS;
    if (ok && w->reporter_count > w->voter_count / 2)
        w->spoiled_id = w->lost_id = w->newest.witness;
}

/* To a member whose directory is not mounted, a good witness looks lost too. So each member reports
 * the loss in the repository, and the leader acts only if it finds a majority of reports there. */
static void loss_compare_if_due(struct witness *w, const struct membership *m, uint64_t now_ms)
{
    uint64_t id = m->witness.id;
    if (id == 0 || w->newest.witness != id || !w->newest.is_lost || w->lost_id == id ||
        now_ms < w->loss_ms)
        return;
    w->registration = node_history(w->node);
    w->loss_reports[0] = checksum_u64(id, node_status(w->node).member_id);
    w->voter_count = 0;
    for (uint32_t i = 0; i < m->member_count; i++)
        if (m->members[i].roles & RAFT_VOTER)
            w->loss_reports[++w->voter_count] = checksum_u64(id, m->members[i].id);
    repository_job_begin(&w->job, loss_run, loss_done);
}

static bool retire_run(struct repository_job *job)
{
    struct witness_record *retired = &witness_of(job)->retired;
    return witness_records_close(job->repository, retired, &job->error) || retired->is_obstructed;
}

static void retire_done(struct repository_job *job, bool ok)
{
    struct witness *w = witness_of(job);
    job_finish(w, ok);
    if (ok)
        w->retired.witness = 0;
    else
        w->retire_ms = io_now_ms(job->options.io) + RETRY_MS;
}

/* This stops a copy that leads with the old witness's vote. The cluster's own safety does not
 * depend on it, so it is not replicated. */
static void retire_if_due(struct witness *w, const struct membership *m, uint64_t now_ms)
{
    if (w->retired.witness == 0 || w->retired.witness == m->witness.id)
        return;
    if (now_ms >= w->retire_ms)
        repository_job_begin(&w->job, retire_run, retire_done);
    else
        io_wake_at(w->job.options.io, w->retire_ms);
}

static void create_done(struct repository_job *job, bool ok)
{
    struct witness *w = witness_of(job);
    job_end(w, ok);
    w->repeated_term = node_status(w->node).raft.term;
    if (ok && membership_needs_witness(node_membership(w->node)))
        change_begin(w, MEMBER_ADD_WITNESS, w->newest.witness);
    else
        node_witness_offer_new(w->node, ok ? w->newest.witness : 0);
}

/* The repository has to pass a probe first, unless a recovery or a membership change would have to
 * wait for that. Each attempt has a new ID, because an earlier one may have been added and removed
 * since. */
static void create_begin(struct witness *w, const struct membership *m, uint64_t now_ms)
{
    struct io *io = w->job.options.io;
    struct prober_target *t = w->probed;
    bool is_urgent = m->former_witness != 0 || node_witness_wants_new(w->node) ||
                     node_witness_may_add_early(w->node);
    w->awaits_pass =
        t->verdict == PROBE_FAULTY || (t->verdict == PROBE_UNKNOWN && w->address_ids && !is_urgent);
    if (!w->awaits_pass) {
        job_begin(w, io->ops->random(io) | 1, create_run, create_done);
        return;
    }
    prober_hurry(t);
    node_witness_report(w->node, 0, now_ms, &(struct raft_witness_vote){ 0 },
                        error_is_set(&t->why) ? t->why.message
                                              : "the test of its repository has not finished");
    node_witness_offer_new(w->node, 0);
}

static void replace_if_due(struct witness *w, const struct membership *m, uint64_t now_ms)
{
    struct io *io = w->job.options.io;
    bool has_former = m->former_witness != 0 && node_witness_may_replace(w->node);
    bool must_close = has_former && m->former_witness != w->closed_id;
    bool must_create = m->witness.id == 0 &&
                       (membership_needs_witness(m) || node_witness_wants_new(w->node)) &&
                       (node_witness_may_replace(w->node) || node_witness_may_add_early(w->node));
    if (w->is_changing || (!has_former && !must_create))
        return;
    if (w->awaits_pass && w->probed->verdict == PROBE_PASSED) {
        w->awaits_pass = false;
        w->replace_ms = 0;
    }
    if (now_ms < w->replace_ms) {
        io_wake_at(io, w->replace_ms);
        return;
    }
    w->replace_ms = now_ms + RETRY_MS;
    if (must_close && !node_witness_may_close(w->node))
        change_begin(w, MEMBER_REMOVE_WITNESS, m->former_witness);
    else if (must_close)
        job_begin(w, m->former_witness, close_run, close_done);
    else if (must_create)
        create_begin(w, m, now_ms);
    else
        change_begin(w, MEMBER_FORGET_WITNESS, m->former_witness);
}

/* ---- the registration ---- */

static bool lookup_run(struct repository_job *job)
{
    struct witness *w = witness_of(job);
    w->registration.id = 0;
    if (w->restore_id != 0)
        return witness_registration_get(job->repository, w->restore_id, &w->registration,
                                        &job->error);
    for (const uint64_t *id = w->address_ids + 1; *id != 0 && w->registration.id == 0; id++)
        if (!witness_registration_get(job->repository, *id, &w->registration, &job->error))
            return false;
    return true;
}

static void lookup_done(struct repository_job *job, bool ok)
{
    struct witness *w = witness_of(job);
    job_finish(w, ok);
    if (!ok)
        return;
    w->register_ms = 0;
    node_blank_on_witness(w->node, w->registration);
}

static bool register_run(struct repository_job *job)
{
    struct witness *w = witness_of(job);
    return witness_registration_put(job->repository, w->address_ids[0], w->registration,
                                    &job->error) &&
           (w->restore_id == 0 ||
            witness_registration_put(job->repository, w->restore_id, w->registration, &job->error));
}

static void register_done(struct repository_job *job, bool ok)
{
    struct witness *w = witness_of(job);
    job_finish(w, ok);
    if (!ok)
        return;
    w->registered = w->registration;
    w->refresh_ms = io_now_ms(job->options.io) + PROBE_INTERVAL_MS;
}

/* A member without a leader may be a leftover of a history that has been given up. */
static void registration_if_due(struct witness *w, uint64_t now_ms)
{
    if (!w->address_ids)
        return;
    struct peer_history own = node_history(w->node);
    bool must_look = node_blank_awaits_witness(w->node);
    bool is_stale = own.id != w->registered.id || own.timeline != w->registered.timeline ||
                    w->restore_id != node_restore_id(w->node);
    if (!must_look && (own.id == 0 || node_status(w->node).raft.leader == 0))
        return;
    uint64_t due_ms =
        must_look || is_stale ? w->register_ms : max_u64(w->register_ms, w->refresh_ms);
    if (now_ms < due_ms) {
        io_wake_at(w->job.options.io, due_ms);
        return;
    }
    w->register_ms = now_ms + RETRY_MS;
    w->registration = own;
    w->restore_id = node_restore_id(w->node);
    if (must_look)
        repository_job_begin(&w->job, lookup_run, lookup_done);
    else
        repository_job_begin(&w->job, register_run, register_done);
}

/* ---- the component ---- */

static void job_choose(struct witness *w, uint64_t now_ms)
{
    const struct membership *m = node_membership(w->node);
    if (node_witness_take_ask(w->node, &w->ask)) {
        w->is_voting = true;
        job_begin(w, w->ask.witness, vote_run, vote_done);
    } else if (m->witness.id != 0) {
        remove_if_spoiled(w, m->witness.id, now_ms);
        probe_if_due(w, now_ms);
    }
    if (!w->job.is_running)
        loss_compare_if_due(w, m, now_ms);
    if (!w->job.is_running)
        retire_if_due(w, m, now_ms);
    if (!w->job.is_running && m->wants_witness)
        replace_if_due(w, m, now_ms);
    if (!w->job.is_running)
        registration_if_due(w, now_ms);
}

static void witness_turn_end(void *self)
{
    struct witness *w = self;
    if (w->job.is_stopped)
        return;
    uint64_t now_ms = io_now_ms(w->job.options.io);
    if (!w->job.is_running)
        job_choose(w, now_ms);
    if (w->job.is_running && !w->is_cancelled)
        job_watch(w, now_ms);
}

struct witness *witness_open(struct node *node, const struct repository_job_options *repository,
                             struct prober_target *probed, uint32_t election_timeout_ms,
                             const uint64_t *address_ids)
{
    struct witness *w = calloc(1, sizeof *w);
    if (!w)
        return NULL;
    struct repository_job_options options = *repository;
    options.is_witness = true;
    if (!options.url)
        options.open = open_without_flag;
    w->node = node;
    w->probed = probed;
    w->address_ids = options.url ? address_ids : NULL;
    w->election_timeout_ms = election_timeout_ms;
    repository_job_init(&w->job, &options);
    return w;
}

static void witness_stop(void *self)
{
    struct witness *w = self;
    repository_job_stop(&w->job);
    if (w->is_changing)
        node_cancel_change(w->node, &w->request);
    w->is_changing = false;
}

static bool witness_is_idle(const void *self)
{
    return !((const struct witness *)self)->job.is_running;
}

static void witness_free(void *self)
{
    struct witness *w = self;
    repository_job_close(&w->job);
    free(w);
}

const struct component_ops witness_component = {
    .may_hang = true,
    .turn_end = witness_turn_end,
    .stop = witness_stop,
    .is_idle = witness_is_idle,
    .free = witness_free,
};
