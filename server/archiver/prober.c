#include "server/archiver/prober.h"

#include "base/log.h"
#include "server/node/witness.h"

enum {
    RECALL_MS = 60 * 1000,
    RETRY_MS = 3600 * 1000, /* each attempt may leave an object behind */
    INTERVAL_MS = 24 * 3600 * 1000,
};

static bool job_run(struct repository_job *job)
{
    struct prober_target *t = job->options.owner;
    t->found = t->is_probing ? probe_run(job->repository, t->id, &job->error)
                             : probe_recall(job->repository, &job->error);
    return t->found != PROBE_UNKNOWN;
}

static struct log_field use_of(const struct prober_target *t)
{
    return log_text("use", t->slot ? t->slot : "witness");
}

static void on_fault(struct prober_target *t)
{
    if (t->verdict != PROBE_FAULTY)
        LOG_WARNF("a repository is faulty", use_of(t), log_text("why", t->job.error.message));
    t->verdict = PROBE_FAULTY;
    t->why = t->job.error;
    t->probe_ms = 0; /* a probe writes nothing while the fault is on record */
}

static void on_pass(struct prober_target *t, uint64_t now_ms)
{
    if (t->verdict == PROBE_FAULTY)
        LOG_INFOF("a repository that was faulty has passed its probe", use_of(t));
    t->verdict = PROBE_PASSED;
    t->probe_ms = now_ms + INTERVAL_MS;
    t->job.failures = 0;
}

static void on_failure(struct prober_target *t, uint64_t now_ms)
{
    if (repository_job_defer(&t->job, 0, t->job.error.message))
        LOG_WARNF("cannot probe a repository", use_of(t), log_text("why", t->job.error.message));
    if (t->verdict == PROBE_FAULTY)
        return;
    t->why = t->job.error;
    t->probe_ms = now_ms + RETRY_MS;
}

static void job_done(struct repository_job *job, bool ok)
{
    struct prober_target *t = job->options.owner;
    uint64_t now_ms = io_now_ms(job->options.io);
    t->job_ms = now_ms + RECALL_MS;
    if (ok && t->found == PROBE_FAULTY)
        on_fault(t);
    else if (t->is_probing)
        (ok ? on_pass : on_failure)(t, now_ms);
}

/* An archive has no slot until its timeline record is stored, which clients may be waiting for. */
static bool is_in_use(const struct prober_target *t)
{
    const struct node *node = t->job.options.node;
    if (!node_leads(node))
        return false;
    return t->slot ? replication_slot_find(node_repl_slots(node), t->slot) != NULL
                   : node_witness_status(node).is_wanted;
}

static void target_turn(struct prober_target *t)
{
    struct io *io = t->job.options.io;
    if (!is_in_use(t)) {
        t->job_ms = 0;
        if (t->verdict == PROBE_FAULTY) { /* the record may be gone by the time it leads again */
            t->verdict = PROBE_UNKNOWN;
            error_clear(&t->why);
        }
        return;
    }
    if (t->job.is_running)
        return;
    uint64_t now_ms = io_now_ms(io);
    if (now_ms < t->job_ms) {
        io_wake_at(io, t->job_ms);
        return;
    }
    t->is_probing = now_ms >= t->probe_ms;
    t->id = (struct probe_id){ io->ops->wall_ms(io), io->ops->random(io) };
    repository_job_begin(&t->job, job_run, job_done);
}

void prober_hurry(struct prober_target *t)
{
    t->probe_ms = t->job_ms = 0;
    io_wake_at(t->job.options.io, io_now_ms(t->job.options.io));
}

static void target_init(struct prober_target *t, struct repository_job_options options,
                        const char *url, const char *slot)
{
    *t = (struct prober_target){ .slot = slot };
    options.url = url;
    options.owner = t;
    repository_job_init(&t->job, &options);
}

void prober_open(struct prober *p, const struct repository_job_options *options,
                 const char *const *archive_urls, size_t archive_count, const char *witness_url)
{
    for (size_t i = 0; i < ARCHIVES_MAX; i++)
        target_init(&p->targets[i], *options, i < archive_count ? archive_urls[i] : NULL,
                    archives_slots[i]);
    target_init(&p->targets[PROBER_WITNESS], *options, witness_url, NULL);
    p->has_targets = archive_count > 0 || witness_url != NULL;
}

static void prober_turn_end(void *self)
{
    struct prober *p = self;
    for (struct prober_target *t = p->targets; p->has_targets && t < p->targets + PROBER_TARGETS;
         t++)
        if (t->job.options.url && !t->job.is_stopped)
            target_turn(t);
}

static void prober_stop(void *self)
{
    struct prober *p = self;
    for (size_t i = 0; i < PROBER_TARGETS; i++)
        repository_job_stop(&p->targets[i].job);
}

static bool prober_is_idle(const void *self)
{
    const struct prober *p = self;
    for (size_t i = 0; i < PROBER_TARGETS; i++)
        if (p->targets[i].job.is_running)
            return false;
    return true;
}

static void prober_free(void *self)
{
    struct prober *p = self;
    for (size_t i = 0; i < PROBER_TARGETS; i++)
        repository_job_close(&p->targets[i].job);
}

const struct component_ops prober_component = {
    .may_hang = true,
    .turn_end = prober_turn_end,
    .stop = prober_stop,
    .is_idle = prober_is_idle,
    .free = prober_free,
};
