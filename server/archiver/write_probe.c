#include "server/archiver/write_probe.h"

#include "server/archiver/internal.h"

static void job_init(struct write_probe *p)
{
    const struct archive_options *o = &p->archive->options;
    repository_job_init(
        &p->job, &(struct repository_job_options){
                     .io = o->io, .node = o->node, .url = o->url, .open = o->open, .owner = p });
}

void write_probe_init(struct write_probe *p, const struct archive *archive)
{
    *p = (struct write_probe){ .archive = archive };
    job_init(p);
}

static bool keys_check(struct repository_job *job)
{
    const struct write_probe *p = job->options.owner;
    struct timeline_record record;
    if (p->archive->options.keys || p->timeline.name[0] == '\0')
        return true;
    enum fetch_err err = fetch_timeline(job->repository, &p->timeline, &record, &job->error);
    if (err == FETCH_OK)
        return timeline_keys_check(&record, &job->error);
    if (err != FETCH_FAILED) /* a leader would start a new timeline */
        error_clear(&job->error);
    return err != FETCH_FAILED;
}

bool write_probe_put(struct repository_job *job)
{
    static const char text[] = "Members write this file to test their access to the repository.\n";
    enum repository_err err = repository_put(job->repository, WRITE_PROBE_NAME,
                                             REPOSITORY_IF_ABSENT, slice_of_text(text));
    return err == REPOSITORY_OK || err == REPOSITORY_E_EXISTS || repository_job_fail(job);
}

static bool run(struct repository_job *job)
{
    const struct write_probe *p = job->options.owner;
    uint8_t byte;
    struct repository_got got;
    if (!keys_check(job))
        return false;
    if (p->manifest.text[0] != '\0' &&
        repository_get(job->repository, p->manifest.text, 0, &byte, 1, &got) != REPOSITORY_OK)
        return repository_job_fail(job);
    return write_probe_put(job);
}

static void on_done(struct repository_job *job, bool ok)
{
    struct write_probe *p = job->options.owner;
    p->has_passed = ok;
    p->needs_new_handle = !ok;
    p->error = job->error;
}

/* A request that began during an outage may hang long after its end, so it is not waited for. */
void write_probe_request(struct write_probe *p, uint64_t round)
{
    if (round == p->round)
        return;
    if (p->job.is_running)
        write_probe_stop(p);
    p->round = round;
    p->has_passed = false;
    error_clear(&p->error);
    p->is_due = true;
}

void write_probe_turn(struct write_probe *p)
{
    if (!p->is_due || p->job.is_running)
        return;
    if (p->needs_new_handle) {
        repository_job_close(&p->job);
        job_init(p);
    }
    const struct replication_slot *slot = archive_slot(p->archive);
    p->manifest = (struct object_path){ "" };
    if (!slot || !timeline_id_parse(slot->timeline, &p->timeline))
        p->timeline.name[0] = '\0';
    else if (!slot->has_ended && slot->base_index > 0)
        p->manifest = path_base_manifest(&p->timeline, slot->base_index);
    p->is_due = false;
    repository_job_begin(&p->job, run, on_done);
}

void write_probe_stop(struct write_probe *p)
{
    repository_job_stop(&p->job);
    p->needs_new_handle = true;
    p->is_due = false;
}

void write_probe_close(struct write_probe *p)
{
    repository_job_close(&p->job);
}
