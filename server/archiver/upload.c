/* Uploads a base backup, in the format of a Raft snapshot. Rows are read one chunk at a time and
 * uploaded in files of BASE_FILE_BYTES, so only one file is in memory. The manifest comes last. */
#include <stdlib.h>

#include "backup/format/verification.h"
#include "base/assert.h"
#include "base/buffer.h"
#include "base/log.h"
#include "base/number.h"
#include "server/archiver/internal.h"
#include "server/node/replica/export_limit.h"

enum {
    CHUNK_BYTES = 256 << 10,
    FILE_BUFFER_BYTES = BASE_FILE_BYTES + SNAPSHOT_CHUNK_BYTES_MAX,
    /* Throttled, to leave bandwidth and CPU for clients: after compression, and before it. */
    OBJECT_BYTES_PER_MS = 32 << 10,
    ROW_BYTES_PER_MS = 256 << 10,
    HOLD_MS = 120000,    /* on the snapshot; must outlast the longest retry delay */
    FAILURES_MAX = 40,   /* consecutive (about three minutes); then the snapshot is released */
    GRACE_MS = 2000,     /* a request to reclaim space does not abort a younger attempt */
    RETRY_MS_MIN = 5000, /* after an abandoned attempt; doubles */
    RETRY_DOUBLINGS_MAX = 7,
};

/* ---- life cycle ---- */

void upload_init(struct archive *a)
{
    archive_job_init(&a->upload.job, a);
    list_init(&a->upload.export.link);
}

static void object_drop(struct upload *u)
{
    free(u->object);
    u->object = NULL;
}

static void upload_end(struct upload *u)
{
    object_drop(u);
    node_export_end(&u->export);
    buffer_done(&u->chunks);
    u->step = UPLOAD_IDLE;
}

static bool is_busy(const struct upload *u)
{
    return u->job.is_running || u->is_reading;
}

/* A running upload of the same timeline finishes first. Otherwise a repository that is too slow for
 * the log, and so keeps getting gaps, would never receive a complete base backup. */
void upload_begin(struct archive *a)
{
    a->upload.has_next = true;
}

bool upload_has_position(const struct upload *u)
{
    return !u->has_next && u->step > UPLOAD_EXPORT;
}

bool upload_is_over(const struct upload *u)
{
    return !u->has_next && u->step == UPLOAD_IDLE;
}

/* ---- the snapshot ---- */

static void on_exported(struct node_export *x)
{
    struct upload *u = LIST_ENTRY(x, struct upload, export);
    struct io *io = archive_of(&u->job)->options.io;
    if (x->err != SNAPSHOT_OK) {
        LOG_WARNF("cannot start a base backup", log_text("why", snapshot_strerror(x->err)));
        upload_end(u);
        return;
    }
    uint64_t changed = node_log_progress(archive_of(&u->job)->options.node).index;
    uint64_t index = x->state.applied.index;
    u->base = (struct base){
        .timeline = u->timeline,
        .snapshot_id = x->source_id,
        .pos = x->state.applied,
        .slot_entries = changed > 0 && changed < index ? index - changed : 0,
        .revision = x->state.revision,
        .wall_ms = io->ops->wall_ms(io),
        .state_hash = machine_state_hash(&x->state),
    };
    u->exported_ms = io_now_ms(io);
    u->step = UPLOAD_READ;
}

static void export_begin(struct archive *a)
{
    struct upload *u = &a->upload;
    u->chunks = buffer_growable(FILE_BUFFER_BYTES);
    if (!buffer_reserve(&u->chunks, FILE_BUFFER_BYTES))
        return; /* retried in the next turn */
    u->timeline = a->ship.timeline;
    u->has_next = u->is_cancelled = u->has_last = u->is_name_taken = false;
    u->next_seq = 0;
    u->pace_ms = 0;
    u->step = UPLOAD_EXPORT;
    u->export.ready = on_exported;
    u->export.chunk_bytes = CHUNK_BYTES;
    node_export_begin(a->options.node, &u->export);
}

/* ---- objects ---- */

