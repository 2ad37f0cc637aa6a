#include "server/backup/restore/synthetic.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/buffer.h"
#include "server/backup/archiver/anomaly.h"
#include "server/backup/restore/directory.h"
#include "server/backup/restore/fallback.h"

struct synthetic {
    const struct synthetic_options *options;
    struct catalog *catalog;
    struct base base;
    struct anomaly anomaly;
    struct buffer file; /* chunks not yet uploaded */
    uint64_t keys_hash; /* of the new state */
    char dir[DIRECTORY_PATH_BYTES_MAX];
    struct error *error;
};

static bool object_put(struct synthetic *r, struct object_path name, uint8_t *bytes, size_t size)
{
    struct repository *repository = r->catalog->repository;
    enum repository_err err = repository_create(repository, name.text, slice_of(bytes, size));
    free(bytes);
    return err == REPOSITORY_OK || error_set(r->error, "%s", repository_error(repository));
}

static bool file_put(struct synthetic *r)
{
    uint8_t *bytes;
    size_t size;
    struct slice chunks = buffer_slice(&r->file);
    if (!base_rows_pack(repository_keys(r->catalog->repository), &r->base, r->base.file_count,
                        chunks, &bytes, &size))
        return error_set(r->error, "out of memory");
    if (!object_put(r, base_file_name(&r->base, r->base.file_count), bytes, size))
        return false;
    anomaly_read(&r->anomaly, chunks);
    r->base.file_count++;
    r->base.file_bytes += size;
    buffer_truncate(&r->file, 0);
    return true;
}

static bool on_chunk(void *owner, struct slice chunk, bool is_last)
{
    struct synthetic *r = owner;
    if (!buffer_add(&r->file, chunk))
        return error_set(r->error, "out of memory");
    return (!is_last && r->file.size < BASE_FILE_BYTES) || file_put(r);
}

static bool manifest_put(struct synthetic *r)
{
    uint8_t *bytes;
    size_t size;
    if (!anomaly_end(&r->anomaly, r->catalog->repository, &r->base, r->error))
        return false;
    return base_manifest_pack(repository_keys(r->catalog->repository), &r->base, &bytes, &size)
               ? object_put(r, path_base_manifest(&r->base.timeline, r->base.pos.index), bytes,
                            size)
               : error_set(r->error, "out of memory");
}

static bool base_put(struct synthetic *r, struct replay *replay)
{
    const struct machine_state *state = replay_state(replay);
    struct snapshot_progress progress;
    r->base = (struct base){
        .timeline = r->catalog->timeline.id,
        .snapshot_id = r->options->id,
        .pos = state->applied,
        .revision = state->revision,
        .wall_ms = catalog_end(r->catalog).wall_ms,
        .state_hash = machine_state_hash(state),
    };
    anomaly_begin(&r->anomaly);
    bool ok = replay_export(replay, r->options->id, on_chunk, r, &progress);
    r->base.row_count = progress.rows;
    r->base.row_bytes = progress.bytes;
    return ok;
}

/* Builds a store from a base backup, replacing the previous store. */
static bool base_open(struct synthetic *r, const struct base *base, struct replay **ret_replay)
{
    const struct replay_options options = {
        .loop = r->options->redo->loop,
        .repository = r->catalog->repository,
        .dir = r->dir,
        .base = base,
        .progress = r->options->progress,
        .owner = r->options->owner,
    };
    *ret_replay = NULL;
    int size = snprintf(r->dir, sizeof r->dir, "%s/state", r->options->dir);
    if (size < 0 || (size_t)size >= sizeof r->dir)
        return error_set(r->error, "the path %.200s is too long", r->options->dir);
    directory_remove(r->dir);
    if (mkdir(r->dir, 0700) != 0)
        return error_set(r->error, "cannot create %.200s: %s", r->dir, strerror(errno));
    if (base == &r->base) /* the new base backup must be intact */
        return replay_open(ret_replay, &options, r->error);
    return fallback_open(ret_replay, &options, r->options->redo, r->error);
}

static bool keys_hash(struct synthetic *r, struct replay *replay, uint64_t *ret_hash)
{
    int64_t revision = replay_state(replay)->revision;
    struct kv_view *view = replay_view(replay);
    if (view == NULL)
        return false;
    enum kv_err err = kv_view_hash(view, revision, revision, NULL, ret_hash);
    kv_view_close(view);
    return err == KV_OK || error_set(r->error, "cannot read the state: %s", kv_strerror(err));
}

static bool state_confirm(struct synthetic *r, struct replay *replay)
{
    const struct synthetic_options *o = r->options;
    return keys_hash(r, replay, &r->keys_hash) &&
           (o->confirm == NULL ||
            o->confirm(o->owner, replay_state(replay)->revision, r->keys_hash));
}

static bool base_read_back(struct synthetic *r)
{
    struct replay *replay;
    uint64_t hash = 0;
    bool ok = base_open(r, &r->base, &replay) && keys_hash(r, replay, &hash);
    replay_close(replay);
    return ok && (hash == r->keys_hash ||
                  error_set(r->error, "the new base backup has different keys when read back, and "
                                      "was discarded; report this as a bug"));
}

bool synthetic_run(const struct synthetic_options *options, struct synthetic_result *ret_result,
                   struct error *error)
{
    struct catalog *c = options->redo->catalog;
    struct synthetic r = { .options = options,
                           .catalog = c,
                           .error = error,
                           .file = buffer_growable(BASE_FILE_BYTES + SNAPSHOT_CHUNK_BYTES_MAX) };
    const struct base *before = &c->bases[c->base_count - 1];
    struct replay *replay;
    struct redo_result replayed;
    *ret_result = (struct synthetic_result){ .base.file_count = 0 };
    if (!plan_check_timeline(c, &options->redo->recovery_target, error) ||
        !base_open(&r, before, &replay))
        return false;
    bool ok = redo_run(replay, options->redo, &replayed, error);
    if (ok && replay_state(replay)->applied.index > before->pos.index)
        ok = state_confirm(&r, replay) && base_put(&r, replay);
    replay_close(replay);
    if (ok && r.base.file_count > 0)
        ok = base_read_back(&r) && manifest_put(&r);
    *ret_result = (struct synthetic_result){ .base = r.base,
                                             .finding = r.anomaly.finding,
                                             .others = r.anomaly.others };
    anomaly_done(&r.anomaly);
    buffer_done(&r.file);
    return ok;
}
