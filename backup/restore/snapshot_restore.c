#include "backup/restore/snapshot_restore.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/restore/build.h"
#include "backup/restore/etcd_entry.h"
#include "backup/restore/etcd_tables.h"
#include "backup/restore/import_queue.h"
#include "backup/restore/wait.h"
#include "rpc/loop/loop.h"
#include "state/machine/machine.h"
#include "storage/disk/layout.h"
#include "storage/snapshot/import.h"
#include "storage/snapshot/trailer.h"

enum {
    PATH_BYTES_MAX = 4096,
    MEMBERSHIP_ARENA_BYTES = 1 << 20,
    SNAPSHOT_ID = 1, /* a restore has only one snapshot */
};

#define ETCD_DATABASE "/member/snap/db" /* below a data directory */

struct restore {
    const struct restore_options *options;
    struct error *error;
    struct io *io;
    struct directory directory;
    int source_fd;
    int source_lock_fd;
    struct etcd_file file;
    struct memtable *rows; /* rows other than the keys */
    struct snapshot_import *import;
    struct import_queue *queue;
    struct store_state state;
    uint64_t rows_bytes; /* counted by the first pass */
    enum restore_stage stage;
};

/* ---- the file ---- */

/* A running etcd keeps its database locked, and may have writes that are not in it yet. */
static bool etcd_directory_open(struct restore *r)
{
    char path[PATH_BYTES_MAX];
    int size = snprintf(path, sizeof path, "%s" ETCD_DATABASE, r->options->source);
    if (size < 0 || (size_t)size >= sizeof path)
        return error_set(r->error, "the path %.100s is too long", r->options->source);
    if (layout_is_store_file(path))
        return error_set(r->error,
                         "%.150s is not an etcd data directory, but Holdfast's; start a member on "
                         "it or, to discard the writes that are only in its journal, restore "
                         "%.150s with --skip-hash-check",
                         r->options->source, path);
    r->source_fd = open(path, O_RDONLY | O_CLOEXEC);
    if (r->source_fd < 0)
        return error_set(r->error, "%.200s is not an etcd data directory: %s: %s",
                         r->options->source, ETCD_DATABASE, strerror(errno));
    r->source_lock_fd = r->io->ops->file_lock(r->io, AT_FDCWD, path);
    return r->source_lock_fd != -EWOULDBLOCK ||
           error_set(
               r->error,
               "%.200s is in use by a running etcd; stop it first, or restore a snapshot instead",
               r->options->source);
}

static bool source_open(struct restore *r)
{
    const char *source = r->options->source;
    struct stat st;
    if (stat(source, &st) == 0 && S_ISDIR(st.st_mode))
        return etcd_directory_open(r);
    const int *exported_fd = r->options->exported_fd;
    r->source_fd = exported_fd ? dup(*exported_fd) : open(source, O_RDONLY | O_CLOEXEC);
    return r->source_fd >= 0 ||
           error_set(r->error, "cannot open %.300s: %s", source, strerror(errno));
}

struct hash_job {
    struct io_job job;
    const struct restore *restore;
    struct wait wait;
    enum trailer_verdict verdict;
    struct error error;
};

static void hash_run(struct io_job *job)
{
    struct hash_job *h = LIST_ENTRY(job, struct hash_job, job);
    const struct restore *r = h->restore;
    if (!r->options->skip_hash_check && r->source_lock_fd < 0)
        h->verdict = trailer_check(r->io, r->source_fd, r->file.file_bytes, NULL, NULL, &h->error);
}

static void hash_done(struct io_job *job)
{
    wait_end(&LIST_ENTRY(job, struct hash_job, job)->wait);
}

static bool hash_await(struct restore *r, const struct hash_job *h)
{
    const char *source = r->options->source;
    bool is_over = wait_for(&h->wait);
    ASSERT(is_over); /* or the job would outlive the caller's frame */
    switch (h->verdict) {
    case TRAILER_INTACT:
        return true;
    case TRAILER_NO_HASH:
        return error_set(r->error,
                         "%.200s has no SHA-256 at its end: it is truncated, or is a copy of a "
                         "database file; for a copy, use --skip-hash-check",
                         source);
    case TRAILER_DAMAGED:
        return error_set(r->error, "%.200s is damaged: %s; use another snapshot", source,
                         h->error.message);
    case TRAILER_UNREADABLE:
        return error_set(r->error, "%.200s cannot be read: %s", source, h->error.message);
    case TRAILER_NO_MEMORY:
        break;
    }
    return error_set(r->error, "out of memory");
}

static bool file_fail(struct restore *r, enum bolt_err err)
{
    const char *why = r->file.bolt.error.message;
    return error_set(r->error, "%.200s: %s%s%s", r->options->source, bolt_strerror(err),
                     why[0] ? ": " : "", why);
}

static void on_rows_progress(void *owner, uint64_t bytes)
{
    struct restore *r = owner;
    uint64_t total = r->stage == RESTORE_READ_ROWS ? r->file.file_bytes : r->rows_bytes;
    if (r->stage == RESTORE_READ_ROWS)
        r->rows_bytes = bytes;
    if (r->options->progress != NULL)
        r->options->progress(r->options->progress_owner, r->stage, bytes, total);
}