static bool pack_failed(struct repository_job *job)
{
    return error_set(&job->error, "out of memory");
}

/* Stores u->object. It is kept after a failure, so that the retry recognizes an earlier attempt
 * whose response was lost. */
static bool object_put(struct repository_job *job, const struct object_path *name)
{
    struct upload *u = &archive_of(job)->upload;
    enum repository_err err =
        repository_create(job->repository, name->text, slice_of(u->object, u->object_bytes));
    u->is_name_taken = err == REPOSITORY_E_EXISTS || err == REPOSITORY_E_OBSTRUCTED;
    if (err != REPOSITORY_OK)
        return repository_job_fail(job);
    object_drop(u);
    return true;
}

/* Whether the slot has moved to another timeline, which needs a base backup more than this one. */
static bool timeline_is_left(const struct archive *a)
{
    const struct replication_slot *slot = archive_slot(a);
    return !slot || strcmp(slot->timeline, timeline_id_text(&a->upload.timeline).text) != 0;
}

/* ---- the export, which pins the store ---- */

/* Repository jobs use only data that was already read, so this need not wait for them. */
static void export_abort(struct archive *a, const char *why, uint64_t now_ms)
{
    struct upload *u = &a->upload;
    uint32_t doublings = u->abandoned < RETRY_DOUBLINGS_MAX ? u->abandoned : RETRY_DOUBLINGS_MAX;
    node_export_end(&u->export);
    u->abandoned++;
    u->retry_ms = now_ms + ((uint64_t)RETRY_MS_MIN << doublings);
    a->counters.bases_abandoned++;
    a->wake_ms = now_ms; /* resume the waiting compaction */
    LOG_WARNF("a base backup was abandoned and will be retried", log_text("why", why),
              log_number("retry-in-ms", u->retry_ms - now_ms));
}

/* Runs in every turn, even while a repository job hangs. Requests abort only one attempt per base
 * backup, or a periodic physical compaction would keep a slow upload from ever completing. */
static void export_check(struct archive *a, uint64_t now_ms)
{
    struct upload *u = &a->upload;
    if (!u->export.source || u->is_reading)
        return;
    switch (node_export_pressure(a->options.node, &u->export)) {
    case EXPORT_PRESSURE_NONE:
        break;
    case EXPORT_PRESSURE_REQUEST:
        if (u->has_yielded)
            break;
        u->has_yielded = now_ms >= u->exported_ms + GRACE_MS;
        if (u->has_yielded)
            export_abort(a, "it delays a compaction or defragmentation request", now_ms);
        else if (u->exported_ms + GRACE_MS < a->wake_ms)
            a->wake_ms = u->exported_ms + GRACE_MS;
        break;
    case EXPORT_PRESSURE_SPACE:
        export_abort(a, "it delays compaction, and the store is using up its quota or disk",
                     now_ms);
        break;
    case EXPORT_PRESSURE_REPLACED:
        export_abort(a, "a snapshot replaces this member's store", now_ms);
        break;
    }
}

/* Returns false if the attempt cannot continue. */
static bool export_renew(struct archive *a, uint64_t now_ms)
{
    struct upload *u = &a->upload;
    if (u->step < UPLOAD_READ)
        return true;
    if (u->job.failures > FAILURES_MAX) {
        u->job.failures = 1; /* still failing, but the next attempt gets its own retries */
        export_abort(a, "the repository keeps failing", now_ms);
        return false;
    }
    return u->has_last ||
           (u->export.source && snapshot_source_renew(u->export.source, now_ms + HOLD_MS));
}

/* ---- rows ---- */

/* The rest of the upload does not need the store. */
static void rows_end(struct upload *u)
{
    struct snapshot_progress progress = snapshot_source_progress(u->export.source);
    u->base.row_count = progress.rows;
    u->base.row_bytes = progress.bytes;
    node_export_end(&u->export);
}

static void on_read(struct snapshot_read *read)
{
    struct upload *u = LIST_ENTRY(read, struct upload, read);
    struct archive *a = archive_of(&u->job);
    u->is_reading = false;
    if (read->err == SNAPSHOT_OK) {
        bool fits = buffer_add(&u->chunks, read->chunk);
        ASSERT(fits);
        u->has_last = read->last;
        bool is_acked = snapshot_source_ack(u->export.source, ++u->next_seq);
        ASSERT(is_acked);
        if (u->has_last)
            rows_end(u);
        if (u->has_last || u->chunks.size >= BASE_FILE_BYTES)
            u->step = UPLOAD_FILE;
    } else {
        LOG_WARNF("base backup failed", log_text("why", snapshot_strerror(read->err)));
        u->is_cancelled = true;
    }
    block_unref(read->block);
    archive_on_job_end(a);
}

static void read_begin(struct upload *u)
{
    u->is_reading = true;
    u->read = (struct snapshot_read){ .seq = u->next_seq, .done = on_read };
    snapshot_source_read(u->export.source, &u->read);
}

static bool file_run(struct repository_job *job)
{
    struct upload *u = &archive_of(job)->upload;
    struct object_path name = base_file_name(&u->base, u->base.file_count);
    if (!u->object &&
        !base_rows_pack(repository_keys(job->repository), &u->base, u->base.file_count,
                        buffer_slice(&u->chunks), &u->object, &u->object_bytes))
        return pack_failed(job);
    if (!object_put(job, &name))
        return false;
    u->base.file_count++;
    u->base.file_bytes += u->object_bytes;
    return true;
}

/* Abandons a base backup because one of its names is occupied. Its directory is named after the
 * applied index, so the next attempt needs a new log entry even in an idle cluster. Rewriting the
 * slot provides one. */
static void attempt_abandon(struct archive *a)
{
    a->upload.is_cancelled = true;
    a->slot_needs_entry = true;
}

static void on_file(struct repository_job *job, bool ok)
{
    struct upload *u = &archive_of(job)->upload;
    if (u->is_name_taken)
        attempt_abandon(archive_of(job));
    if (!ok)
        return;
    u->pace_ms = io_now_ms(archive_of(job)->options.io) +
                 max_u64(u->object_bytes / OBJECT_BYTES_PER_MS, u->chunks.size / ROW_BYTES_PER_MS);
    buffer_truncate(&u->chunks, 0);
    u->step = u->has_last ? UPLOAD_END : UPLOAD_READ;
}

/* ---- the manifest ---- */

struct files {
    const struct base *base;
    uint32_t count; /* consecutive files, from the first */
};

static bool on_name(void *owner, const struct repository_entry *entry)
{
    struct files *files = owner;
    files->count += strcmp(entry->name, base_file_name(files->base, files->count).text) == 0;
    return true;
}

/* The repository may have been rolled back since the first file was uploaded. */
static bool files_find(struct repository_job *job)
{
    struct upload *u = &archive_of(job)->upload;
    struct object_path dir = path_base_file(&u->base.timeline, u->base.pos.index, "");
    struct files files = { .base = &u->base };
    if (repository_list(job->repository, dir.text, "", on_name, &files) != REPOSITORY_OK)
        return repository_job_fail(job);
    u->has_lost_files = files.count < u->base.file_count;
    if (u->has_lost_files)
        error_set(&job->error, "%s has lost files that were just uploaded", dir.text);
    return !u->has_lost_files;
}

static bool end_run(struct repository_job *job)
{
    struct upload *u = &archive_of(job)->upload;
    struct object_path name = path_base_manifest(&u->base.timeline, u->base.pos.index);
    if (!files_find(job))
        return false;
    if (verification_find(job->repository, &u->base.timeline, &u->verified_ms) != REPOSITORY_OK)
        return repository_job_fail(job);
    if (!u->object && !base_manifest_pack(repository_keys(job->repository), &u->base, &u->object,
                                          &u->object_bytes))
        return pack_failed(job);
    return object_put(job, &name);
}