/* Every member starts as if it had applied an entry at index 1 in term 1. */
static bool import_open(struct restore *r)
{
    struct arena arena;
    arena_init(&arena, MEMBERSHIP_ARENA_BYTES);
    struct snapshot_import_options options = {
        .id = SNAPSHOT_ID,
        .cluster_id = r->directory.cluster_id,
        .applied = { .term = 1, .index = 1 },
        .feature_level = machine_level_max(),
        .rows = r->rows,
        .bump_revisions = r->options->bump_revisions,
        .progress = on_rows_progress,
        .progress_owner = r,
    };
    r->stage = RESTORE_READ_ROWS;
    enum bolt_err err = BOLT_E_NOMEM;
    if (membership_encode(&r->directory.members, &arena, &options.membership))
        err = snapshot_import_open(&r->import, &r->file, &options);
    arena_done(&arena);
    if (err != BOLT_OK)
        return file_fail(r, err);
    r->stage = RESTORE_WRITE_ROWS;
    r->state = *snapshot_import_state(r->import);
    return true;
}

/* A log that is absent or damaged counts as far as it can be read. */
static uint64_t missing_writes(struct restore *r)
{
    char path[PATH_BYTES_MAX];
    struct etcd_log log;
    struct error ignored;
    uint64_t missing = 0;
    snprintf(path, sizeof path, "%s/member/wal", r->options->source);
    IGNORE(!etcd_log_read(&log, r->io, path, r->file.applied_index, &ignored), "see above");
    for (size_t i = 0; i < log.entry_count; i++) {
        const struct etcd_entry entry = etcd_log_entry(&log, i);
        missing += entry.pos.index <= log.hard.commit && etcd_entry_writes_keys(&entry);
    }
    etcd_log_done(&log);
    return missing;
}

/* Only a data directory needs this check, since a snapshot is always complete. */
static bool log_check(struct restore *r)
{
    const char *source = r->options->source;
    if (r->source_lock_fd < 0)
        return true;
    uint64_t missing = missing_writes(r);
    return missing == 0 ||
           error_set(r->error,
                     "%.150s: %llu writes are not in the database yet, because etcd was not shut "
                     "down cleanly; start it and stop it with SIGTERM, or, to discard those "
                     "writes, restore %.150s" ETCD_DATABASE " with --skip-hash-check",
                     source, (unsigned long long)missing, source);
}

static bool file_read(struct restore *r)
{
    if (!source_open(r))
        return false;
    enum bolt_err err = etcd_file_open(&r->file, r->io, r->source_fd);
    if (err != BOLT_OK)
        return file_fail(r, err);
    if (!log_check(r))
        return false;
    /* The hash is checked meanwhile, and describes damage better than the rows can. */
    struct hash_job hash = { .restore = r,
                             .wait = { .loop = r->options->directory.loop },
                             .verdict = TRAILER_INTACT };
    io_job_start(r->io, &hash.job, IO_POOL_READ, hash_run, hash_done);
    err = etcd_tables_read(&r->file, &r->rows);
    bool is_read = err == BOLT_OK ? import_open(r) : file_fail(r, err);
    return hash_await(r, &hash) && is_read;
}

/* ---- the restore ---- */

static bool on_next_chunk(void *owner, struct slice *ret_chunk, bool *ret_last)
{
    struct restore *r = owner;
    enum bolt_err err = import_queue_next(r->queue, ret_chunk, ret_last);
    return err == BOLT_OK || file_fail(r, err);
}

static bool run(struct restore *r)
{
    const struct restore_options *o = r->options;
    if (!directory_open(&r->directory, &o->directory, 0, r->error) || !file_read(r) ||
        !directory_begin(&r->directory))
        return false;
    r->queue = import_queue_new(o->directory.loop, r->import);
    if (r->queue == NULL)
        return error_set(r->error, "out of memory");
    const struct build_options build = { .loop = o->directory.loop,
                                         .data_dir = r->directory.path,
                                         .snapshot_id = SNAPSHOT_ID,
                                         .cluster_id = r->directory.cluster_id,
                                         .keys = r->directory.keys,
                                         .next = on_next_chunk,
                                         .owner = r };
    return build_store(&build, r->error) && directory_finish(&r->directory, r->state.applied);
}

static void done(struct restore *r)
{
    import_queue_free(r->queue);
    snapshot_import_close(r->import);
    memtable_unref(r->rows);
    if (r->source_fd >= 0)
        close(r->source_fd);
    if (r->source_lock_fd >= 0)
        close(r->source_lock_fd);
    directory_done(&r->directory);
    free(r);
}

bool restore_run(const struct restore_options *options, struct restore_result *ret_result,
                 struct error *error)
{
    struct restore *r = calloc(1, sizeof *r);
    if (r == NULL)
        return error_set(error, "out of memory");
    r->options = options;
    r->error = error;
    r->io = loop_io(options->directory.loop);
    r->source_fd = r->source_lock_fd = -1;
    bool ok = run(r);
    if (ok)
        *ret_result = (struct restore_result){ .cluster_id = r->directory.cluster_id,
                                               .member_id = r->directory.member_id,
                                               .revision = r->state.revision };
    done(r);
    return ok;
}