static void on_end(struct repository_job *job, bool ok)
{
    struct archive *a = archive_of(job);
    struct upload *u = &a->upload;
    u->is_cancelled |= ok || u->has_lost_files; /* the next turn cleans up */
    if (u->is_name_taken)
        attempt_abandon(a);
    if (!ok)
        return;
    u->abandoned = 0;
    u->has_yielded = false;
    a->counters.bases++;
    a->counters.base_bytes += u->base.file_bytes;
    if (u->verified_ms > 0)
        a->verified_ms = u->verified_ms;
    LOG_INFOF("base backup complete", log_number("revision", (uint64_t)u->base.revision),
              log_number("rows", u->base.row_count), log_number("bytes", u->base.file_bytes));
    if (strcmp(a->wanted.timeline, timeline_id_text(&u->base.timeline).text) == 0) {
        a->wanted.base_index = u->base.pos.index;
        a->wanted.base_ms = u->base.wall_ms;
        a->ship.observed.has_loss = false;
    }
}

/* ---- turns ---- */

static bool is_requested(const struct archive *a)
{
    return a->wanted.base_index < a->upload.requested_index &&
           node_status(a->options.node).applied_index >= a->upload.requested_index;
}

/* The leader takes a base backup if the timeline has none, and then at every interval. A clock that
 * was far ahead when it took the last one must not postpone the next. Segments of other writers are
 * compared first, since a base backup of another copy of the cluster would replace their changes.
 */
static bool is_due(const struct archive *a)
{
    struct io *io = a->options.io;
    uint64_t wall_ms = io->ops->wall_ms(io);
    return a->ship.step == SHIP_RUN && a->ship.job.failures == 0 && node_leads(a->options.node) &&
           a->ship.previous.last.index >= a->ship.ahead_index &&
           (a->wanted.base_index == 0 || is_requested(a) ||
            wall_ms >= a->wanted.base_ms + a->options.base_interval_ms ||
            a->wanted.base_ms > wall_ms + a->options.base_interval_ms);
}

static bool state_is_sound(const struct archive *a)
{
    return node_trust(a->options.node) == NODE_TRUSTED && !node_is_damaged(a->options.node);
}

static void idle_turn(struct archive *a, uint64_t now_ms)
{
    if (!node_leads(a->options.node))
        a->upload.has_next = false;
    if (!a->upload.has_next && is_due(a)) {
        if (now_ms >= a->upload.retry_ms)
            upload_begin(a);
        else if (a->upload.retry_ms < a->wake_ms)
            a->wake_ms = a->upload.retry_ms;
    }
    if (a->upload.has_next && state_is_sound(a))
        export_begin(a);
}

static void file_turn(struct archive *a, uint64_t now_ms)
{
    struct upload *u = &a->upload;
    if (now_ms >= u->pace_ms)
        repository_job_begin(&u->job, file_run, on_file);
    else if (u->pace_ms < a->wake_ms)
        a->wake_ms = u->pace_ms;
}

void upload_turn(struct archive *a, uint64_t now_ms)
{
    struct upload *u = &a->upload;
    export_check(a, now_ms);
    if (is_busy(u) || !repository_job_may_begin(&u->job, now_ms, &a->wake_ms))
        return;
    if (u->step != UPLOAD_IDLE &&
        (u->is_cancelled || timeline_is_left(a) || !state_is_sound(a) || !export_renew(a, now_ms)))
        upload_end(u);
    switch (u->step) {
    case UPLOAD_IDLE:
        idle_turn(a, now_ms);
        break;
    case UPLOAD_EXPORT:
        break;
    case UPLOAD_READ:
        read_begin(u);
        break;
    case UPLOAD_FILE:
        file_turn(a, now_ms);
        break;
    case UPLOAD_END:
        repository_job_begin(&u->job, end_run, on_end);
        break;
    }
}

/* The node can close only once nothing reads its store. It need not wait for an unresponsive
 * repository, because repository jobs use only data that was already read. */
void upload_stop(struct archive *a)
{
    struct upload *u = &a->upload;
    repository_job_stop(&u->job);
    u->has_next = false;
    if (!u->is_reading)
        node_export_end(&u->export);
    if (!is_busy(u) && u->step != UPLOAD_IDLE)
        upload_end(u);
}

void upload_close(struct archive *a)
{
    repository_job_close(&a->upload.job);
}
